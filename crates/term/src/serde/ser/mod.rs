//! The serde serializer.

mod byte_list;
mod compact_time;
mod compound;
mod keyword;
mod map;
mod reject;
mod rest;

use serde::ser::{self, Serialize};

use super::error::{Error, Segment};
use super::marker;
use super::module::StructModule;
use super::passthrough;
use super::{lossless, record, result};
use crate::codec::{encode, tag};

pub(super) use compact_time::CompactTime;
use compound::Compound;
use keyword::KeywordSerializer;
use map::MapSerializer;

/// A serializer that appends one value to a buffer.
pub(super) struct Serializer<'a> {
    out: &'a mut Vec<u8>,
    style: Style,
    /// Whether the value is directly inside `Some`. There, a unit is written as `:ok`, because `nil` would be read back as `None`.
    is_in_some: bool,
    /// Whether it is also `()` itself. A type such as `serde_json::Value` uses the unit for its null, which must stay `nil`.
    is_some_unit: bool,
    /// Whether the value is a field of a record, where `None` is `undefined`.
    is_in_record: bool,
}

/// The settings for values that have more than one representation.
#[derive(Clone, Copy)]
pub(super) struct Style {
    none: NoneStyle,
    /// Whether a field that serde skips is written, with the atom [`marker::SKIPPED`] as its value.
    shows_skipped: bool,
    /// Whether it uses the forms of [`lossless`].
    is_lossless: bool,
    /// The representation of strings.
    pub(super) text: StringStyle,
}

/// The atom that `None` is written as.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NoneStyle {
    Nil,
    Undefined,
    /// This also applies to the unit, which is JSON's null.
    Null,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StringStyle {
    Binary,
    Atom,
    Charlist,
    /// The bytes are already an encoded term.
    Raw,
    /// The bytes are those of a [`CompactTime`].
    Time,
}

impl Style {
    pub(super) fn new(undefined: bool) -> Style {
        let none = if undefined { NoneStyle::Undefined } else { NoneStyle::Nil };
        Style { none, shows_skipped: false, is_lossless: false, text: StringStyle::Binary }
    }

    pub(super) fn lossless() -> Style {
        Style { is_lossless: true, ..Style::new(false) }
    }

    #[inline]
    fn with_strings(self, text: StringStyle) -> Style {
        Style { text, ..self }
    }
}

impl<'a> Serializer<'a> {
    #[inline]
    pub(super) fn new(out: &'a mut Vec<u8>, style: Style) -> Serializer<'a> {
        Serializer { out, style, is_in_some: false, is_some_unit: false, is_in_record: false }
    }

    fn with_none(self, none: NoneStyle) -> Serializer<'a> {
        Serializer { style: Style { none, ..self.style }, ..self }
    }

    #[cold]
    fn not_finite(self, number: f64) -> Result<(), Error> {
        if !self.style.is_lossless {
            return Err(ser::Error::custom(format_args!("cannot serialize {number}: Erlang floats must be finite")));
        }
        lossless::write_float(self.out, number);
        Ok(())
    }

    fn charlist(self, text: &str) -> Result<(), Error> {
        let count = text.chars().count();
        if count == 0 {
            encode::nil(self.out);
            return Ok(());
        }
        // Like Erlang, use the compact encoding for a list of bytes.
        if count <= usize::from(u16::MAX) && text.chars().all(|character| u32::from(character) < 256) {
            self.out.push(tag::STRING);
            self.out.extend_from_slice(&(count as u16).to_be_bytes());
            self.out.extend(text.chars().map(|character| character as u8));
            return Ok(());
        }
        check_size(count)?;
        encode::list_header(self.out, count);
        for character in text.chars() {
            encode::integer(self.out, i64::from(u32::from(character)));
        }
        encode::nil(self.out);
        Ok(())
    }

    #[inline]
    fn fields(self, module: Option<StructModule>, length: usize) -> Result<Compound<'a>, Error> {
        let mut fields = Compound::map(self.out, self.style, length + usize::from(module.is_some()));
        if let Some(module) = module {
            fields.module(module)?;
        }
        Ok(fields)
    }
}

/// Writes `text` as an atom after checking its length.
#[inline]
fn atom(out: &mut Vec<u8>, text: &str) -> Result<(), Error> {
    if text.len() > 255 {
        return long_atom(out, text);
    }
    encode::atom_str(out, text);
    Ok(())
}

#[cold]
fn long_atom(out: &mut Vec<u8>, text: &str) -> Result<(), Error> {
    crate::Atom::new(text).map(|atom| encode::atom(out, &atom)).map_err(ser::Error::custom)
}

/// Fails for a record's name on a struct without field names, which would be written without its tag.
#[inline]
fn reject_record(name: &str) -> Result<(), Error> {
    match record::tag(name) {
        Some(_) => {
            Err(Error::message(format_args!("cannot serialize the record {name}: use a struct with named fields")))
        }
        None => Ok(()),
    }
}

