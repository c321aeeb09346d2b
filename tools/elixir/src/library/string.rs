//! The `String` module. As in Elixir, it operates on graphemes. Regular expressions are not supported.

pub(super) mod split;

use unicode_segmentation::UnicodeSegmentation;

use super::support::resolve_index;
use super::{Context, ValueResult, charlist, natives};
use crate::exception::Exception;
use crate::value::Value;

/// Returns the argument at `index` as a string.
pub(super) fn text<'a>(
    cx: &Context<'_>,
    name: &str,
    arguments: &'a [Value],
    index: usize,
) -> Result<&'a str, Exception> {
    let bytes = arguments.get(index).and_then(Value::as_bytes);
    let bytes = bytes.ok_or_else(|| cx.clause_error(&format!("String.{name}"), arguments))?;
    std::str::from_utf8(bytes).map_err(|_| {
        let shown = cx.show(&arguments[index]);
        Exception::argument(format!("the argument to String.{name} is not valid UTF-8: {shown}"))
    })
}

fn graphemes(text: &str) -> Vec<&str> {
    text.graphemes(true).collect()
}

fn texts<'t>(cx: &Context<'_>, texts: impl IntoIterator<Item = &'t str>) -> Value {
    cx.heap.list(texts.into_iter().map(|text| cx.text(text)).collect())
}

/// Appends the default values of omitted arguments, for use in error messages.
fn with_defaults(arguments: &[Value], defaults: &[Value]) -> Vec<Value> {
    arguments.iter().chain(defaults.iter().skip(arguments.len().saturating_sub(1))).cloned().collect()
}

fn change_case(cx: &Context<'_>, name: &str, arguments: &[Value], change: fn(&str) -> String) -> ValueResult {
    let full = with_defaults(arguments, &[Value::static_atom("default")]);
    Ok(cx.text(change(text(cx, name, &full, 0)?)))
}

/// Lowercases each character separately, like Elixir. `str::to_lowercase` would special-case a word-final sigma.
fn downcase(text: &str) -> String {
    text.chars().flat_map(char::to_lowercase).collect()
}

fn capitalize(text: &str) -> String {
    let mut rest = text.chars();
    rest.next().map_or_else(String::new, title_case) + &downcase(rest.as_str())
}

/// Returns the title case of a character that can start a word.
fn title_case(first: char) -> String {
    match first {
        'Ǆ' | 'ǅ' | 'ǆ' => "ǅ".to_owned(),
        'Ǉ' | 'ǈ' | 'ǉ' => "ǈ".to_owned(),
        'Ǌ' | 'ǋ' | 'ǌ' => "ǋ".to_owned(),
        'Ǳ' | 'ǲ' | 'ǳ' => "ǲ".to_owned(),
        // Georgian has no title case: a word is either all uppercase or all lowercase.
        'ა'..='ჿ' => first.to_string(),
        // Greek vowels with an iota subscript. Their capitals are eight code points higher.
        'ᾀ'..='ᾯ' => char::from_u32(u32::from(first) | 8).unwrap_or(first).to_string(),
        'ᾳ' | 'ᾼ' => "ᾼ".to_owned(),
        'ῃ' | 'ῌ' => "ῌ".to_owned(),
        'ῳ' | 'ῼ' => "ῼ".to_owned(),
        // If the vowel also has an accent, the iota remains a combining mark.
        'ᾲ' | 'ᾴ' | 'ᾷ' | 'ῂ' | 'ῄ' | 'ῇ' | 'ῲ' | 'ῴ' | 'ῷ' => {
            first.to_uppercase().map(|next| if next == 'Ι' { '\u{345}' } else { next }).collect()
        }
        'ŉ' => "ʼN".to_owned(),
        // If a character expands to several, only the first is uppercase: "ß" becomes "Ss".
        _ => {
            let mut uppercase = first.to_uppercase();
            uppercase.next().into_iter().chain(uppercase.flat_map(char::to_lowercase)).collect()
        }
    }
}

