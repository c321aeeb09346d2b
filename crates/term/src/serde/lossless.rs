//! Forms for the values that an ordinary term loses, for states that only Rust reads. No message can use them.
//!
//! | value | term |
//! | --- | --- |
//! | an infinite float or a NaN | `:"$infinity"`, `:"$-infinity"` or `:"$nan"` |
//! | `Some` of a value that is written like `None` | the same atom, with a length of two bytes |
//! | `Some` of such a `Some` | the same, in Latin-1 |
//! | a variant with the name `nil` or `undefined` | its atom, in Latin-1 and with a length of one byte |
//!
//! The last three are the terms that they always were, so a reader without these forms takes them as it did before.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Error;
use super::de::Place;
use super::ser::{Serializer, Style};
use crate::codec::{Decoder, encode, tag};
use crate::{DecodeError, Term};

const INFINITY: &str = "$infinity";
const NEG_INFINITY: &str = "$-infinity";
const NAN: &str = "$nan";

/// Each marked atom, and the one that stands for it in a [`Term`], which has only one form for an atom.
const MARKS: [[&[u8]; 2]; 8] = [
    [b"v\0\x03nil", b"w\x09$some nil"],
    [b"v\0\x09undefined", b"w\x0f$some undefined"],
    [b"v\0\x04null", b"w\x0a$some null"],
    [b"d\0\x03nil", b"w\x0e$some some nil"],
    [b"d\0\x09undefined", b"w\x14$some some undefined"],
    [b"d\0\x04null", b"w\x0f$some some null"],
    [b"s\x03nil", b"w\x09$name nil"],
    [b"s\x09undefined", b"w\x0f$name undefined"],
];

/// Each marked `Some`, and its ordinary atom.
const WITHOUT_SOME: [[&[u8]; 2]; 6] = [
    [b"v\0\x03nil", b"w\x03nil"],
    [b"v\0\x09undefined", b"w\x09undefined"],
    [b"v\0\x04null", b"w\x04null"],
    [b"d\0\x03nil", b"w\x03nil"],
    [b"d\0\x09undefined", b"w\x09undefined"],
    [b"d\0\x04null", b"w\x04null"],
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
pub fn read<T: DeserializeOwned>(decoder: &mut Decoder<'_>) -> Result<T, Error> {
    let mut again = decoder.fork();
    read_marked(decoder).or_else(|error| {
        // The reader can have fewer levels of `Option` than the writer, as with a `deserialize_with` that adds the `Some`.
        let unmarked = again.skip().and_then(|encoded| replace_atoms(&encoded, &WITHOUT_SOME));
        let value = unmarked.ok().and_then(|encoded| read_marked(&mut Decoder::new(&encoded.into())).ok());
        *decoder = again;
        value.ok_or(error)
    })
}

fn read_marked<T: DeserializeOwned>(decoder: &mut Decoder<'_>) -> Result<T, Error> {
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
    let replaced = replace_atoms(&decoder.skip()?, &MARKS)?;
    Decoder::new(&replaced.into()).term()
}

/// Encodes a term from [`read_term`] with its marks.
///
/// # Errors
/// Fails if the encoded term is beyond a decoder's limits.
pub fn write_term(term: &Term) -> Result<Vec<u8>, DecodeError> {
    let mut encoded = Vec::new();
    encode::term(&mut encoded, term);
    replace_atoms(&encoded, &MARKS.map(|[marked, plain]| [plain, marked]))
}

/// A container's elements follow its header, so this needs no recursion.
fn replace_atoms(encoded: &[u8], pairs: &[[&[u8]; 2]]) -> Result<Vec<u8>, DecodeError> {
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
    } else if MARKS.iter().any(|[marked, _]| marked[0] == tag::ATOM_UTF8 && content.skip_prefix(marked)) {
        out[start] = tag::ATOM;
    }
}

/// Returns the place of the content, if such a `Some` is next. No other atom below 256 bytes is written in these ways.
pub(super) fn enter_some(decoder: &Decoder<'_>, place: Place) -> Option<Place> {
    let is_next = |tag| decoder.is_lossless && decoder.fork().skip_prefix(&[tag, 0]);
    match place {
        Place::InSecondSome => None,
        Place::InSome => is_next(tag::ATOM).then_some(Place::InSecondSome),
        _ => (is_next(tag::ATOM_UTF8) || is_next(tag::ATOM)).then_some(Place::InSome),
    }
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
