//! States and events as JSON. Nothing is stored that would read back as another value, and each error names its field.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::fingerprint::{of_stored, stored_difference};
use super::tree::Tree;
use super::{Place, ValueError, check_size};

pub(super) fn encode(what: &'static str, value: &impl Serialize) -> Result<String, ValueError> {
    serde_json::to_string(value).map_err(|error| {
        // Tracking the path is slower, so only a second attempt does it.
        let traced = serde_path_to_error::serialize(value, &mut serde_json::Serializer::new(std::io::sink()));
        let place = traced.err().map(|error| place(error.path())).unwrap_or_default();
        ValueError::Encode(what, format!("{place} has no JSON form: {error}"))
    })
}

/// Returns JSON that every store takes, and that stands for `value`.
pub(crate) fn encode_checked<T: Serialize + DeserializeOwned>(
    what: &'static str,
    value: &T,
    limit: usize,
) -> Result<String, ValueError> {
    let text = encode(what, value)?;
    check(what, value, of_stored(value), &text, limit)?;
    Ok(text)
}

/// Checks that every store takes `text`, and that it stands for `value`, which has this fingerprint.
pub(super) fn check<T: Serialize + DeserializeOwned>(
    what: &'static str,
    value: &T,
    fingerprint: Option<u64>,
    text: &str,
    limit: usize,
) -> Result<(), ValueError> {
    check_text(what, text, limit)?;
    let copy = decode(text).map_err(|reason| {
        let advice = if reason.ends_with("f32") || reason.ends_with("f64") { "; look for NaN or infinity" } else { "" };
        ValueError::Encode(what, format!("it would not read back equal, because {reason}{advice}"))
    })?;
    if of_stored(&copy) == fingerprint {
        return Ok(());
    }
    Err(ValueError::Lossy(what, Place(stored_difference(value, &copy).unwrap_or_default())))
}

fn check_text(what: &'static str, text: &str, limit: usize) -> Result<(), ValueError> {
    check_size(what, text.len(), limit)?;
    // PostgreSQL could store it, but every query of the JSON would then fail.
    if has_nul(text) {
        let tree = Tree::parse(text)?;
        let path = tree.leaves().into_iter().find(|leaf| has_nul(leaf.text) || leaf.path.concat().contains('\0'));
        return Err(ValueError::Nul(what, Place(path.map(|leaf| leaf.path.join(".")).unwrap_or_default())));
    }
    Ok(())
}

fn has_nul(json: &str) -> bool {
    json.contains(r"\u0000") && json.replace(r"\\", "").contains(r"\u0000")
}

/// The error shows keys and types, but no values.
pub(super) fn decode<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| {
        let traced = serde_path_to_error::deserialize::<_, T>(&mut serde_json::Deserializer::from_str(text));
        let place = traced.err().map(|error| place(error.path())).unwrap_or_default();
        describe(&error, &place)
    })
}

fn describe(error: &serde_json::Error, place: &Place) -> String {
    let message = error.to_string();
    let message = message.rsplit_once(" at line ").map_or(&*message, |(message, _)| message);
    if let Some(name) = message.strip_prefix("duplicate field ") {
        return format!(
            "{place} has {name} under two names, as when an older release has stored it under its `alias`; remove one \
                 in a migration"
        );
    }
    if ["missing field", "unknown field", "recursion limit"].iter().any(|start| message.starts_with(start)) {
        return format!("{place} does not fit its type: {message}");
    }
    // The other messages quote the value.
    let is_serde = ["invalid type", "invalid value", "invalid length", "unknown variant"];
    match message.rsplit_once(", expected ").filter(|_| is_serde.iter().any(|start| message.starts_with(start))) {
        Some((_, expected)) => format!("{place} does not fit its type: expected {expected}"),
        None => format!("{place} does not fit its type"),
    }
}

fn place(path: &serde_path_to_error::Path) -> Place {
    Place(if path.iter().len() == 0 { String::new() } else { path.to_string() })
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn every_finite_float_is_stored(bits: u64) {
            let float = f64::from_bits(bits);
            assert_eq!(encode_checked("it", &float, 99).is_ok(), float.is_finite());
        }
    }
}
