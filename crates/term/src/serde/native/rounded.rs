//! Decimals that may lose their last digits.

use serde::de::{self, Deserialize, Deserializer};
use serde::ser::{Serialize, Serializer};

use super::NativeForm;
use crate::codec::Decoder;
use crate::serde::everyday::{DECIMAL_BITS, DECIMAL_PLACES};
use crate::serde::helpers::NewtypeVisitor;
use crate::serde::passthrough::is_native_format;
use crate::serde::{marker, read};
use crate::{BigInt, Term};

/// Rounding takes quadratic time, so a longer coefficient is refused. This is over 1000 digits.
const MAX_BITS: u64 = 4096;

/// Like [`Native`](super::Native), for a `rust_decimal::Decimal` that is rounded if it has more than 28 or 29 digits.
///
/// Elixir's `Decimal.div(10, 3)` can have 34, which is otherwise an error, as is such a string or float. Halves are rounded
/// away from zero, as in Elixir. Only digits after the point are dropped, and at most 1000. Use `Rounded<Decimal>` as the type
/// of a field or an argument; an `Option` or `Vec` also works.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Rounded<T>(pub T);

/// A rule recognises a [`Rounded`] by this type's name.
#[derive(serde::Deserialize)]
#[serde(transparent)]
struct MayRound<T>(T);

impl<T: NativeForm> Serialize for Rounded<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        super::serialize(&self.0, serializer)
    }
}

impl<'de, T: NativeForm> Deserialize<'de> for Rounded<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Rounded<T>, D::Error> {
        if !is_native_format::<D::Error>() {
            let MayRound(value) = deserializer.deserialize_newtype_struct(marker::NATIVE, NewtypeVisitor::new())?;
            return Ok(Rounded(value));
        }
        let term = match Term::deserialize(deserializer)? {
            Term::List(list) => Term::list(list.iter().map(|term| round(&term).unwrap_or_else(|| term.into_owned()))),
            term => round(&term).unwrap_or(term),
        };
        // rust_decimal itself rounds a string or a float.
        let encoded = term.encode().into();
        let mut decoder = Decoder::new(&encoded);
        decoder.allows_rounding = true;
        decoder.version().map_err(de::Error::custom)?;
        read(&mut decoder).map(Rounded).map_err(|error| de::Error::custom(error.kind()))
    }
}

fn round(decimal: &Term) -> Option<Term> {
    let field = |name| decimal.as_map()?.get(&Term::atom(name));
    let mut exponent = i32::from(i16::try_from(field("exp")?.as_i64()?).ok()?);
    let mut truncated = match field("coef")? {
        Term::Integer(number) => BigInt::from(*number),
        Term::BigInteger(number) if number.bits() <= MAX_BITS => BigInt::clone(number),
        _ => return None,
    };
    let mut rounded = truncated.clone();
    while exponent < -DECIMAL_PLACES || (exponent < 0 && rounded.bits() > DECIMAL_BITS) {
        rounded = (&truncated + 5) / 10;
        truncated /= 10;
        exponent = if rounded == BigInt::ZERO { -DECIMAL_PLACES } else { exponent + 1 };
    }
    Some(Term::map([
        (Term::atom("__struct__"), field("__struct__")?.clone()),
        (Term::atom("sign"), field("sign")?.clone()),
        (Term::atom("coef"), rounded.into()),
        (Term::atom("exp"), exponent.into()),
    ]))
}
