//! Refuses the input that the decimals and times of other crates would round in silence.

use std::any::type_name;
use std::borrow::Cow;

use serde::Deserialize;
use serde::de::Visitor;

use super::text::atom_text;
use super::{Deserializer, iodata};
use crate::Term;
use crate::codec::{Decoder, tag};
use crate::serde::digits::{decimal_rounds_float, decimal_rounds_text, exceeds_nanoseconds};
use crate::serde::error::Error;
use crate::serde::everyday::{DECIMAL_BITS, too_precise};
use crate::serde::json;

/// Returns whether `T`, or the value of an `Option`, is a type of the crate whose paths start with `prefix`.
#[inline]
fn is_from<T>(prefix: &str) -> bool {
    let name = type_name::<T>();
    name.strip_prefix("core::option::Option<").unwrap_or(name).starts_with(prefix)
}

#[inline]
pub(super) fn is_decimal<T>() -> bool {
    is_from::<T>("rust_decimal::")
}

impl<'de> Deserializer<'_, 'de> {
    /// Fails if a `T` would drop digits of the next term. Consumes nothing.
    #[inline]
    pub(super) fn check_digits<T>(&self) -> Result<(), Error> {
        if is_decimal::<T>() {
            check_decimal(self.decoder)
        } else if is_from::<T>("chrono::") || is_from::<T>("time::") {
            check_time(self.decoder)
        } else {
            Ok(())
        }
    }

    /// Visits an integer of more than 64 bits for a decimal, which only takes it as text.
    #[cold]
    pub(super) fn large_decimal<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.decoder.any_integer()? {
            Term::BigInteger(number) if number.bits() <= DECIMAL_BITS => visitor.visit_str(&number.to_string()),
            _ => Err(too_precise()),
        }
    }

    /// Consumes the next term if it is a number in serde_json's private form, as a decimal can be written.
    pub(super) fn json_number(&mut self) -> Result<Option<&'de str>, Error> {
        let mut ahead = self.decoder.fork_at(self.decoder.position());
        if ahead.map_header()? != 1 || !ahead.take_atom(json::NUMBER) {
            return Ok(None);
        }
        check_decimal(&ahead)?;
        let text = <&str>::deserialize(Deserializer::new(&mut ahead))?;
        self.decoder.discard()?;
        Ok(Some(text))
    }
}

fn check_decimal(decoder: &Decoder<'_>) -> Result<(), Error> {
    let is_rounded = match decoder.peek_tag()? {
        tag::NEW_FLOAT | tag::FLOAT => decimal_rounds_float(decoder.fork_at(decoder.position()).float()?),
        _ => peek_text(decoder).is_some_and(|text| decimal_rounds_text(&text)),
    };
    if is_rounded && !decoder.allows_rounding { Err(too_precise()) } else { Ok(()) }
}

fn check_time(decoder: &Decoder<'_>) -> Result<(), Error> {
    if peek_text(decoder).is_some_and(|text| exceeds_nanoseconds(&text)) {
        return Err(Error::message("the time has more than nine digits after the second"));
    }
    Ok(())
}

fn peek_text<'de>(decoder: &Decoder<'de>) -> Option<Cow<'de, str>> {
    let tag = decoder.peek_tag().ok().filter(|tag| *tag != tag::MAP)?;
    let mut ahead = decoder.fork_at(decoder.position());
    match tag {
        tag::BINARY => std::str::from_utf8(ahead.binary_bytes().ok()?).ok().map(Cow::Borrowed),
        tag::STRING | tag::LIST => iodata::text(&mut ahead, |_| true).map(Cow::Owned),
        _ => atom_text(&mut ahead).ok(),
    }
}
