//! Bounds the memory and the bandwidth that moving states take.
//!
//! A shard is unavailable and encoded while it moves, so a draining host only has a budget of bytes on their way at a time.
//! It learns the size of a shard once that has stopped, and expects the next ones to be like those so far.

use std::time::Duration;

use super::Member;
use crate::protocol::{Shard, Stage};

/// The size of the states that a draining host has on their way.
const MAX_IN_TRANSIT: usize = 16 << 20;

/// How many shards make up that size, as long as none with states has stopped.
const FIRST_SHARDS: usize = 32;

/// A shard whose entities take longer than this to stop is not using the link, and makes room for another.
pub(super) const QUICK_STOP: Duration = Duration::from_millis(100);

/// The size of one part from each offered shard together. A successor asks for one part of a shard at a time.
const MAX_IN_PARTS: usize = 8 << 20;
const MIN_PART_SIZE: usize = 16 << 10;
pub(crate) const MAX_PART_SIZE: usize = 1 << 20;

/// The shards with states that have stopped in this drain.
#[derive(Default)]
pub(super) struct Sizes {
    shards: usize,
    bytes: usize,
}

impl Member {
    /// Records the size of a shard's states, before it is reported as stopped.
    pub(crate) fn set_size(&mut self, shard: Shard, bytes: usize) {
        if let Some(notes) = self.notes.get_mut(&shard) {
            notes.bytes = bytes;
        }
        if bytes > 0 && self.drain.is_some() {
            self.sizes.shards += 1;
            self.sizes.bytes = self.sizes.bytes.saturating_add(bytes);
        }
    }

    /// Returns how many bytes of an offered shard the host sends at once.
    pub(crate) fn part_size(&self) -> usize {
        let offered = self.own.holdings.values().filter(|holding| matches!(holding.stage, Stage::Offered(_))).count();
        (MAX_IN_PARTS / offered.max(1)).clamp(MIN_PART_SIZE, MAX_PART_SIZE)
    }

    /// Returns how many more shards fit into the budget. A shard that is larger than all of it goes alone.
    pub(super) fn room_in_transit(&self) -> usize {
        let expected = self.sizes.bytes.checked_div(self.sizes.shards).unwrap_or(MAX_IN_TRANSIT / FIRST_SHARDS);
        let mut room = MAX_IN_TRANSIT;
        for (shard, holding) in &self.own.holdings {
            room = room.saturating_sub(match holding.stage {
                Stage::Stopping(Some(_)) if self.now < self.notes[shard].since + QUICK_STOP => expected,
                Stage::Releasing(_) | Stage::Offered(_) => self.notes[shard].bytes,
                Stage::Acquiring | Stage::Running | Stage::Stopping(_) => 0,
            });
        }
        room.div_ceil(expected)
    }
}
