//! A sample of a host's states, with which a new release finds out whether it can read them. No entity stops for it.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use beamline_term::Pid;
use beamline_util::lock;
use bytes::Bytes;
use tokio::time::{Instant, timeout_at};

use super::Table;
use crate::protocol::States;

/// The id under which a sample has the outline of its release.
const OUTLINE: &str = "outline";

/// A sample takes no more once it has this many states, or this size.
const SAMPLE_LENGTH: usize = 256;
const SAMPLE_SIZE: usize = 4 << 20;

/// About how many saved and how many running entities it chooses from.
const CANDIDATES: usize = 512;

/// The time for a sample. An empty one proves nothing, so its first state can take longer.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);
const FIRST_STATE_TIMEOUT: Duration = Duration::from_secs(20);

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

    /// Returns why this release would lose a part of the states in a peer's sample.
    pub(in crate::host) async fn try_sample(&self, mut sample: States) -> Result<(), String> {
        let Some(format) = self.format.as_ref().filter(|format| format.has_state()) else { return Ok(()) };
        let outline = sample.remove(OUTLINE).unwrap_or_default();
        Arc::clone(format).try_sample(outline, sample.into_values().collect()).await
    }

    /// Returns this release's outline, and some states that it can read and that differ from the default. They have numbers instead of ids.
    pub(in crate::host) async fn sample(&self) -> States {
        let mut sample = States::new();
        let Some(format) = self.format.as_ref().filter(|format| format.has_state()) else { return sample };
        let default = format.default_state();
        let started = Instant::now();
        let mut busy_until = None;
        let mut size = 0;
        for source in self.candidates() {
            let mut deadline = started + if sample.is_empty() { FIRST_STATE_TIMEOUT } else { SAMPLE_TIMEOUT };
            if matches!(source, Source::Busy(_)) {
                deadline = deadline.min(*busy_until.get_or_insert_with(|| Instant::now() + BUSY_TIMEOUT));
            }
            let readable = async {
                let state = match source {
                    Source::Saved(state) => state,
                    Source::Waiting(pid) | Source::Busy(pid) => Arc::clone(format).copy(pid).await?,
                };
                let is_useful = Some(&state) != default.as_ref() && Arc::clone(format).can_read(state.clone()).await;
                is_useful.then_some(state)
            };
            let Ok(state) = timeout_at(deadline, readable).await else { break };
            if let Some(state) = state {
                size += state.len();
                sample.insert(sample.len().to_string().into(), state);
            }
            if sample.len() == SAMPLE_LENGTH || size >= SAMPLE_SIZE {
                break;
            }
        }
        sample.insert(OUTLINE.into(), format.outline());
        sample
    }

    /// Returns entities from all shards in turn. Those that are in a method come last, because they can take long.
    fn candidates(&self) -> Vec<Source> {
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
        ranked.into_iter().map(|(_, _, source)| source).collect()
    }
}
