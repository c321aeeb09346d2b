//! Forms for the values that an ordinary term loses, for states that only Rust reads. No message can use them.
//!
//! | value | term |
//! | --- | --- |
//! | an infinite float or a NaN | `:"$infinity"`, `:"$-infinity"` or `:"$nan"` |
//! | `Some` of a value that would read back as `None` | `{:"$some", value}` |

use serde::{Deserialize, Serialize};

use super::Error;
use super::ser::{Serializer, Style};
use crate::codec::{Decoder, encode};

const INFINITY: &str = "$infinity";
const NEG_INFINITY: &str = "$-infinity";
const NAN: &str = "$nan";

/// The encoded start of `{:"$some", value}`.
const SOME: &[u8] = b"h\x02w\x05$some";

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

/// Wraps the content of a `Some`, which begins at `start`, if it needs that. `has_null` says whether `:null` stands for `None` there.
pub(super) fn mark_some(out: &mut Vec<u8>, start: usize, has_null: bool) {
    let mut content = Decoder::from_slice(&out[start..]);
    let is_none = content.take_atom("nil") || content.take_atom("undefined") || (has_null && content.take_atom("null"));
    if is_none || content.skip_prefix(SOME) {
        out.splice(start..start, SOME.iter().copied());
    }
}

/// Enters such a `Some`, if it is next.
#[inline]
pub(super) fn take_some(decoder: &mut Decoder<'_>) -> bool {
    decoder.is_lossless && decoder.skip_prefix(SOME)
}
