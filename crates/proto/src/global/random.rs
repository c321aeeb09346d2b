//! A small seeded random number generator for delays and tags. It makes runs reproducible, and is not cryptographically
//! secure.

use std::time::Duration;

#[derive(Debug)]
pub(super) struct Random(u64);

impl Random {
    pub(super) fn new(seed: u64) -> Random {
        Random(seed)
    }

    /// Returns the next SplitMix64 value.
    pub(super) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    }

    /// Returns a number below `bound`, which must not be 0.
    pub(super) fn below(&mut self, bound: usize) -> usize {
        (self.next() % bound.max(1) as u64) as usize
    }

    /// Returns a non-zero duration of at most `max`.
    pub(super) fn within(&mut self, max: Duration) -> Duration {
        let micros = u64::try_from(max.as_micros()).unwrap_or(u64::MAX).max(1);
        Duration::from_micros(1 + self.next() % micros)
    }

    /// Returns the delay before retrying a lock: up to 250 ms after the first attempt, doubling to at most 8 s.
    pub(super) fn backoff(&mut self, tries: u32) -> Duration {
        self.within(Duration::from_millis(125 << tries.min(6)))
    }
}
