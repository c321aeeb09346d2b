//! Decoding of whole terms, with separate paths for containers, the most common leaves and everything else.

use super::decoder::Decoder;
use super::deep::{is_compound, record_of};
use super::error::Result;
use super::tag;
use crate::inline::{self, Inline};
use crate::{Atom, Binary, ImproperList, Map, Record, Term, pool};

/// Stores `term` in its final location. `slot` must hold a placeholder, which owns nothing and is not dropped.
///
/// Terms are built in place because moving one takes longer than decoding it: the CPU stalls on a wide load of data
/// that was just written by narrow stores.
#[inline(always)]
pub(super) fn put(slot: &mut Term, term: Term) {
    std::mem::forget(std::mem::replace(slot, term));
}

/// Builds a term directly in the return value.
#[inline(always)]
pub(super) fn in_place(read: impl FnOnce(&mut Term) -> Result<()>) -> Result<Term> {
    let mut result = Ok(NOTHING);
    if let Ok(slot) = &mut result
        && let Err(error) = read(slot)
    {
        result = Err(error);
    }
    result
}

/// The depth at which decoding switches from recursion, which is faster, to an explicit stack.
const RECURSION: u32 = 16;

const NOTHING: Term = Term::Integer(0);

impl<'a> Decoder<'a> {
    /// Reads one term.
    ///
    /// # Errors
    /// Fails if the input does not contain a valid term, or exceeds a limit.
    pub fn term(&mut self) -> Result<Term> {
        in_place(|slot| self.first(slot))
    }

    /// Decodes a term into `slot`. A compressed term is accepted at the start of the input.
    #[inline(never)]
    pub(super) fn first(&mut self, slot: &mut Term) -> Result<()> {
        match self.left.first() {
            // Most top-level terms are containers.
            Some(tag) if is_compound(*tag) => self.compound(slot),
            Some(&tag::COMPRESSED) if self.depth == 0 && self.position() <= 1 => {
                put(slot, self.compressed()?);
                Ok(())
            }
            _ => self.one(slot),
        }
    }

    /// Reads an uncompressed term.
    pub(super) fn inner_term(&mut self) -> Result<Term> {
        in_place(|slot| self.one(slot))
    }

    #[inline(always)]
    pub(super) fn one(&mut self, slot: &mut Term) -> Result<()> {
        if !self.quick(slot) { self.slow(slot) } else { Ok(()) }
    }

    /// Decodes the most common kinds of term, if the term is complete and trivially valid. Returns `false` otherwise.
    #[inline(always)]
    fn quick(&mut self, slot: &mut Term) -> bool {
        match *self.left {
            [tag::SMALL_INTEGER, small, ref left @ ..] => {
                self.left = left;
                put(slot, Term::Integer(i64::from(small)));
            }
            [tag::INTEGER, one, two, three, four, ref left @ ..] => {
                self.left = left;
                put(slot, Term::Integer(i64::from(i32::from_be_bytes([one, two, three, four]))));
            }
            [tag::SMALL_ATOM_UTF8, length, ref after @ ..] => {
                return self.few::<true>(slot, after, length);
            }
            [tag::BINARY, 0, 0, 0, length, ref after @ ..] => {
                return self.few::<false>(slot, after, length);
            }
            _ => return false,
        }
        true
    }

    /// Decodes the first `length` bytes of `after` as an atom or binary, if they fit inline.
    #[inline(always)]
    fn few<const ATOM: bool>(&mut self, slot: &mut Term, after: &'a [u8], length: u8) -> bool {
        let Some(left) = after.get(usize::from(length)..) else { return false };
        match after.first_chunk() {
            Some(bytes) if usize::from(length) <= Inline::ROOM && (!ATOM || inline::is_ascii(bytes, length)) => {
                self.left = left;
                put(slot, short::<ATOM>(Inline::front(bytes, length)));
                true
            }
            None if length <= 16 => match inline::number(after, usize::from(length)) {
                Some(number) if !ATOM || inline::is_ascii_number(number) => {
                    self.left = left;
                    put(slot, short::<ATOM>(Inline::of_number(number, length)));
                    true
                }
                _ => false,
            },
            _ => false,
        }
    }

