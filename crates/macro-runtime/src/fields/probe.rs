//! Asks a type's `Deserialize` what it expects at one place inside it.
//!
//! A probe leads the type along a path, and ends there with an error that describes the place. It builds no value on the way,
//! so an id or a date that would reject a made-up one does not hide the fields next to it.

use std::any::type_name;
use std::iter::empty;

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Expected, IntoDeserializer, MapAccess,
    SeqAccess, VariantAccess, Visitor,
};
use serde::forward_to_deserialize_any;

/// How many options and newtypes can enclose each other. A type that only contains itself never reaches a place.
const MAX_WRAPPERS: u8 = 16;

type Names = &'static [&'static str];

/// One step from a value to a value inside it.
#[derive(Clone)]
pub(super) enum Step {
    Field(String),
    Variant(&'static str),
    /// An element of a list, or a value of a map.
    Item,
    /// The element of a tuple that follows these.
    Element(Vec<Sample>),
    /// Ends the path by giving this object to a type that accepts anything.
    Entries(Vec<(Sample, Sample)>),
}

/// What a type expects at the end of a path. `visitor` identifies the type that has that place.
#[derive(Debug, thiserror::Error)]
#[error("the probe has ended")]
pub(super) enum Found {
    Struct {
        visitor: &'static str,
        fields: Names,
    },
    /// A struct with `#[serde(flatten)]`, which does not name its fields.
    Flattened,
    Enum {
        visitor: &'static str,
        variants: Names,
    },
    Collection,
    Tuple(usize),
    /// A type that looks at its input first, as an internally tagged enum does.
    Any,
    /// A value that holds no fields.
    Scalar,
    MissingField(&'static str),
    DuplicateField(&'static str),
    UnknownVariant(Names),
    /// The type has not followed the path.
    Nothing,
}

impl de::Error for Found {
    fn custom<T>(_: T) -> Found {
        Found::Nothing
    }

    fn missing_field(name: &'static str) -> Found {
        Found::MissingField(name)
    }

    fn duplicate_field(name: &'static str) -> Found {
        Found::DuplicateField(name)
    }

    fn unknown_variant(_: &str, variants: Names) -> Found {
        Found::UnknownVariant(variants)
    }
}

/// The rest of a path.
#[derive(Clone, Copy)]
pub(super) struct Probe<'a> {
    steps: &'a [Step],
    wrappers: u8,
}

impl<'a> Probe<'a> {
    pub(super) fn new(steps: &'a [Step]) -> Probe<'a> {
        Probe { steps, wrappers: 0 }
    }

    pub(super) fn follow<T: DeserializeOwned>(self) -> Found {
        T::deserialize(self).err().unwrap_or(Found::Nothing)
    }

    fn unwrapped(self) -> Result<Probe<'a>, Found> {
        if self.wrappers < MAX_WRAPPERS {
            Ok(Probe { wrappers: self.wrappers + 1, ..self })
        } else {
            Err(Found::Scalar)
        }
    }

