//! Uses what commit 6bcbdaee added to the API. With a node's flags, it serves that commit's bank and savings plans instead.
//!
//! `account`, `interest` and `web` are copies from that bank. This program also wrote `tests/tests/it/migrations/6bcbdaee`.

mod account;
mod additions;
mod interest;
mod plan;
mod provider;
mod recording;
mod web;

use beamline::{App, Outcome, prelude::*, stored::Store};

use crate::provider::Provider;

#[tokio::main]
async fn main() -> Outcome {
    match std::env::args().nth(1).as_deref() {
        None => additions::run().await,
        Some("statements") => recording::print_statements(),
        Some(_) => serve().await,
    }
}

async fn serve() -> Outcome {
    let app = App::start().await?;
    let store = Store::from_env()?;
    let provider = if std::env::var_os("RECORD_OUTAGE").is_some() { Provider::Down } else { Provider::Up };
    let accounts = app.host_with::<account::Account>(provider).store(store.clone()).start().await?;
    let plans = app.host_with::<plan::Plan>(provider).store(store).start().await?;
    app.serve(interest::Interest.into()).await?;
    if provider == Provider::Down {
        recording::leave_work(&accounts, &plans).await?;
    }
    Ok(app.http(web::routes(accounts)).run().await?)
}
