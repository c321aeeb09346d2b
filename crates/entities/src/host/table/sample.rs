//! A sample of a host's states, with which a new release finds out whether it can read them. No entity stops for it.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use beamline_term::Pid;
use bytes::Bytes;
use tokio::time::{Instant, timeout, timeout_at};

use super::Table;
use crate::lock;

/// A sample takes no more once it has this many states, or this size.
const SAMPLE_LENGTH: usize = 256;
const SAMPLE_SIZE: usize = 4 << 20;

/// About how many saved and how many running entities it chooses from.
const CANDIDATES: usize = 512;

const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The time that all entities which are in a method have together.
const BUSY_TIMEOUT: Duration = Duration::from_secs(1);

enum Source {
    Saved(Bytes),
    Waiting(Pid),
    Busy(Pid),
}

impl Table {
    /// Returns whether the entities start from the states that their host has saved or received.
    pub(in crate::host) fn reads_states(&self) -> bool {
        self.format.as_ref().is_some_and(|format| format.has_state())
    }

    /// Returns why this release cannot read a state. One of a higher version passes, so that a rollback goes on.
    pub(in crate::host) async fn check(&self, state: Bytes) -> Result<(), String> {
        let Some(format) = &self.format else { return Ok(()) };
        Arc::clone(format).check(state).await
    }

    /// Returns some states that differ from the default, and that this release can read.
    pub(in crate::host) async fn sample(&self) -> Vec<(Arc<str>, Bytes)> {
        let mut sample = Vec::new();
        let Some(format) = self.format.as_ref().filter(|format| format.has_state()) else { return sample };
        let default = format.default_state();
        let collect = async {
            let mut size = 0;
            let mut busy_until = None;
            for (id, source) in self.candidates() {
                let state = match source {
                    Source::Saved(state) => Some(state),
                    Source::Waiting(pid) => {
                        timeout(SAMPLE_TIMEOUT / 2, Arc::clone(format).copy(pid)).await.ok().flatten()
                    }
                    Source::Busy(pid) => {
                        let deadline = *busy_until.get_or_insert_with(|| Instant::now() + BUSY_TIMEOUT);
                        let Ok(state) = timeout_at(deadline, Arc::clone(format).copy(pid)).await else { break };
                        state
                    }
                };
                let Some(state) = state.filter(|state| Some(state) != default.as_ref()) else { continue };
                if self.check(state.clone()).await.is_ok() {
                    size += state.len();
                    sample.push((id, state));
                }
                if sample.len() == SAMPLE_LENGTH || size >= SAMPLE_SIZE {
                    break;
                }
            }
        };
        // What it has by then is a sample too.
        let _ = timeout(SAMPLE_TIMEOUT, collect).await;
        sample
    }

    /// Returns entities from all shards in turn. Those that are in a method come last, because they can take long.
    fn candidates(&self) -> Vec<(Arc<str>, Source)> {
        let used = self.shards.iter().map(lock).filter(|table| table.states.len() + table.slots.len() > 0).count();
        let share = CANDIDATES.div_ceil(used.max(1));
        let mut ranked = Vec::new();
        for table in self.shards.iter().map(lock) {
            for (turn, (id, state)) in table.states.iter().take(share).enumerate() {
                ranked.push(((false, turn), Arc::clone(id), Source::Saved(state.clone())));
            }
            for (turn, slot) in table.slots.values().take(share).enumerate() {
                let Some(pid) = slot.state().pid.clone() else { continue };
                let is_busy = !slot.is_waiting.load(Relaxed);
                let source = if is_busy { Source::Busy(pid) } else { Source::Waiting(pid) };
                ranked.push(((is_busy, turn), Arc::clone(&slot.id), source));
            }
        }
        ranked.sort_by(|one, other| one.0.cmp(&other.0).then_with(|| one.1.cmp(&other.1)));
        ranked.into_iter().map(|(_, id, source)| (id, source)).collect()
    }
}