    fn slow(&mut self, slot: &mut Term) -> Result<()> {
        // Containers and leaves are decoded in separate functions to keep the recursive stack frames small.
        match self.peek_tag()? {
            tag if is_compound(tag) => self.compound(slot),
            tag::SMALL_ATOM_UTF8 => {
                let atom = self.atom()?;
                put(slot, Term::Atom(atom));
                Ok(())
            }
            tag::BINARY => {
                let binary = self.binary()?;
                put(slot, Term::Binary(binary));
                Ok(())
            }
            _ => {
                let leaf = self.leaf()?;
                put(slot, leaf);
                Ok(())
            }
        }
    }

    /// Decodes a container one nesting level deeper.
    #[inline(always)]
    fn compound(&mut self, slot: &mut Term) -> Result<()> {
        if self.depth >= self.limits.depth {
            return Err(self.limit("depth"));
        }
        if self.depth >= RECURSION {
            return self.deep(slot);
        }
        let owed = self.owed;
        self.depth += 1;
        match self.peek_tag()? {
            tag::LIST => self.list(slot)?,
            tag::MAP => self.map(slot)?,
            tag::RECORD => put(slot, self.record()?),
            _ => self.tuple(slot)?,
        }
        // Decoding stops after an error, so the state only needs restoring on success.
        self.depth -= 1;
        self.owed = owed;
        Ok(())
    }

    #[inline(never)]
    fn tuple(&mut self, slot: &mut Term) -> Result<()> {
        let arity = self.tuple_header()?;
        let terms = self.terms(arity)?;
        put(slot, Term::Tuple(terms.into()));
        Ok(())
    }

    #[inline(never)]
    fn list(&mut self, slot: &mut Term) -> Result<()> {
        self.u8()?;
        let count = self.count(1)?;
        if count == 1 {
            let list = self.list_of_one()?;
            put(slot, list);
            return Ok(());
        }
        let elements = self.terms(count)?;
        if let [tag::NIL, left @ ..] = self.left {
            self.left = left;
            put(slot, Term::List(elements.into()));
            return Ok(());
        }
        let tail = self.inner_term()?;
        let list = self.joined(elements, tail)?;
        put(slot, list);
        Ok(())
    }

    /// Decodes a one-element list. This has a fast path because every call contains `[alias | Reference]`.
    fn list_of_one(&mut self) -> Result<Term> {
        self.charge::<Term>(2)?;
        let mut cells = pool::room(2);
        let [first, tail] = &mut *cells else { return Err(self.invalid("list")) };
        self.one(first)?;
        if let [tag::NIL, left @ ..] = self.left {
            self.left = left;
            let mut elements = pool::room(1);
            elements.swap_with_slice(std::slice::from_mut(first));
            pool::give_back(cells);
            return Ok(Term::List(elements.into()));
        }
        self.one(tail)?;
        match std::mem::replace(tail, NOTHING) {
            rest @ (Term::List(_) | Term::ImproperList(_)) => {
                let first = std::mem::replace(first, NOTHING);
                self.joined([first], rest)
            }
            rest => {
                put(tail, rest);
                Ok(Term::ImproperList(ImproperList { cells }))
            }
        }
    }

    /// Joins `elements` with a tail that can itself be a list. Erlang accepts this encoding but never produces it.
    /// Elements that are moved are charged to the memory budget again.
    pub(super) fn joined(&mut self, elements: impl Into<Vec<Term>>, tail: Term) -> Result<Term> {
        let moved = match &tail {
            Term::List(rest) => rest.len(),
            Term::ImproperList(rest) => rest.cells.len(),
            _ => 1,
        };
        let elements = elements.into();
        self.charge::<Term>(elements.len() + moved)?;
        Ok(Term::improper(elements, tail))
    }

    #[inline(always)]
    fn terms(&mut self, count: usize) -> Result<Box<[Term]>> {
        self.charge::<Term>(count)?;
        if count <= pool::LARGEST {
            let mut terms = pool::room(count);
            self.fill(&mut terms)?;
            return Ok(terms);
        }
        let mut terms = Vec::with_capacity(count);
        self.rows(&mut terms, count);
        let read = terms.len();
        terms.resize_with(count, || NOTHING);
        self.fill(&mut terms[read..])?;
        Ok(terms.into())
    }

