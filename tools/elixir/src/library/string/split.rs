//! The `String` functions that split and replace.

use memchr::memmem::Finder;
use unicode_segmentation::UnicodeSegmentation;

use super::super::support::argument;
use super::super::{Context, Task, ValueResult, natives};
use super::{text, texts};
use crate::exception::Exception;
use crate::library::kernel::access;
use crate::value::Value;

/// Extracts the search patterns from a string or a list of strings.
fn patterns(value: &Value) -> Result<Vec<String>, Exception> {
    let invalid = || Exception::bad_argument(2, "not a valid pattern");
    let one = |value: &Value| {
        let bytes = value.as_bytes().ok_or_else(invalid)?;
        std::str::from_utf8(bytes).map(str::to_owned).map_err(|_| invalid())
    };
    match value.to_items() {
        Some(items) if items.iter().any(|item| item.as_bytes() == Some(b"")) => Err(invalid()),
        Some(items) => items.iter().map(one).collect(),
        None => Ok(vec![one(value)?]),
    }
}

/// Splits on whitespace like `String.split/1`. No-break spaces do not separate words.
pub(in crate::library) fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_blank = |next: char| next.is_whitespace() && !matches!(next, '\u{a0}' | '\u{2007}' | '\u{202f}');
    text.split(is_blank).filter(|word| !word.is_empty())
}

/// A cursor over the matches of several patterns. An empty pattern matches at the start and after every grapheme.
struct Matches<'t> {
    text: &'t str,
    /// Each pattern with the offset of its next match. It is only searched for again once the cursor passes that
    /// offset.
    patterns: Vec<(Finder<'static>, Option<usize>)>,
    /// The end of the previous match, if any.
    from: Option<usize>,
}

