//! The items that derived code uses. They are not part of the public API.

use std::fmt;
use std::marker::PhantomData;

use beamline_term::internal::is_native_format;
pub use serde;
use serde::Serializer;
use serde::de::value::{EnumAccessDeserializer, StrDeserializer};
use serde::de::{DeserializeSeed, Deserializer, EnumAccess, VariantAccess, Visitor};

pub use super::handler::{Dispatch, PendingAnswer, Serves};

/// A request that starts with an atom.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be part of a protocol",
    note = "each variant must hold a derived request: `#[derive(Request)] #[request(reply = u64)] struct Count;`"
)]
pub trait Tagged: Sized {
    const TAG: &'static str;

    fn serialize_tagged<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error>;

    fn deserialize_tagged<'de, D: Deserializer<'de>>(input: D) -> Result<Self, D::Error>;

    /// Serializes the request like serde's own macro would.
    fn serialize_plain<S: Serializer>(&self, output: S) -> Result<S::Ok, S::Error>;

    fn deserialize_plain<'de, D: Deserializer<'de>>(input: D) -> Result<Self, D::Error>;
}

/// Serializes a request, without its tag in a format such as JSON. Other binary formats keep the tag, because data that
/// was stored with it could not be told apart.
pub fn serialize_request<R: Tagged, S: Serializer>(request: &R, output: S) -> Result<S::Ok, S::Error> {
    if output.is_human_readable() && !is_native_format::<S::Error>() {
        request.serialize_plain(output)
    } else {
        request.serialize_tagged(output)
    }
}

pub fn deserialize_request<'de, R: Tagged, D: Deserializer<'de>>(input: D) -> Result<R, D::Error> {
    if input.is_human_readable() && !is_native_format::<D::Error>() {
        super::readable::deserialize(input)
    } else {
        R::deserialize_tagged(input)
    }
}

/// An enum of requests.
pub trait Protocol: Sized {
    const TAGS: &'static [&'static str];

    /// Deserializes the request that has this tag.
    fn request<'de, D: Deserializer<'de>>(tag: &str, deserializer: D) -> Result<Self, D::Error>;
}

/// Returns whether no tag occurs twice. Iterators and `==` are not available in constants.
pub const fn are_distinct(mut tags: &[&str]) -> bool {
    while let [tag, rest @ ..] = tags {
        let mut others = rest;
        while let [other, remaining @ ..] = others {
            if are_equal(tag.as_bytes(), other.as_bytes()) {
                return false;
            }
            others = remaining;
        }
        tags = rest;
    }
    true
}

const fn are_equal(mut left: &[u8], mut right: &[u8]) -> bool {
    while let ([a, left_rest @ ..], [b, right_rest @ ..]) = (left, right)
        && *a == *b
    {
        left = left_rest;
        right = right_rest;
    }
    left.is_empty() && right.is_empty()
}

pub fn deserialize<'de, P: Protocol, D: Deserializer<'de>>(deserializer: D) -> Result<P, D::Error> {
    deserializer.deserialize_enum("Protocol", P::TAGS, ProtocolVisitor(PhantomData))
}

struct ProtocolVisitor<P>(PhantomData<P>);

impl<'de, P: Protocol> Visitor<'de> for ProtocolVisitor<P> {
    type Value = P;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a request")
    }

    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<P, A::Error> {
        let (tag, values) = access.variant_seed(KnownTag(P::TAGS))?;
        P::request(&tag, EnumAccessDeserializer::new(PeekedVariant { tag: &tag, values }))
    }
}

/// Reads one of these tags. The format sees the error, and so can name a tag that is an atom.
struct KnownTag(&'static [&'static str]);

impl<'de> DeserializeSeed<'de> for KnownTag {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<String, D::Error> {
        let tag: String = serde::Deserialize::deserialize(input)?;
        if self.0.contains(&tag.as_str()) { Ok(tag) } else { Err(serde::de::Error::unknown_variant(&tag, self.0)) }
    }
}

/// A variant whose tag has already been read.
struct PeekedVariant<'a, A> {
    tag: &'a str,
    values: A,
}

impl<'de, A: VariantAccess<'de>> EnumAccess<'de> for PeekedVariant<'_, A> {
    type Error = A::Error;
    type Variant = A;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, A), A::Error> {
        Ok((seed.deserialize(StrDeserializer::new(self.tag))?, self.values))
    }
}
