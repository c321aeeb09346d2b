//! Maps serde type names to the tags of Erlang's records: `#[serde(rename = "#user{}")]`.

/// Returns the tag in a name such as `#user{}` or `#'RSAPublicKey'{}`, or `None` for a type that is not a record.
#[inline]
pub(super) fn tag(type_name: &str) -> Option<&str> {
    let tag = type_name.strip_prefix('#')?.strip_suffix("{}")?;
    Some(tag.strip_prefix('\'').and_then(|quoted| quoted.strip_suffix('\'')).unwrap_or(tag))
}