impl<'t> Matches<'t> {
    fn new(cx: &Context<'_>, text: &'t str, patterns: &[String]) -> Result<Matches<'t>, Exception> {
        cx.check_memory(patterns.len().saturating_mul(size_of::<(Finder<'static>, Option<usize>)>()))?;
        let finders = patterns.iter().map(|pattern| Finder::new(pattern).into_owned());
        let first = |finder: Finder<'static>| search(cx, text, &finder, 0).map(|next| (finder, next));
        Ok(Matches { text, patterns: finders.map(first).collect::<Result<_, _>>()?, from: None })
    }

    /// Returns the start and end of the next match. If several start at the same offset, the longest wins.
    fn next(&mut self, cx: &Context<'_>) -> Result<Option<(usize, usize)>, Exception> {
        cx.try_spend(1 + self.patterns.len() / 16)?;
        let from = self.from.unwrap_or(0);
        let mut hit: Option<(usize, usize)> = None;
        for (finder, next) in &mut self.patterns {
            let length = finder.needle().len();
            if length == 0 && self.from.is_some() {
                *next = self.text[from..].graphemes(true).next().map(|first| from + first.len());
            } else if next.is_some_and(|next| next < from) {
                *next = search(cx, self.text, finder, from)?;
            }
            let Some(start) = *next else { continue };
            if hit.is_none_or(|(first, end)| start < first || (start == first && start + length > end)) {
                hit = Some((start, start + length));
            }
        }
        self.from = hit.map(|(_, end)| end).or(self.from);
        Ok(hit)
    }
}

/// Returns the offset of the first match at or after `from`.
fn search(cx: &Context<'_>, text: &str, pattern: &Finder<'_>, from: usize) -> Result<Option<usize>, Exception> {
    let found = pattern.find(&text.as_bytes()[from..]);
    cx.try_spend(found.map_or(text.len() - from, |offset| offset + pattern.needle().len()) / 16)?;
    Ok(found.map(|offset| from + offset))
}

fn split(cx: &Context<'_>, arguments: &[Value]) -> ValueResult {
    if arguments[0].as_bytes().is_none() {
        return Err(if arguments.len() == 1 {
            Exception::bad_argument(1, "not a binary")
        } else {
            cx.clause_error("String.split", &with_defaults(arguments))
        });
    }
    let string = text(cx, "split", arguments, 0)?;
    cx.check_memory(string.len().saturating_mul(8))?;
    if arguments.len() == 1 {
        return Ok(texts(cx, words(string)));
    }
    let options = arguments.get(2).cloned().unwrap_or_else(Value::empty_list);
    let trim = access(cx, &options, &Value::static_atom("trim"), &Value::FALSE)?.is_truthy();
    let parts = access(cx, &options, &Value::static_atom("parts"), &Value::NIL)?.as_integer();
    let limit = parts.and_then(|parts| usize::try_from(parts).ok()).unwrap_or(usize::MAX);
    let mut matches = Matches::new(cx, string, &patterns(&arguments[1])?)?;
    let (mut out, mut start) = (Vec::new(), 0);
    while out.len() + 1 < limit
        && let Some((at, end)) = matches.next(cx)?
    {
        if !(trim && at == start) {
            out.push(&string[start..at]);
        }
        start = end;
    }
    out.push(&string[start..]);
    if trim {
        out.retain(|part| !part.is_empty());
    }
    Ok(texts(cx, out))
}

fn with_defaults(arguments: &[Value]) -> Vec<Value> {
    vec![arguments[0].clone(), argument(arguments, 1), arguments.get(2).cloned().unwrap_or_else(Value::empty_list)]
}

fn split_at(cx: &Context<'_>, arguments: &[Value]) -> ValueResult {
    let string = text(cx, "split_at", arguments, 0)?;
    let at = arguments[1].as_integer().ok_or_else(|| cx.clause_error("String.split_at", arguments))?;
    let length = string.graphemes(true).count() as i64;
    let at = if at < 0 { (length + at).max(0) } else { at.min(length) };
    let offset = string.grapheme_indices(true).nth(at as usize).map_or(string.len(), |(offset, _)| offset);
    Ok(cx.heap.pair(cx.text(&string[..offset]), cx.text(&string[offset..])))
}

fn replace(cx: &Context<'_>, arguments: Vec<Value>) -> Result<Task, Exception> {
    let options = arguments.get(3).cloned().unwrap_or_else(Value::empty_list);
    let mut shown = arguments.clone();
    shown.resize(4, options.clone());
    let string = text(cx, "replace", &shown, 0)?;
    let global = access(cx, &options, &Value::static_atom("global"), &Value::TRUE)?.is_truthy();
    if arguments[2].arity().is_none() && arguments[2].as_bytes().is_none() {
        return Err(cx.clause_error("String.replace", &shown));
    }
    let mut matches = Matches::new(cx, string, &patterns(&arguments[1])?)?;
    let (mut kept, mut found, mut start) = (Vec::new(), Vec::new(), 0);
    while let Some((at, end)) = matches.next(cx)? {
        kept.push(string[start..at].to_owned());
        found.push(cx.text(&string[at..end]));
        start = end;
        cx.check_memory(found.len() * 100)?;
        if !global {
            break;
        }
    }
    kept.push(string[start..].to_owned());
    let assemble = move |cx: &Context<'_>, replacements: &mut dyn Iterator<Item = Value>| -> ValueResult {
        let mut out = Vec::new();
        for part in &kept {
            out.extend_from_slice(part.as_bytes());
            if let Some(replacement) = replacements.next() {
                out.extend_from_slice(replacement.as_bytes().unwrap_or_default());
                cx.check_memory(out.len())?;
            }
        }
        Ok(cx.heap.binary(out))
    };
    if arguments[2].as_bytes().is_some() {
        let mut same = std::iter::repeat_n(arguments[2].clone(), found.len());
        return Ok(Task::Done(assemble(cx, &mut same)?));
    }
    let items = super::super::coroutine::Items::All(found.into_iter());
    let each = super::super::coroutine::Each::new(cx, items, arguments[2].clone(), move |cx, _, results| {
        assemble(cx, &mut results.into_iter())
    });
    Ok(Task::Coroutine(Box::new(each)))
}

natives! { "String";
    "split" 1..3 heavy => Pure split,
    "split_at" 2 heavy => Pure split_at,
    "replace" 3..4 heavy => Task replace,
}
