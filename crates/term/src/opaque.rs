//! Closures and native records, which a Rust node passes through unchanged, and external funs.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};

use crate::codec::Decoder;
use crate::free::{free_children, has_children};
use crate::{Atom, Binary, Term, clone};

/// A BEAM closure (tag 112), stored in its encoded form.
///
/// It can only be called on a node that has its module loaded. Equality ignores which process created it.
#[derive(Clone, Debug)]
pub struct Fun {
    pub(crate) body: Binary,
}

impl Fun {
    /// Returns the module, index and unique number that Erlang shows when it prints the fun.
    pub fn name(&self) -> Option<(Atom, i64, i64)> {
        let mut decoder = self.at_module()?;
        Some((decoder.atom().ok()?, decoder.integer().ok()?, decoder.integer().ok()?))
    }

    /// Returns a decoder at the module name, which follows the arity, a 16-byte digest, the index and the number of
    /// free variables.
    fn at_module(&self) -> Option<Decoder<'_>> {
        let mut decoder = Decoder::from_slice(&self.body);
        decoder.take(25).ok()?;
        Some(decoder)
    }

    /// Returns the bytes before the creator's pid, and the free variables after it.
    fn parts(&self) -> (&[u8], &[u8]) {
        let offsets = || {
            let mut decoder = self.at_module()?;
            for _ in 0..3 {
                decoder.discard().ok()?;
            }
            let pid = decoder.position();
            decoder.discard().ok()?;
            Some((pid, decoder.position()))
        };
        let (pid, free) = offsets().unwrap_or((self.body.len(), self.body.len()));
        (&self.body[..pid], &self.body[free..])
    }

    /// Decodes the values that the closure has captured.
    pub(crate) fn free_variables(&self) -> Vec<Term> {
        let mut decoder = Decoder::from_slice(self.parts().1);
        std::iter::from_fn(|| decoder.term().ok()).collect()
    }

    /// Compares by module, index and unique number like Erlang, then by the number of free variables. The variables
    /// themselves are compared as bytes, whereas Erlang compares them as terms.
    pub(crate) fn compare(&self, other: &Fun) -> Ordering {
        let names = self.name().cmp(&other.name());
        let free = || self.body.get(21..25).cmp(&other.body.get(21..25));
        names.then_with(free).then_with(|| self.parts().cmp(&other.parts()))
    }

    /// Returns the number of arguments.
    pub fn arity(&self) -> u8 {
        self.body.first().copied().unwrap_or_default()
    }

    /// Returns the encoded fun, starting after its size field.
    pub fn body(&self) -> &[u8] {
        &self.body
    }
}

impl PartialEq for Fun {
    fn eq(&self, other: &Fun) -> bool {
        self.parts() == other.parts()
    }
}

impl Eq for Fun {}

impl Hash for Fun {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.parts().hash(state);
    }
}

/// An external fun, `fun Module:Function/Arity` (tag 113). Any node that has the module can call it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct ExportFun {
    /// The module name.
    pub module: Atom,
    /// The function name.
    pub function: Atom,
    /// The number of arguments.
    pub arity: u8,
}

/// An OTP 29 native record (tag 67). Older nodes cannot decode one, and close the connection if they receive it.
#[derive(PartialEq, Eq, Debug)]
pub struct Record {
    /// Whether the definition is exported.
    pub exported: bool,
    /// The module that defines the record.
    pub module: Atom,
    /// The record name.
    pub name: Atom,
    /// The field names and values, in definition order.
    pub fields: Vec<(Atom, Term)>,
}

impl Clone for Record {
    fn clone(&self) -> Record {
        clone::record(self)
    }
}

impl Drop for Record {
    fn drop(&mut self) {
        if self.fields.iter().any(|(_, value)| has_children(value)) {
            free_children(std::mem::take(&mut self.fields).into_iter().map(|(_, value)| value).collect());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::hash::{BuildHasher, RandomState};

    use super::*;

    /// Builds a closure with one free variable.
    fn fun(module: u8, index: u8, unique: u8, process: u8, free: u8) -> Term {
        let pid = [&[88, 119, 3, b'a', b'@', b'h', 0, 0, 0, process][..], &[0; 8]].concat();
        let name = [119, 1, module, 97, index, 97, unique];
        let body = [&[1][..], &[0; 16], &[0, 0, 0, index, 0, 0, 0, 1], &name, &pid, &[97, free]].concat();
        let bytes = [&[131, 112, 0, 0, 0, body.len() as u8 + 4][..], &body].concat();
        Term::decode(&bytes.into()).expect("a fun")
    }

    #[test]
    fn fun_equality_ignores_the_creating_process() {
        let one = fun(b'm', 1, 2, 3, 4);
        let two = fun(b'm', 1, 2, 9, 4);
        let other = fun(b'm', 1, 2, 3, 5);
        assert!(one == two && one.cmp(&two).is_eq() && one.loosely_equals(&two));
        assert!(one != other && one < other);
        let state = RandomState::new();
        assert_eq!(state.hash_one(&one), state.hash_one(&two));
        assert_ne!(one.encode(), two.encode());
    }

    #[test]
    fn funs_are_ordered_by_module_index_and_unique_number() {
        let sorted = [fun(b'a', 2, 9, 9, 9), fun(b'b', 1, 2, 9, 0), fun(b'b', 1, 3, 1, 0), fun(b'b', 2, 1, 1, 0)];
        assert!(sorted.is_sorted());
    }
}
