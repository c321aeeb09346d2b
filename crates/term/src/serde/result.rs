//! Maps `Result` to `{:ok, value}` and `{:error, reason}`. In serde, `Result` can only be recognised by its name and
//! its variant names.

/// The atoms that mark a tuple as a failure.
pub(super) const FAILURE_TAGS: [&str; 3] = ["error", "badrpc", "EXIT"];

/// Returns the atom for a variant: `ok` or `error` for an enum named `Result`, otherwise the variant's name.
#[inline]
pub(super) fn atom(name: &str, variant: &'static str) -> &'static str {
    match (name, variant) {
        ("Result", "Ok") => "ok",
        ("Result", "Err") => "error",
        _ => variant,
    }
}

/// Returns the variant for the atom `ok` or `error`, if the enum is named `Result`.
#[inline]
pub(super) fn variant(name: &str, variants: &[&'static str], text: &str) -> Option<&'static str> {
    match name {
        "Result" => variants.iter().copied().find(|variant| *variant != text && atom(name, variant) == text),
        _ => None,
    }
}

/// Returns `true` if the name and variants match the standard library's `Result`.
pub(super) fn is_std_result(name: &str, variants: &[&str]) -> bool {
    name == "Result" && variants == ["Ok", "Err"]
}
