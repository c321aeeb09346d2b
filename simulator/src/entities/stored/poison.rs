//! The states that the store cannot take, as if its tables had a constraint, a slow trigger or a broken one.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline::stored::StoreError;
use beamline_stored::internal::{Cause, ShardWrite, store_error};
use beamline_util::lock;
use tokio::time::sleep;

use super::defect::Defect;

/// The text of the errors that come from such a state.
pub(super) const ERROR: &str = "the state is poisoned";

/// How long a commit that never finishes runs before it is cancelled.
const STATEMENT_TIME: Duration = Duration::from_secs(2);

#[derive(Clone, Default)]
pub(super) struct Poison(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    texts: Vec<Text>,
    /// How many healthy commits of calls a defect still rejects.
    grudge: u32,
}

struct Text {
    text: String,
    cause: Cause,
    /// How many commits have had it.
    sends: u32,
}

impl Poison {
    /// Fails every commit of a state that contains this text.
    pub(super) fn add(&self, text: String, cause: Cause) {
        lock(&self.0).texts.push(Text { text, cause, sends: 0 });
    }

    /// Returns how often the store has got the text that it has got most often.
    pub(super) fn most_sends(&self) -> u32 {
        lock(&self.0).texts.iter().map(|text| text.sends).max().unwrap_or(0)
    }

    pub(super) async fn examine(
        &self,
        writes: &[ShardWrite],
        applies: impl Fn(&ShardWrite) -> bool,
        defect: Option<Defect>,
    ) -> Result<(), StoreError> {
        let Some(cause) = self.find(writes, applies, defect) else { return Ok(()) };
        sleep(if cause == Cause::Stuck { STATEMENT_TIME } else { Duration::from_millis(5) }).await;
        Err(store_error(if defect == Some(Defect::HiddenCause) { Cause::Outage } else { cause }, ERROR))
    }

    fn find(
        &self,
        writes: &[ShardWrite],
        applies: impl Fn(&ShardWrite) -> bool,
        defect: Option<Defect>,
    ) -> Option<Cause> {
        let mut poison = lock(&self.0);
        let mut cause = None;
        for write in writes {
            for text in &mut poison.texts {
                if write.states().any(|state| state.contains(&text.text)) && applies(write) {
                    text.sends += 1;
                    cause = Some(text.cause);
                }
            }
        }
        let has_call = writes.iter().any(ShardWrite::has_keys);
        if cause.is_none() && has_call && poison.grudge > 0 {
            poison.grudge -= 1;
            return Some(Cause::Rejected);
        }
        if cause.is_some() && defect == Some(Defect::LastingRejection) {
            poison.grudge = 10;
        }
        cause
    }
}
