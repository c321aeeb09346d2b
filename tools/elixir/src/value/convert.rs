//! Conversion between terms and values.

use std::sync::Arc;

use beamline_term::{Atom, Term};

use super::{Data, Heap, Value};

/// Converts a value to a term. A closure becomes a placeholder if `for_printing` is set, and yields `None` otherwise.
pub(crate) fn to_term(value: &Value, for_printing: bool) -> Option<Term> {
    let to_terms = |items: &[Value]| items.iter().map(|item| to_term(item, for_printing)).collect::<Option<Vec<_>>>();
    Some(match &value.0 {
        Data::Tuple(tuple) => Term::tuple(to_terms(&tuple.items)?),
        Data::List(list) => {
            let mut iter = list.iter();
            let items = iter.by_ref().map(|item| to_term(item, for_printing)).collect::<Option<Vec<_>>>()?;
            match iter.tail() {
                None => Term::list(items),
                Some(tail) => Term::improper(items, to_term(tail, for_printing)?),
            }
        }
        Data::Map(map) => {
            let pairs = map
                .pairs()
                .iter()
                .map(|(key, value)| Some((to_term(key, for_printing)?, to_term(value, for_printing)?)));
            Term::map(pairs.collect::<Option<Vec<_>>>()?)
        }
        Data::Closure(closure) => {
            if !for_printing {
                return None;
            }
            placeholder_fun(u8::try_from(closure.code.arity).unwrap_or(u8::MAX))
        }
        _ => scalar(value),
    })
}

/// Converts a value that contains no other values.
pub(super) fn scalar(value: &Value) -> Term {
    match &value.0 {
        Data::Integer(number) => Term::Integer(*number),
        Data::Big(number) => Term::from(number.as_ref().clone()),
        Data::Float(number) => Term::Float(*number),
        Data::Atom(atom) => Term::Atom(atom.clone()),
        Data::Binary(bytes) => Term::Binary(bytes.binary.clone()),
        Data::Bits(bits) => Term::from(bits.as_ref().clone()),
        Data::Export(export) => Term::Export(Box::new(export.as_ref().clone())),
        Data::Other(term) => term.as_ref().clone(),
        Data::Tuple(_) | Data::List(_) | Data::Map(_) | Data::Closure(_) => Term::nil(),
    }
}

/// Builds an `:erl_eval` fun that prints like one defined in IEx: `#Function<42.3316493/1 in :erl_eval.expr/6>`.
fn placeholder_fun(arity: u8) -> Term {
    let mut body = vec![arity];
    body.extend([0; 16]); // module MD5
    body.extend([0; 4]); // index in the module
    body.extend([0; 4]); // no free variables
    body.extend([119, 8]);
    body.extend(b"erl_eval");
    body.extend([97, 42 + arity.min(1), 97, 0]); // old index and old uniq
    body.extend([88, 119, 13]);
    body.extend(b"nonode@nohost");
    body.extend([0; 12]);
    let mut bytes = vec![131, 112];
    bytes.extend((body.len() as u32 + 4).to_be_bytes());
    bytes.extend(body);
    Term::decode(&bytes.into()).unwrap_or_else(|_| Term::atom("function"))
}

/// Integers over 64 KiB stay opaque, because one arithmetic operation on them could run for minutes.
const MAX_IMPORTED_BITS: u64 = 1 << 19;

/// The error returned when a term exceeds the nesting limit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TooDeep;

impl Heap {
    /// Converts a term to a value, unless it is nested more than `depth` levels deep.
    pub(crate) fn import_term(&self, term: &Term, depth: usize) -> Result<Value, TooDeep> {
        let child_depth = depth.checked_sub(1).ok_or(TooDeep);
        Ok(match term {
            Term::Integer(number) => Value(Data::Integer(*number)),
            Term::BigInteger(number) if number.bits() <= MAX_IMPORTED_BITS => Value::big(number.as_ref().clone()),
            Term::Float(number) => Value(Data::Float(*number)),
            Term::Atom(atom) => Value(Data::Atom(atom.clone())),
            Term::Binary(binary) => self.binary(binary.clone()),
            Term::BitString(bits) => self.bits(bits.as_ref().clone()),
            Term::Tuple(items) => {
                let child_depth = child_depth?;
                self.tuple(items.iter().map(|item| self.import_term(item, child_depth)).collect::<Result<_, _>>()?)
            }
            Term::List(list) if list.is_empty() => Value::empty_list(),
            Term::List(list) => {
                let child_depth = child_depth?;
                self.list(list.iter().map(|item| self.import_term(&item, child_depth)).collect::<Result<_, _>>()?)
            }
            Term::ImproperList(list) => {
                let child_depth = child_depth?;
                let items =
                    list.elements().iter().map(|item| self.import_term(item, child_depth)).collect::<Result<_, _>>()?;
                self.list_onto(items, self.import_term(list.tail(), child_depth)?)
            }
            Term::Map(map) => {
                let child_depth = child_depth?;
                let pairs = map.iter().map(|(key, value)| {
                    Ok((self.import_term(key, child_depth)?, self.import_term(value, child_depth)?))
                });
                self.map(pairs.collect::<Result<_, _>>()?)
            }
            Term::Export(export) => Value(Data::Export(Arc::new(export.as_ref().clone()))),
            other => Value(Data::Other(Arc::new(other.clone()))),
        })
    }
}

/// Returns the atom for a module alias.
pub(crate) fn module_atom(alias: &str) -> Option<Atom> {
    let name = alias.strip_prefix("Elixir.").unwrap_or(alias);
    if alias == "Elixir" {
        return Atom::new("Elixir").ok();
    }
    Atom::new(&format!("Elixir.{name}")).ok()
}
