//! Equality and Erlang's term order. Recursion is safe because the depth of values is limited.

use std::cmp::Ordering;
use std::sync::Arc;

use beamline_term::Term;

use super::convert::scalar;
use super::{Data, Value};

/// Compares strictly, like `===`: `1` and `1.0` differ.
pub(crate) fn compare(one: &Value, two: &Value) -> Ordering {
    compare_values(one, two, NumberOrder::Exact)
}

/// Compares like `==` and `<`: `1` and `1.0` are equal.
pub(crate) fn compare_loosely(one: &Value, two: &Value) -> Ordering {
    compare_values(one, two, NumberOrder::Loose)
}

/// Compares map keys, where all integers sort before floats.
pub(super) fn compare_keys(one: &Value, two: &Value) -> Ordering {
    compare_values(one, two, NumberOrder::Keys)
}

#[derive(Clone, Copy, PartialEq)]
enum NumberOrder {
    Exact,
    Loose,
    Keys,
}

fn rank(value: &Value) -> u8 {
    match &value.0 {
        Data::Integer(_) | Data::Big(_) | Data::Float(_) => 0,
        Data::Atom(_) => 1,
        Data::Other(term) => match term.as_ref() {
            Term::BigInteger(_) => 0,
            Term::Reference(_) => 2,
            Term::Port(_) => 4,
            Term::Pid(_) => 5,
            Term::Record(_) => 6,
            _ => 3,
        },
        Data::Closure(_) | Data::Export(_) => 3,
        Data::Tuple(_) => 7,
        Data::Map(_) => 8,
        Data::List(list) if list.is_empty() => 9,
        Data::List(_) => 10,
        Data::Binary(_) | Data::Bits(_) => 11,
    }
}

fn compare_values(one: &Value, two: &Value, numbers: NumberOrder) -> Ordering {
    let by_rank = rank(one).cmp(&rank(two));
    if by_rank != Ordering::Equal {
        return by_rank;
    }
    match (&one.0, &two.0) {
        (Data::Integer(one), Data::Integer(two)) => one.cmp(two),
        (Data::Atom(one), Data::Atom(two)) => one.cmp(two),
        (Data::Binary(one), Data::Binary(two)) => one.binary.as_ref().cmp(two.binary.as_ref()),
        (Data::Tuple(one), Data::Tuple(two)) => {
            if Arc::ptr_eq(one, two) {
                return Ordering::Equal;
            }
            let lengths = one.items.len().cmp(&two.items.len());
            lengths.then_with(|| compare_sequences(one.items.iter().zip(&two.items), numbers))
        }
        (Data::List(one), Data::List(two)) => {
            if one.is_same(two) {
                return Ordering::Equal;
            }
            let (mut left, mut right) = (one.iter(), two.iter());
            loop {
                let order = match (left.next(), right.next()) {
                    (Some(one), Some(two)) => compare_values(one, two, numbers),
                    (None, None) => {
                        return match (left.tail(), right.tail()) {
                            (None, None) => Ordering::Equal,
                            (Some(one), Some(two)) => compare_values(one, two, numbers),
                            (Some(one), None) => rank(one).cmp(&9),
                            (None, Some(two)) => 9.cmp(&rank(two)),
                        };
                    }
                    // One list has more elements where the other has reached its tail.
                    (Some(_), None) => return 10.cmp(&tail_rank(right.tail())),
                    (None, Some(_)) => return tail_rank(left.tail()).cmp(&10),
                };
                if order != Ordering::Equal {
                    return order;
                }
            }
        }
        (Data::Map(one), Data::Map(two)) => {
            if one.is_same(two) {
                return Ordering::Equal;
            }
            let (one, two) = (one.pairs(), two.pairs());
            let pairs = || one.iter().zip(two);
            one.len()
                .cmp(&two.len())
                .then_with(|| compare_sequences(pairs().map(|(one, two)| (&one.0, &two.0)), NumberOrder::Keys))
                .then_with(|| compare_sequences(pairs().map(|(one, two)| (&one.1, &two.1)), numbers))
        }
        (Data::Closure(one), Data::Closure(two)) => {
            if Arc::ptr_eq(one, two) {
                return Ordering::Equal;
            }
            let code = |closure: &super::Closure| Arc::as_ptr(&closure.code) as usize;
            code(one).cmp(&code(two)).then_with(|| compare_sequences(one.captured.iter().zip(&two.captured), numbers))
        }
        (Data::Closure(_), _) => Ordering::Less,
        (_, Data::Closure(_)) => Ordering::Greater,
        _ => compare_scalars(one, two, numbers),
    }
}

fn tail_rank(tail: Option<&Value>) -> u8 {
    tail.map_or(9, rank)
}

fn compare_sequences<'a>(mut pairs: impl Iterator<Item = (&'a Value, &'a Value)>, numbers: NumberOrder) -> Ordering {
    pairs
        .find_map(|(one, two)| Some(compare_values(one, two, numbers)).filter(|order| order.is_ne()))
        .unwrap_or(Ordering::Equal)
}

/// Compares scalars by converting them to terms.
fn compare_scalars(one: &Value, two: &Value, numbers: NumberOrder) -> Ordering {
    let is_float = |value: &Value| matches!(value.0, Data::Float(_));
    if numbers == NumberOrder::Keys && is_float(one) != is_float(two) {
        return is_float(one).cmp(&is_float(two));
    }
    let loosely = scalar(one).loosely_compare(&scalar(two));
    match numbers {
        NumberOrder::Loose => loosely,
        _ => loosely.then_with(|| is_float(one).cmp(&is_float(two))),
    }
}
