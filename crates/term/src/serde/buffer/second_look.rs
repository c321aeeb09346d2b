//! Reads buffered input again where its first result is in doubt.
//!
//! The errors that an untagged enum discards are all that serde reveals about its variants. If serde changes their texts, these
//! checks find nothing, and the first result stands.

use super::{Notes, Scope, View, note};
use crate::codec::Decoder;
use crate::serde::de::peek_struct;
use crate::serde::error::{Error, ErrorKind, UNKNOWN_VARIANT};
use crate::serde::everyday::too_precise;

/// The number of different structs that are checked in one input. Each check reads the input up to that struct.
const MAX_STRUCTS: usize = 16;

/// What serde's buffer expects of an enum.
const EXPECTED_OF_ENUM: &str = "string or map";

/// Reads the input with a view, and returns whether it fits. `true` asks it to keep the value as the result.
pub(super) type Read<'a> = &'a mut dyn FnMut(bool) -> bool;

/// Checks the result of a read, and can replace it through `read`. `input` is at the start of the term.
///
/// # Errors
/// Fails if an untagged enum has taken one struct for another, if a decimal was rounded, or if `null` became text.
#[cold]
pub(in crate::serde) fn second_look(
    input: &Decoder<'_>,
    notes: &Notes,
    is_ok: bool,
    read: Read<'_>,
) -> Result<(), Error> {
    let Some(view) = choose_view(input, notes, is_ok, read)? else { return Ok(()) };
    if notes.has_long_number {
        check_decimals(view, read)?;
    }
    notes.nulls.check(input, view, read)
}

/// Returns the view that the result comes from, if the input fits.
fn choose_view(input: &Decoder<'_>, notes: &Notes, is_ok: bool, read: Read<'_>) -> Result<Option<View>, Error> {
    if let Some(position) = find_enum(input, notes, read)
        && has_arity(input, position, read)
    {
        // A later variant must not take the map if the values do not fit the enum.
        let (fits, errors) = read_with(View::Variant, false, read);
        if fits && errors.len() == position && read_with(View::Variant, true, read).0 {
            return Ok(Some(View::Variant));
        }
    }
    if is_ok {
        return check_structs(input, notes, read).map(|()| Some(View::Usual));
    }
    if notes.has_uuid_sized_text {
        for view in [View::Text, View::Bytes] {
            if read_with(view, true, read).0 {
                return Ok(Some(view));
            }
        }
    }
    Ok(None)
}

/// Fails if a number with too many digits went to a decimal.
fn check_decimals(view: View, read: Read<'_>) -> Result<(), Error> {
    let _scope = Scope::enter();
    note(|notes| {
        notes.view = view;
        notes.replaces_long_numbers = true;
    });
    read(false);
    if note(|notes| notes.has_long_decimal) { Err(too_precise()) } else { Ok(()) }
}

fn read_with(view: View, keeps: bool, read: Read<'_>) -> (bool, Vec<ErrorKind>) {
    let _scope = Scope::enter();
    note(|notes| notes.view = view);
    (read(keeps), note(|notes| std::mem::take(&mut notes.errors)))
}

/// Returns the position of an enum inside an untagged one, if the input is a tuple with the tag of one of its variants.
///
/// The buffer needs a variant in the form of a map, which a real map or a struct must not get to see first.
fn find_enum(input: &Decoder<'_>, notes: &Notes, read: Read<'_>) -> Option<usize> {
    let mut ahead = input.fork_at(input.position());
    let Ok(tag) = ahead.tuple_header().and_then(|_| ahead.atom()) else { return None };
    let is_offered = notes.offers.first().is_some_and(|offer| offer.offset == input.position());
    if !is_offered || !notes.errors.iter().any(|error| expectation(error) == Some(EXPECTED_OF_ENUM)) {
        return None;
    }
    let name = format!("`{}`", tag.as_str());
    for (position, error) in read_with(View::UnknownVariant, false, read).1.into_iter().enumerate() {
        match error {
            ErrorKind::MissingField(field) if tag == field => return None,
            ErrorKind::Message(text) if text.contains(&name) => {
                return text.starts_with(UNKNOWN_VARIANT).then_some(position);
            }
            _ => {}
        }
    }
    None
}

/// Returns whether the tuple and its variant agree on having several values. In the buffer, those look like one list.
fn has_arity(input: &Decoder<'_>, position: usize, read: Read<'_>) -> bool {
    let errors = read_with(View::EmptyVariant, false, read).1;
    let takes_several = errors.get(position).and_then(expectation) == Some("tuple variant");
    input.fork_at(input.position()).tuple_header().is_ok_and(|arity| if takes_several { arity > 2 } else { arity == 2 })
}

/// Fails if an Elixir struct went to an earlier variant than the one with its name.
fn check_structs(input: &Decoder<'_>, notes: &Notes, read: Read<'_>) -> Result<(), Error> {
    let mut checked = Vec::new();
    for offer in &notes.offers {
        let Ok(Some(module)) = peek_struct(&input.fork_at(offer.offset)) else { continue };
        let case = (module, offer.refusals);
        if checked.contains(&case) || checked.len() == MAX_STRUCTS {
            continue;
        }
        let name = case.0.rsplit('.').next();
        let errors = read_with(View::Nonsense(offer.offset), false, read).1;
        let mut untried = errors.iter().skip(offer.refusals).map(struct_name);
        if let Some(chosen) = untried.next().flatten().filter(|chosen| Some(*chosen) != name)
            && untried.any(|other| other == name)
        {
            let module = case.0.trim_start_matches("Elixir.");
            let advice = format!("remove `untagged`, and name each variant as in #[serde(rename = \"%{module}\")]");
            let message = format!("an untagged enum would read %{module}{{}} as {chosen}; {advice}");
            return Err(Error::message(message).at_offset(offer.offset));
        }
        checked.push(case);
    }
    Ok(())
}

fn expectation(error: &ErrorKind) -> Option<&str> {
    if let ErrorKind::Mismatch { expected, .. } = error { Some(expected) } else { None }
}

/// Returns the last name in `struct Bold` or `struct variant Mark::Bold`.
fn struct_name(error: &ErrorKind) -> Option<&str> {
    expectation(error)?.strip_prefix("struct ")?.rsplit("::").next()
}
