//! A printer, with the job and the alarm that wait in the store of commit e65ff472.

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::get;
use beamline::stored::{Cursor, EventStream, Job, JobError, NamedEvent, Store};
use beamline::{App, Context, EntitySet, Outcome, prelude::*};
use serde::{Deserialize, Serialize};

#[derive(Default, Deserialize, Serialize)]
struct Printer {
    orders: u64,
}

#[derive(Deserialize, Serialize)]
struct Note {
    text: String,
}

impl NamedEvent for Note {
    const NAME: &str = "noted";
}

#[beamline::entity(kind = "printer", stored, events(Note))]
impl Printer {
    /// Returns the number of orders, including those that found the printer busy.
    pub async fn order(&mut self, cx: &mut Context<Self>, pages: u64) -> u64 {
        let text = if cx.job_exists("order").await { "busy" } else { "accepted" };
        cx.emit_named(Note { text: text.to_owned() });
        cx.job_unless_exists("order").print(pages, |printer| printer.printed());
        self.orders += 1;
        self.orders
    }

    #[job(timeout = "5m", attempts = 8)]
    #[blocking]
    fn print(job: Job<Self>, pages: u64) -> Outcome<String> {
        Ok(format!("printed {pages} in attempt {}", job.attempt()))
    }

    #[on_result]
    async fn printed(&mut self, cx: &mut Context<Self>, result: Result<String, JobError>) {
        cx.emit_named(Note { text: result.unwrap_or_else(|error| error.to_string()) });
    }

    pub async fn clean_soon(&mut self, cx: &mut Context<Self>) {
        cx.alarm("cleaning", Duration::ZERO).clean();
    }

    #[alarm]
    async fn clean(&mut self, cx: &mut Context<Self>) {
        cx.emit_named(Note { text: "cleaned".to_owned() });
    }
}

#[tokio::main]
async fn main() -> Outcome {
    let app = App::start().await?;
    let printers = app.host::<Printer>().store(Store::from_env()?).start().await?;
    // The store has these keys, so the calls must only return their stored replies.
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