    /// Decodes one term into each slot.
    #[inline(always)]
    fn fill(&mut self, slots: &mut [Term]) -> Result<()> {
        let owed = self.owed;
        let mut left = slots.len();
        for slot in slots {
            left -= 1;
            if !self.quick(slot) {
                self.owed = owed + left;
                self.slow(slot)?;
            }
        }
        self.owed = owed;
        Ok(())
    }

    /// Decodes leading runs of numbers in bulk, up to `max_length` terms. Numbers often come in long runs.
    #[inline(never)]
    fn rows(&mut self, terms: &mut Vec<Term>, max_length: usize) {
        if let [tag::SMALL_INTEGER, _, tag::SMALL_INTEGER, ..] = self.left {
            self.row(terms, max_length, is_small, |[_, small]| Term::Integer(i64::from(*small)));
        }
        if let [tag::INTEGER, _, _, _, _, tag::INTEGER, ..] = self.left {
            self.row(terms, max_length, is_integer, |[_, number @ ..]| {
                Term::Integer(i64::from(i32::from_be_bytes(*number)))
            });
        }
        if let [tag::NEW_FLOAT, _, _, _, _, _, _, _, _, tag::NEW_FLOAT, ..] = self.left {
            self.row(terms, max_length, is_finite, |[_, number @ ..]| Term::Float(f64::from_be_bytes(*number)));
        }
    }

    /// Decodes a run of terms of the same kind and encoded size, until `terms` has `max_length` elements.
    #[inline]
    fn row<const SIZE: usize>(
        &mut self,
        terms: &mut Vec<Term>,
        max_length: usize,
        is_match: impl Fn(&[u8; SIZE]) -> bool,
        read: impl Fn(&[u8; SIZE]) -> Term,
    ) {
        let (all, _) = self.left.as_chunks::<SIZE>();
        let all = &all[..all.len().min(max_length - terms.len())];
        let (row, _) = all.split_at(all.iter().position(|one| !is_match(one)).unwrap_or(all.len()));
        terms.extend(row.iter().map(read));
        self.left = &self.left[row.len() * SIZE..];
    }

    fn record(&mut self) -> Result<Term> {
        let record = self.record_head()?;
        let values = self.terms(record.fields.len())?;
        Ok(record_of(record, values))
    }

    /// Reads a record's header and field names. The values are left as placeholders.
    pub(super) fn record_head(&mut self) -> Result<Record> {
        self.u8()?;
        let count = self.count(2)?;
        let exported = self.u8()? != 0;
        let (module, name) = (self.atom()?, self.atom()?);
        self.charge::<(Atom, Term)>(count)?;
        let mut fields = Vec::with_capacity(count);
        for _ in 0..count {
            fields.push((self.atom()?, NOTHING));
        }
        Ok(Record { exported, module, name, fields })
    }

    #[inline(never)]
    fn map(&mut self, slot: &mut Term) -> Result<()> {
        let count = self.map_header()?;
        let flat = self.terms(2 * count)?;
        put(slot, self.map_of(flat)?);
        Ok(())
    }

    /// Builds a map from alternating keys and values.
    #[inline(always)]
    pub(super) fn map_of(&self, flat: Box<[Term]>) -> Result<Term> {
        match Map::of_distinct(flat) {
            Ok(map) => Ok(Term::Map(map)),
            Err(_) => Err(self.invalid("map: it has a duplicate key")),
        }
    }
}

#[inline(always)]
fn short<const ATOM: bool>(inline: Inline) -> Term {
    if ATOM { Term::Atom(Atom::of_inline(inline)) } else { Term::Binary(Binary::of_inline(inline)) }
}

fn is_small(bytes: &[u8; 2]) -> bool {
    bytes[0] == tag::SMALL_INTEGER
}

fn is_integer(bytes: &[u8; 5]) -> bool {
    bytes[0] == tag::INTEGER
}

/// Returns `true` for an encoded finite float. Infinity and NaN have all exponent bits set.
fn is_finite(bytes: &[u8; 9]) -> bool {
    bytes[0] == tag::NEW_FLOAT && u16::from_be_bytes([bytes[1], bytes[2]]) & 0x7ff0 != 0x7ff0
}
