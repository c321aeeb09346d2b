//! Modules that change how a field is represented, as in `#[serde(with = "beamline_term::serde::keyword")]`. They have
//! no effect in other formats.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserialize, Deserializer, SeqAccess, Visitor};
use serde::ser::{Serialize, Serializer};

/// A visitor that unwraps a helper's marker newtype, whichever way the deserializer presents it.
pub(super) struct NewtypeVisitor<T>(PhantomData<T>);

impl<T> NewtypeVisitor<T> {
    pub(super) fn new() -> NewtypeVisitor<T> {
        NewtypeVisitor(PhantomData)
    }
}

impl<'de, T: Deserialize<'de>> Visitor<'de> for NewtypeVisitor<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the field's value")
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<T, D::Error> {
        T::deserialize(deserializer)
    }

    /// Handles serde's value deserializers, which pass the value without the newtype.
    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<T, E> {
        T::deserialize(serde::de::IntoDeserializer::<E>::into_deserializer(text))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, elements: A) -> Result<T, A::Error> {
        T::deserialize(serde::de::value::SeqAccessDeserializer::new(elements))
    }
}

macro_rules! helper {
    (
        $(#[$head:meta])*
        $name:ident: $marker:ident,
        $(#[$write:meta])*
        |$value:ident: $type:ty| $inner:expr,
        $(#[$read:meta])*
        |$deserializer:ident| $result:expr
    ) => {
        $(#[$head])*
        pub mod $name {
            use super::*;
            use crate::serde::marker;

            $(#[$write])*
            ///
            /// # Errors
            /// Fails if the value has no such representation, or its `Serialize` implementation fails.
            pub fn serialize<T: Serialize + ?Sized, S: Serializer>(
                $value: &T,
                serializer: S,
            ) -> Result<S::Ok, S::Error> {
                serializer.serialize_newtype_struct(marker::$marker, $inner)
            }

            $(#[$read])*
            ///
            /// # Errors
            /// Fails if the input does not match the type.
            pub fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
                $deserializer: D,
            ) -> Result<T, D::Error> {
                $result
            }
        }
    };
}

helper! {
    /// Serializes a struct, map or list of pairs as a keyword list: `[port: 4369, active: true]`.
    ///
    /// Use it for fields with types such as `Options`, `Option<Options>`, `BTreeMap<String, V>` or `Vec<(Atom, V)>`.
    /// String keys become atoms. Deserialization also accepts a map.
    ///
    /// If a key is repeated, a struct takes the first value, like `Keyword.get/2`. A map takes the last, like
    /// `Map.new/1`.
    keyword: KEYWORD,
    /// Serializes a value as a keyword list.
    |value: T| value,
    /// Deserializes a value from a keyword list.
    |deserializer| deserializer.deserialize_newtype_struct(marker::KEYWORD, NewtypeVisitor::new())
}

helper! {
    /// Serializes a value as an Erlang property list.
    ///
    /// This works like [keyword lists](super::keyword), but also reads a bare atom as a key with the value `true`. For
    /// example, `[binary, {active, false}]` fits a struct with the fields `binary: bool` and `active: bool`.
    proplist: PROPLIST,
    /// Serializes a value as a property list. Bare atoms are never written.
    |value: T| value,
    /// Deserializes a value from a property list.
    |deserializer| deserializer.deserialize_newtype_struct(marker::PROPLIST, NewtypeVisitor::new())
}

helper! {
    /// Serializes `None` as Erlang's `undefined` instead of `nil`. Deserialization always accepts both.
    undefined: UNDEFINED,
    /// Serializes a value, writing `None` as `undefined`.
    |value: T| value,
    /// Deserializes a value, reading `nil` and `undefined` as `None`.
    |deserializer| T::deserialize(deserializer)
}

helper! {
    /// Serializes a `String` as an atom. Also works for an `Option` or `Vec` of strings.
    ///
    /// Unlike a field of type [`Atom`](crate::Atom), the field also accepts a binary. Deserialization does not create
    /// or intern an atom.
    atom: ATOM,
    /// Serializes a string as an atom.
    |value: T| value,
    /// Deserializes a string from an atom.
    |deserializer| deserializer
        .deserialize_newtype_struct(marker::ANY_ATOM, NewtypeVisitor::new())
        .inspect_err(|_| crate::serde::buffer::note_wants_name())
}

helper! {
    /// Serializes a `String` as a charlist. Also works for an `Option` or `Vec` of strings.
    ///
    /// Erlang's standard library expects charlists for values such as file names and host names.
    charlist: CHARLIST,
    /// Serializes a string as a charlist.
    |value: T| value,
    /// Deserializes a string from a charlist, even one with control characters.
    |deserializer| deserializer.deserialize_newtype_struct(marker::CHARLIST, NewtypeVisitor::new())
}
