//! Erlang's term order: `number < atom < reference < fun < port < pid < tuple < map < nil < list < bit string`.
//!
//! See "Term Comparisons" in the Erlang reference manual. Integers and floats are compared by value. If they are
//! numerically equal, [`Ord`] puts the integer first, so that it is consistent with strict equality (`=:=`).

use std::cmp::Ordering;

use num_bigint::BigInt;

use crate::{BitString, ImproperList, List, Map, Term};

impl Ord for Term {
    fn cmp(&self, other: &Term) -> Ordering {
        compare(self, other, NumberOrder::ByValueThenType)
    }
}

impl PartialOrd for Term {
    fn partial_cmp(&self, other: &Term) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Term {
    /// Tests for equality like `==` in Erlang and Elixir: `1` equals `1.0` at any depth, except in map keys.
    ///
    /// Rust's `==` on terms is strict, like Elixir's `===`.
    ///
    /// ```
    /// use beamline::term::Term;
    /// let one = Term::list([1.into()]);
    /// let two = Term::list([1.0.into()]);
    /// assert!(one.loosely_equals(&two));
    /// assert_ne!(one, two);
    /// ```
    pub fn loosely_equals(&self, other: &Term) -> bool {
        self.loosely_compare(other).is_eq()
    }

    /// Compares terms exactly like Erlang, where `1` and `1.0` are equal.
    ///
    /// [`Ord`] differs by putting an integer before an equal float.
    pub fn loosely_compare(&self, other: &Term) -> Ordering {
        compare(self, other, NumberOrder::ByValue)
    }
}

/// Compares terms in map key order, where all integers come before all floats.
pub(crate) fn compare_keys(left: &Term, right: &Term) -> Ordering {
    compare(left, right, NumberOrder::IntegersFirst)
}

#[derive(Clone, Copy, PartialEq)]
enum NumberOrder {
    /// `1 == 1.0`.
    ByValue,
    /// By value, with `1` before `1.0`.
    ByValueThenType,
    /// `2` before `1.0`.
    IntegersFirst,
}

fn rank(term: &Term) -> u8 {
    match term {
        Term::Integer(_) | Term::BigInteger(_) | Term::Float(_) => 0,
        Term::Atom(_) => 1,
        Term::Reference(_) => 2,
        Term::Fun(_) => 3,
        Term::Export(_) => 4,
        Term::Port(_) => 5,
        Term::Pid(_) => 6,
        Term::Tuple(_) => 7,
        Term::Record(_) => 8,
        Term::Map(_) => 9,
        Term::List(list) if list.is_empty() => 10,
        Term::List(_) | Term::ImproperList(_) => 11,
        Term::Binary(_) | Term::BitString(_) => 12,
    }
}

/// Compares two terms using an explicit stack, so that deep nesting cannot overflow the call stack.
fn compare(left: &Term, right: &Term, numbers: NumberOrder) -> Ordering {
    let mut pending = Vec::new();
    let mut order = compare_shallow(left, right, numbers, &mut pending);
    while order.is_eq() {
        let Some(next) = pending.pop() else { break };
        order = match next {
            Comparison::Terms(left, right, numbers) => compare_shallow(left, right, numbers, &mut pending),
            Comparison::Tiebreak(order) => order,
            Comparison::Slices(left, right, numbers) => match (left.split_first(), right.split_first()) {
                (Some((first, left)), Some((second, right))) => {
                    if !left.is_empty() {
                        pending.push(Comparison::Slices(left, right, numbers));
                    }
                    compare_shallow(first, second, numbers, &mut pending)
                }
                _ => Ordering::Equal,
            },
        };
    }
    order
}

enum Comparison<'a> {
    Terms(&'a Term, &'a Term, NumberOrder),
    /// Two slices of the same length.
    Slices(&'a [Term], &'a [Term], NumberOrder),
    /// The result if everything before it is equal.
    Tiebreak(Ordering),
}

