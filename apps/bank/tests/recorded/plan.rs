//! A savings plan, with the alarms and the job that wait in the store of commit 6bcbdaee.

use beamline::stored::{Job, JobError, JobErrorKind, NamedEvent};
use beamline::{Context, Outcome, prelude::*};
use serde::{Deserialize, Serialize};

use crate::account::{Account, Refusal};
use crate::provider::Declined;

const HOUR: Duration = Duration::from_secs(3600);
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Plan {
    saved: u64,
}

#[derive(Deserialize, Serialize)]
struct Note {
    text: String,
    delivery_id: Option<String>,
}

impl NamedEvent for Note {
    const NAME: &str = "noted";
}

fn note(cx: &mut Context<Plan>, text: String) {
    let delivery_id = cx.delivery_id().map(str::to_owned);
    cx.emit_named(Note { text, delivery_id });
}

#[beamline::entity(kind = "plan", stored, immutable_reads, events(Note))]
impl Plan {
    pub async fn start(&mut self, cx: &mut Context<Self>, cents: u64) {
        cx.repeating_alarm("saving", cx.now(), YEAR).pay_in(cents);
    }

    #[alarm]
    async fn pay_in(&mut self, cx: &mut Context<Self>, cents: u64) {
        self.saved += cents;
        let account = cx.id().clone();
        cx.send::<Account>(account).deposit(cents, None, |plan| plan.stop());
    }

    #[on_refusal]
    async fn stop(&mut self, cx: &mut Context<Self>, _reason: Refusal) {
        cx.cancel_alarm("saving");
    }

    pub async fn remind_later(&mut self, cx: &mut Context<Self>, text: String) {
        cx.alarm("reminder", HOUR).remind(text);
    }

    #[alarm(timeout = "1m", attempts = 1, on_give_up = give_up)]
    async fn remind(&mut self, text: String) -> Outcome {
        Err(format!("nobody reads {text}").into())
    }

    async fn give_up(&mut self, cx: &mut Context<Self>, text: String, error: String) {
        assert!(error.contains("nobody reads"), "{error}");
        note(cx, format!("gave up {text}"));
    }

    pub async fn order(&mut self, cx: &mut Context<Self>, shares: u64) {
        cx.job("order").buy(shares, |plan| plan.bought(shares));
    }

    /// The results that are already in the store end in "while Down".
    #[job(timeout = "5m", attempts = 8, concurrency = 1)]
    async fn buy(job: Job<Self>, shares: u64) -> Outcome<String, Declined> {
        Ok(format!("bought {shares} in attempt {} while Up", job.attempt()))
    }

    #[on_result]
    async fn bought(&mut self, cx: &mut Context<Self>, shares: u64, result: Result<String, JobError<Declined>>) {
        let text = result.unwrap_or_else(|error| match error.kind() {
            _ if error.may_have_taken_effect() => format!("may have bought {shares}"),
            JobErrorKind::Refused => format!("{shares} refused with {:?}", error.refusal()),
            JobErrorKind::Cancelled => format!("{shares} cancelled"),
            _ => error.to_string(),
        });
        note(cx, text);
    }
}
