//! Builds the errors for type mismatches.

use serde::de::Visitor;

use crate::codec::{Decoder, tag};
use crate::serde::describe::describe;
use crate::serde::error::Error;

/// An adapter that displays a visitor's `expecting` message.
pub(super) struct Expecting<'a, V>(pub(super) &'a V);

impl<'de, V: Visitor<'de>> std::fmt::Display for Expecting<'_, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.expecting(f)
    }
}

/// The encoded size of the largest term that is decoded for an error message.
const MAX_DESCRIBED_BYTES: usize = 4096;

#[cold]
pub(super) fn type_mismatch(decoder: &Decoder<'_>, expected: impl std::fmt::Display) -> Error {
    describe_mismatch(decoder, &expected)
}

/// This is compiled once, instead of once for each visitor.
fn describe_mismatch(decoder: &Decoder<'_>, expected: &dyn std::fmt::Display) -> Error {
    let offset = decoder.position();
    Error::mismatch(expected, found(&mut decoder.fork_at(offset))).at_offset(offset)
}

/// Describes the next term for an error message.
pub(super) fn found(ahead: &mut Decoder<'_>) -> String {
    let offset = ahead.position();
    let is_short = ahead.skip().is_ok_and(|bytes| bytes.len() <= MAX_DESCRIBED_BYTES);
    if is_short && let Ok(term) = ahead.fork_at(offset).term() {
        return describe(&term);
    }
    match ahead.fork_at(offset).peek_tag() {
        Ok(tag::BINARY) => "a long binary".to_owned(),
        Ok(tag::LIST | tag::STRING) => "a long list".to_owned(),
        Ok(tag::SMALL_TUPLE | tag::LARGE_TUPLE) => "a large tuple".to_owned(),
        Ok(tag::MAP) => "a large map".to_owned(),
        Ok(tag::LARGE_BIG) => "a large integer".to_owned(),
        Ok(tag::COMPRESSED) => "a compressed term, which only Term::decode can read".to_owned(),
        Ok(tag) => format!("the tag {tag}"),
        Err(error) => error.to_string(),
    }
}