fn at(cx: &Context<'_>, arguments: &[Value]) -> ValueResult {
    let text = text(cx, "at", arguments, 0)?;
    let index = arguments[1].as_integer().ok_or_else(|| cx.clause_error("String.at", arguments))?;
    let all = graphemes(text);
    Ok(resolve_index(index, all.len()).map_or(Value::NIL, |index| cx.text(all[index])))
}

fn slice(cx: &Context<'_>, arguments: &[Value]) -> ValueResult {
    let all = graphemes(text(cx, "slice", arguments, 0)?);
    let bounds = super::enumerable::select::slice_bounds(all.len(), &arguments[1..]);
    let (start, end, step) = bounds.ok_or_else(|| cx.clause_error("String.slice", arguments))?;
    let parts: Vec<&str> = all.get(start..end).unwrap_or_default().iter().step_by(step).copied().collect();
    Ok(cx.text(parts.concat()))
}

/// Implements `String.pad_leading/2..3` and `String.pad_trailing/2..3`.
fn pad(cx: &Context<'_>, name: &str, arguments: &[Value], leading: bool) -> ValueResult {
    let space = cx.text(" ");
    let full = with_defaults(arguments, &[Value::NIL, cx.heap.list(vec![space])]);
    let string = text(cx, name, &full, 0)?;
    let count = arguments[1].as_integer().and_then(|count| usize::try_from(count).ok());
    let count = count.ok_or_else(|| cx.clause_error(&format!("String.{name}"), &full))?;
    let padding = match arguments.get(2) {
        None => vec![" ".to_owned()],
        Some(padding) => match (padding.as_bytes(), padding.to_items()) {
            (Some(_), _) => graphemes(text(cx, name, arguments, 2)?).into_iter().map(str::to_owned).collect(),
            (None, Some(items)) => {
                items.iter().filter_map(|item| super::support::string(item).map(|text| text.into_owned())).collect()
            }
            (None, None) => return Err(cx.clause_error(&format!("String.{name}"), arguments)),
        },
    };
    let missing = count.saturating_sub(string.graphemes(true).count());
    let longest = padding.iter().map(String::len).max().unwrap_or(0);
    cx.check_memory(missing.saturating_mul(longest))?;
    let pad: String = padding.iter().cycle().take(if longest == 0 { 0 } else { missing }).map(String::as_str).collect();
    Ok(cx.text(if leading { pad + string } else { string.to_owned() + &pad }))
}

fn trimmed<'t>(text: &'t str, pattern: Option<&str>, leading: bool, trailing: bool) -> &'t str {
    let mut text = text;
    match pattern {
        None => {
            text = if leading { text.trim_start() } else { text };
            if trailing { text.trim_end() } else { text }
        }
        Some("") => text,
        Some(pattern) => {
            while leading && let Some(rest) = text.strip_prefix(pattern) {
                text = rest;
            }
            while trailing && let Some(rest) = text.strip_suffix(pattern) {
                text = rest;
            }
            text
        }
    }
}

fn trim(cx: &Context<'_>, name: &str, arguments: &[Value], leading: bool, trailing: bool) -> ValueResult {
    let string = text(cx, name, arguments, 0)?;
    let pattern = if arguments.len() > 1 { Some(text(cx, name, arguments, 1)?) } else { None };
    Ok(cx.text(trimmed(string, pattern, leading, trailing)))
}

