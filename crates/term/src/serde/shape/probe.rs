//! A deserializer that follows a path into a type, and reports what the type asks for at its end.
//!
//! The report travels as the error, so most values never have to be built. Only values that come before the target, such
//! as earlier tuple elements, are filled with placeholders.

use std::any::type_name;
use std::fmt::Display;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::mem::discriminant;

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeSeed, Deserializer, EnumAccess, IntoDeserializer, MapAccess, VariantAccess, Visitor};

use super::{MAX_DEPTH, Shape, everyday};
use crate::serde::everyday::{Everyday, is_system_time};
use crate::serde::{marker, record};

type Names = &'static [&'static str];

/// One step of a path.
pub(super) enum Step {
    /// Enters a field, element or variant. In a map, 0 is the key and 1 is the value.
    Child(usize),
    /// Offers a struct only these fields, to find out whether it needs another.
    Fields(Vec<&'static str>),
    /// Asks whether Elixir has its own form for the value.
    Identify,
    /// Offers a struct a field, or an enum a variant, that it does not have.
    OtherField,
    /// Enters a field, and offers no other.
    Field(&'static str),
    /// Asks a struct which of its fields has this key.
    Key(&'static str),
    /// Offers a tuple only this many elements.
    Elements(usize),
    /// Asks for the [`Request`].
    Request,
}

/// How a type has called the deserializer.
#[derive(Debug)]
pub(super) struct Request {
    /// The name of a newtype or a unit struct, or of the method for a leaf.
    pub(super) name: &'static str,
    /// The Rust name of the visitor.
    pub(super) visitor: &'static str,
    /// The Rust name of the visitor's result.
    pub(super) value: &'static str,
}

/// The value at the end of a path.
#[derive(Debug, thiserror::Error)]
#[error("the probe has stopped")]
pub(super) enum Finding {
    Leaf(Shape),
    Everyday(Everyday),
    Newtype,
    /// A value with the helper `native`.
    Native,
    Option,
    List,
    Map,
    Tuple(usize),
    Struct {
        rust: &'static str,
        name: &'static str,
        fields: Names,
    },
    Enum {
        rust: &'static str,
        name: &'static str,
        variants: Names,
    },
    MissingField(&'static str),
    /// The own name of a field that was offered twice.
    DuplicateField(&'static str),
    Request(Request),
    /// A number that is the same for all keys of one field.
    Key(u64),
    /// A sequence of this length needs more elements.
    TooShort(usize),
    /// The value is skipped.
    Ignored,
    /// The struct or variant needs no further values.
    Complete,
    Unknown,
}

impl de::Error for Finding {
    fn custom<T: Display>(_: T) -> Finding {
        Finding::Unknown
    }

    fn invalid_length(length: usize, _: &dyn de::Expected) -> Finding {
        Finding::TooShort(length)
    }

    fn missing_field(field: &'static str) -> Finding {
        Finding::MissingField(field)
    }

    fn duplicate_field(field: &'static str) -> Finding {
        Finding::DuplicateField(field)
    }
}

#[derive(Clone, Copy)]
pub(super) struct Probe<'a> {
    /// The rest of the path, or `None` for a placeholder.
    path: Option<&'a [Step]>,
    depth: usize,
}

impl<'a> Probe<'a> {
    pub(super) fn along(path: &'a [Step]) -> Probe<'a> {
        Probe { path: Some(path), depth: 0 }
    }

    fn placeholder(self) -> Probe<'a> {
        Probe { path: None, depth: self.depth + 1 }
    }

    /// Stops if the path asks for the value's kind, and it has one.
    fn identify(self, kind: Option<Everyday>) -> Result<(), Finding> {
        match (self.path, kind) {
            (Some([Step::Identify]), Some(kind)) => Err(Finding::Everyday(kind)),
            _ => Ok(()),
        }
    }

    /// Stops if the path asks for the request.
    fn report<'de, V: Visitor<'de>>(self, name: &'static str) -> Result<(), Finding> {
        match self.path {
            Some([Step::Request]) => {
                Err(Finding::Request(Request { name, visitor: type_name::<V>(), value: type_name::<V::Value>() }))
            }
            _ => Ok(()),
        }
    }

    /// Stops with `finding` at the end of the path. Otherwise returns the child to enter, and its probe.
    fn enter(self, finding: Finding) -> Result<(usize, Probe<'a>), Finding> {
        match self.path {
            Some([]) => Err(finding),
            Some([Step::Child(index), rest @ ..]) => Ok((*index, Probe::along(rest))),
            None if self.depth < MAX_DEPTH => Ok((0, self.placeholder())),
            _ => Err(Finding::Unknown),
        }
    }
}

impl IntoDeserializer<'_, Finding> for Probe<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

macro_rules! leaves {
    ($($shape:expr, $visit:ident $placeholder:tt: $($method:ident)*;)*) => {
        $($(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Finding> {
            self.report::<V>(stringify!($method))?;
            let kind = Everyday::of::<V::Value>();
            self.identify(kind)?;
            self.enter(Finding::Leaf($shape))?;
            match kind {
                None => visitor.$visit $placeholder,
                Some(Everyday::Uuid) => visitor.visit_bytes(&[0; 16]),
                Some(kind) => visitor.visit_str(everyday::example(kind)),
            }
        })*)*
    };
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Finding;

    leaves! {
        Shape::Any, visit_unit(): deserialize_any deserialize_identifier;
        Shape::nil(), visit_unit(): deserialize_unit;
        Shape::Boolean, visit_bool(false): deserialize_bool;
        Shape::Integer, visit_i64(1): deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128;
        Shape::Unsigned, visit_u64(1): deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128;
        Shape::Unsigned, visit_char('a'): deserialize_char;
        Shape::Float, visit_f64(1.0): deserialize_f32 deserialize_f64;
        Shape::Text, visit_str("a"): deserialize_str deserialize_string;
        Shape::Binary, visit_bytes(&[]): deserialize_bytes deserialize_byte_buf;
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Finding> {
        if let Some([Step::Identify]) = self.path { Err(Finding::Ignored) } else { self.deserialize_any(visitor) }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Finding> {
        self.report::<V>(name)?;
        self.deserialize_unit(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Finding> {
        self.report::<V>("")?;
        let (_, inner) = self.enter(Finding::Option)?;
        if inner.path.is_some() { visitor.visit_some(inner) } else { visitor.visit_none() }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Finding> {
        self.report::<V>(name)?;
        let finding = match name {
            marker::TERM | marker::ATOM => Finding::Leaf(Shape::from_type_name::<V::Value>()),
            marker::KEYWORD | marker::PROPLIST => Finding::Leaf(Shape::List(Shape::Any.into())),
            marker::NATIVE => Finding::Native,
            marker::CHARLIST => return visitor.visit_newtype_struct(self),
            _ if name.starts_with(marker::PREFIX) => Finding::Leaf(Shape::Any),
            _ => Finding::Newtype,
        };
        let (_, inner) = self.enter(finding)?;
        if name == marker::TERM { visitor.visit_unit() } else { visitor.visit_newtype_struct(inner) }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Finding> {
        self.identify(Everyday::of::<V::Value>())?;
        self.report::<V>("")?;
        let (_, element) = self.enter(Finding::List)?;
        visitor.visit_seq(SeqDeserializer::new(element.path.map(Probe::along).into_iter()))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Finding> {
        self.identify(Everyday::of::<V::Value>())?;
        self.report::<V>("")?;
        let (count, (target, inner)) = match self.path {
            Some([Step::Elements(count)]) => (*count, (0, self.placeholder())),
            _ => (length, self.enter(Finding::Tuple(length))?),
        };
        let elements = (0..count).map(|index| if index == target { inner } else { self.placeholder() });
        visitor.visit_seq(SeqDeserializer::new(elements))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Finding> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Finding> {
        self.report::<V>("")?;
        let (target, inner) = self.enter(Finding::Map)?;
        let key = if target == 0 { inner } else { self.placeholder() };
        visitor.visit_map(MapDeserializer::new(inner.path.map(|_| (key, inner)).into_iter()))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, Finding> {
        self.identify(is_system_time(name, fields).then_some(Everyday::DateTime))?;
        self.report::<V>("")?;
        if let Some([Step::Key(key)]) = self.path {
            return visitor.visit_map(Entries { names: &[key], value: None });
        }
        let visit = |names: &[&'static str], value: Self| visitor.visit_map(Entries { names, value: Some(value) });
        if let Some([Step::Field(key), rest @ ..]) = self.path {
            return visit(&[key], Probe::along(rest));
        }
        if let Some([Step::Fields(offered)]) = self.path {
            return visit(offered, self.placeholder()).and(Err(Finding::Complete));
        }
        if let Some([Step::OtherField]) = self.path {
            return visit(&["$other"], Probe::along(&[Step::Identify]));
        }
        let (target, inner) = self.enter(Finding::Struct { rust: type_name::<V>(), name, fields })?;
        visit(fields.get(target..).unwrap_or_default(), inner)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value, Finding> {
        self.identify(Everyday::of::<V::Value>())?;
        self.report::<V>("")?;
        if let Some([Step::OtherField]) = self.path {
            return visitor.visit_enum(Variant("$other", Probe::along(&[])));
        }
        let (target, inner) = self.enter(Finding::Enum { rust: type_name::<V>(), name, variants })?;
        visitor.visit_enum(Variant(variants.get(target).ok_or(Finding::Unknown)?, inner))
    }
}

/// The fields that a struct is offered.
struct Entries<'n, 'a> {
    names: &'n [&'static str],
    /// The probe for each value. Without one, the probe stops at the first key.
    value: Option<Probe<'a>>,
}

impl<'de> MapAccess<'de> for Entries<'_, '_> {
    type Error = Finding;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Finding> {
        let Some(name) = self.names.split_off_first() else { return Ok(None) };
        let key = seed.deserialize(IntoDeserializer::<Finding>::into_deserializer(*name))?;
        match self.value {
            Some(_) => Ok(Some(key)),
            // A derived struct reads its keys into an enum with a variant for each field.
            None => Err(Finding::Key(BuildHasherDefault::<DefaultHasher>::new().hash_one(discriminant(&key)))),
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Finding> {
        seed.deserialize(self.value.ok_or(Finding::Unknown)?)
    }
}

/// The name of a variant, and the probe for its values.
struct Variant<'a>(&'static str, Probe<'a>);

impl<'de> EnumAccess<'de> for Variant<'_> {
    type Error = Finding;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Finding> {
        seed.deserialize(self.0.into_deserializer()).map(|tag| (tag, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_> {
    type Error = Finding;

    fn unit_variant(self) -> Result<(), Finding> {
        self.1.enter(Finding::Complete).map(drop)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Finding> {
        seed.deserialize(self.1.enter(Finding::Newtype)?.1)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Finding> {
        self.1.deserialize_tuple(length, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value, Finding> {
        // Only the name of a type can make it a record.
        let name = if record::tag(self.0).is_some() { "" } else { self.0 };
        self.1.deserialize_struct(name, fields, visitor)
    }
}
