//! Iterative decoding of deeply nested terms.
//!
//! An explicit stack replaces recursion, so the depth limit does not depend on the thread's stack size.

use super::decoder::Decoder;
use super::error::Result;
use super::tag;
use super::value::{in_place, put};
use crate::{Record, Term};

/// A container whose header has been read.
struct Frame {
    kind: ContainerKind,
    /// The elements decoded so far.
    terms: Vec<Term>,
    /// The total number of elements.
    length: usize,
    /// The number of elements that the enclosing containers still expect.
    pending_elements: usize,
}

/// Each stack frame is charged twice, because the stack doubles its capacity when it grows.
const FRAME_CHARGE: usize = 2;

enum ContainerKind {
    Tuple,
    /// The last term is the tail.
    List,
    Map,
    Record(Box<Record>),
}

impl Decoder<'_> {
    /// Decodes a compound term into `slot` without recursion.
    pub(super) fn decode_iteratively(&mut self, slot: &mut Term) -> Result<()> {
        let mut stack = vec![self.open_container()?];
        while let Some(inner) = stack.last_mut() {
            let missing = inner.length - inner.terms.len();
            if let Some(siblings) = missing.checked_sub(1) {
                self.pending_elements = inner.pending_elements + siblings;
                if !is_compound(self.peek_tag()?) {
                    inner.terms.push(in_place(|slot| self.decode_into(slot))?);
                } else if self.depth as usize + stack.len() < self.limits.depth as usize {
                    stack.push(self.open_container()?);
                } else {
                    return Err(self.limit_exceeded("depth"));
                }
                continue;
            }
            self.pending_elements = inner.pending_elements;
            let Some(complete) = stack.pop() else { break };
            self.refund::<Frame>(FRAME_CHARGE);
            let term = self.close_container(complete)?;
            match stack.last_mut() {
                Some(outer) => outer.terms.push(term),
                None => put(slot, term),
            }
        }
        Ok(())
    }

    fn open_container(&mut self) -> Result<Frame> {
        self.charge::<Frame>(FRAME_CHARGE)?;
        let pending_elements = self.pending_elements;
        let (kind, length) = match self.peek_tag()? {
            tag::LIST => {
                self.u8()?;
                (ContainerKind::List, self.count(1)? + 1)
            }
            tag::MAP => (ContainerKind::Map, 2 * self.map_header()?),
            tag::RECORD => {
                let record = self.record_header()?;
                let length = record.fields.len();
                (ContainerKind::Record(Box::new(record)), length)
            }
            _ => (ContainerKind::Tuple, self.tuple_header()?),
        };
        self.charge::<Term>(length)?;
        Ok(Frame { kind, terms: Vec::with_capacity(length), length, pending_elements })
    }

    fn close_container(&mut self, frame: Frame) -> Result<Term> {
        let Frame { kind, mut terms, .. } = frame;
        match kind {
            ContainerKind::Tuple => Ok(Term::Tuple(terms.into())),
            ContainerKind::List => match terms.pop() {
                Some(Term::List(tail)) if tail.is_empty() => Ok(Term::List(terms.into())),
                Some(tail) => self.join_tail(terms, tail),
                None => Err(self.invalid("list")),
            },
            ContainerKind::Map => self.build_map(terms.into()),
            ContainerKind::Record(record) => Ok(record_with_values(*record, terms)),
        }
    }
}

pub(super) fn is_compound(tag: u8) -> bool {
    matches!(tag, tag::SMALL_TUPLE | tag::LARGE_TUPLE | tag::LIST | tag::MAP | tag::RECORD)
}

/// Fills in a record's values, which are encoded after all the field names.
pub(super) fn record_with_values(mut record: Record, values: impl IntoIterator<Item = Term>) -> Term {
    for ((_, slot), value) in record.fields.iter_mut().zip(values) {
        *slot = value;
    }
    Term::Record(Box::new(record))
}
