//! Builds a term from any serde value, whether it comes from another format or from serde's internal buffer.

use std::fmt;

use bytes::Bytes;
use serde::de::{self, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};

use super::json;
use super::passthrough::is_native_format;
use super::result::FAILURE_TAGS;
use crate::codec::Decoder;
use crate::{Atom, Term};

/// Returns the atoms that serde's buffer can hold in the form of a unit variant.
fn disguised_atoms() -> impl Iterator<Item = &'static str> {
    FAILURE_TAGS.iter().copied().chain(["null"])
}

/// A visitor that converts any value to a term.
pub(super) struct AnyVisitor;

impl<'de> Visitor<'de> for AnyVisitor {
    type Value = Term;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a term")
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<Term, E> {
        Ok(value.into())
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<Term, E> {
        Ok(number.into())
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<Term, E> {
        Ok(number.into())
    }

    fn visit_i128<E: de::Error>(self, number: i128) -> Result<Term, E> {
        Ok(crate::BigInt::from(number).into())
    }

    fn visit_u128<E: de::Error>(self, number: u128) -> Result<Term, E> {
        Ok(crate::BigInt::from(number).into())
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<Term, E> {
        if number.is_finite() { Ok(number.into()) } else { Err(E::custom("Erlang floats must be finite")) }
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Term, E> {
        // When serde buffers our format, atoms become owned strings and binaries become borrowed strings.
        if is_native_format::<E>() { Atom::new(text).map(Term::Atom).map_err(E::custom) } else { Ok(text.into()) }
    }

    fn visit_borrowed_str<E: de::Error>(self, text: &'de str) -> Result<Term, E> {
        Ok(text.into())
    }

    fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Term, E> {
        if let Some(tag) = disguised_atoms().find(|tag| tag.as_bytes() == bytes)
            && is_native_format::<E>()
        {
            // This is the key of a disguised atom. No real key is a tuple, because buffering makes it a list.
            return Ok(Term::tuple([Term::atom(tag)]));
        }
        // These bytes are an encoded term. Binary formats store terms this way, as do we when serde has no matching
        // type.
        let bytes = Bytes::copy_from_slice(bytes);
        let mut decoder = Decoder::new(&bytes);
        let term = decoder.term().map_err(E::custom)?;
        decoder.finish().map_err(E::custom)?;
        Ok(term)
    }

    fn visit_borrowed_bytes<E: de::Error>(self, bytes: &'de [u8]) -> Result<Term, E> {
        if is_native_format::<E>() { Ok(bytes.into()) } else { self.visit_bytes(bytes) }
    }

    fn visit_none<E: de::Error>(self) -> Result<Term, E> {
        Ok(Term::atom(if is_native_format::<E>() { "undefined" } else { "nil" }))
    }

    fn visit_unit<E: de::Error>(self) -> Result<Term, E> {
        Ok(Term::atom("nil"))
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Term, D::Error> {
        deserializer.deserialize_any(self)
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<Term, D::Error> {
        deserializer.deserialize_any(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Term, A::Error> {
        let mut all = Vec::new();
        while let Some(element) = elements.next_element::<Term>()? {
            all.push(element);
        }
        Ok(Term::list(all))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut pairs: A) -> Result<Term, A::Error> {
        let mut all = Vec::new();
        while let Some(pair) = pairs.next_entry::<Term, Term>()? {
            all.push(pair);
        }
        if let [(Term::Tuple(key), _)] = &all[..]
            && let [tag] = &key[..]
            && disguised_atoms().any(|name| tag.is_atom(name))
            && is_native_format::<A::Error>()
        {
            return Ok(tag.clone());
        }
        if let [(key, text)] = &all[..]
            && key.as_str() == Some(json::NUMBER)
            && !is_native_format::<A::Error>()
        {
            let number = text.as_str().and_then(json::number);
            return number.ok_or_else(|| de::Error::custom("the number has too many digits"));
        }
        Ok(Term::map(all))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<Term, A::Error> {
        let (name, value) = access.variant::<Atom>()?;
        match value.newtype_variant::<Term>() {
            Ok(value) => Ok((name, value).into()),
            Err(error) => Err(error),
        }
    }
}
