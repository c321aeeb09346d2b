//! Keeps an entity whose changes the store cannot finish from holding up the others' commits again and again.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::protocol::rows::{EntityWrite, Id};

/// The first penalty is this multiple of the time that the entity's commit has taken to fail. Each further one doubles.
const FACTOR: u32 = 8;
const MIN_PENALTY: Duration = Duration::from_secs(2);
const MAX_PENALTY: Duration = Duration::from_secs(300);

const MAX_OFFENDERS: usize = 10_000;

#[derive(Default)]
pub(super) struct Penalties(BTreeMap<Id, Penalty>);

struct Penalty {
    since: Duration,
    length: Duration,
    error: String,
    /// Whether the entity may still record the failures of its tasks. Otherwise they would never be parked.
    allows_bookkeeping: bool,
}

pub(super) enum Standing {
    Good,
    /// Its penalty has just ended, so its changes are sent alone.
    Doubtful,
    /// Its changes fail with this error, without being sent.
    Barred(String),
}

impl Penalties {
    /// Forgets the old penalties, and returns whether any are left.
    pub(super) fn remain_at(&mut self, now: Duration) -> bool {
        self.0.retain(|_, penalty| now < penalty.since + 2 * penalty.length);
        !self.0.is_empty()
    }

    pub(super) fn standing(&self, write: &EntityWrite, now: Duration) -> Standing {
        match self.0.get(&write.id) {
            None => Standing::Good,
            Some(penalty) if penalty.allows_bookkeeping && is_bookkeeping(write) => Standing::Good,
            Some(penalty) if now < penalty.since + penalty.length => Standing::Barred(penalty.error.clone()),
            Some(_) => Standing::Doubtful,
        }
    }

    pub(super) fn impose(&mut self, write: &EntityWrite, cost: Duration, error: &str, now: Duration) {
        let last = self.0.remove(&write.id).map_or(Duration::ZERO, |penalty| penalty.length);
        if self.0.len() >= MAX_OFFENDERS {
            self.0.pop_first();
        }
        let length = (FACTOR * cost).max(2 * last).clamp(MIN_PENALTY, MAX_PENALTY);
        let error = format!(
            "{error}; this entity's changes fail for {} s, so that they do not hold up others",
            length.as_secs()
        );
        let penalty = Penalty { since: now, length, error, allows_bookkeeping: !is_bookkeeping(write) };
        self.0.insert(Id::clone(&write.id), penalty);
    }
}

fn is_bookkeeping(write: &EntityWrite) -> bool {
    write.state.is_none() && write.keys.is_empty() && !write.erases
}
