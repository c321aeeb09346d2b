//! Reads arguments and options, and formats terms within the limits on text.

use std::borrow::Cow;

use beamline_term::elixir::{Date, NaiveDateTime, Range, Time};
use beamline_term::serde::from_term;
use beamline_term::{Inspect, Term};
use beamline_util::shorten;

use crate::kino::error::{Result, expected};
use crate::kino::widget::WidgetId;

/// The maximum length of a label, a table cell or a line of a tree, in characters.
const MAX_LABEL_CHARS: usize = 500;
/// The line width for inspected values.
pub(crate) const WIDTH: usize = 98;
/// The atom that `Kino.nothing/0` returns.
pub(crate) const NOTHING: &str = "do not show this result in output";

/// A function's trailing keyword list. Unknown options are ignored.
pub(crate) struct Options(Vec<(Term, Term)>);

impl Options {
    /// Parses what remains of the arguments after the required ones.
    pub(crate) fn parse(rest: &[Term]) -> Result<Options> {
        match rest {
            [] => Ok(Options(Vec::new())),
            [list] => pairs(list).map(Options).ok_or_else(|| expected("a keyword list of options", list)),
            [_, extra, ..] => Err(expected("no argument after the options", extra)),
        }
    }

    /// Returns an option, unless it is missing or `nil`.
    pub(crate) fn get(&self, name: &str) -> Option<&Term> {
        self.0.iter().find(|(key, _)| key.is_atom(name)).map(|(_, value)| value).filter(|value| !value.is_atom("nil"))
    }

    pub(crate) fn flag(&self, name: &str) -> Option<bool> {
        self.get(name).map(|value| !value.is_atom("false"))
    }

    /// Returns an option that is a non-negative integer or `:infinity`.
    pub(crate) fn count(&self, name: &str) -> Result<Option<usize>> {
        let count = |value: &Term| match value.as_u64() {
            Some(count) => Ok(usize::try_from(count).unwrap_or(usize::MAX)),
            None if value.is_atom("infinity") => Ok(usize::MAX),
            None => Err(expected(&format!(":{name} to be a non-negative integer"), value)),
        };
        self.get(name).map(count).transpose()
    }
}

/// Returns the module of a struct, without the `Elixir.` prefix.
pub(crate) fn struct_name(term: &Term) -> Option<&str> {
    term.as_map()?.struct_name()?.as_str().strip_prefix("Elixir.")
}

pub(crate) fn field<'a>(term: &'a Term, name: &str) -> Option<&'a Term> {
    term.as_map()?.get_atom(name)
}

/// Returns the ID in a handle, which must be a struct of one of the modules.
pub(crate) fn handle(term: &Term, modules: &[&str]) -> Result<WidgetId> {
    let id = struct_name(term).filter(|name| modules.contains(name)).and_then(|_| field(term, "id")?.as_u64());
    id.map(WidgetId).ok_or_else(|| expected(&format!("a {}", modules.join(" or ")), term))
}

/// Returns the entries of a list of pairs, or those of a map in the order of its keys.
pub(crate) fn pairs(term: &Term) -> Option<Vec<(Term, Term)>> {
    if let Some(map) = term.as_map() {
        let mut pairs: Vec<_> = map.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
        pairs.sort();
        return Some(pairs);
    }
    let pair = |item: Cow<'_, Term>| match item.as_tuple()? {
        [key, value] => Some((key.clone(), value.clone())),
        _ => None,
    };
    term.as_list()?.iter().map(pair).collect()
}

/// Returns the first `limit` elements of a list, range or `MapSet`, and the total number of elements.
pub(crate) fn elements(term: &Term, limit: usize) -> Option<(Vec<Term>, u64)> {
    match struct_name(term) {
        Some("Range") => {
            let range: Range = from_term(term).ok()?;
            let (span, step) = (i128::from(range.last()) - i128::from(range.first()), i128::from(range.step()));
            let total = u64::try_from((span + step).checked_div(step)?.max(0)).unwrap_or(u64::MAX);
            Some((range.iter().take(limit).map(Term::from).collect(), total))
        }
        Some("MapSet") => {
            let map = field(term, "map")?.as_map()?;
            Some((map.iter().take(limit).map(|(key, _)| key.clone()).collect(), map.len() as u64))
        }
        _ => term.as_list().map(|list| (list.iter().take(limit).map(Cow::into_owned).collect(), list.len() as u64)),
    }
}

pub(crate) fn string(term: &Term) -> Result<&str> {
    term.as_str().ok_or_else(|| expected("a string", term))
}

/// Formats a term like `to_string/1`, or like `inspect/1` if it has no string form.
pub(crate) fn to_text(term: &Term) -> String {
    let text = match (term, struct_name(term)) {
        (Term::Atom(atom), _) => Some(atom.as_str().to_owned()),
        (_, Some("Date")) => from_term::<Date>(term).ok().map(|date| date.to_string()),
        (_, Some("Time")) => from_term::<Time>(term).ok().map(|time| time.to_string()),
        (_, Some("NaiveDateTime")) => from_term::<NaiveDateTime>(term).ok().map(|time| time.to_string()),
        _ => term.as_str().map(str::to_owned),
    };
    text.unwrap_or_else(|| summary(term))
}

/// Formats a term as a label of limited length.
pub(crate) fn label(term: &Term) -> String {
    shorten(&to_text(term), MAX_LABEL_CHARS)
}

/// Inspects a term on one line of limited length.
pub(crate) fn summary(term: &Term) -> String {
    shorten(&Inspect::new(term).limit(20).to_string(), MAX_LABEL_CHARS)
}
