//! Uses what commit e65ff472 added to the API. This program also wrote `tests/tests/it/migrations/e65ff472`.
//!
//! `account.ex` is the module that this commit generated for the bank, whose methods are those of `bank_6bcbdaee`.

mod printer;

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::get;
use beamline::stored::{Cursor, EventStream, Store};
use beamline::{App, EntitySet, Outcome, prelude::*};

use crate::printer::{Power, Printer, PrinterClient};

#[derive(clap::Parser)]
struct Arguments {
    /// Let all work get stuck
    #[arg(long)]
    outage: bool,
}

#[tokio::main]
async fn main() -> Outcome {
    let (app, arguments) = App::start_configured_with(|node, _: &Arguments| node).await?;
    let power = if arguments.outage { Power::Off } else { Power::On };
    let printers = app.host_with::<Printer>(power).store(Store::from_env()?).start().await?;
    // After the first start, these must only return their stored replies.
    assert_eq!(printers.get("snoozed").order(3).idempotency_key(1).await?, 1);
    assert_eq!(printers.get("snoozed").order(4).idempotency_key(2).await?, 2);
    assert_eq!(printers.get("crashed").order(5).idempotency_key(1).await?, 1);
    printers.get("failing").clean_soon().idempotency_key(1).await?;
    let routes = Router::new().route("/accounts/{id}/events", get(events)).with_state(printers);
    Ok(app.http(routes).run().await?)
}

async fn events(printers: State<EntitySet<PrinterClient>>, Path(id): Path<String>, last: Cursor) -> EventStream {
    printers.events(id, last).named()
}
