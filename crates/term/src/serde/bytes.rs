//! Serializes byte strings as binaries: `#[serde(with = "beamline_term::serde::bytes")]`.
//!
//! By default, serde treats a `Vec<u8>` as a list of integers. This module makes the field a binary instead. It
//! supports `Vec<u8>`, `Box<[u8]>`, `[u8; N]`, [`Bytes`], [`Binary`], `&[u8]` and an `Option` of any of these.
//!
//! A `&[u8]` borrows from the input, and `Bytes` and `Binary` share the input buffer without copying. Deserialization
//! also accepts iodata, such as a list of bytes.

use std::fmt;
use std::marker::PhantomData;

use ::bytes::Bytes;
use serde::de::{self, Deserializer, SeqAccess, Unexpected, Visitor};
use serde::ser::Serializer;

use super::{marker, passthrough};
use crate::Binary;

/// A type that this module can serialize as a binary.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be encoded as a binary",
    note = "the field must hold bytes, such as `Vec<u8>`, `[u8; 16]`, `&[u8]` or `Option<Bytes>`"
)]
pub trait ByteString<'de>: Sized {
    /// Returns the bytes, or `None` for an empty `Option`.
    fn as_bytes(&self) -> Option<&[u8]>;

    /// Deserializes the value.
    ///
    /// # Errors
    /// Fails if the input is not a byte string or does not fit the type.
    fn read<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error>;
}

/// Serializes a byte string as a binary.
///
/// # Errors
/// Fails if the value is too large for the format.
pub fn serialize<'de, T: ByteString<'de>, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    match value.as_bytes() {
        Some(bytes) => serializer.serialize_bytes(bytes),
        None => serializer.serialize_none(),
    }
}

/// Deserializes a byte string from a binary.
///
/// # Errors
/// Fails if the input is not a byte string or does not fit the type.
pub fn deserialize<'de, T: ByteString<'de>, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    T::read(deserializer)
}

macro_rules! impl_copying {
    ($($type:ty),*) => {
        $(impl<'de> ByteString<'de> for $type {
            fn as_bytes(&self) -> Option<&[u8]> {
                Some(self)
            }

            fn read<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                Ok(deserializer.deserialize_byte_buf(CopyingVisitor)?.into())
            }
        })*
    };
}

impl_copying!(Vec<u8>, Box<[u8]>);

impl<'de, const N: usize> ByteString<'de> for [u8; N] {
    fn as_bytes(&self) -> Option<&[u8]> {
        Some(self)
    }

    fn read<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = deserializer.deserialize_byte_buf(CopyingVisitor)?;
        let length = bytes.len();
        bytes.try_into().map_err(|_| de::Error::custom(format_args!("expected {N} bytes, found {length}")))
    }
}

macro_rules! impl_sharing {
    ($($type:ty),*) => {
        $(impl<'de> ByteString<'de> for $type {
            fn as_bytes(&self) -> Option<&[u8]> {
                Some(self)
            }

            fn read<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_newtype_struct(marker::BYTES, SharingVisitor).map(Into::into)
            }
        })*
    };
}

impl_sharing!(Bytes, Binary);

impl From<Binary> for Bytes {
    fn from(binary: Binary) -> Bytes {
        binary.to_bytes()
    }
}

impl<'de> ByteString<'de> for &'de [u8] {
    fn as_bytes(&self) -> Option<&[u8]> {
        Some(self)
    }

    fn read<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        de::Deserialize::deserialize(deserializer)
    }
}

impl<'de, T: ByteString<'de>> ByteString<'de> for Option<T> {
    fn as_bytes(&self) -> Option<&[u8]> {
        self.as_ref().and_then(T::as_bytes)
    }

    fn read<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_option(OptionVisitor(PhantomData))
    }
}

struct OptionVisitor<T>(PhantomData<T>);

impl<'de, T: ByteString<'de>> Visitor<'de> for OptionVisitor<T> {
    type Value = Option<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a binary or nil")
    }

    fn visit_none<E: de::Error>(self) -> Result<Option<T>, E> {
        Ok(None)
    }

    fn visit_unit<E: de::Error>(self) -> Result<Option<T>, E> {
        Ok(None)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Option<T>, D::Error> {
        T::read(deserializer).map(Some)
    }
}

struct CopyingVisitor;

impl<'de> Visitor<'de> for CopyingVisitor {
    type Value = Vec<u8>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a binary")
    }

    fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
        Ok(bytes.to_vec())
    }

    fn visit_byte_buf<E: de::Error>(self, bytes: Vec<u8>) -> Result<Vec<u8>, E> {
        Ok(bytes)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Vec<u8>, E> {
        Ok(text.as_bytes().to_vec())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Vec<u8>, A::Error> {
        let mut bytes = Vec::new();
        while let Some(byte) = elements.next_element()? {
            bytes.push(byte);
        }
        Ok(bytes)
    }
}

/// A visitor that shares the input buffer in our format, and copies the bytes in other formats.
struct SharingVisitor;

impl<'de> Visitor<'de> for SharingVisitor {
    type Value = Binary;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a binary")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Binary, E> {
        passthrough::take_binary().ok_or_else(|| E::invalid_type(Unexpected::Unit, &self))
    }

    fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Binary, E> {
        Ok(bytes.into())
    }

    fn visit_byte_buf<E: de::Error>(self, bytes: Vec<u8>) -> Result<Binary, E> {
        Ok(bytes.into())
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<Binary, D::Error> {
        deserializer.deserialize_byte_buf(CopyingVisitor).map(Binary::from)
    }
}
