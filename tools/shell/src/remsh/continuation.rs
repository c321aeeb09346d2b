//! Entries that start with an operator, such as `|> Enum.sort()`, and so continue the previous entry. The rules are those
//! of IEx 1.19.
//!
//! A pasted pipeline can arrive line by line. Each line must get the value of the line before it or not run at all,
//! because an older value may be the rows that a failed filter was meant to remove.

use std::borrow::Cow;

use beamline_elixir::{Kind, Limits, first_operator, parse_with};

const OPERATORS: [&str; 32] = [
    "|>", "<<<", ">>>", "<<~", "~>>", "<~", "~>", "<~>", "<|>", "||", "|||", "or", "&&", "&&&", "and", "==", "!=",
    "=~", "===", "!==", "<", ">", "<=", ">=", "in", "++", "--", "+++", "---", "<>", "*", "/",
];

const DISCARDED: &str = "** (TokenMissingError) incomplete expression discarded by #iex:break";

const AFTER_FAILURE: &str = "** (RuntimeError) skipping evaluation of expression because pipeline has failed";

const AFTER_MATCH: &str = "** (SyntaxError) pipe shorthand is not allowed immediately after a match expression, because the \
                           variable would not get the result; surround the whole pipeline with parentheses";

/// How the previous entry of a shell ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Previous {
    /// It added a value to the history, or the history is empty.
    Value,
    /// It was a helper that only prints.
    Helper,
    /// It was blank, which evaluates to `nil`.
    Blank,
    /// It was a match, such as `rows = all()`.
    Match,
    /// It failed, was interrupted or was skipped.
    Failure,
}

impl Previous {
    /// Returns [`Previous::Match`] if the code that has just succeeded is a match, and `otherwise` if it is not.
    pub(crate) fn after(code: &str, otherwise: Previous) -> Previous {
        match parse_with(code, &Limits { source_bytes: code.len(), ..Limits::default() }) {
            Ok(expression) if !matches!(expression.kind, Kind::Binary("=", ..)) => otherwise,
            // Code that only an Elixir node can parse may be a match too.
            _ => Previous::Match,
        }
    }

    /// Returns the code to evaluate for the next entry, or the error to show instead.
    pub(crate) fn code_for(self, entry: &str) -> Result<Cow<'_, str>, &'static str> {
        if entry.lines().last().is_some_and(|line| line.trim() == "#iex:break") {
            return Err(DISCARDED);
        }
        if !first_operator(entry).is_some_and(|operator| OPERATORS.contains(&operator)) {
            return Ok(entry.into());
        }
        let value = match self {
            Previous::Value => "v(-1)",
            Previous::Helper => r#":"do not show this result in output""#,
            Previous::Blank => "nil",
            Previous::Match => return Err(AFTER_MATCH),
            Previous::Failure => return Err(AFTER_FAILURE),
        };
        Ok(format!("{value} {}", entry.trim_start()).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leading_binary_operator_continues() {
        for operator in OPERATORS {
            let entry = format!("{operator} x");
            assert_eq!(Previous::Value.code_for(&entry), Ok(format!("v(-1) {entry}").into()));
            assert_eq!(Previous::Failure.code_for(&entry), Err(AFTER_FAILURE));
        }
        assert_eq!(Previous::Failure.code_for("# the old ones\n|> f()"), Err(AFTER_FAILURE));
        for entry in ["<<1>>", "-1", "[1] ++ [2]", "x |> y", "..", "&(&1)", "order", "in_stock()", "~s(a)", "<- x"] {
            assert_eq!(Previous::Failure.code_for(entry), Ok(entry.into()));
        }
    }

    #[test]
    fn recognises_a_match_of_any_length() {
        let text = format!("\"{}\"", "a".repeat(100_000));
        assert_eq!(Previous::after(&format!("x = {text}"), Previous::Value), Previous::Match);
        assert_eq!(Previous::after(&text, Previous::Value), Previous::Value);
    }
}
