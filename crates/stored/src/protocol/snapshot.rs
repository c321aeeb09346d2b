//! What an entity's state was after its last request: how it is loaded, compared and rolled back.

use std::sync::{Arc, OnceLock};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::fingerprint::{of_json, of_stored};
use super::json::{check, decode, encode};
use super::migration::{Migration, migrate};
use super::tree::Tree;
use super::unknown::Unknown;
use super::{MAX_STATE_SIZE, ValueError};

const STATE: &str = "the state";

pub(crate) struct Snapshot {
    /// The JSON of the value in memory.
    known: Arc<str>,
    /// This tells values apart that have the same JSON, such as `None` and NaN.
    fingerprint: Option<u64>,
    /// This spares encoding a state that has not changed. It is only set once a request has left the state alone.
    json_fingerprint: OnceLock<u64>,
    unknown: Option<Box<Unknown>>,
}

/// A state that was just loaded.
pub(crate) struct Reading<T> {
    pub(crate) state: T,
    pub(crate) snapshot: Snapshot,
    /// Whether it has values from a migration or a default, which the next load might choose differently.
    pub(crate) must_store: bool,
    /// A field that a migration has left in the JSON, and that the type ignores.
    pub(crate) leftover: Option<String>,
}

impl Snapshot {
    pub(crate) fn of(state: &impl Serialize) -> Result<Snapshot, ValueError> {
        let known = encode(STATE, state)?.into();
        Ok(Snapshot { known, fingerprint: of_stored(state), json_fingerprint: OnceLock::new(), unknown: None })
    }

    pub(crate) fn json(&self) -> &str {
        &self.known
    }

    pub(crate) fn fingerprint(&self) -> Option<u64> {
        self.fingerprint
    }

