//! A savings plan, with a repeating alarm and a job. While the provider is down, its id decides where they get stuck.

use beamline::stored::{Job, JobError, JobErrorKind, NamedEvent, ResultHandler, StoredEntity};
use beamline::{Context, Failure, Outcome, prelude::*};
use serde::{Deserialize, Serialize};

use crate::account::{Account, Refusal};
use crate::provider::{Declined, Provider};

pub(crate) const HOUR: Duration = Duration::from_secs(3600);
pub(crate) const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Plan {
    saved: u64,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct Note {
    pub(crate) text: String,
    delivery_id: Option<String>,
}

impl NamedEvent for Note {
    const NAME: &str = "noted";
}

fn note(cx: &mut Context<Plan>, text: String) {
    let delivery_id = cx.delivery_id().map(str::to_owned);
    cx.emit_named(Note { text, delivery_id });
}

#[beamline::entity(kind = "plan", shared = Provider, stored, immutable_reads, events(Note))]
impl Plan {
    pub async fn start(&mut self, cx: &mut Context<Self>, cents: u64) {
        cx.repeating_alarm("saving", cx.now(), YEAR).pay_in(cents);
    }

    #[alarm]
    async fn pay_in(&mut self, cx: &mut Context<Self>, cents: u64) -> Outcome {
        if *cx.shared() == Provider::Down && cx.id() == "failing" {
            return Err("not now".into());
        }
        self.saved += cents;
        let account = cx.id().clone();
        cx.send::<Account>(account).deposit(cents, None, |plan| plan.stop());
        Ok(())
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
        let jobs: <Plan as StoredEntity>::Jobs<'_> = cx.job("order");
        jobs.buy(shares, |plan| -> ResultHandler<_> { plan.bought(shares) });
    }

    pub async fn cancel(&mut self, cx: &mut Context<Self>) {
        cx.cancel_job("order");
    }

    #[job(timeout = "5m", attempts = 8, concurrency = 1)]
    async fn buy(job: Job<Self>, shares: u64) -> Outcome<String, Declined> {
        let _: &Node = job.node();
        match (*job.shared(), job.entity_id().as_str()) {
            (Provider::Down, "declined") => Err(Failure::Refused(Declined)),
            (Provider::Down, "retried") => Err(job.retry_after(HOUR, "too many requests")),
            (Provider::Down, "running") => std::future::pending().await,
            (provider, _) => Ok(format!("bought {shares} in attempt {} while {provider:?}", job.attempt())),
        }
    }

    #[on_result]
    async fn bought(
        &mut self,
        cx: &mut Context<Self>,
        shares: u64,
        result: Result<String, JobError<Declined>>,
    ) -> Outcome {
        if *cx.shared() == Provider::Down {
            return Err("not now".into());
        }
        let text = result.unwrap_or_else(|error| match error.kind() {
            _ if error.may_have_taken_effect() => format!("may have bought {shares}"),
            JobErrorKind::Refused => format!("{shares} refused with {:?}", error.refusal()),
            JobErrorKind::Cancelled => format!("{shares} cancelled"),
            JobErrorKind::Failed => format!("{shares} failed"),
            _ => error.to_string(),
        });
        note(cx, text);
        Ok(())
    }

    /// Stores the plan although it is empty, and returns whether it existed.
    pub async fn open(&mut self, cx: &mut Context<Self>) -> bool {
        let existed = cx.exists();
        cx.save();
        existed
    }
}
