//! The serde deserializer.

mod access;
mod buffered;
mod byte_list;
mod container;
mod everyday;
mod exact;
mod failure;
mod integer;
mod iodata;
mod json_text;
mod keyword;
mod map_set;
mod mismatch;
mod null;
mod opaque;
mod record;
mod rest;
mod short_text;
mod text;
mod variant;

use serde::de::{self, Visitor};

use super::buffer::HUGE_TEXT;
use super::error::Error;
use super::everyday::Everyday;
use super::module::StructModule;
use super::{json, lossless, marker, passthrough};
use crate::Term;
use crate::codec::{Decoder, tag};

pub(super) use failure::explain;
pub(super) use variant::peek_struct;

use access::FieldAccess;
use container::{UnitVisitor, is_improper};
use exact::is_decimal;
use keyword::KeywordDeserializer;
use mismatch::{Expecting, type_mismatch};
use opaque::opaque;
use text::{atom_text, consume_atom_if, consume_none, is_text, with_atoms, with_charlists, with_nulls};
use variant::{StructVariant, Variant};

/// A deserializer for the next term in a decoder.
pub(super) struct Deserializer<'d, 'de> {
    decoder: &'d mut Decoder<'de>,
    place: Place,
}

/// The position of a term, where that changes which conversions apply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    /// The whole input.
    Outermost,
    /// The whole reply to a call.
    Reply,
    Inner,
    /// An element of a keyword list.
    KeywordPair,
    /// The atom that marks a tuple as a result.
    Tag,
    /// A value that serde buffers, because it does not know its field yet.
    Buffered,
    /// An `Ipv4Addr` or `Ipv6Addr`, which asks for an array of bytes.
    Address,
    /// The content of a `Some` that [`lossless`] has marked.
    InSome,
    /// The content of a `Some` in such a `Some`.
    InSecondSome,
}

impl Place {
    /// Returns the place of a `T`, for the types whose visitors do not show what they are.
    #[inline]
    pub(super) fn of<T>(self) -> Place {
        let name = std::any::type_name::<T>();
        let name = name.strip_prefix("core::option::Option<").unwrap_or(name);
        if name.starts_with("core::net::ip_addr::Ipv") {
            Place::Address
        } else if self == Place::Inner && failure::is_buffer::<T>() {
            Place::Buffered
        } else {
            self
        }
    }
}

impl<'d, 'de> Deserializer<'d, 'de> {
    #[inline]
    pub(super) fn new(decoder: &'d mut Decoder<'de>) -> Deserializer<'d, 'de> {
        Deserializer::at(decoder, Place::Inner)
    }

    #[inline]
    pub(super) fn at(decoder: &'d mut Decoder<'de>, place: Place) -> Deserializer<'d, 'de> {
        Deserializer { decoder, place }
    }

    /// Handles the non-recursive marker newtypes. A separate function keeps its locals out of recursive stack frames.
    #[inline]
    fn marker_newtype<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Error> {
        match name {
            marker::TERM | marker::BYTES if self.decoder.peek_tag()? == tag::BINARY => {
                passthrough::read(Term::Binary(self.decoder.binary_to_keep()?), visitor)
            }
            marker::TERM => passthrough::read(self.decoder.term()?, visitor),
            marker::ATOM => match self.decoder.peek_tag()? {
                tag::SMALL_ATOM_UTF8 | tag::ATOM_UTF8 | tag::ATOM | tag::SMALL_ATOM => {
                    visitor.visit_str(&atom_text(self.decoder)?)
                }
                _ => Err(self.type_mismatch("an atom")),
            },
            marker::BYTES => de::Deserializer::deserialize_bytes(self, visitor),
            marker::CHARLIST => with_charlists(self, |inner| visitor.visit_newtype_struct(inner)),
            marker::NULL => with_nulls(self, |inner| visitor.visit_newtype_struct(inner)),
            marker::ANY_ATOM => with_atoms(self.decoder, |inner| visitor.visit_newtype_struct(inner)),
            _ => visitor.visit_newtype_struct(self),
        }
    }

    /// Builds a type mismatch error for the next term.
    #[cold]
    fn type_mismatch(&self, expected: impl std::fmt::Display) -> Error {
        type_mismatch(self.decoder, expected)
    }
}

