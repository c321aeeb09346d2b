//! Deserialization of integers, using the smallest type that fits.

use serde::de::Visitor;

use super::Deserializer;
use super::mismatch::{Expecting, type_mismatch};
use crate::codec::{Decoder, tag};
use crate::serde::error::Error;
use crate::{DecodeError, Term};

impl<'de> Deserializer<'_, 'de> {
    #[inline]
    pub(super) fn integer<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match small_integer(self.decoder)? {
            Some(number) => visitor.visit_i64(number),
            None => self.large_integer(visitor),
        }
    }

    /// Visits an integer of any size as the smallest type that fits.
    pub(super) fn large_integer<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let start = self.decoder.position();
        match self.decoder.peek_tag()? {
            tag::SMALL_INTEGER | tag::INTEGER | tag::SMALL_BIG | tag::LARGE_BIG => {}
            _ => return Err(self.type_mismatch(Expecting(&visitor))),
        }
        match self.decoder.any_integer()? {
            Term::Integer(number) => visitor.visit_i64(number),
            Term::BigInteger(number) => {
                if let Ok(number) = u64::try_from(number.as_ref()) {
                    visitor.visit_u64(number)
                } else if let Ok(number) = i128::try_from(number.as_ref()) {
                    visitor.visit_i128(number)
                } else if let Ok(number) = u128::try_from(number.as_ref()) {
                    visitor.visit_u128(number)
                } else {
                    Err(type_mismatch(&self.decoder.fork_at(start), Expecting(&visitor)))
                }
            }
            _ => Err(type_mismatch(&self.decoder.fork_at(start), Expecting(&visitor))),
        }
    }

    /// Visits a big integer as a float, provided that its magnitude is at most `max`.
    #[cold]
    pub(super) fn large_float<V: Visitor<'de>>(self, max: f64, visitor: V) -> Result<V::Value, Error> {
        let start = self.decoder.position();
        let number: Option<f64> = match self.decoder.any_integer()? {
            Term::Integer(number) => return visitor.visit_i64(number),
            // No float exceeds 1024 bits, and formatting a larger integer is slow.
            Term::BigInteger(number) if number.bits() <= 1024 => number.to_string().parse().ok(),
            _ => None,
        };
        match number.filter(|number| number.abs() <= max) {
            Some(number) => visitor.visit_f64(number),
            None => Err(type_mismatch(&self.decoder.fork_at(start), "an integer within the range of a float")),
        }
    }
}

/// Reads an integer that is encoded in one or four bytes. Returns `None` and consumes nothing for any other term.
#[inline]
pub(super) fn small_integer(decoder: &mut Decoder<'_>) -> Result<Option<i64>, DecodeError> {
    match decoder.peek_tag()? {
        tag::SMALL_INTEGER => {
            decoder.u8()?;
            Ok(Some(i64::from(decoder.u8()?)))
        }
        tag::INTEGER => {
            decoder.u8()?;
            Ok(Some(i64::from(decoder.u32()?.cast_signed())))
        }
        _ => Ok(None),
    }
}