    /// Takes the next step, or reports what is here if the path has ended.
    fn enter(self, here: Found) -> Result<Inside<'a>, Found> {
        let (step, rest) = self.steps.split_first().ok_or(here)?;
        let (name, before) = match step {
            Step::Field(name) => (name.as_str(), &[][..]),
            Step::Variant(name) => (*name, &[][..]),
            Step::Element(before) => ("", &before[..]),
            Step::Item | Step::Entries(_) => ("", &[][..]),
        };
        Ok(Inside { name, before, rest: Some(Probe::new(rest)) })
    }
}

macro_rules! scalars {
    ($($method:ident)*) => {
        $(fn $method<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Found> {
            Err(Found::Scalar)
        })*
    };
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Found;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Found> {
        let [Step::Entries(entries)] = self.steps else { return Err(Found::Any) };
        visitor.visit_map(MapDeserializer::new(entries.iter().copied()))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Found> {
        visitor.visit_some(self.unwrapped()?)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Found> {
        visitor.visit_newtype_struct(self.unwrapped()?)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Found> {
        visitor.visit_seq(self.enter(Found::Collection)?)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Found> {
        visitor.visit_seq(self.enter(Found::Tuple(length))?)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(self, _: &str, length: usize, visitor: V) -> Result<V::Value, Found> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Found> {
        let is_struct = (&visitor as &dyn Expected).to_string().starts_with("struct ");
        visitor.visit_map(self.enter(if is_struct { Found::Flattened } else { Found::Collection })?)
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, fields: Names, visitor: V) -> Result<V::Value, Found> {
        visitor.visit_map(self.enter(Found::Struct { visitor: type_name::<V>(), fields })?)
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, variants: Names, visitor: V) -> Result<V::Value, Found> {
        visitor.visit_enum(self.enter(Found::Enum { visitor: type_name::<V>(), variants })?)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, _: V) -> Result<V::Value, Found> {
        Err(Found::Scalar)
    }

    scalars! {
        deserialize_bool deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128 deserialize_u8
        deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128 deserialize_f32 deserialize_f64 deserialize_char
        deserialize_str deserialize_string deserialize_bytes deserialize_byte_buf deserialize_unit deserialize_identifier
        deserialize_ignored_any
    }
}

impl<'de> VariantAccess<'de> for Probe<'_> {
    type Error = Found;

    fn unit_variant(self) -> Result<(), Found> {
        Err(Found::Nothing)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Found> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Found> {
        self.deserialize_tuple(length, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value, Found> {
        self.deserialize_struct("", fields, visitor)
    }
}

/// A struct, an enum or a collection whose only content is the rest of the path.
struct Inside<'a> {
    name: &'a str,
    before: &'a [Sample],
    /// `None` once it was read, so that a type which skips bad elements does not ask for ever.
    rest: Option<Probe<'a>>,
}

impl<'a> Inside<'a> {
    fn rest(&mut self) -> Result<Probe<'a>, Found> {
        self.rest.take().ok_or(Found::Nothing)
    }
}

impl<'de> MapAccess<'de> for Inside<'_> {
    type Error = Found;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Found> {
        self.rest.map(|_| seed.deserialize(self.name.into_deserializer())).transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Found> {
        seed.deserialize(self.rest()?)
    }

    /// Maps use this, so their values need no key.
    fn next_entry_seed<K: DeserializeSeed<'de>, S: DeserializeSeed<'de>>(
        &mut self,
        _: K,
        seed: S,
    ) -> Result<Option<(K::Value, S::Value)>, Found> {
        self.rest.take().map(|rest| seed.deserialize(rest)).transpose()?;
        Ok(None)
    }
}

impl<'de> SeqAccess<'de> for Inside<'_> {
    type Error = Found;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Found> {
        match self.before.split_off_first() {
            Some(sample) => seed.deserialize(*sample).map(Some).map_err(|_| Found::Nothing),
            None => self.rest.take().map(|rest| seed.deserialize(rest)).transpose(),
        }
    }
}

impl<'de, 'a> EnumAccess<'de> for Inside<'a> {
    type Error = Found;
    type Variant = Probe<'a>;

    fn variant_seed<S: DeserializeSeed<'de>>(mut self, seed: S) -> Result<(S::Value, Probe<'a>), Found> {
        Ok((seed.deserialize(IntoDeserializer::<Found>::into_deserializer(self.name))?, self.rest()?))
    }
}

/// A simple value, for the few places that a path can only pass with one.
#[derive(Clone, Copy)]
pub(super) enum Sample {
    Null,
    False,
    Number(u64),
    Text(&'static str),
    List,
    Object,
}

/// Most types accept one of these.
pub(super) const SAMPLES: [Sample; 6] =
    [Sample::Null, Sample::False, Sample::Number(1), Sample::Text("1"), Sample::List, Sample::Object];

impl<'de> Deserializer<'de> for Sample {
    type Error = Found;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Found> {
        match self {
            Sample::Null => visitor.visit_unit(),
            Sample::False => visitor.visit_bool(false),
            Sample::Number(number) => visitor.visit_u64(number),
            Sample::Text(text) => visitor.visit_str(text),
            Sample::List => visitor.visit_seq(SeqDeserializer::new(empty::<Sample>())),
            Sample::Object => visitor.visit_map(MapDeserializer::new(empty::<(Sample, Sample)>())),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Found> {
        visitor.visit_newtype_struct(self)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct seq tuple
        tuple_struct map struct enum identifier ignored_any
    }
}

impl IntoDeserializer<'_, Found> for Sample {
    type Deserializer = Sample;

    fn into_deserializer(self) -> Sample {
        self
    }
}
