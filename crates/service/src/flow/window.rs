//! How far a reader lets its producer run ahead. It reads no clock.
//!
//! The reader renews its demand whenever it has read half of the window. The window grows if that half went quickly although the
//! reader had to wait, because the window itself may then have held the stream back. It does not grow for a slow reader, a slow
//! producer or a full link.

use std::time::Duration;

use tokio::time::Instant;

use super::{Batch, Demand, Direction, FIRST_WINDOW, MAX_BYTES};

const MAX_WINDOW: u32 = 1 << 16;

/// A smaller window doubles, so a reader that only takes a few items has its producer close by. From this size on, the stream is
/// a long one, and each step that it needs costs it a round trip.
const BULK_WINDOW: u32 = 256;
const BULK_GROWTH: u32 = 8;

/// The bounds on the time in which half a window counts as quick.
const MIN_QUICK_TIME: Duration = Duration::from_millis(50);
const MAX_QUICK_TIME: Duration = Duration::from_millis(500);

pub(crate) struct Window {
    direction: Direction,
    size: u32,
    /// A lower size that applies for now.
    pub(crate) limit: Option<u32>,
    /// The items that were asked for, but not read yet.
    ahead: u32,
    /// The bytes to give back.
    bytes: u32,
    /// Whether the reader has run out of items since the last renewal.
    pub(crate) has_waited: bool,
    renewed_at: Instant,
    quick_time: Duration,
}

impl Window {
    /// Starts when the first frame has arrived. The wait for that stands for the round trip.
    pub(crate) fn new(asked_at: Instant, now: Instant) -> Window {
        Window {
            direction: Direction::ToCaller,
            size: FIRST_WINDOW,
            limit: None,
            ahead: FIRST_WINDOW,
            bytes: 0,
            has_waited: false,
            renewed_at: now,
            quick_time: (now - asked_at).saturating_mul(2).clamp(MIN_QUICK_TIME, MAX_QUICK_TIME),
        }
    }

    /// Makes this the window of a source.
    pub(crate) fn for_source(self) -> Window {
        Window { direction: Direction::ToMethod, ..self }
    }

    /// Records that the reader begins a frame.
    pub(crate) fn record_frame(&mut self, batch: &Batch) {
        self.bytes = self.bytes.saturating_add(self.direction.charge(batch.size()));
    }

    /// Records that an item was read, and returns the demand to send, if one is due.
    #[inline]
    pub(crate) fn record_item(&mut self, now: impl FnOnce() -> Instant) -> Option<Demand> {
        self.ahead = self.ahead.saturating_sub(1);
        let is_due = self.is_half_read() || self.bytes >= MAX_BYTES / 4;
        is_due.then(|| self.renew(now()))
    }

    fn renew(&mut self, now: Instant) -> Demand {
        let elapsed = now - std::mem::replace(&mut self.renewed_at, now);
        let has_waited = std::mem::take(&mut self.has_waited);
        let can_grow = self.is_half_read() && self.current_size() == self.size;
        if can_grow && has_waited && elapsed <= self.quick_time {
            let growth = if self.size < BULK_WINDOW { 2 } else { BULK_GROWTH };
            self.size = MAX_WINDOW.min(growth * self.size);
        } else if elapsed > 4 * self.quick_time {
            self.size = FIRST_WINDOW.max(self.size / 2);
        }
        let items = self.current_size().saturating_sub(self.ahead);
        self.ahead += items;
        Demand { items, bytes: Some(std::mem::take(&mut self.bytes)) }
    }

    #[inline]
    fn current_size(&self) -> u32 {
        self.limit.map_or(self.size, |limit| limit.min(self.size))
    }

    #[inline]
    fn is_half_read(&self) -> bool {
        self.ahead <= self.current_size() / 2
    }
}

#[cfg(test)]
mod tests {
    use beamline_term::codec::tag;

    use super::*;
    use crate::frame::ITEM;

    #[test]
    fn follows_the_table_that_the_mix_package_follows() {
        for [history, expected] in test_support::rules("window") {
            let mut now = Instant::now();
            let mut window = Window::new(now, now);
            let mut item = Batch::default();
            let mut gap = Duration::ZERO;
            for step in history.split_whitespace() {
                let (what, count) = step.split_once('=').unwrap();
                let count: u32 = count.parse().unwrap();
                match what {
                    "first" => {
                        let asked_at = now;
                        now += Duration::from_millis(count.into());
                        window = Window::new(asked_at, now);
                    }
                    "size" => item = Batch::read(ITEM, vec![tag::VERSION; count as usize].into()).unwrap(),
                    "gap" => gap = Duration::from_millis(count.into()),
                    _ => {
                        for _ in 0..count {
                            now += gap;
                            window.has_waited |= what == "await";
                            window.record_frame(&item);
                            window.record_item(|| now);
                        }
                    }
                }
            }
            assert_eq!(window.size.to_string(), expected, "{history}");
        }
    }
}
