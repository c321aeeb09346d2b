//! The parts in which a shard's states, or a sample of them, travel to another host.
//!
//! The states form one stream of `<<size::16, id::binary-size(size), size::32, state::binary-size(size)>>`, in the order of
//! their ids. A part can end within a state, but only after its first byte. The part after the last state is empty.

use std::sync::Arc;

use beamline_service::internal::ProtocolError;
use bytes::{Buf, BufMut, Bytes};

use crate::frame::{TRUNCATED, put_short, split_id, split_number};
use crate::protocol::States;

/// Where the next part begins: `<<states::64, offset::64>>`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Position {
    /// The number of whole states that the receiver has.
    states: u64,
    /// The bytes that it has of the next one.
    offset: u64,
}

impl Position {
    pub(crate) const START: Position = Position { states: 0, offset: 0 };

    pub(crate) fn encode(self) -> Vec<u8> {
        [self.states, self.offset].into_iter().flat_map(u64::to_be_bytes).collect()
    }

    pub(crate) fn read(mut payload: &[u8]) -> Result<Position, ProtocolError> {
        Ok(Position { states: split_number(&mut payload)?, offset: split_number(&mut payload)? })
    }

    /// Returns the part of about `size` bytes that begins here, or `None` if the states have no such position.
    pub(crate) fn part<'a>(
        self,
        states: impl Iterator<Item = (&'a Arc<str>, &'a Bytes)>,
        size: usize,
    ) -> Option<Vec<u8>> {
        let mut offset = usize::try_from(self.offset).ok()?;
        let mut part = Vec::new();
        for (id, state) in states.skip(usize::try_from(self.states).ok()?) {
            let rest = state.get(offset..).filter(|rest| offset == 0 || !rest.is_empty())?;
            let room = size.saturating_sub(part.len());
            if rest.len() >= room && !part.is_empty() {
                break;
            }
            if offset == 0 {
                put_short(&mut part, id.as_bytes());
                part.put_u32(state.len() as u32);
            }
            part.put_slice(&rest[..rest.len().min(room.max(1))]);
            offset = 0;
        }
        Some(part)
    }
}

/// Puts the states together again. Each is a copy, so that it does not keep a whole part in memory.
#[derive(Default)]
pub(crate) struct Assembly {
    states: States,
    unfinished: Option<Unfinished>,
}

struct Unfinished {
    id: Arc<str>,
    size: usize,
    bytes: Vec<u8>,
}

impl Assembly {
    pub(crate) fn position(&self) -> Position {
        let offset = self.unfinished.as_ref().map_or(0, |state| state.bytes.len());
        Position { states: self.states.len() as u64, offset: offset as u64 }
    }

    pub(crate) fn add(&mut self, mut part: &[u8]) -> Result<(), ProtocolError> {
        while !part.is_empty() {
            let mut state = match self.unfinished.take() {
                Some(state) => state,
                None => Unfinished::begin(&mut part)?,
            };
            state.extend(&mut part);
            if state.bytes.len() < state.size {
                self.unfinished = Some(state);
            } else if self.states.insert(state.id, state.bytes.into()).is_some() {
                return Err(ProtocolError("two states with one id"));
            }
        }
        Ok(())
    }

    /// Returns the states, once the empty part has arrived.
    pub(crate) fn finish(self) -> Result<States, ProtocolError> {
        if self.unfinished.is_some() { Err(TRUNCATED) } else { Ok(self.states) }
    }
}

impl Unfinished {
    fn begin(part: &mut &[u8]) -> Result<Unfinished, ProtocolError> {
        let id = split_id(part)?.into();
        let size = part.try_get_u32().map_err(|_| TRUNCATED)? as usize;
        if size > 0 && part.is_empty() {
            return Err(TRUNCATED);
        }
        Ok(Unfinished { id, size, bytes: Vec::new() })
    }

    /// The buffer grows with what has arrived, because the size is only a peer's claim. It ends with no spare room.
    fn extend(&mut self, part: &mut &[u8]) {
        let missing = self.size - self.bytes.len();
        let (piece, rest) = part.split_at(missing.min(part.len()));
        if self.bytes.capacity() - self.bytes.len() < piece.len() {
            self.bytes.reserve_exact(missing.min(piece.len().max(self.bytes.len())));
        }
        self.bytes.extend_from_slice(piece);
        *part = rest;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn states_of(states: BTreeMap<String, Vec<u8>>) -> States {
        states.into_iter().map(|(id, state)| (id.into(), state.into())).collect()
    }

    proptest::proptest! {
        #[test]
        fn states_round_trip_in_bounded_parts(states: BTreeMap<String, Vec<u8>>, size in 1..300_usize) {
            let states = states_of(states);
            let longest_head = states.keys().map(|id| id.len() + 6).max().unwrap_or(0);
            let mut assembly = Assembly::default();
            loop {
                let position = Position::read(&assembly.position().encode()).unwrap();
                let part = position.part(states.iter(), size).unwrap();
                assert!(part.len() <= size + longest_head, "{} bytes", part.len());
                if part.is_empty() {
                    break;
                }
                assembly.add(&part).unwrap();
            }
            assert_eq!(assembly.finish(), Ok(states));
        }

        #[test]
        fn arbitrary_parts_and_positions_do_not_panic(bytes in proptest::collection::vec(0..4_u8, 0..40)) {
            let _ = Assembly::default().add(&bytes);
            let states = states_of([("a".to_owned(), vec![1, 2])].into());
            let _ = Position::read(&bytes).map(|position| position.part(states.iter(), 10));
        }
    }

    #[test]
    fn damaged_streams_are_errors() {
        let mut cut = Assembly::default();
        cut.add(b"\0\x01a\xff\xff\xff\xff1").unwrap();
        assert!(cut.finish().is_err());
        assert!(Assembly::default().add(b"\0\x01a\0\0\0\0\0\x01a\0\0\0\0").is_err());
    }
}
