//! States and events as JSON. Nothing is stored that would read back as another value.

use std::sync::Arc;

use beamline_methods::Outcome;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::fingerprint::{Lists, are_equal};
use super::rows::{JSON, StateRow};
use super::unknown::{Tree, Unknown};
use super::{MAX_STATE_SIZE, ValueError, check_size};

const STATE: &str = "the state";

pub(crate) fn encode(what: &'static str, value: &impl Serialize) -> Result<String, ValueError> {
    serde_json::to_string(value).map_err(|error| ValueError::Encode(what, error.to_string()))
}

/// Checks that every store takes `text`, and that it stands for `value`.
pub(crate) fn check<T: Serialize + DeserializeOwned>(
    what: &'static str,
    value: &T,
    text: &str,
    limit: usize,
) -> Result<(), ValueError> {
    check_size(what, text.len(), limit)?;
    // PostgreSQL could store it, but every query of the JSON would then fail.
    if text.contains(r"\u0000") && text.replace(r"\\", "").contains(r"\u0000") {
        return Err(ValueError::Nul(what));
    }
    if reads_as(text, value) { Ok(()) } else { Err(ValueError::Lossy(what)) }
}

fn reads_as<T: Serialize + DeserializeOwned>(text: &str, value: &T) -> bool {
    serde_json::from_str(text).is_ok_and(|copy: T| are_equal(value, &copy, Lists::Unordered))
}

fn decode<T: DeserializeOwned>(text: &str) -> Result<T, ValueError> {
    serde_json::from_str(text).map_err(|error| {
        // Other messages quote the value.
        let message = error.to_string();
        let place = format!("it does not fit the type at line {} column {}", error.line(), error.column());
        ValueError::Unreadable(if message.starts_with("missing field") { message } else { place })
    })
}

/// What an entity's state was after its last request.
pub(crate) struct Snapshot {
    /// The JSON of the value in memory. Only an unchanged value has the same.
    known: Arc<str>,
    unknown: Option<Box<Unknown>>,
}

impl Snapshot {
    pub(crate) fn of(state: &impl Serialize) -> Result<Snapshot, ValueError> {
        Ok(Snapshot { known: encode(STATE, state)?.into(), unknown: None })
    }

    /// Reads the `text` of a row, after migrating it to `version`.
    pub(crate) fn load<T: Serialize + DeserializeOwned>(
        row: &StateRow,
        text: &Arc<str>,
        version: u16,
        migrate: fn(u16, &mut Value) -> Outcome,
    ) -> Result<(T, Snapshot), ValueError> {
        if row.encoding != JSON || row.version > version {
            let found = format!("it has version {} and the encoding {:?}", row.version, row.encoding);
            return Err(ValueError::Unreadable(format!(
                "{found}, and this release reads JSON up to version {version}"
            )));
        }
        let mut text = Arc::clone(text);
        for from in row.version..version {
            let mut json = decode(&text)?;
            migrate(from, &mut json).map_err(|error| {
                ValueError::Unreadable(format!("the migration from version {from} failed: {error}"))
            })?;
            text = json.to_string().into();
        }
        let state = decode(&text)?;
        let known = encode(STATE, &state)?;
        if known == *text {
            return Ok((state, Snapshot { known: text, unknown: None }));
        }
        let unknown = Unknown::find(&Tree::parse(&text)?, &Tree::parse(&known)?, &|text| reads_as(text, &state))?;
        Ok((state, Snapshot { known: known.into(), unknown: unknown.map(Box::new) }))
    }

    /// Returns the state's next snapshot and the JSON to store. If it has not changed, it only does so if `is_needed`.
    pub(crate) fn update<T: Serialize + DeserializeOwned>(
        &self,
        state: &T,
        is_needed: bool,
    ) -> Result<Option<(Snapshot, Arc<str>)>, ValueError> {
        let known = encode(STATE, state)?;
        if known == *self.known && !is_needed {
            // NaN and `Some(None)` look like the `None` that they may have replaced.
            return if !known.contains("null") || reads_as(&known, state) {
                Ok(None)
            } else {
                Err(ValueError::Lossy(STATE))
            };
        }
        let known = Arc::<str>::from(known);
        let mut stored = Arc::clone(&known);
        let mut unknown = None;
        if let Some(fields) = &self.unknown {
            let mut tree = Tree::parse(&known)?;
            unknown = fields.restore(&Tree::parse(&self.known)?, &mut tree)?.map(Box::new);
            stored = tree.to_string().into();
        }
        check(STATE, state, &stored, MAX_STATE_SIZE)?;
        Ok(Some((Snapshot { known, unknown }, stored)))
    }

    /// Returns the state as it was.
    pub(crate) fn roll_back<T: Serialize + DeserializeOwned>(&mut self) -> Result<T, ValueError> {
        let state = decode(&self.known)?;
        // A new hash table has another order.
        self.known = encode(STATE, &state)?.into();
        Ok(state)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, HashSet};

    use serde::Deserialize;
    use serde_json::json;

    use super::*;

    #[derive(Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
    struct Item {
        a: u8,
    }