#[inline]
fn check_size(size: usize) -> Result<(), Error> {
    match u32::try_from(size) {
        Ok(_) => Ok(()),
        Err(_) => Err(too_long(size)),
    }
}

#[cold]
fn too_long(size: usize) -> Error {
    ser::Error::custom(format_args!("the length {size} is too large for the external term format"))
}

macro_rules! integers {
    ($($name:ident: $type:ty;)*) => {
        $(#[inline]
        fn $name(self, number: $type) -> Result<(), Error> {
            encode::integer(self.out, i64::from(number));
            Ok(())
        })*
    };
}

impl<'a> ser::Serializer for Serializer<'a> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Compound<'a>;
    type SerializeTuple = Compound<'a>;
    type SerializeTupleStruct = Compound<'a>;
    type SerializeTupleVariant = Compound<'a>;
    type SerializeMap = MapSerializer<'a>;
    type SerializeStruct = Compound<'a>;
    type SerializeStructVariant = Compound<'a>;

    fn is_human_readable(&self) -> bool {
        false
    }

    integers! {
        serialize_i8: i8;
        serialize_i16: i16;
        serialize_i32: i32;
        serialize_i64: i64;
        serialize_u8: u8;
        serialize_u16: u16;
        serialize_u32: u32;
    }

    #[inline]
    fn serialize_u64(self, number: u64) -> Result<(), Error> {
        encode::unsigned(self.out, number);
        Ok(())
    }

    fn serialize_i128(self, number: i128) -> Result<(), Error> {
        encode::big_integer(self.out, &number.into());
        Ok(())
    }

    fn serialize_u128(self, number: u128) -> Result<(), Error> {
        match u64::try_from(number) {
            Ok(small) => encode::unsigned(self.out, small),
            Err(_) => encode::big_integer(self.out, &number.into()),
        }
        Ok(())
    }

    #[inline]
    fn serialize_f32(self, number: f32) -> Result<(), Error> {
        self.serialize_f64(f64::from(number))
    }

    #[inline]
    fn serialize_f64(self, number: f64) -> Result<(), Error> {
        if !number.is_finite() {
            return self.not_finite(number);
        }
        encode::float(self.out, number);
        Ok(())
    }

    #[inline]
    fn serialize_bool(self, value: bool) -> Result<(), Error> {
        // Each branch needs its own constant.
        if value {
            encode::constant_atom(self.out, "true")
        } else {
            encode::constant_atom(self.out, "false")
        }
        Ok(())
    }

    fn serialize_char(self, character: char) -> Result<(), Error> {
        encode::integer(self.out, i64::from(u32::from(character)));
        Ok(())
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Result<(), Error> {
        match self.style.text {
            StringStyle::Atom => atom(self.out, text),
            StringStyle::Charlist => self.charlist(text),
            StringStyle::Binary | StringStyle::Raw | StringStyle::Time => self.serialize_bytes(text.as_bytes()),
        }
    }

    #[inline]
    fn serialize_bytes(self, bytes: &[u8]) -> Result<(), Error> {
        match self.style.text {
            StringStyle::Raw => self.out.extend_from_slice(bytes),
            StringStyle::Time => CompactTime::expand(bytes, self.out)?,
            _ => {
                check_size(bytes.len())?;
                encode::binary(self.out, bytes);
            }
        }
        Ok(())
    }

    #[inline]
    fn serialize_none(self) -> Result<(), Error> {
        match self.style.none {
            NoneStyle::Nil if !self.is_in_record => encode::constant_atom(self.out, "nil"),
            NoneStyle::Nil | NoneStyle::Undefined => encode::constant_atom(self.out, "undefined"),
            NoneStyle::Null => encode::constant_atom(self.out, "null"),
        }
        Ok(())
    }

    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Error> {
        let name = std::any::type_name::<T>();
        let is_some_unit = size_of_val(value) == 0 || name == "&()" || name == "alloc::boxed::Box<()>";
        let Serializer { out, style, is_in_record, .. } = self;
        let start = out.len();
        value.serialize(Serializer { out, style, is_in_some: true, is_some_unit, is_in_record })?;
        if style.is_lossless {
            lossless::mark_some(out, start, style.none == NoneStyle::Null);
        }
        Ok(())
    }

    #[inline]
    fn serialize_unit(self) -> Result<(), Error> {
        match self.style.none {
            _ if self.is_some_unit => encode::constant_atom(self.out, "ok"),
            NoneStyle::Null => encode::constant_atom(self.out, "null"),
            NoneStyle::Nil | NoneStyle::Undefined => encode::constant_atom(self.out, "nil"),
        }
        Ok(())
    }

    fn serialize_unit_struct(self, name: &'static str) -> Result<(), Error> {
        reject_record(name)?;
        match StructModule::from_type_name(name) {
            Some(module) => self.fields(Some(module), 0)?.finish(),
            None => Serializer { is_some_unit: self.is_in_some, ..self }.serialize_unit(),
        }
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<(), Error> {
        match StructModule::from_variant_name(variant) {
            Some(module) => self.fields(Some(module), 0)?.finish(),
            None if self.style.is_lossless && lossless::write_name(self.out, variant) => Ok(()),
            None => atom(self.out, variant),
        }
    }

    #[inline]
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Result<(), Error> {
        if !name.starts_with(marker::PREFIX) {
            reject_record(name)?;
            return value.serialize(self);
        }
        match name {
            marker::TERM => passthrough::write(self.out, |out| {
                value.serialize(Serializer::new(out, self.style.with_strings(StringStyle::Raw)))
            }),
            marker::ATOM => value.serialize(Serializer { style: self.style.with_strings(StringStyle::Atom), ..self }),
            marker::TIME => value.serialize(Serializer { style: self.style.with_strings(StringStyle::Time), ..self }),
            marker::CHARLIST => {
                value.serialize(Serializer { style: self.style.with_strings(StringStyle::Charlist), ..self })
            }
            marker::UNDEFINED => value.serialize(self.with_none(NoneStyle::Undefined)),
            marker::NULL => value.serialize(self.with_none(NoneStyle::Null)),
            marker::SKIPPED => {
                value.serialize(Serializer { style: Style { shows_skipped: true, ..self.style }, ..self })
            }
            marker::KEYWORD | marker::PROPLIST => value.serialize(KeywordSerializer::new(self.out, self.style)),
            _ => value.serialize(self),
        }
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<(), Error> {
        let Serializer { out, style, .. } = self;
        let rust_name = variant;
        let variant = result::atom(name, rust_name);
        let written = if StructModule::from_variant_name(variant).is_some() {
            // The inner value becomes the struct.
            let start = out.len();
            let written = value.serialize(Serializer::new(out, style));
            written.and_then(|()| compound::into_struct(out, style, start, variant))
        } else if variant != rust_name && std::any::type_name::<T>() == "()" {
            // Check the type instead of the output, because `Ok(None)` also writes `nil` and must stay `{:ok, nil}`.
            atom(out, variant)
        } else {
            encode::tuple_header(out, 2);
            atom(out, variant)?;
            value.serialize(Serializer::new(out, style))
        };
        written.map_err(|error| error.with_segment(Segment::Variant(variant.to_owned())))
    }

    #[inline]
    fn serialize_seq(self, length: Option<usize>) -> Result<Compound<'a>, Error> {
        Ok(Compound::list(self.out, self.style, length.unwrap_or(0)))
    }

    #[inline]
    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, elements: I) -> Result<(), Error> {
        let elements = elements.into_iter();
        if let Some(length) = byte_list::length(&elements) {
            return byte_list::write(self.out, elements, length);
        }
        let mut list = self.serialize_seq(elements.size_hint().1.filter(|upper| *upper == elements.size_hint().0))?;
        for element in elements {
            ser::SerializeSeq::serialize_element(&mut list, &element)?;
        }
        list.finish()
    }

    #[inline]
    fn serialize_tuple(self, length: usize) -> Result<Compound<'a>, Error> {
        check_size(length)?;
        encode::tuple_header(self.out, length);
        Ok(Compound::tuple(self.out, self.style, length, None))
    }

    fn serialize_tuple_struct(self, name: &'static str, length: usize) -> Result<Compound<'a>, Error> {
        reject_record(name)?;
        self.serialize_tuple(length)
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        length: usize,
    ) -> Result<Compound<'a>, Error> {
        if StructModule::from_variant_name(variant).is_some() {
            return Err(ser::Error::custom(format_args!(
                "cannot serialize the tuple variant {variant} as a struct: it has no field names"
            )));
        }
        check_size(length)?;
        encode::tuple_header(self.out, length + 1);
        atom(self.out, variant)?;
        Ok(Compound::tuple(self.out, self.style, length, Some(variant)))
    }

    #[inline]
    fn serialize_map(self, length: Option<usize>) -> Result<MapSerializer<'a>, Error> {
        Ok(MapSerializer::new(self.out, self.style, length))
    }

    #[inline]
    fn serialize_struct(self, name: &'static str, length: usize) -> Result<Compound<'a>, Error> {
        match record::tag(name) {
            Some(tag) => Compound::record(self.out, self.style, tag, length),
            None => self.fields(StructModule::from_type_name(name), length),
        }
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        length: usize,
    ) -> Result<Compound<'a>, Error> {
        let module = StructModule::from_variant_name(variant);
        if module.is_none() {
            encode::tuple_header(self.out, 2);
            atom(self.out, variant)?;
        }
        Ok(self.fields(module, length)?.in_variant(variant))
    }
}
