//! The items of one received frame. Each is decoded when it is read.

use ::serde::de::DeserializeOwned;
use beamline_node::internal::detaching_decoder;
use beamline_term::codec::{Decoder, tag};
use beamline_term::serde;
use bytes::{Buf, Bytes};

use crate::frame;

/// A smaller frame is copied, or it would keep its whole message in memory while it waits.
const MAX_COPIED_SIZE: usize = 4 << 10;

#[derive(Default)]
pub(crate) struct Batch {
    /// The unread terms, one after the other.
    terms: Bytes,
    left: u32,
    size: u32,
    /// Whether an item had a binary that shared a buffer.
    has_binaries: bool,
}

impl Batch {
    /// Reads the payload of an `ITEM` or `ITEMS` frame.
    pub(crate) fn read(kind: u8, payload: Bytes) -> Option<Batch> {
        let size = payload.len();
        let (left, terms) = match &payload[..] {
            [tag::VERSION, ..] if kind != frame::ITEMS => (1, payload.slice(1..)),
            [tag::VERSION, tag::NIL] => (0, Bytes::new()),
            [tag::VERSION, tag::LIST, a, b, c, d, .., tag::NIL] => {
                (u32::from_be_bytes([*a, *b, *c, *d]), payload.slice(6..size - 1))
            }
            [tag::VERSION, tag::STRING, _, _, bytes @ ..] => {
                let terms: Vec<u8> = bytes.iter().flat_map(|byte| [tag::SMALL_INTEGER, *byte]).collect();
                (u32::try_from(bytes.len()).ok()?, terms.into())
            }
            _ => return None,
        };
        let terms = if size < MAX_COPIED_SIZE { Bytes::copy_from_slice(&terms) } else { terms };
        Some(Batch { terms, left, size: u32::try_from(size).ok()?, has_binaries: false })
    }

    /// Returns the number of unread items.
    pub(crate) fn left(&self) -> u32 {
        self.left
    }

    /// Returns the size of the frame's payload.
    pub(crate) fn size(&self) -> usize {
        self.size as usize
    }

    pub(crate) fn next_item<T: DeserializeOwned>(&mut self) -> Option<Result<T, serde::Error>> {
        self.left = self.left.checked_sub(1)?;
        if self.left == 0 {
            return Some(read_all(detaching_decoder(&std::mem::take(&mut self.terms))));
        }
        if !self.has_binaries {
            let mut decoder = Decoder::from_slice(&self.terms);
            let item = serde::read(&mut decoder);
            self.has_binaries = decoder.has_shared_buffer();
            if !self.has_binaries {
                let size = decoder.position();
                self.terms.advance(size);
                return Some(item);
            }
        }
        // A decoder that sees the later items copies some of them along with a binary, so this finds the item's end first.
        let mut scan = Decoder::from_slice(&self.terms);
        if let Err(error) = scan.discard() {
            return Some(Err(error.into()));
        }
        let size = scan.position();
        let item = read_all(Decoder::from_slice(&self.terms[..size]));
        self.terms.advance(size);
        Some(item)
    }
}

fn read_all<T: DeserializeOwned>(mut decoder: Decoder<'_>) -> Result<T, serde::Error> {
    let value = serde::read(&mut decoder)?;
    decoder.finish()?;
    Ok(value)
}

#[cfg(test)]
mod tests {
    use beamline_term::Term;

    use super::*;

    fn items<T: DeserializeOwned>(payload: Vec<u8>) -> Option<Vec<T>> {
        let mut batch = Batch::read(frame::ITEMS, payload.into())?;
        std::iter::from_fn(|| batch.next_item::<T>()).collect::<Result<_, _>>().ok()
    }

    proptest::proptest! {
        #[test]
        fn reads_the_elements_of_a_list(rows: Vec<(i64, String)>) {
            let mut payload = vec![tag::VERSION];
            serde::write(&rows, &mut payload).unwrap();
            assert_eq!(items(payload), Some(rows));
        }

        #[test]
        fn reads_terms_with_and_without_large_binaries(sizes in proptest::collection::vec(0..300_usize, 0..40)) {
            let terms: Vec<Term> = sizes.into_iter().map(|size| Term::from("x".repeat(size))).collect();
            assert_eq!(items(Term::list(terms.clone()).encode()), Some(terms));
        }

        #[test]
        fn arbitrary_lists_do_not_panic(count: u8, terms: Vec<u8>) {
            items::<Term>([&[tag::VERSION, tag::LIST, 0, 0, 0, count][..], &terms, &[tag::NIL]].concat());
        }
    }

    #[test]
    fn reads_small_integers_as_erlang_encodes_them() {
        assert_eq!(items(vec![tag::VERSION, tag::STRING, 0, 3, 0, 7, 255]), Some(vec![0_u64, 7, 255]));
    }
}