    /// Reads a state of the version `stored`, after migrating it to `current`.
    pub(crate) fn load<T: Serialize + DeserializeOwned>(
        text: &str,
        stored: u16,
        current: u16,
        migration: Migration,
    ) -> Result<Reading<T>, ValueError> {
        let migrated = (stored < current).then(|| migrate(text, stored..current, migration)).transpose()?;
        let text = migrated.as_deref().unwrap_or(text);
        let state: T = decode(text).map_err(ValueError::Unreadable)?;
        let snapshot = Snapshot::of(&state)?;
        let mut reading = Reading { state, snapshot, must_store: migrated.is_some(), leftover: None };
        if *reading.snapshot.known == *text {
            return Ok(reading);
        }

        let found = Tree::parse(text)?;
        let known = Tree::parse(&reading.snapshot.known)?;
        let rewrite = |text: &str| serde_json::to_string(&serde_json::from_str::<T>(text).ok()?).ok();
        let unknown = Unknown::find(&found, &known, &rewrite);
        if migrated.is_some() {
            // No release of this version has stored the state, so none can miss these fields.
            reading.leftover = unknown.ok().flatten().and_then(|unknown| unknown.first_name().cloned());
            return Ok(reading);
        }
        reading.snapshot.unknown = unknown?.map(Box::new);
        let added = known.leaves_beyond(&found);
        // If a newer release has renamed a field, storing its old name next to the new one would lock that release out.
        let is_harmless = || {
            reading.snapshot.unknown.is_some()
                && added.iter().all(|leaf| ["null", "false", "0", "0.0", r#""""#, "[]", "{}"].contains(&leaf.text))
                && reading.is_repeatable(text)
        };
        reading.must_store = !added.is_empty() && !is_harmless();
        Ok(reading)
    }

    /// Returns the state's next snapshot and the JSON to store. If it has not changed, it only does so if `is_needed`.
    pub(crate) fn update<T: Serialize + DeserializeOwned>(
        &self,
        state: &T,
        is_needed: bool,
    ) -> Result<Option<(Snapshot, Arc<str>)>, ValueError> {
        let fingerprint = of_stored(state);
        let may_be_same = !is_needed && fingerprint == self.fingerprint;
        if may_be_same && self.json_fingerprint.get().is_some_and(|last| of_json(state) == Some(*last)) {
            return Ok(None);
        }
        let known = encode(STATE, state)?;
        if may_be_same && known == *self.known {
            if let Some(json_fingerprint) = of_json(state) {
                let _ = self.json_fingerprint.set(json_fingerprint);
            }
            return Ok(None);
        }
        let known = Arc::<str>::from(known);
        let mut stored = Arc::clone(&known);
        let mut unknown = None;
        if let Some(fields) = &self.unknown {
            let mut tree = Tree::parse(&known)?;
            unknown = fields.restore(&Tree::parse(&self.known)?, &mut tree)?.map(Box::new);
            stored = tree.to_string().into();
        }
        check(STATE, state, fingerprint, &stored, MAX_STATE_SIZE)?;
        Ok(Some((Snapshot { known, fingerprint, json_fingerprint: OnceLock::new(), unknown }, stored)))
    }

    /// Returns the state as it was.
    pub(crate) fn roll_back<T: Serialize + DeserializeOwned>(&mut self) -> Result<T, ValueError> {
        let state = decode(&self.known).map_err(ValueError::Unreadable)?;
        // A new hash table has another order.
        self.known = encode(STATE, &state)?.into();
        self.json_fingerprint.take();
        Ok(state)
    }
}

impl<T: Serialize + DeserializeOwned> Reading<T> {
    fn is_repeatable(&self, text: &str) -> bool {
        decode::<T>(text).is_ok_and(|copy| of_stored(&copy) == self.snapshot.fingerprint)
    }
}

#[cfg(test)]
mod tests {
    use std::any::type_name;
    use std::assert_matches;
    use std::cell::Cell;
    use std::collections::{BTreeMap, HashSet};

    use beamline_macro_runtime::Outcome;
    use serde::{Deserialize, Serializer};
    use serde_json::{Value, json};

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
        let Reading { mut snapshot, .. } = Snapshot::load::<Old>(&text, 1, 1, |_, _| Ok(()))?;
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

    thread_local! {
        static ENCODINGS: Cell<usize> = const { Cell::new(0) };
    }

    /// Counts how often it is written as JSON.
    #[derive(Deserialize)]
    struct Counted;

    impl Serialize for Counted {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            ENCODINGS.set(ENCODINGS.get() + usize::from(type_name::<S>().contains("serde_json")));
            serializer.serialize_unit()
        }
    }

    #[test]
    fn unchanged_state_is_not_encoded_again_and_its_next_change_shows() -> Outcome {
        let mut state = (Counted, vec![1, 2]);
        let snapshot = Snapshot::of(&state)?;
        for _ in 0..5 {
            assert!(snapshot.update(&state, false)?.is_none());
        }
        assert_eq!(ENCODINGS.get(), 2);
        assert!(snapshot.update(&state, true)?.is_some());
        state.1.reverse();
        assert_eq!(&*snapshot.update(&state, false)?.expect("a change").1, "[null,[2,1]]");
        Ok(())
    }

    #[derive(Deserialize, Serialize)]
    struct Point {
        x: u8,
    }

    #[derive(Deserialize, Serialize)]
    enum Shape {
        Point {
            x: u8,
        },
        #[serde(untagged)]
        Legacy(Point),
    }

    #[test]
    fn change_to_a_variant_with_the_name_and_fields_of_a_struct_shows() -> Outcome {
        let state = Shape::Legacy(Point { x: 1 });
        let snapshot = Snapshot::of(&state)?;
        assert!(snapshot.update(&state, false)?.is_none());
        assert_eq!(&*snapshot.update(&Shape::Point { x: 1 }, false)?.expect("a change").1, r#"{"Point":{"x":1}}"#);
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
            assert_matches!(save(&stored, &[change]), Err(ValueError::WouldDrop(field)) if field == "new");
        }
    }

    #[test]
    fn values_that_json_would_change_are_refused() {
        assert_matches!(save("{}", &[|old| old.float = Some(f64::NAN)]), Err(ValueError::Lossy(..)));
        assert_matches!(save(r#"{"nested": "a"}"#, &[|old| old.nested = Some(None)]), Err(ValueError::Lossy(..)));
        assert_matches!(save("{}", &[|old| old.nested = Some(Some("\\\0".into()))]), Err(ValueError::Nul(..)));
        assert!(save("{}", &[|old| old.nested = Some(Some(r"\u0000".into()))]).is_ok());
        assert!(!save(r#"{"count": "secret"}"#, &[]).expect_err("a text").to_string().contains("secret"));
    }
}
