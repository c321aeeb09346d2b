//! The flow of a stream's items from its producer to its reader. `Beamline.Credit` has the same rules.
//!
//! A producer needs credit in items and in bytes. The reader gives both back in a `DEMAND`, and its [`Window`] says when.

mod batch;
mod budget;
mod intake;
mod producer;
mod window;

use beamline_term::codec::{encode, tag};
use beamline_term::serde::from_bytes;
use bytes::Bytes;

pub(crate) use self::batch::Batch;
pub(crate) use self::budget::ReadBudget;
pub(crate) use self::intake::Intake;
pub(crate) use self::producer::Producer;
pub(crate) use self::window::Window;

/// The number of items that a producer can be ahead at first.
const FIRST_WINDOW: u32 = 32;

/// A producer waits once it is this many bytes ahead.
const MAX_BYTES: u32 = 4 << 20;

/// The way in which a stream's items travel, which decides what a frame costs.
#[derive(Clone, Copy, Default)]
pub(crate) enum Direction {
    /// A frame costs at most a 32nd of the limit, so the first window fits whatever its items are.
    #[default]
    ToCaller,
    /// A frame costs its size. A file often comes in chunks of megabytes, and a replica can have many uploads.
    ToMethod,
}

impl Direction {
    fn charge(self, frame_size: usize) -> u32 {
        let size = u32::try_from(frame_size).unwrap_or(u32::MAX);
        match self {
            Direction::ToCaller => size.min(MAX_BYTES / FIRST_WINDOW),
            Direction::ToMethod => size,
        }
    }
}

/// The term of a `DEMAND` frame: `Items` or `{Items, Bytes}`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Demand {
    items: u32,
    /// `None` gives back all bytes, as the first demand of a stream does.
    bytes: Option<u32>,
}

impl Demand {
    pub(crate) const FIRST: Demand = Demand { items: FIRST_WINDOW, bytes: None };
    pub(crate) const NOTHING: Demand = Demand { items: 0, bytes: Some(0) };

    /// Returns one demand for both.
    pub(crate) fn plus(self, other: Demand) -> Demand {
        let bytes = self.bytes.zip(other.bytes).map(|(one, other)| one.saturating_add(other));
        Demand { items: self.items.saturating_add(other.items), bytes }
    }

    /// Reads the payload of a frame.
    pub(crate) fn read(payload: &Bytes) -> Option<Demand> {
        if payload.get(1) == Some(&tag::SMALL_TUPLE) {
            let (items, bytes) = from_bytes(payload).ok()?;
            return Some(Demand { items, bytes: Some(bytes) });
        }
        Some(Demand { items: from_bytes::<u8>(payload).ok()?.into(), bytes: None })
    }

    pub(crate) fn encode(self) -> Vec<u8> {
        let mut term = Vec::with_capacity(16);
        match self.bytes {
            Some(bytes) => {
                encode::tuple_header(&mut term, 2);
                encode::integer(&mut term, self.items.into());
                encode::integer(&mut term, bytes.into());
            }
            None => encode::integer(&mut term, self.items.into()),
        }
        term
    }
}

/// What a producer may still send. The receiving end keeps a copy, with which it checks the producer.
#[derive(Default)]
pub(crate) struct Credit {
    direction: Direction,
    items: u32,
    bytes: i64,
}

impl Credit {
    fn new(direction: Direction) -> Credit {
        Credit { direction, items: 0, bytes: 0 }
    }

    pub(crate) fn add(&mut self, Demand { items, bytes }: Demand) {
        let limit = i64::from(MAX_BYTES);
        self.items = self.items.saturating_add(items);
        self.bytes = bytes.map_or(limit, |bytes| limit.min(self.bytes + i64::from(bytes)));
    }

    /// Charges a frame that has arrived. Returns `false` if it exceeds the credit.
    pub(crate) fn admit(&mut self, batch: &Batch) -> bool {
        // A producer learns a frame's size when it sends it, so it can overdraw a little.
        if self.items < batch.left().max(1) || self.bytes < -i64::from(MAX_BYTES) {
            return false;
        }
        self.items -= batch.left();
        self.charge(batch.size());
        true
    }

    fn charge(&mut self, frame_size: usize) {
        self.bytes -= i64::from(self.direction.charge(frame_size));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::{ITEM, TERM_VERSION};

    proptest::proptest! {
        #[test]
        fn demand_round_trips(few: u8, many: u32, bytes: u32) {
            for demand in [Demand { items: few.into(), bytes: None }, Demand { items: many, bytes: Some(bytes) }] {
                assert_eq!(Demand::read(&[TERM_VERSION, &demand.encode()].concat().into()), Some(demand));
            }
        }
    }

    #[test]
    fn producer_that_ignores_either_limit_is_found_out() {
        let large = Batch::read(ITEM, vec![tag::VERSION; 1 << 20].into()).unwrap();
        for (direction, items, admitted) in
            [(Direction::ToCaller, 0, 32), (Direction::ToCaller, 1000, 65), (Direction::ToMethod, 0, 9)]
        {
            let mut credit = Credit::new(direction);
            credit.add(Demand::FIRST);
            credit.add(Demand { items, bytes: Some(0) });
            assert_eq!((0..1000).take_while(|_| credit.admit(&large)).count(), admitted);
        }
    }
}
