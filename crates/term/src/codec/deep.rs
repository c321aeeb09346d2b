//! Iterative decoding of deeply nested terms.
//!
//! An explicit stack replaces recursion, so the depth limit does not depend on the thread's stack size.

use super::decoder::Decoder;
use super::error::Result;
use super::tag;
use super::value::{in_place, put};
use crate::{Record, Term};

/// A container whose header has been read.
struct Open {
    kind: Kind,
    /// The elements decoded so far.
    terms: Vec<Term>,
    /// The total number of elements.
    length: usize,
    /// The number of elements that the enclosing containers still expect.
    owed: usize,
}

/// Each stack frame is charged twice, because the stack doubles its capacity when it grows.
const OPEN: usize = 2;

enum Kind {
    Tuple,
    /// The last term is the tail.
    List,
    Map,
    Record(Box<Record>),
}

impl Decoder<'_> {
    /// Decodes a compound term into `slot` without recursion.
    pub(super) fn deep(&mut self, slot: &mut Term) -> Result<()> {
        let mut open = vec![self.open()?];
        while let Some(inner) = open.last_mut() {
            let missing = inner.length - inner.terms.len();
            if let Some(siblings) = missing.checked_sub(1) {
                self.owed = inner.owed + siblings;
                if !is_compound(self.peek_tag()?) {
                    inner.terms.push(in_place(|slot| self.one(slot))?);
                } else if self.depth as usize + open.len() < self.limits.depth as usize {
                    open.push(self.open()?);
                } else {
                    return Err(self.limit("depth"));
                }
                continue;
            }
            self.owed = inner.owed;
            let Some(complete) = open.pop() else { break };
            self.give_back::<Open>(OPEN);
            let term = self.close(complete)?;
            match open.last_mut() {
                Some(outer) => outer.terms.push(term),
                None => put(slot, term),
            }
        }
        Ok(())
    }

    fn open(&mut self) -> Result<Open> {
        self.charge::<Open>(OPEN)?;
        let owed = self.owed;
        let (kind, length) = match self.peek_tag()? {
            tag::LIST => {
                self.u8()?;
                (Kind::List, self.count(1)? + 1)
            }
            tag::MAP => (Kind::Map, 2 * self.map_header()?),
            tag::RECORD => {
                let record = self.record_head()?;
                let length = record.fields.len();
                (Kind::Record(Box::new(record)), length)
            }
            _ => (Kind::Tuple, self.tuple_header()?),
        };
        self.charge::<Term>(length)?;
        Ok(Open { kind, terms: Vec::with_capacity(length), length, owed })
    }

    fn close(&mut self, open: Open) -> Result<Term> {
        let Open { kind, mut terms, .. } = open;
        match kind {
            Kind::Tuple => Ok(Term::Tuple(terms.into())),
            Kind::List => match terms.pop() {
                Some(Term::List(tail)) if tail.is_empty() => Ok(Term::List(terms.into())),
                Some(tail) => self.joined(terms, tail),
                None => Err(self.invalid("list")),
            },
            Kind::Map => self.map_of(terms.into()),
            Kind::Record(record) => Ok(record_of(*record, terms)),
        }
    }
}

pub(super) fn is_compound(tag: u8) -> bool {
    matches!(tag, tag::SMALL_TUPLE | tag::LARGE_TUPLE | tag::LIST | tag::MAP | tag::RECORD)
}

/// Fills in a record's values, which are encoded after all the field names.
pub(super) fn record_of(mut record: Record, values: impl IntoIterator<Item = Term>) -> Term {
    record.fields.iter_mut().zip(values).for_each(|((_, slot), value)| *slot = value);
    Term::Record(Box::new(record))
}