    #[derive(Debug, Deserialize, Serialize)]
    #[serde(tag = "type")]
    enum Tagged {
        One(Item),
        Two(Item),
    }

    #[derive(Debug, Default, Deserialize, Serialize)]
    #[serde(default)]
    struct Old {
        #[serde(alias = "former")]
        count: u8,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        list: Vec<Item>,
        set: HashSet<Item>,
        map: BTreeMap<u8, Item>,
        tagged: Option<Tagged>,
        float: Option<f64>,
        nested: Option<Option<String>>,
    }

    /// Loads a state, rolls it back, and applies each change as a request.
    fn save(stored: impl ToString, changes: &[fn(&mut Old)]) -> Result<Arc<str>, ValueError> {
        let mut text: Arc<str> = stored.to_string().into();
        let row = StateRow {
            id: "".into(),
            version: 1,
            encoding: JSON.into(),
            state: None,
            last_event: 0,
            last_tag: 0,
            last_message: 0,
        };
        let (_, mut snapshot): (Old, _) = Snapshot::load(&row, &text, 1, |_, _| Ok(()))?;
        let mut state = snapshot.roll_back()?;
        assert!(snapshot.update(&state, false)?.is_none());
        for change in changes {
            change(&mut state);
            (snapshot, text) = snapshot.update(&state, false)?.expect("a change");
        }
        Ok(text)
    }

    #[test]
    fn unknown_fields_survive_at_any_depth() -> Outcome {
        let items = Value::from_iter((0..9).map(|a| json!({"a": a, "new": a})));
        let stored = json!({"former": 1, "new": [1], "list": items, "set": items, "map": {"1": items[1]}, "tagged": {"type": "One", "a": 1, "new": 1}});
        let changes: [fn(&mut Old); _] = [
            |old| old.count += 1,
            |old| old.list.reverse(),
            |old| old.list.truncate(2),
            |old| old.list.insert(0, Item { a: 50 }),
            |old| old.map.extend([(1, Item { a: 9 })]),
        ];
        let mut saved: Value = decode(&save(&stored, &changes)?)?;
        saved["set"].as_array_mut().expect("a list").sort_by_key(|item| item["a"].as_u64());
        for field in ["new", "set", "tagged"] {
            assert_eq!(saved[field], stored[field]);
        }
        assert_eq!(saved["list"], json!([{"a": 50}, items[8], items[7]]));
        assert_eq!(saved["map"]["1"], json!({"a": 9, "new": 1}));
        assert_eq!(saved.get("former"), None);
        assert!(
            save(format!(r#"{{"list": [], "new": {}}}"#, u128::MAX), &changes[..1])?.contains(&u128::MAX.to_string())
        );
        Ok(())
    }

    #[test]
    fn keys_keep_their_order_next_to_unknown_fields() -> Outcome {
        let saved = save(r#"{"new": {"z": 1, "a": 2}}"#, &[|old| old.count = 1])?;
        assert!(saved.starts_with(r#"{"count":1,"set":[],"map":{}"#), "{saved}");
        assert!(saved.ends_with(r#""new":{"z":1,"a":2}}"#), "{saved}");
        Ok(())
    }

    #[test]
    fn change_that_hides_where_a_field_belongs_is_refused() {
        let stored = json!({"list": [{"a": 1, "new": 1}, {"a": 2, "new": 2}, {"a": 2, "new": 3}], "map": {"1": {"a": 5, "new": 5}},
            "tagged": {"type": "One", "a": 6, "new": 6}});
        let changes: [fn(&mut Old); _] = [
            |old| old.list[0].a = 7,
            |old| old.map.extend([(1, old.list.remove(0))]),
            |old| old.tagged = Some(Tagged::Two(Item { a: 9 })),
            |old| old.list.truncate(2),
            |old| old.set.extend(old.map.remove(&1)),
            |old| old.tagged = Some(Tagged::Two(old.list.remove(0))),
        ];
        for change in changes {
            assert!(matches!(save(&stored, &[change]), Err(ValueError::WouldDrop(field)) if field == "new"));
        }
    }

    #[test]
    fn values_that_json_would_change_are_refused() {
        assert!(matches!(save("{}", &[|old| old.float = Some(f64::NAN)]), Err(ValueError::Lossy(_))));
        assert!(matches!(save(r#"{"nested": "a"}"#, &[|old| old.nested = Some(None)]), Err(ValueError::Lossy(_))));
        assert!(matches!(save("{}", &[|old| old.nested = Some(Some("\\\0".into()))]), Err(ValueError::Nul(_))));
        assert!(save("{}", &[|old| old.nested = Some(Some(r"\u0000".into()))]).is_ok());
        assert!(!save(r#"{"count": "secret"}"#, &[]).expect_err("a text").to_string().contains("secret"));
    }

    proptest::proptest! {
        #[test]
        fn every_finite_float_is_stored(bits: u64) {
            let float = f64::from_bits(bits);
            assert_eq!(check("it", &float, &encode("it", &float)?, 99).is_ok(), float.is_finite());
        }
    }
}
