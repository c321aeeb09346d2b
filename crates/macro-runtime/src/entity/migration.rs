//! Runs a user's migration on a saved state. The state is a term, and a migration gets JSON, as for a stored entity.
//!
//! JSON has fewer types. So the way back follows the old term, and restores what the migration has left alone or only moved.

use std::collections::{HashMap, HashSet};
use std::ops::Range;

use beamline_term::{Atom, Map, Term};

use super::codec::catch;
use crate::failure::Outcome;

/// The form in which a migration gets a state.
///
/// The state of an entity that is not stored is a term, and looks as `serde_json` would write it, with these exceptions. They
/// are exact again afterwards, if the migration leaves them alone or moves them.
///
/// | in the state | in the migration |
/// | --- | --- |
/// | an integer beyond 64 bits | a string of its digits |
/// | a `char` | its number |
/// | a map whose keys are not strings, numbers or unit variants | an array of pairs |
/// | a tuple that starts with a unit variant | a variant with values |
/// | an infinite float or a NaN | `"$infinity"`, `"$-infinity"` or `"$nan"` |
/// | `Some(None)`, or `Some` of a JSON `null` | `null` |
/// | a `Result` | `{"ok": ..}` or `{"error": ..}` |
///
/// For a state with such a `Some`, the migration runs a second time with a string in its place, to find out where it goes.
/// A migration fails for a state with more than 128 levels.
pub type Json = serde_json::Value;

/// Converts a state of this version to the next.
pub(super) type Migration = fn(u16, &mut Json) -> Outcome;

const MAX_DEPTH: usize = 128;

/// The terms that their JSON does not describe fully.
#[derive(Default)]
struct Originals(HashMap<Json, Term>);

/// A value that JSON lacks. Its atom begins with `$`.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Mark {
    Some,
    Float,
}

impl Mark {
    fn of(term: &Term) -> Option<Mark> {
        match term.as_atom()?.as_str() {
            "$infinity" | "$-infinity" | "$nan" => Some(Mark::Float),
            text => text.starts_with("$some ").then_some(Mark::Some),
        }
    }
}

/// What a migration has left.
pub(super) struct Migrated {
    json: Json,
    originals: Originals,
}

pub(super) fn migrate(old: &Term, versions: Range<u16>, migration: Migration) -> Result<Migrated, String> {
    let run = |mut json: Json| {
        for version in versions.clone() {
            migration(version, &mut json)
                .map_err(|error| format!("the migration from version {version} failed: {error}"))?;
        }
        Ok(json)
    };
    let mut originals = Originals::default();
    let marked = originals.show(old, MAX_DEPTH).ok_or("it is nested too deeply for a migration")?;
    if !originals.contains(&marked, Mark::Some) {
        return Ok(Migrated { json: run(marked)?, originals });
    }
    let mut shown = marked.clone();
    originals.replace(&mut shown, Mark::Some, &Json::Null);
    let mut json = run(shown)?;
    // One `null` is like another, so only a second run with the marks shows where each has gone. Nothing else of it is used.
    let traced = catch(|| run(marked.clone())).ok();
    originals.mark_again(&mut json, traced.as_ref(), Some(&marked));
    Ok(Migrated { json, originals })
}

impl Migrated {
    /// Returns it as a term, whose parts have the types that they have in `model`.
    pub(super) fn to_term(&self, model: &Term) -> Term {
        self.originals.restore(&self.json, Some(model))
    }

    /// Returns it with `null` and zero for the marked values.
    pub(super) fn to_plain_json(&self) -> Json {
        let mut json = self.json.clone();
        self.originals.replace(&mut json, Mark::Some, &Json::Null);
        self.originals.replace(&mut json, Mark::Float, &0.0.into());
        json
    }

    pub(super) fn has(&self, mark: Mark) -> bool {
        self.originals.contains(&self.json, mark)
    }
}

impl Originals {
    fn contains(&self, json: &Json, mark: Mark) -> bool {
        match json {
            Json::Array(items) => items.iter().any(|item| self.contains(item, mark)),
            Json::Object(fields) => fields.values().any(|value| self.contains(value, mark)),
            _ => self.is(json, mark),
        }
    }

    fn is(&self, json: &Json, mark: Mark) -> bool {
        json.as_str().is_some_and(|text| text.starts_with('$')) && self.0.get(json).and_then(Mark::of) == Some(mark)
    }