/// Compares the top level of two terms and pushes their children onto `pending`.
fn compare_shallow<'a>(
    left: &'a Term,
    right: &'a Term,
    numbers: NumberOrder,
    pending: &mut Vec<Comparison<'a>>,
) -> Ordering {
    match (left, right) {
        (Term::Integer(left), Term::Integer(right)) => left.cmp(right),
        (Term::Atom(left), Term::Atom(right)) => left.cmp(right),
        (Term::Binary(left), Term::Binary(right)) => left.as_ref().cmp(right.as_ref()),
        (Term::Tuple(left), Term::Tuple(right)) => left.len().cmp(&right.len()).then_with(|| {
            pending.push(Comparison::Slices(left, right, numbers));
            Ordering::Equal
        }),
        (Term::Pid(left), Term::Pid(right)) => left.cmp(right),
        (Term::Port(left), Term::Port(right)) => left.cmp(right),
        (Term::Reference(left), Term::Reference(right)) => left.cmp(right),
        (Term::Fun(left), Term::Fun(right)) => left.compare(right),
        (Term::Export(left), Term::Export(right)) => {
            (&left.module, &left.function, left.arity).cmp(&(&right.module, &right.function, right.arity))
        }
        (Term::Record(left), Term::Record(right)) => {
            let names = |record: &'a crate::Record| record.fields.iter().map(|(name, _)| name);
            let heads =
                (&left.module, &left.name, left.fields.len()).cmp(&(&right.module, &right.name, right.fields.len()));
            heads.then_with(|| names(left).cmp(names(right))).then_with(|| {
                let values = left.fields.iter().zip(&right.fields).rev();
                pending.extend(values.map(|((_, left), (_, right))| Comparison::Terms(left, right, numbers)));
                left.exported.cmp(&right.exported)
            })
        }
        (Term::Map(left), Term::Map(right)) => compare_maps(left, right, numbers, pending),
        (Term::List(left), Term::List(right)) => match (left.terms(), right.terms()) {
            (Some(left), Some(right)) => compare_lists((left, None), (right, None), numbers, pending),
            _ => compare_byte_lists(left, right, numbers),
        },
        (Term::ImproperList(left), Term::ImproperList(right)) => {
            compare_lists(parts(left), parts(right), numbers, pending)
        }
        (Term::List(left), Term::ImproperList(right)) => match left.terms() {
            // `[]` sorts before every non-empty list.
            Some([]) => Ordering::Less,
            Some(left) => compare_lists((left, None), parts(right), numbers, pending),
            None => compare_bytes_with_improper(left, right, numbers),
        },
        (Term::ImproperList(left), Term::List(right)) => match right.terms() {
            Some([]) => Ordering::Greater,
            Some(right) => compare_lists(parts(left), (right, None), numbers, pending),
            None => compare_bytes_with_improper(right, left, numbers).reverse(),
        },
        (Term::BitString(_) | Term::Binary(_), Term::BitString(_) | Term::Binary(_)) => compare_bits(left, right),
        _ => rank(left).cmp(&rank(right)).then_with(|| compare_numbers(left, right, numbers)),
    }
}

fn parts(list: &ImproperList) -> (&[Term], Option<&Term>) {
    (list.elements(), Some(list.tail()))
}

type ListParts<'a> = (&'a [Term], Option<&'a Term>);

/// Compares lists cell by cell. The tail of the shorter list is compared with the rest of the longer one.
fn compare_lists<'a>(
    left: ListParts<'a>,
    right: ListParts<'a>,
    numbers: NumberOrder,
    pending: &mut Vec<Comparison<'a>>,
) -> Ordering {
    let common = left.0.len().min(right.0.len());
    let after = match (left.0.len().cmp(&right.0.len()), left.1, right.1) {
        (Ordering::Equal, Some(left), Some(right)) => {
            pending.push(Comparison::Terms(left, right, numbers));
            None
        }
        (Ordering::Equal, None, None) => None,
        // Compare a non-list tail with `[]` or a non-empty list. Only a bit string is greater than both.
        (Ordering::Equal, Some(tail), None) => Some(rank(tail).cmp(&10)),
        (Ordering::Equal, None, Some(tail)) => Some(10.cmp(&rank(tail))),
        (Ordering::Less, tail, _) => Some(tail.map_or(10, rank).cmp(&11)),
        (Ordering::Greater, _, tail) => Some(11.cmp(&tail.map_or(10, rank))),
    };
    pending.extend(after.map(Comparison::Tiebreak));
    pending.push(Comparison::Slices(&left.0[..common], &right.0[..common], numbers));
    Ordering::Equal
}

/// Compares two lists when at least one is stored as bytes. Its elements are leaves, so recursion is bounded.
fn compare_byte_lists(left: &List, right: &List, numbers: NumberOrder) -> Ordering {
    let pairs = left.iter().zip(right.iter());
    let different = pairs.map(|(left, right)| compare(&left, &right, numbers)).find(|order| order.is_ne());
    different.unwrap_or_else(|| left.len().cmp(&right.len()))
}

/// Compares a list that is stored as bytes with an improper list. Bytes are leaves, so recursion is bounded.
fn compare_bytes_with_improper(left: &List, right: &ImproperList, numbers: NumberOrder) -> Ordering {
    if left.is_empty() {
        return Ordering::Less;
    }
    let pairs = left.iter().zip(right.elements());
    let different = pairs.map(|(left, right)| compare(&left, right, numbers)).find(|order| order.is_ne());
    different.unwrap_or_else(|| match left.len().cmp(&right.elements().len()) {
        Ordering::Less => Ordering::Less,
        Ordering::Equal => 10.cmp(&rank(right.tail())),
        Ordering::Greater => 11.cmp(&rank(right.tail())),
    })
}

