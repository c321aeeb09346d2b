//! A printer, with a job that computes and an alarm. During an outage, its id decides where they get stuck.

use beamline::stored::{Job, JobError, NamedEvent};
use beamline::{Context, Outcome, prelude::*};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Power {
    On,
    Off,
}

#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Printer {
    orders: u64,
}

#[derive(Deserialize, Serialize)]
struct Note {
    text: String,
}

impl NamedEvent for Note {
    const NAME: &str = "noted";
}

#[beamline::entity(kind = "printer", shared = Power, stored, events(Note))]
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
        if *job.shared() == Power::Off {
            if job.entity_id() == "snoozed" {
                return Err(job.snooze(Duration::from_secs(3600)));
            }
            while !job.is_cancelled() {
                std::thread::sleep(Duration::from_millis(10));
            }
        }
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
    async fn clean(&mut self, cx: &mut Context<Self>) -> Outcome {
        if *cx.shared() == Power::Off {
            return Err("no power".into());
        }
        cx.emit_named(Note { text: "cleaned".to_owned() });
        Ok(())
    }
}
