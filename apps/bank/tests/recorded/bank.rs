//! The bank with the savings plans that the store of commit 6bcbdaee has, and a provider that pays everything.
//!
//! With the argument `statement`, it prints the SQL of a message for the outbox.

#[path = "../../src/account.rs"]
mod account;
#[path = "../../src/interest.rs"]
mod interest;
mod plan;
#[path = "../../src/web.rs"]
mod web;

mod provider {
    use beamline::Outcome;
    use serde::{Deserialize, Serialize};

    pub(crate) struct Provider;

    #[derive(Debug, Deserialize, Serialize)]
    pub(crate) struct Declined;

    impl Provider {
        pub(crate) async fn pay(&self, _account: &str, _cents: u64, _key: &str) -> Outcome<(), Declined> {
            Ok(())
        }
    }
}

use beamline::stored::{Statement, Store};
use beamline::{App, Outcome, prelude::*};

#[tokio::main]
async fn main() -> Outcome {
    if std::env::args().nth(1).as_deref() == Some("statement") {
        let statement = Statement::to::<account::Account>("carol").deposit(30, None)?;
        println!("{};", statement.sql().replace("$1", &format!("'{}'", statement.parameter())));
        return Ok(());
    }
    let app = App::start().await?;
    let store = Store::from_env()?;
    let accounts = app.host_with::<account::Account>(provider::Provider).store(store.clone()).start().await?;
    let _plans = app.host::<plan::Plan>().store(store).start().await?;
    app.serve(interest::Interest.into()).await?;
    Ok(app.http(web::routes(accounts)).run().await?)
}
