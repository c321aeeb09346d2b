//! Finds the part of the input that a term from serde's buffer was made from. They differ only in lists that were tuples.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

use bytes::Bytes;

use crate::codec::{Decoder, encode, tag};
use crate::{DecodeError, Term};

#[derive(Default)]
pub(super) struct Originals {
    /// The buffered terms that are not in the index yet.
    unread: Vec<Bytes>,
    /// Each container by its loose hash, with its exact hash. `None` if different ones share the loose hash.
    index: HashMap<u64, Option<(u64, Bytes)>>,
    hasher: RandomState,
}

/// The hashes of a term. The loose one takes a tuple for a list.
#[derive(Clone, Copy)]
struct Hashes {
    loose: u64,
    exact: u64,
}

impl Originals {
    pub(super) fn add(&mut self, encoded: Bytes) {
        self.unread.push(encoded);
    }

    /// Returns the original of a term, or `None` if that could be either of two.
    pub(super) fn find(&mut self, built: Term) -> Option<Term> {
        if !matches!(built, Term::List(_) | Term::Map(_)) {
            return Some(built);
        }
        for input in std::mem::take(&mut self.unread) {
            self.hash(&mut Decoder::new(&input), Some(&input)).ok()?;
        }
        let mut encoded = Vec::new();
        encode::term(&mut encoded, &built);
        let hashes = self.hash(&mut Decoder::new(&encoded.into()), None).ok()?;
        match self.index.get(&hashes.loose) {
            None => Some(built),
            Some(original) => Decoder::new(&original.as_ref()?.1).term().ok(),
        }
    }

    /// Hashes the next term. If it is part of `input`, its containers are added to the index.
    fn hash(&mut self, decoder: &mut Decoder<'_>, input: Option<&Bytes>) -> Result<Hashes, DecodeError> {
        let start = decoder.position();
        let hashes = match decoder.peek_tag()? {
            tag::MAP => decoder.nested(|decoder| self.hash_map(decoder, input))?,
            tag::SMALL_TUPLE | tag::LARGE_TUPLE | tag::LIST | tag::NIL => {
                decoder.nested(|decoder| self.hash_sequence(decoder, input))?
            }
            tag::STRING => self.hash_byte_list(decoder)?,
            _ => return Ok(self.hash_leaf(&decoder.term()?)),
        };
        if let Some(input) = input {
            let original = (hashes.exact, input.slice(start..decoder.position()));
            self.index.entry(hashes.loose).or_insert(Some(original)).take_if(|(exact, _)| *exact != hashes.exact);
        }
        Ok(hashes)
    }

    fn hash_sequence(&mut self, decoder: &mut Decoder<'_>, input: Option<&Bytes>) -> Result<Hashes, DecodeError> {
        let first = decoder.peek_tag()?;
        let is_tuple = !matches!(first, tag::LIST | tag::NIL);
        let count = if is_tuple { decoder.tuple_header()? } else { decoder.list_header()? };
        let mut hashes = Hashes { loose: 0, exact: is_tuple.into() };
        for _ in 0..count {
            let element = self.hash(decoder, input)?;
            hashes = self.join(hashes, element);
        }
        if first == tag::LIST {
            let tail = decoder.term()?;
            if tail != Term::nil() {
                hashes = self.join(self.hash_leaf(&tail), hashes);
            }
        }
        Ok(hashes)
    }

    fn hash_byte_list(&self, decoder: &mut Decoder<'_>) -> Result<Hashes, DecodeError> {
        decoder.u8()?;
        let length = decoder.u16()?;
        let mut hashes = Hashes { loose: 0, exact: 0 };
        for byte in decoder.take(length)? {
            hashes = self.join(hashes, self.hash_leaf(&Term::from(*byte)));
        }
        Ok(hashes)
    }

    /// Adds up the entries, because their order can differ.
    fn hash_map(&mut self, decoder: &mut Decoder<'_>, input: Option<&Bytes>) -> Result<Hashes, DecodeError> {
        let mut sum = Hashes { loose: 2, exact: 2 };
        for _ in 0..decoder.map_header()? {
            let key = self.hash(decoder, input)?;
            let value = self.hash(decoder, input)?;
            let entry = self.join(key, value);
            sum = Hashes { loose: sum.loose.wrapping_add(entry.loose), exact: sum.exact.wrapping_add(entry.exact) };
        }
        Ok(sum)
    }

    fn hash_leaf(&self, term: &Term) -> Hashes {
        let hash = self.hasher.hash_one(term.encode());
        Hashes { loose: hash, exact: hash }
    }

    fn join(&self, first: Hashes, second: Hashes) -> Hashes {
        Hashes {
            loose: self.hasher.hash_one((first.loose, second.loose)),
            exact: self.hasher.hash_one((first.exact, second.exact)),
        }
    }
}
