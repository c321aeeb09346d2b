//! Lets the atom `null` name a variant of an enum that parses itself from a string, as with `#[serde(try_from = "String")]`.
//!
//! Such an enum asks for a string, and a string refuses that atom. So after a refusal, the input is read again with each such atom
//! misspelt in turn. A string accepts the misspelling, but an enum does not know it, and may then have the real name.

use serde::Deserialize;

use super::buffer::can_check_nulls;
use super::de::Place;
use super::error::Error;
use super::read_checked;
use crate::codec::{Decoder, NullNames};

/// It has the length and the kind of letters of the real name, so a string that validates itself accepts it too.
pub(super) const MISSPELT: &str = "nulq";

/// Reads the input with those names. `true` asks it to keep the value as the result.
type Read<'a> = &'a mut dyn FnMut(NullNames, bool) -> Result<(), Error>;

/// Reads the term at `start` again after this error, and returns the value if no string has taken an atom.
#[cold]
pub(super) fn retry<'de, T: Deserialize<'de>>(
    decoder: &mut Decoder<'de>,
    start: usize,
    place: Place,
    error: Error,
) -> Result<T, Error> {
    let input = decoder.fork_at(start);
    let mut result = None;
    let last_error = search(&input, error, &mut |names, keeps| {
        let mut again = input.fork_at(start);
        again.null_names = names;
        let value = read_checked(&mut again, place)?;
        if keeps {
            result = Some(value);
            decoder.seek(again.position());
        }
        Ok(())
    });
    result.ok_or(last_error)
}

/// Tries each refused atom in turn, and returns the last error on the way. It is not generic, so that each type adds little code.
fn search(input: &Decoder<'_>, mut error: Error, read: Read<'_>) -> Error {
    let everywhere = NullNames { before: usize::MAX, misspelt: None };
    if error.rejected_null().is_none() || read(everywhere, false).is_err() {
        return error;
    }
    let mut before = 0;
    let mut checks = 0;
    while let Some(offset) = error.rejected_null().filter(|offset| *offset >= before) {
        checks += 1;
        if !can_check_nulls(checks, input) || read(NullNames { misspelt: Some(offset), ..everywhere }, false).is_ok() {
            break;
        }
        before = offset + 1;
        match read(NullNames { before, misspelt: None }, true) {
            Ok(()) => break,
            Err(next) => error = next,
        }
    }
    error
}
