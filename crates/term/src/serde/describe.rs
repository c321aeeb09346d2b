//! Describes a term for an error. Errors end up in logs, so this shows types, keys and atoms, and never other contents.

use crate::Term;

const MAX_ELEMENTS: usize = 10;
const MAX_CHARACTERS: usize = 100;

/// Returns a description that fits on a line, such as `a binary` or `the tuple {:error, _}`.
pub(super) fn describe(term: &Term) -> String {
    let mut text = match term {
        Term::Atom(_) => format!("the atom {term}"),
        Term::Tuple(_) => format!("the tuple {}", outline(term, 3)),
        Term::Map(map) => match map.struct_name() {
            Some(module) => format!("the struct {module:?}"),
            None if map.is_empty() => "an empty map".into(),
            None => format!("a map with the keys {}", join(map.iter().map(|(key, _)| key_text(key)))),
        },
        Term::Integer(_) | Term::BigInteger(_) => "an integer".into(),
        Term::Float(_) => "a float".into(),
        Term::Binary(_) if term.as_str().is_none() => "a binary that is not UTF-8".into(),
        Term::Binary(_) => "a binary".into(),
        Term::BitString(_) => "a bit string".into(),
        Term::List(_) => "a list".into(),
        Term::ImproperList(_) => "an improper list".into(),
        Term::Pid(_) => "a pid".into(),
        Term::Port(_) => "a port".into(),
        Term::Reference(_) => "a reference".into(),
        Term::Fun(_) | Term::Export(_) => "a fun".into(),
        Term::Record(_) => "a record".into(),
    };
    if let Some((end, _)) = text.char_indices().nth(MAX_CHARACTERS) {
        text.replace_range(end.., "...");
    }
    text
}

/// Shows atoms, the names of structs, and tuples up to this depth.
pub(super) fn outline(term: &Term, depth: usize) -> String {
    match term {
        Term::Atom(_) => term.to_string(),
        Term::Tuple(elements) if depth > 0 => {
            format!("{{{}}}", join(elements.iter().map(|element| outline(element, depth - 1))))
        }
        Term::Map(map) => map.struct_name().map_or_else(|| "_".into(), |module| format!("%{module:?}{{}}")),
        _ => "_".into(),
    }
}

fn key_text(key: &Term) -> String {
    if key.as_str().is_some() { key.to_string() } else { outline(key, 0) }
}

fn join(mut texts: impl Iterator<Item = String>) -> String {
    let shown = texts.by_ref().take(MAX_ELEMENTS).collect::<Vec<_>>().join(", ");
    if texts.next().is_some() { shown + ", ..." } else { shown }
}
