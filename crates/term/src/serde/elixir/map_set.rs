//! Serializes any set type as an Elixir `MapSet`: `#[serde(with = "beamline_term::elixir::map_set")]`.
//!
//! A `MapSet` is a struct that stores its elements as the keys of a map. Up to Elixir 1.14, it also has a `version`
//! field. This module reads both layouts and writes the newer one, which the `MapSet` functions of every release
//! accept. On Elixir 1.14, compare such a set with `MapSet.equal?/2`, because `==` with a locally built set returns
//! false.

use std::collections::{BTreeSet, HashSet};
use std::fmt;
use std::hash::Hash;
use std::marker::PhantomData;
use std::ops::{Deref, DerefMut};

use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde::ser::{Serialize, SerializeMap, SerializeStruct, Serializer};

use crate::List;

/// A set that serializes as an Elixir `MapSet`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MapSet<T>(pub BTreeSet<T>);

impl<T> Default for MapSet<T> {
    fn default() -> MapSet<T> {
        MapSet(BTreeSet::new())
    }
}

impl<T> Deref for MapSet<T> {
    type Target = BTreeSet<T>;
    fn deref(&self) -> &BTreeSet<T> {
        &self.0
    }
}

impl<T> DerefMut for MapSet<T> {
    fn deref_mut(&mut self) -> &mut BTreeSet<T> {
        &mut self.0
    }
}

impl<T: Ord> FromIterator<T> for MapSet<T> {
    fn from_iter<I: IntoIterator<Item = T>>(elements: I) -> MapSet<T> {
        MapSet(elements.into_iter().collect())
    }
}

impl<T> IntoIterator for MapSet<T> {
    type Item = T;
    type IntoIter = std::collections::btree_set::IntoIter<T>;
    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a, T> IntoIterator for &'a MapSet<T> {
    type Item = &'a T;
    type IntoIter = std::collections::btree_set::Iter<'a, T>;
    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

impl<T> From<BTreeSet<T>> for MapSet<T> {
    fn from(set: BTreeSet<T>) -> MapSet<T> {
        MapSet(set)
    }
}

impl<T: Ord> From<HashSet<T>> for MapSet<T> {
    fn from(set: HashSet<T>) -> MapSet<T> {
        set.into_iter().collect()
    }
}

impl<T> From<MapSet<T>> for BTreeSet<T> {
    fn from(set: MapSet<T>) -> BTreeSet<T> {
        set.0
    }
}

impl<T: Eq + Hash> From<MapSet<T>> for HashSet<T> {
    fn from(set: MapSet<T>) -> HashSet<T> {
        set.into_iter().collect()
    }
}

impl<T: Serialize> Serialize for MapSet<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serialize(&self.0, serializer)
    }
}

impl<'de, T: Deserialize<'de> + Ord> Deserialize<'de> for MapSet<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<MapSet<T>, D::Error> {
        deserialize(deserializer).map(MapSet)
    }
}

/// Serializes a collection as a `MapSet`.
///
/// # Errors
/// Fails if an element cannot be serialized.
pub fn serialize<'a, C, T, S>(set: &'a C, serializer: S) -> Result<S::Ok, S::Error>
where
    &'a C: IntoIterator<Item = &'a T>,
    T: Serialize + 'a,
    S: Serializer,
{
    let mut fields = serializer.serialize_struct("%MapSet", 1)?;
    fields.serialize_field("map", &Keys(set))?;
    fields.end()
}

/// Deserializes a collection from a `MapSet`.
///
/// # Errors
/// Fails if the input is not a `MapSet` of the element type.
pub fn deserialize<'de, C, T, D>(deserializer: D) -> Result<C, D::Error>
where
    C: IntoIterator<Item = T> + FromIterator<T>,
    T: Deserialize<'de>,
    D: Deserializer<'de>,
{
    struct SetVisitor<C, T>(PhantomData<(C, T)>);

    impl<'de, C: FromIterator<T>, T: Deserialize<'de>> Visitor<'de> for SetVisitor<C, T> {
        type Value = C;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a MapSet")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<C, A::Error> {
            let mut elements = None;
            while let Some(field) = fields.next_key::<Field>()? {
                match field {
                    Field::Map => elements = Some(fields.next_value::<CollectedKeys<T>>()?.0),
                    Field::Other => drop(fields.next_value::<IgnoredAny>()?),
                }
            }
            let elements = elements.ok_or_else(|| serde::de::Error::missing_field("map"))?;
            Ok(elements.into_iter().collect())
        }
    }

    deserializer.deserialize_struct("%MapSet", &["map"], SetVisitor(PhantomData))
}

#[derive(serde::Deserialize)]
#[serde(field_identifier, rename_all = "lowercase")]
enum Field {
    Map,
    #[serde(other)]
    Other,
}

/// An adapter that serializes elements as the keys of a map.
struct Keys<'a, C>(&'a C);

impl<'a, C, T> Serialize for Keys<'a, C>
where
    &'a C: IntoIterator<Item = &'a T>,
    T: Serialize + 'a,
{
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        for element in self.0 {
            map.serialize_entry(element, &List::new([]))?;
        }
        map.end()
    }
}

struct CollectedKeys<T>(Vec<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for CollectedKeys<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<CollectedKeys<T>, D::Error> {
        struct KeysVisitor<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for KeysVisitor<T> {
            type Value = CollectedKeys<T>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a map whose keys are the elements of a set")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut pairs: A) -> Result<CollectedKeys<T>, A::Error> {
                let mut all = Vec::new();
                while let Some((element, IgnoredAny)) = pairs.next_entry()? {
                    all.push(element);
                }
                Ok(CollectedKeys(all))
            }
        }

        deserializer.deserialize_map(KeysVisitor(PhantomData))
    }
}