    fn replace(&self, json: &mut Json, mark: Mark, plain: &Json) {
        match json {
            Json::Array(items) => {
                for item in items {
                    self.replace(item, mark, plain);
                }
            }
            Json::Object(fields) => {
                for value in fields.values_mut() {
                    self.replace(value, mark, plain);
                }
            }
            _ if self.is(json, mark) => *json = plain.clone(),
            _ => {}
        }
    }

    /// Marks each `null` that stands for a `Some`. `traced` and `before` are the same place after the second run, and before it.
    fn mark_again(&self, json: &mut Json, traced: Option<&Json>, before: Option<&Json>) {
        match json {
            Json::Array(items) => {
                for (place, item) in items.iter_mut().enumerate() {
                    self.mark_again(item, part(traced, place), part(before, place));
                }
            }
            Json::Object(fields) => {
                for (name, value) in fields {
                    self.mark_again(value, part(traced, name), part(before, name));
                }
            }
            Json::Null if traced != Some(&Json::Null) => {
                if let Some(mark) = [traced, before].into_iter().flatten().find(|other| self.is(other, Mark::Some)) {
                    *json = mark.clone();
                }
            }
            _ => {}
        }
    }

    fn show(&mut self, term: &Term, depth: usize) -> Option<Json> {
        let inner = depth.checked_sub(1)?;
        let json = match term {
            Term::List(list) => return list.iter().map(|item| self.show(&item, inner)).collect(),
            Term::Tuple(tuple) => match variant(tuple) {
                Some((name, [value])) => Json::from_iter([(name, self.show(value, inner)?)]),
                Some((name, values)) => Json::from_iter([(name, self.show_all(values, inner)?)]),
                None => self.show_all(tuple, inner)?,
            },
            Term::Map(map) if is_object(map) => {
                let fields = map.iter().map(|(key, value)| Some((key_text(key)?, self.show(value, inner)?)));
                let object = Json::Object(fields.collect::<Option<_>>()?);
                if map.iter().all(|(key, _)| key.as_atom().is_some() || key.as_binary().and_then(text).is_some()) {
                    return Some(object);
                }
                object
            }
            Term::Map(map) => {
                let pairs = map.iter().map(|(key, value)| Some(vec![self.show(key, inner)?, self.show(value, inner)?]));
                pairs.collect::<Option<_>>()?
            }
            Term::Atom(_) if scalar(term).as_str().is_some_and(|text| text.starts_with('$')) => scalar(term),
            Term::Integer(_) | Term::Float(_) | Term::Atom(_) => return Some(scalar(term)),
            Term::Binary(bytes) if text(bytes).is_some() => return Some(scalar(term)),
            _ => scalar(term),
        };
        self.0.insert(json.clone(), term.clone());
        Some(json)
    }

    fn show_all(&mut self, terms: &[Term], depth: usize) -> Option<Json> {
        terms.iter().map(|term| self.show(term, depth)).collect()
    }

    /// `old` is the term that was in the same place.
    fn restore(&self, json: &Json, old: Option<&Term>) -> Term {
        match (json, old) {
            (Json::Array(items), Some(Term::List(list))) => {
                Term::list(items.iter().enumerate().map(|(place, item)| self.restore(item, list.get(place).as_deref())))
            }
            (_, Some(old)) if !matches!(old, Term::List(_) | Term::Tuple(_) | Term::Map(_)) && scalar(old) == *json => {
                old.clone()
            }
            _ => self.0.get(json).cloned().unwrap_or_else(|| self.convert(json, old)),
        }
    }

    fn convert(&self, json: &Json, old: Option<&Term>) -> Term {
        match json {
            Json::Null => Term::atom("nil"),
            Json::Bool(value) => (*value).into(),
            Json::Number(number) => {
                let integer = number.as_i64().map(Term::from).or_else(|| number.as_u64().map(Term::from));
                integer.or_else(|| number.as_f64().map(Term::Float)).unwrap_or_else(|| number.to_string().into())
            }
            Json::String(text) => text.as_str().into(),
            Json::Array(items) => {
                let pairs = old.and_then(Term::as_map).filter(|map| !is_object(map));
                let map = pairs.and_then(|map| self.convert_pairs(items, map));
                map.unwrap_or_else(|| {
                    Term::list(self.restore_all(items, old.and_then(Term::as_tuple).unwrap_or_default()))
                })
            }
            Json::Object(fields) => {
                let tuple = old.and_then(Term::as_tuple).and_then(variant).filter(|_| fields.len() == 1);
                let variant = tuple.and_then(|(_, values)| self.convert_variant(fields.iter().next()?, values));
                variant.unwrap_or_else(|| self.convert_object(fields, old.and_then(Term::as_map)))
            }
        }
    }

