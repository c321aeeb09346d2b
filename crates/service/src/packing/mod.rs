//! Calls whose maps travel without their keys, which spares the calling VM a lookup in its atom table for each key.
//!
//! The caller sends the layouts, and this module only converts between packed bytes and ordinary terms. It knows no Rust
//! types, so a function cannot tell the two forms apart. `docs/internals/service-protocol.md` has the format.

mod layout;
mod pack;
mod unpack;

use std::sync::Arc;

use beamline_node::Raise;
use beamline_term::codec::tag;
use beamline_term::serde::from_bytes;
use bytes::{Buf, Bytes};
use serde::Deserialize;

use self::layout::Layout;
use crate::{HashMap, frame};

/// The value of the key `packing` in a `READY` frame.
pub const VERSION: u32 = 1;

/// The byte that stands in the place of a term's tag.
const PACKED: u8 = 0;
const MAX_LAYOUTS_SIZE: usize = 8 << 10;
const MAX_CACHED: usize = 256;
/// A larger reply stays a term, because packing it would hold up other calls.
const MAX_REPLY_SIZE: usize = 1 << 20;

/// The layouts of a call's arguments and of its reply.
#[derive(Deserialize)]
struct Layouts(Vec<Layout>, Layout);

/// Unpacks the calls of one caller, and remembers its layouts.
#[derive(Default)]
pub struct Unpacker(HashMap<Bytes, Arc<Layouts>>);

/// The form in which a caller wants its reply.
pub struct ReplyForm(Option<Arc<Layouts>>);

impl Unpacker {
    /// Returns a call's arguments as an encoded list, or `None` if they are packed wrongly.
    #[inline]
    pub fn read(&mut self, arguments: Bytes) -> Option<(Bytes, ReplyForm)> {
        if arguments.first() == Some(&PACKED) { self.unpack(arguments) } else { Some((arguments, ReplyForm(None))) }
    }

    fn unpack(&mut self, mut input: Bytes) -> Option<(Bytes, ReplyForm)> {
        input.advance(1);
        let size = usize::from(input.try_get_u16().ok()?);
        let layouts = self.layouts(input.get(..size).filter(|_| size <= MAX_LAYOUTS_SIZE)?)?;
        input.advance(size);
        let arguments = match input.try_get_u8().ok()? {
            PACKED => unpack::arguments(&layouts.0, &input)?.into(),
            tag::VERSION => input,
            _ => return None,
        };
        Some((arguments, ReplyForm(Some(layouts))))
    }

    fn layouts(&mut self, encoded: &[u8]) -> Option<Arc<Layouts>> {
        if let Some(layouts) = self.0.get(encoded) {
            return Some(Arc::clone(layouts));
        }
        // A compressed term could exceed the limit.
        if !encoded.starts_with(&[tag::VERSION, tag::SMALL_TUPLE]) {
            return None;
        }
        if self.0.len() >= MAX_CACHED {
            self.0.clear();
        }
        let encoded = Bytes::copy_from_slice(encoded);
        let layouts: Arc<Layouts> = Arc::new(from_bytes(&encoded).ok()?);
        self.0.insert(encoded, Arc::clone(&layouts));
        Some(layouts)
    }
}

impl ReplyForm {
    /// Packs a result if the caller has asked for that, and if it fits the layout.
    #[inline]
    pub fn apply(&self, outcome: Result<Vec<u8>, Raise>) -> Result<Vec<u8>, Raise> {
        match (&self.0, outcome) {
            // The caller's link counts refusals without decoding them.
            (Some(layouts), Ok(term)) if term.len() <= MAX_REPLY_SIZE && !frame::starts_with_tag(&term, "error") => {
                Ok(pack::reply(&layouts.1, &term).unwrap_or(term))
            }
            (_, outcome) => outcome,
        }
    }
}

#[cfg(test)]
mod tests {
    use beamline_term::{Term, atom};

    use super::*;

    fn call(layout: &Term, packed: &[u8]) -> Bytes {
        let layouts = frame::encoded(&(Term::list([layout.clone()]), layout.clone()).into());
        let size = (1 + layouts.len() as u16).to_be_bytes();
        [&[PACKED][..], &size, &[tag::VERSION], &layouts, &[PACKED], packed].concat().into()
    }

    fn row() -> Term {
        let fields: [Term; 2] = [(atom("id"), atom("integer")).into(), (atom("name"), atom("binary")).into()];
        (atom("map"), Term::list(fields)).into()
    }

    proptest::proptest! {
        #[test]
        fn only_whole_values_round_trip(id: i64, name: String) {
            let packed = [&id.to_be_bytes()[..], &(name.len() as u16).to_be_bytes(), name.as_bytes()].concat();
            let call = call(&row(), &packed);
            let mut unpacker = Unpacker::default();
            for end in 1..call.len() {
                assert!(unpacker.read(call.slice(..end)).is_none());
            }
            let (arguments, form) = unpacker.read(call).unwrap();
            let value = Term::map([(Term::atom("id"), id.into()), (Term::atom("name"), name.into())]);
            assert_eq!(form.apply(Ok(frame::encoded(&value))).unwrap()[1..], packed);
            assert_eq!(arguments, frame::encoded(&Term::list([value])));
        }
    }

    #[test]
    fn refuses_arguments_that_expand_without_bounds() {
        let long: Term = (atom("atom"), beamline_term::Atom::new(&"a".repeat(255)).unwrap()).into();
        let layout = (atom("list"), Term::from((atom("tuple"), Term::list(vec![long; 10])))).into();
        let list = |count: u32| call(&layout, &[count.to_be_bytes().to_vec(), vec![0; count as usize]].concat());
        assert!(Unpacker::default().read(list(10)).is_some());
        assert!(Unpacker::default().read(list(100_000)).is_none());
    }
}
