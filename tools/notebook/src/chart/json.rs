//! Helpers for reading a specification. Each object passes through [`allow`], so no property goes unnoticed.

use beamline_util::shorten;
use serde_json::Value;

use crate::chart::error::{Result, Unsupported};

/// Fails if `object` has a property that is not in `known`, or one that depends on a parameter.
///
/// Each list holds names separated by spaces. A name that ends in `*` is a prefix.
pub(crate) fn allow(object: &Value, owner: &str, known: &[&str]) -> Result<()> {
    for (key, value) in object.as_object().into_iter().flatten() {
        let matches = |name: &str| name.strip_suffix('*').map_or(name == key, |prefix| key.starts_with(prefix));
        if key.ends_with("Expr") || !known.iter().flat_map(|list| list.split_whitespace()).any(matches) {
            return Err(unsupported(&format!("the {owner} property"), key));
        }
        if ["expr", "signal", "param"].iter().any(|reference| value[reference].is_string()) {
            return Err(unsupported("a parameter or expression in", key));
        }
    }
    Ok(())
}

/// Names a missing feature, as in ``the mark `boxplot` ``.
pub(crate) fn unsupported(kind: &str, name: &str) -> Unsupported {
    Unsupported::Feature(format!("{kind} `{}`", shorten(name, 80)))
}

/// Like [`unsupported`], for a name that can be any JSON value.
pub(crate) fn unsupported_value(kind: &str, value: &Value) -> Unsupported {
    value.as_str().map_or_else(|| unsupported(kind, &value.to_string()), |name| unsupported(kind, name))
}

/// Reads a required string property.
pub(crate) fn string<'a>(object: &'a Value, key: &str) -> Result<&'a str> {
    object[key].as_str().ok_or_else(|| Unsupported::Invalid(format!("`{key}` must be a string")))
}

/// Reads a property that holds nothing, one item or an array of items.
pub(crate) fn list(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        item => std::slice::from_ref(item),
    }
}

/// Reads a list of field names.
pub(crate) fn names(value: &Value) -> Result<Vec<&str>> {
    list(value).iter().map(|name| name.as_str().ok_or_else(|| unsupported_value("the field name", name))).collect()
}

/// Reads a title, which is a string or an array of lines.
pub(crate) fn one_line(value: &Value) -> String {
    list(value).iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" ")
}

/// Whether an option is set to anything but `null` or `false`.
pub(crate) fn is_on(value: &Value) -> bool {
    !matches!(value, Value::Null | Value::Bool(false))
}

/// Merges objects into one. Later ones win, and other values are skipped.
pub(crate) fn merge<'a>(objects: impl IntoIterator<Item = &'a Value>) -> Value {
    Value::Object(objects.into_iter().filter_map(Value::as_object).flat_map(Clone::clone).collect())
}