/// Returns whether `test` passes for the given pattern, or for any pattern in a list.
fn matches_any(
    cx: &Context<'_>,
    name: &str,
    arguments: &[Value],
    test: impl Fn(&Context<'_>, &[u8], &[u8]) -> Result<bool, Exception>,
) -> ValueResult {
    let string = arguments[0].as_bytes().ok_or_else(|| cx.clause_error(&format!("String.{name}"), arguments))?;
    let invalid = || Exception::bad_argument(2, "not a valid pattern");
    let parts = match arguments[1].as_bytes() {
        Some(_) => vec![arguments[1].clone()],
        None => arguments[1].to_items().ok_or_else(invalid)?,
    };
    for part in &parts {
        if test(cx, string, part.as_bytes().ok_or_else(invalid)?)? {
            return Ok(Value::TRUE);
        }
    }
    Ok(Value::FALSE)
}

pub(super) fn parse_integer(cx: &Context<'_>, arguments: &[Value], position: usize) -> ValueResult {
    let _ = cx;
    let bytes = arguments[0].as_bytes().ok_or_else(|| Exception::bad_argument(position, "not a binary"))?;
    let base = match arguments.get(1) {
        None => 10,
        Some(base) => base
            .as_integer()
            .and_then(|base| u32::try_from(base).ok())
            .filter(|base| (2..=36).contains(base))
            .ok_or_else(|| Exception::bad_argument(2, "not an integer in the range 2 through 36"))?,
    };
    let digits = bytes.strip_prefix(b"+").or(bytes.strip_prefix(b"-")).unwrap_or(bytes);
    let valid = !digits.is_empty() && digits.iter().all(|digit| char::from(*digit).is_digit(base));
    let number = valid.then(|| beamline_term::BigInt::parse_bytes(bytes, base)).flatten();
    let number =
        number.ok_or_else(|| Exception::bad_argument(position, "not a textual representation of an integer"))?;
    super::operator::checked_integer(number)
}

fn parse_float(arguments: &[Value]) -> ValueResult {
    let bytes = arguments[0].as_bytes().ok_or_else(|| Exception::bad_argument(1, "not a binary"))?;
    let text = std::str::from_utf8(bytes).unwrap_or_default();
    let (whole, rest) = text.split_once('.').unwrap_or((text, ""));
    let digits = whole.strip_prefix(['+', '-']).unwrap_or(whole);
    let well_formed = !digits.is_empty()
        && digits.bytes().all(|digit| digit.is_ascii_digit())
        && rest.starts_with(|first: char| first.is_ascii_digit());
    let number = text.parse::<f64>().ok().filter(|number| well_formed && number.is_finite());
    number.map(Value::float).ok_or_else(|| Exception::bad_argument(1, "not a textual representation of a float"))
}

fn to_atom(arguments: &[Value]) -> ValueResult {
    let bytes = arguments[0].as_bytes().ok_or_else(|| Exception::bad_argument(1, "not a binary"))?;
    let text = std::str::from_utf8(bytes).ok();
    let atom = text.and_then(|text| beamline_term::Atom::new(text).ok());
    atom.map(Value::atom).ok_or_else(|| Exception::error("SystemLimitError", "a system limit has been reached"))
}

natives! { "String";
    "length" 1 heavy => Pure |cx, arguments| Ok(Value::count(text(cx, "length", arguments, 0)?.graphemes(true).count())),
    "upcase" 1 heavy => Pure |cx, arguments| change_case(cx, "upcase", arguments, str::to_uppercase),
    "downcase" 1 heavy => Pure |cx, arguments| change_case(cx, "downcase", arguments, downcase),
    "capitalize" 1 heavy => Pure |cx, arguments| change_case(cx, "capitalize", arguments, capitalize),
    "trim" 1..2 heavy => Pure |cx, arguments| trim(cx, "trim", arguments, true, true),
    "trim_leading" 1..2 heavy => Pure |cx, arguments| trim(cx, "trim_leading", arguments, true, false),
    "trim_trailing" 1..2 heavy => Pure |cx, arguments| trim(cx, "trim_trailing", arguments, false, true),
    "at" 2 heavy => Pure at,
    "slice" 2..3 heavy => Pure slice,
    "first" 1 heavy => Pure |cx, arguments| {
        Ok(text(cx, "first", arguments, 0)?.graphemes(true).next().map_or(Value::NIL, |first| cx.text(first)))
    },
    "last" 1 heavy => Pure |cx, arguments| {
        Ok(text(cx, "last", arguments, 0)?.graphemes(true).next_back().map_or(Value::NIL, |last| cx.text(last)))
    },
    "reverse" 1 heavy => Pure |cx, arguments| {
        Ok(cx.text(text(cx, "reverse", arguments, 0)?.graphemes(true).rev().collect::<String>()))
    },
    "graphemes" 1 heavy => Pure |cx, arguments| {
        let string = text(cx, "graphemes", arguments, 0)?;
        cx.check_memory(string.len().saturating_mul(crate::value::VALUE_SIZE))?;
        Ok(texts(cx, string.graphemes(true)))
    },
    "codepoints" 1 heavy => Pure |cx, arguments| {
        let string = text(cx, "codepoints", arguments, 0)?;
        cx.check_memory(string.len().saturating_mul(crate::value::VALUE_SIZE))?;
        Ok(cx.heap.list(string.chars().map(|next| cx.text(next)).collect()))
    },
    "duplicate" 2 heavy => Pure |cx, arguments| {
        let string = arguments[0].as_bytes().ok_or_else(|| Exception::bad_argument(1, "not a binary"))?;
        let count = arguments[1].as_integer().and_then(|count| usize::try_from(count).ok());
        let count = count.ok_or_else(|| Exception::bad_argument(2, "out of range"))?;
        cx.check_memory(string.len().saturating_mul(count))?;
        Ok(if string.is_empty() { cx.text("") } else { cx.heap.binary(string.repeat(count)) })
    },
    "pad_leading" 2..3 heavy => Pure |cx, arguments| pad(cx, "pad_leading", arguments, true),
    "pad_trailing" 2..3 heavy => Pure |cx, arguments| pad(cx, "pad_trailing", arguments, false),
    "contains?" 2 heavy => Pure |cx, arguments| matches_any(cx, "contains?", arguments, super::text::contains),
    "starts_with?" 2 heavy => Pure |cx, arguments| matches_any(cx, "starts_with?", arguments, |_, text, part| Ok(text.starts_with(part))),
    "ends_with?" 2 heavy => Pure |cx, arguments| matches_any(cx, "ends_with?", arguments, |_, text, part| Ok(text.ends_with(part))),
    "to_integer" 1..2 heavy => Pure |cx, arguments| parse_integer(cx, arguments, 1),
    "to_float" 1 heavy => Pure |_, arguments| parse_float(arguments),
    "to_atom" 1 => Pure |_, arguments| to_atom(arguments),
    // The evaluator has no atom table, so every atom exists.
    "to_existing_atom" 1 => Pure |_, arguments| to_atom(arguments),
    "to_charlist" 1 heavy => Pure |cx, arguments| match arguments[0].as_bytes() {
        Some(_) => charlist(cx, &arguments[0]),
        None => Err(cx.clause_error("String.to_charlist", arguments)),
    },
    "valid?" 1 heavy => Pure |cx, arguments| match arguments[0].as_bytes() {
        Some(bytes) => Ok(Value::bool(std::str::from_utf8(bytes).is_ok())),
        None => Err(cx.clause_error("String.valid?", arguments)),
    },
    "printable?" 1 heavy => Pure |cx, arguments| {
        let printable = |next: char| !next.is_control() || matches!(next, '\n' | '\r' | '\t' | '\u{7}' | '\u{8}' | '\u{b}' | '\u{c}' | '\u{1b}' | '\u{7f}');
        let bytes = arguments[0].as_bytes().ok_or_else(|| cx.clause_error("String.printable?", arguments))?;
        Ok(Value::bool(std::str::from_utf8(bytes).is_ok_and(|text| text.chars().all(printable))))
    },
}