macro_rules! integers {
    ($($name:ident)*) => {
        $(#[inline]
        fn $name<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.integer(visitor)
        })*
    };
}

impl<'de> de::Deserializer<'de> for Deserializer<'_, 'de> {
    type Error = Error;

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let is_buffer = failure::is_buffer::<V::Value>();
        if self.decoder.is_lossless {
            if let Some(number) = lossless::take_float(self.decoder) {
                return visitor.visit_f64(number);
            }
            if lossless::is_name(self.decoder) {
                return self.deserialize_any_text(visitor);
            }
            if let Some(place) = lossless::enter_some(self.decoder, self.place) {
                return visitor.visit_some(Deserializer::at(self.decoder, place));
            }
        }
        if is_buffer && let Some(view) = self.note_buffered() {
            return self.visit_in_view(view, visitor);
        }
        if self.place != Place::KeywordPair && failure::is_failure_as_json::<V::Value>(self.decoder) {
            return Err(self.type_mismatch(Expecting(&visitor)));
        }
        self.check_digits::<V::Value>()?;
        match self.decoder.peek_tag()? {
            tag::SMALL_INTEGER | tag::INTEGER => self.integer(visitor),
            tag::NEW_FLOAT | tag::FLOAT if is_buffer => visitor.visit_f64(buffered::float(self.decoder.float()?)),
            tag::NEW_FLOAT | tag::FLOAT => visitor.visit_f64(self.decoder.float()?),
            tag::SMALL_ATOM_UTF8 if self.decoder.take_atom("true") => visitor.visit_bool(true),
            tag::SMALL_ATOM_UTF8 if self.decoder.take_atom("false") => visitor.visit_bool(false),
            tag::SMALL_ATOM_UTF8 | tag::ATOM_UTF8 | tag::ATOM | tag::SMALL_ATOM => {
                let start = self.decoder.position();
                let text = atom_text(self.decoder)?;
                match &*text {
                    "true" => visitor.visit_bool(true),
                    "false" => visitor.visit_bool(false),
                    "nil" => visitor.visit_unit(),
                    "undefined" => visitor.visit_none(),
                    "null" => self.null(start, visitor),
                    text if self.place == Place::Tag && is_buffer && super::result::FAILURE_TAGS.contains(&text) => {
                        failure::visit_buffered_tag(text, visitor)
                    }
                    text => visitor.visit_str(text),
                }
            }
            tag::BINARY => {
                let bytes = self.decoder.binary_bytes()?;
                match simdutf8::basic::from_utf8(bytes) {
                    Ok(text) if is_buffer && buffered::replaces_decimal(text) => visitor.visit_borrowed_str(HUGE_TEXT),
                    Ok(text) if !(is_buffer && buffered::is_uuid(text)) => {
                        visitor.visit_borrowed_str(text).map_err(|error: Error| error.without(text))
                    }
                    _ => visitor.visit_borrowed_bytes(bytes),
                }
            }
            tag::MAP if Everyday::of::<V::Value>().is_some_and(Everyday::is_struct) => self.struct_as_text(visitor),
            tag::MAP
                if failure::is_json::<V::Value>()
                    && let Some(text) = json_text::take(self.decoder) =>
            {
                visitor.visit_string(text)
            }
            tag::MAP => self.map(visitor),
            tag::LIST if is_improper(self.decoder)? => opaque(self.decoder, visitor),
            tag::SMALL_TUPLE | tag::LARGE_TUPLE
                if matches!(self.place, Place::Outermost | Place::Reply) && is_buffer =>
            {
                self.tuple(visitor)
            }
            tag::SMALL_TUPLE | tag::LARGE_TUPLE | tag::STRING | tag::NIL | tag::LIST => self.sequence(visitor),
            tag::SMALL_BIG | tag::LARGE_BIG => {
                let start = self.decoder.position();
                match self.decoder.any_integer()? {
                    Term::Integer(number) => visitor.visit_i64(number),
                    number => match number.as_u64() {
                        Some(number) => visitor.visit_u64(number),
                        None => {
                            self.decoder.seek(start);
                            if is_decimal::<V::Value>() {
                                self.large_decimal(visitor)
                            } else if failure::is_json::<V::Value>() {
                                self.large_integer(visitor)
                            } else {
                                opaque(self.decoder, visitor)
                            }
                        }
                    },
                }
            }
            _ => opaque(self.decoder, visitor),
        }
    }

    #[inline]
    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let is_true = self.decoder.take_atom("true");
        if is_true || self.decoder.take_atom("false") {
            return visitor.visit_bool(is_true);
        }
        if let tag::SMALL_ATOM_UTF8 | tag::ATOM_UTF8 | tag::ATOM | tag::SMALL_ATOM = self.decoder.peek_tag()? {
            let start = self.decoder.position();
            match &*atom_text(self.decoder)? {
                "true" => return visitor.visit_bool(true),
                "false" => return visitor.visit_bool(false),
                _ => self.decoder.seek(start),
            }
        }
        Err(self.type_mismatch("a boolean"))
    }

    integers! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
    }

    #[inline]
    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let start = self.decoder.position();
        match self.decoder.peek_tag()? {
            tag::NEW_FLOAT | tag::FLOAT => match self.decoder.float()? {
                // serde would silently convert this to infinity or zero.
                number if (number as f32).is_infinite() || (number as f32 == 0.0 && number != 0.0) => {
                    Err(Error::mismatch("a 32-bit float", "a float outside its range").at_offset(start))
                }
                number => visitor.visit_f64(number),
            },
            tag::SMALL_INTEGER | tag::INTEGER | tag::SMALL_BIG | tag::LARGE_BIG => {
                self.integer_as_float::<f32, V>(f32::MANTISSA_DIGITS, visitor)
            }
            _ => self.deserialize_f64(visitor),
        }
    }

    #[inline]
    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if is_decimal::<V::Value>() {
            return self.deserialize_any(visitor);
        }
        if let Some(number) = self.decoder.take_float() {
            return visitor.visit_f64(number);
        }
        match self.decoder.peek_tag()? {
            tag::NEW_FLOAT | tag::FLOAT => visitor.visit_f64(self.decoder.float()?),
            tag::SMALL_INTEGER | tag::INTEGER => self.integer(visitor),
            tag::SMALL_BIG | tag::LARGE_BIG => self.integer_as_float::<f64, V>(f64::MANTISSA_DIGITS, visitor),
            _ => match lossless::take_float(self.decoder) {
                Some(number) => visitor.visit_f64(number),
                None => Err(self.type_mismatch("a float")),
            },
        }
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let start = self.decoder.position();
        if let tag::BINARY = self.decoder.peek_tag()? {
            return self.text(visitor);
        }
        match self.decoder.take_small_integer().and_then(|code| char::from_u32(u32::try_from(code).ok()?)) {
            Some(character) => visitor.visit_char(character),
            None => Err(type_mismatch(&self.decoder.fork_at(start), Expecting(&visitor))),
        }
    }

    #[inline]
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.text(visitor)
    }

    #[inline]
    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.text(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.decoder.peek_tag()? {
            tag::BINARY => {
                let bytes = self.decoder.binary_bytes()?;
                if bytes.len() == everyday::UUID_TEXT_BYTES
                    && Everyday::of::<V::Value>() == Some(Everyday::Uuid)
                    && let Some(uuid) = everyday::parse_uuid(bytes)
                {
                    return visitor.visit_bytes(&uuid);
                }
                visitor.visit_borrowed_bytes(bytes)
            }
            tag::STRING => {
                self.decoder.u8()?;
                let length = self.decoder.u16()?;
                visitor.visit_borrowed_bytes(self.decoder.take(length)?)
            }
            tag::NIL => {
                self.decoder.u8()?;
                visitor.visit_borrowed_bytes(&[])
            }
            tag::LIST => match iodata::bytes(self.decoder) {
                Some(bytes) => visitor.visit_byte_buf(bytes),
                // This finds the element that is not a byte, for the error.
                None => self.sequence(byte_list::ByteListVisitor(visitor)),
            },
            _ => Err(self.type_mismatch("a binary")),
        }
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_bytes(visitor)
    }

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Error> {
        let is_none = match self.decoder.peek_tag()? {
            tag::SMALL_ATOM_UTF8 if self.decoder.take_atom("nil") => true,
            tag::SMALL_ATOM if lossless::is_name(self.decoder) => false,
            tag::ATOM_UTF8 | tag::ATOM if let Some(place) = lossless::enter_some(self.decoder, self.place) => {
                self.place = place;
                false
            }
            tag::SMALL_ATOM_UTF8 | tag::ATOM_UTF8 | tag::ATOM | tag::SMALL_ATOM => consume_none(self.decoder)?,
            _ => false,
        };
        if is_none { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let is_unit = match self.decoder.peek_tag()? {
            tag::SMALL_ATOM_UTF8 | tag::ATOM_UTF8 | tag::ATOM | tag::SMALL_ATOM => {
                // Functions with no meaningful result return one of these atoms.
                consume_none(self.decoder)? || consume_atom_if(self.decoder, |atom| atom == "ok")?
            }
            tag::NIL => self.decoder.u8().is_ok(),
            tag::SMALL_TUPLE | tag::LARGE_TUPLE => {
                let start = self.decoder.position();
                let is_empty = self.decoder.tuple_header()? == 0;
                if !is_empty {
                    self.decoder.seek(start);
                }
                is_empty
            }
            _ => false,
        };
        if is_unit { visitor.visit_unit() } else { Err(self.type_mismatch("nil")) }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Error> {
        match (StructModule::from_type_name(name), self.decoder.peek_tag()?) {
            (Some(module), tag::MAP) => {
                let count = self.decoder.map_header()?;
                FieldAccess::visit(self.decoder, count, Some(module), &[], UnitVisitor(visitor))
            }
            _ => self.deserialize_unit(visitor),
        }
    }

    #[inline]
    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Error> {
        if name == json::RAW_VALUE {
            return self.map(visitor);
        }
        if !name.starts_with(marker::PREFIX) {
            return visitor.visit_newtype_struct(self);
        }
        match name {
            marker::KEYWORD => visitor.visit_newtype_struct(KeywordDeserializer::new(self.decoder, false)),
            marker::PROPLIST => visitor.visit_newtype_struct(KeywordDeserializer::new(self.decoder, true)),
            _ => self.marker_newtype(name, visitor),
        }
    }

    #[inline]
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.collection(visitor)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        match self.decoder.peek_tag()? {
            tag::MAP => self.struct_as_numbers(length, visitor),
            tag::STRING | tag::LIST if self.place == Place::Address && self.is_charlist() => {
                Err(self.type_mismatch("an IP address"))
            }
            _ => self.tuple(visitor),
        }
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.tuple(visitor)
    }

    #[inline]
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.map(visitor)
    }

    #[inline]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        match super::record::tag(name) {
            Some(tag) => self.record(name, tag, fields, visitor),
            None => self.fields(name, fields, visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        mut self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        if name == "IpAddr" && Everyday::of::<V::Value>() == Some(Everyday::IpAddr) {
            if let Some(address) = self.address() {
                return everyday::visit_address(address, visitor);
            }
            // serde's own form is `{:V4, {127, 0, 0, 1}}`.
            if failure::peek_tag(self.decoder).is_none() {
                return Err(self.type_mismatch("an IP address"));
            }
        }
        match self.decoder.peek_tag()? {
            tag::SMALL_TUPLE | tag::LARGE_TUPLE => {
                let start = self.decoder.position();
                variant::visit_tuple(self.decoder, name, variants, visitor)
                    .map_err(|error| variant::show_failure(&mut self.decoder.fork_at(start), name, variants, error))
            }
            tag::MAP => {
                let variant = variant::find_struct_variant(self.decoder, variants)?;
                visitor.visit_enum(StructVariant { decoder: self.decoder, variant })
            }
            tag if is_text(tag) => {
                let variant_name = variant::read_name(self.decoder, name, variants)?;
                visitor.visit_enum(Variant { decoder: self.decoder, variant_name, remaining: 0 })
            }
            _ => Err(self.type_mismatch("an atom or a tagged tuple")),
        }
    }

    /// Deserializes a map key that could be a field name.
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.decoder.peek_tag()? {
            tag if is_text(tag) => self.deserialize_any_text(visitor),
            tag::SMALL_INTEGER | tag::INTEGER => self.integer(visitor),
            // This cannot be a field name. Pass the encoded bytes, from which a `Term` can be rebuilt.
            _ => visitor.visit_bytes(&self.decoder.skip()?),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.decoder.skip()?;
        visitor.visit_unit()
    }
}
