//! Quoting and escaping of names, keys and strings.

use std::fmt::Write;

/// Returns whether `text` lexes as a single name. Atoms can also contain `@` and start with an uppercase letter.
pub(super) fn is_name(text: &str, atom: bool) -> bool {
    let body = text.strip_suffix(['?', '!']).unwrap_or(text);
    let mut characters = body.chars();
    characters.next().is_some_and(|first| first == '_' || first.is_alphabetic() && (atom || !first.is_uppercase()))
        && characters.all(|next| next == '_' || (atom && next == '@') || next.is_alphanumeric())
}

/// Returns whether `text` can be a keyword key without quotes.
pub(super) fn is_key(text: &str) -> bool {
    let capital = text.starts_with(char::is_uppercase);
    is_name(text, true) && !text.contains('@') && (!capital || (text.is_ascii() && !text.ends_with(['?', '!'])))
}

pub(super) fn quote(out: &mut String, bytes: &[u8], delimiter: char) {
    out.push(delimiter);
    escape(out, bytes, delimiter);
    out.push(delimiter);
}

/// Writes the escaped contents of a quoted string.
pub(super) fn escape(out: &mut String, bytes: &[u8], delimiter: char) {
    for chunk in bytes.utf8_chunks() {
        let mut characters = chunk.valid().chars().peekable();
        while let Some(next) = characters.next() {
            match next {
                '\n' => out.push_str("\\n"),
                '\t' => out.push_str("\\t"),
                '\r' => out.push_str("\\r"),
                '\u{1b}' => out.push_str("\\e"),
                '\\' => out.push_str("\\\\"),
                '#' if matches!(characters.peek(), Some('{') | None) => out.push_str("\\#"),
                _ if next == delimiter => {
                    out.push('\\');
                    out.push(next);
                }
                _ if next.is_control() || next == '\u{feff}' => {
                    let _ = write!(out, "\\u{{{:X}}}", next as u32);
                }
                _ => out.push(next),
            }
        }
        for byte in chunk.invalid() {
            let _ = write!(out, "\\x{byte:02X}");
        }
    }
}

/// Writes the contents of an uppercase sigil, preferring delimiters that do not need escaping.
pub(super) fn raw(out: &mut String, text: &str) {
    const DELIMITERS: [(char, char); 8] =
        [('(', ')'), ('[', ']'), ('{', '}'), ('<', '>'), ('|', '|'), ('/', '/'), ('"', '"'), ('\'', '\'')];
    let free = DELIMITERS.into_iter().find(|(_, close)| !text.contains(*close));
    let (open, close) = free.unwrap_or(DELIMITERS[0]);
    out.push(open);
    for next in text.chars() {
        if next == close {
            out.push('\\');
        }
        out.push(next);
    }
    out.push(close);
}
