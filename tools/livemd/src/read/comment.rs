//! Parses `<!-- livebook:.. -->` comments.

use serde_json::{Map, Value};

use crate::warning::Trouble;

/// The meaning of a comment.
#[derive(Debug, PartialEq)]
pub(super) enum Said {
    /// An ordinary comment, which Livebook ignores.
    Other,
    /// The next block is Markdown.
    Force,
    /// A new Markdown cell starts.
    Break,
    /// The next fenced block is an output.
    Output,
    /// The file's signature.
    Stamp,
    /// The attributes of a smart cell, whose code follows.
    Smart(Map<String, Value>),
    /// Metadata for the next cell, section or title.
    Data(Map<String, Value>),
    /// Valid JSON that cannot be used.
    Useless(Trouble),
    /// A malformed annotation, which is preserved as text.
    Broken(Trouble),
}

pub(super) fn said(lines: &[&str]) -> Said {
    let [line] = lines else { return Said::Other };
    let Some(json) = line.strip_prefix("livebook:") else { return Said::Other };
    match json {
        r#"{"force_markdown":true}"# => return Said::Force,
        r#"{"break_markdown":true}"# => return Said::Break,
        r#"{"output":true}"# => return Said::Output,
        _ => {}
    }
    let map = match serde_json::from_str(json) {
        Ok(Value::Object(map)) => map,
        Ok(_) => return Said::Broken(Trouble::NotJson { reason: "expected an object".into() }),
        Err(error) => return Said::Broken(Trouble::NotJson { reason: error.to_string() }),
    };
    match map.get("livebook_object").and_then(Value::as_str) {
        Some("cell_input") => {
            Said::Useless(Trouble::Input { reactive: map.get("reactive") == Some(&Value::Bool(true)) })
        }
        Some("smart_cell") if !map.get("kind").is_some_and(Value::is_string) => {
            Said::Useless(Trouble::NotSmart { missing: "kind" })
        }
        Some("smart_cell") if !map.get("attrs").is_some_and(|attrs| attrs.is_string() || attrs.is_object()) => {
            Said::Useless(Trouble::NotSmart { missing: "attrs" })
        }
        Some("smart_cell") => Said::Smart(map),
        _ if map.contains_key("stamp") => Said::Stamp,
        _ => Said::Data(map),
    }
}
