//! Forms for the values that an ordinary term loses, for states that only Rust reads. No message can use them.
//!
//! | value | term |
//! | --- | --- |
//! | an infinite float or a NaN | `:"$infinity"`, `:"$-infinity"` or `:"$nan"` |
//! | `Some` of a value that is written like `None` | the same atom, with a length of two bytes |
//! | a variant with the name `nil` or `undefined` | its atom, in Latin-1 |
//!
//! The last two are the terms that they always were, so a reader without these forms takes them as it did before.

use serde::{Deserialize, Serialize};

use super::Error;
use super::ser::{Serializer, Style};
use crate::codec::{Decoder, encode, tag};
use crate::{DecodeError, Term};

const INFINITY: &str = "$infinity";
const NEG_INFINITY: &str = "$-infinity";
const NAN: &str = "$nan";

/// Each marked atom, and the one that stands for it in a [`Term`], which has only one form for an atom.
const MARKS: [[&[u8]; 2]; 5] = [
    [b"v\0\x03nil", b"w\x09$some nil"],
    [b"v\0\x09undefined", b"w\x0f$some undefined"],
    [b"v\0\x04null", b"w\x0a$some null"],
    [b"s\x03nil", b"w\x09$name nil"],
    [b"s\x09undefined", b"w\x0f$name undefined"],
];

/// Works like [`write`](super::write()), with these forms.
///
/// # Errors
/// Fails in the same cases, except for a float.
pub fn write<T: Serialize>(value: &T, out: &mut Vec<u8>) -> Result<(), Error> {
    value.serialize(Serializer::new(out, Style::lossless()))
}

/// Works like [`read`](super::read()), with these forms.
///
/// # Errors
/// Fails in the same cases.
pub fn read<'de, T: Deserialize<'de>>(decoder: &mut Decoder<'de>) -> Result<T, Error> {
    decoder.is_lossless = true;
    let value = super::read(decoder);
    decoder.is_lossless = false;
    value
}

/// Reads the next term. A marked atom becomes one such as `:"$some nil"` or `:"$name undefined"`.
///
/// # Errors
/// Fails if the term is invalid.
pub fn read_term(decoder: &mut Decoder<'_>) -> Result<Term, DecodeError> {
    let replaced = replace_atoms(&decoder.skip()?, MARKS)?;
    Decoder::new(&replaced.into()).term()
}

/// Encodes a term from [`read_term`] with its marks.
///
/// # Errors
/// Fails if the encoded term is beyond a decoder's limits.
pub fn write_term(term: &Term) -> Result<Vec<u8>, DecodeError> {
    let mut encoded = Vec::new();
    encode::term(&mut encoded, term);
    replace_atoms(&encoded, MARKS.map(|[marked, plain]| [plain, marked]))
}

/// A container's elements follow its header, so this needs no recursion.
fn replace_atoms(encoded: &[u8], pairs: [[&[u8]; 2]; 5]) -> Result<Vec<u8>, DecodeError> {
    let mut out = Vec::with_capacity(encoded.len());
    let mut decoder = Decoder::from_slice(encoded);
    while decoder.finish().is_err() {
        if let Some([_, new]) = pairs.iter().find(|[old, _]| decoder.skip_prefix(old)) {
            out.extend_from_slice(new);
            continue;
        }
        let start = decoder.position();
        match decoder.peek_tag()? {
            tag::SMALL_TUPLE | tag::LARGE_TUPLE => _ = decoder.tuple_header()?,
            tag::LIST => _ = decoder.list_header()?,
            tag::MAP => _ = decoder.map_header()?,
            _ => decoder.discard()?,
        }
        out.extend_from_slice(&encoded[start..decoder.position()]);
    }
    Ok(out)
}

/// Writes a float that is not finite.
pub(super) fn write_float(out: &mut Vec<u8>, number: f64) {
    let name = match number {
        f64::INFINITY => INFINITY,
        f64::NEG_INFINITY => NEG_INFINITY,
        _ => NAN,
    };
    encode::atom_str(out, name);
}

/// Reads such a float, if it is next.
pub(super) fn take_float(decoder: &mut Decoder<'_>) -> Option<f64> {
    let floats = [(INFINITY, f64::INFINITY), (NEG_INFINITY, f64::NEG_INFINITY), (NAN, f64::NAN)];
    let (_, number) = floats.into_iter().find(|(name, _)| decoder.is_lossless && decoder.take_atom(name))?;
    Some(number)
}

/// Marks the content of a `Some`, which begins at `start`, if it looks like `None`. `has_null` says whether `:null` does.
pub(super) fn mark_some(out: &mut Vec<u8>, start: usize, has_null: bool) {
    let mut content = Decoder::from_slice(&out[start..]);
    if content.take_atom("nil") || content.take_atom("undefined") || (has_null && content.take_atom("null")) {
        out[start] = tag::ATOM_UTF8;
        out.insert(start + 1, 0);
    }
}

/// Returns whether such a `Some` is next. No other atom below 256 bytes is written in that way.
pub(super) fn is_some(decoder: &Decoder<'_>) -> bool {
    decoder.is_lossless && decoder.fork().skip_prefix(&[tag::ATOM_UTF8, 0])
}

/// Writes a variant's name if it looks like `None`, and returns whether it does.
pub(super) fn write_name(out: &mut Vec<u8>, name: &str) -> bool {
    let looks_like_none = matches!(name, "nil" | "undefined");
    if looks_like_none {
        out.extend([tag::SMALL_ATOM, name.len() as u8]);
        out.extend(name.bytes());
    }
    looks_like_none
}

/// Returns whether such a name is next.
pub(super) fn is_name(decoder: &Decoder<'_>) -> bool {
    decoder.is_lossless && decoder.peek_tag() == Ok(tag::SMALL_ATOM)
}