/// Compares maps by size, then by keys, then by values in key order.
fn compare_maps<'a>(
    left: &'a Map,
    right: &'a Map,
    numbers: NumberOrder,
    pending: &mut Vec<Comparison<'a>>,
) -> Ordering {
    left.len().cmp(&right.len()).then_with(|| {
        let left = sorted(left);
        let right = sorted(right);
        let pairs = || left.iter().zip(&right).rev();
        pending.extend(pairs().map(|([_, left], [_, right])| Comparison::Terms(left, right, numbers)));
        pending
            .extend(pairs().map(|([left, _], [right, _])| Comparison::Terms(left, right, NumberOrder::IntegersFirst)));
        Ordering::Equal
    })
}

/// Returns the entries of a map in key order.
///
/// A map with compound keys is already sorted (see [`Map`]), so nested keys need no recursion and are only sorted once.
pub(crate) fn sorted(map: &Map) -> Vec<&[Term; 2]> {
    let mut pairs: Vec<_> = map.pairs().iter().collect();
    if !map.has_compound_keys() {
        pairs.sort_by(|[left, _], [right, _]| compare_keys(left, right));
    }
    pairs
}

fn compare_bits(left: &Term, right: &Term) -> Ordering {
    fn parts(term: &Term) -> (&[u8], usize) {
        match term {
            Term::Binary(bytes) => (bytes, bytes.len() * 8),
            Term::BitString(bits) => (bits.bytes(), bit_length(bits)),
            _ => (&[], 0),
        }
    }
    let (left, left_bits) = parts(left);
    let (right, right_bits) = parts(right);
    let common = left_bits.min(right_bits);
    let whole = common / 8;
    let mask = !(0xff_u8.checked_shr((common % 8) as u32).unwrap_or(0));
    let last = |bytes: &[u8]| bytes.get(whole).copied().unwrap_or(0) & mask;
    left[..whole].cmp(&right[..whole]).then_with(|| last(left).cmp(&last(right))).then(left_bits.cmp(&right_bits))
}

fn bit_length(bits: &BitString) -> usize {
    (bits.bytes().len() - 1) * 8 + usize::from(bits.last_bits())
}

fn compare_numbers(left: &Term, right: &Term, numbers: NumberOrder) -> Ordering {
    let by_value = match (left, right) {
        (Term::BigInteger(left), Term::BigInteger(right)) => return left.cmp(right),
        (Term::BigInteger(left), Term::Integer(_)) => return sign(left),
        (Term::Integer(_), Term::BigInteger(right)) => return sign(right).reverse(),
        (Term::Float(left), Term::Float(right)) => {
            let order = left.partial_cmp(right).unwrap_or(Ordering::Equal);
            // `-0.0 == 0.0`, but since OTP 27 they are not strictly equal.
            return if numbers == NumberOrder::ByValue { order } else { order.then_with(|| left.total_cmp(right)) };
        }
        (_, Term::Float(_)) | (Term::Float(_), _) if numbers == NumberOrder::IntegersFirst => Ordering::Equal,
        (left, Term::Float(right)) => compare_with_float(left, *right),
        (Term::Float(left), right) => compare_with_float(right, *left).reverse(),
        _ => Ordering::Equal,
    };
    if numbers == NumberOrder::ByValue {
        return by_value;
    }
    by_value.then_with(|| matches!(left, Term::Float(_)).cmp(&matches!(right, Term::Float(_))))
}

fn sign(number: &BigInt) -> Ordering {
    number.cmp(&BigInt::ZERO)
}

/// Compares an integer with a float without rounding either.
fn compare_with_float(integer: &Term, float: f64) -> Ordering {
    let integer = match integer {
        Term::Integer(number) => &BigInt::from(*number),
        Term::BigInteger(number) => number.as_ref(),
        _ => return Ordering::Equal,
    };
    let whole = float.trunc();
    let rest = 0.0_f64.partial_cmp(&(float - whole)).unwrap_or(Ordering::Equal);
    integer.cmp(&float_to_integer(whole)).then(rest)
}

/// Converts a float that has no fractional part to an integer.
fn float_to_integer(float: f64) -> BigInt {
    let bits = float.to_bits();
    let exponent = ((bits >> 52) & 0x7ff) as i32 - 1075;
    let mantissa = BigInt::from((bits & ((1 << 52) - 1)) | (1 << 52));
    let magnitude = match exponent {
        _ if float == 0.0 => BigInt::ZERO,
        0.. => mantissa << exponent as u32,
        _ => mantissa >> exponent.unsigned_abs(),
    };
    if float < 0.0 { -magnitude } else { magnitude }
}