    fn restore_all(&self, items: &[Json], old: &[Term]) -> Vec<Term> {
        items.iter().enumerate().map(|(place, item)| self.restore(item, old.get(place))).collect()
    }

    fn convert_variant(&self, (name, value): (&String, &Json), old: &[Term]) -> Option<Term> {
        let values = match value {
            Json::Array(items) if old.len() > 1 => self.restore_all(items, old),
            _ => vec![self.restore(value, old.first())],
        };
        Some(Term::tuple([Term::Atom(Atom::new(name).ok()?)].into_iter().chain(values)))
    }

    fn convert_pairs(&self, items: &[Json], old: &Map) -> Option<Term> {
        let (old_key, old_value) = old.iter().next()?;
        let pairs = items.iter().map(|item| match item.as_array()?.as_slice() {
            [key, value] => Some((self.restore(key, Some(old_key)), self.restore(value, Some(old_value)))),
            _ => None,
        });
        Some(Term::map(pairs.collect::<Option<Vec<_>>>()?))
    }

    fn convert_object(&self, fields: &serde_json::Map<String, Json>, old: Option<&Map>) -> Term {
        let mut pairs = Vec::new();
        let mut known = HashSet::new();
        // The entries keep their order, which `Json` may have changed.
        for (key, old) in old.iter().flat_map(|map| map.iter()) {
            if let Some((name, value)) = key_text(key).and_then(|name| fields.get_key_value(&name)) {
                known.insert(name);
                pairs.push((key.clone(), self.restore(value, Some(old))));
            }
        }
        let has_numbers = old.is_some_and(|map| map.iter().any(|(key, _)| key.as_i64().is_some()));
        for (name, value) in fields.iter().filter(|(name, _)| !known.contains(name)) {
            let number = name.parse::<i64>().ok().filter(|_| has_numbers);
            pairs.push((number.map_or_else(|| name.as_str().into(), Term::from), self.restore(value, None)));
        }
        Term::map(pairs)
    }
}

fn part(json: Option<&Json>, index: impl serde_json::value::Index) -> Option<&Json> {
    json?.get(index)
}

/// Returns the name and the values of a tuple that stands for an enum's variant.
fn variant(tuple: &[Term]) -> Option<(&str, &[Term])> {
    let (tag, values) = tuple.split_first()?;
    let name = tag.as_atom()?.as_str();
    (scalar(tag).is_string() && !values.is_empty()).then_some((name, values))
}

fn is_object(map: &Map) -> bool {
    map.iter().all(|(key, _)| key_text(key).is_some())
}

fn key_text(key: &Term) -> Option<String> {
    match key {
        Term::Atom(atom) => Some(atom.as_str().trim_start_matches("$name ").to_owned()),
        Term::Integer(number) => Some(number.to_string()),
        Term::BigInteger(number) => Some(number.to_string()),
        Term::Binary(_) => scalar(key).as_str().map(str::to_owned),
        _ => None,
    }
}

/// Converts a term that has no parts.
fn scalar(term: &Term) -> Json {
    match term {
        Term::Integer(number) => (*number).into(),
        Term::BigInteger(number) => term.as_u64().map_or_else(|| number.to_string().into(), Json::from),
        Term::Float(number) => (*number).into(),
        Term::Atom(atom) => match atom.as_str() {
            "true" => true.into(),
            "false" => false.into(),
            "nil" | "undefined" => Json::Null,
            "$some null" | "$some some null" => "null".into(),
            text => text.strip_prefix("$name ").unwrap_or(text).into(),
        },
        Term::Binary(bytes) => match (text(bytes), <[u8; 16]>::try_from(&**bytes)) {
            (Some(text), _) => text.into(),
            (_, Ok(uuid)) => uuid_text(uuid).into(),
            _ => bytes.to_vec().into(),
        },
        _ => term.to_string().into(),
    }
}

/// Returns a binary as text, unless it is more likely a `Uuid`.
fn text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok().filter(|text| text.len() != 16 || !text.contains('\0'))
}

/// A `Uuid` is 16 bytes in a term, and this text in JSON.
fn uuid_text(bytes: [u8; 16]) -> String {
    let digits = format!("{:032x}", u128::from_be_bytes(bytes));
    [0..8, 8..12, 12..16, 16..20, 20..32].map(|group| &digits[group]).join("-")
}
