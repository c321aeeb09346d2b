//! Reads an Elixir `MapSet` as a sequence.

use serde::de::{DeserializeSeed, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::Deserializer;
use super::access::EntryAccess;
use super::mismatch::Expecting;
use crate::serde::error::Error;

impl<'de> Deserializer<'_, 'de> {
    /// Visits the elements of a `MapSet`.
    #[cold]
    pub(super) fn map_set<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if !self.is_struct("Elixir.MapSet") {
            return Err(self.type_mismatch(Expecting(&visitor)));
        }
        let count = self.decoder.map_header()?;
        EntryAccess::visit(self.decoder, count, SetVisitor(visitor))
    }
}

/// A visitor adapter that finds the elements among the fields of a `MapSet`.
struct SetVisitor<V>(V);

impl<'de, V: Visitor<'de>> Visitor<'de> for SetVisitor<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.expecting(f)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<V::Value, A::Error> {
        while let Some(name) = fields.next_key::<String>()? {
            if name == "map" {
                let set = fields.next_value_seed(KeysVisitor(self.0))?;
                while fields.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
                return Ok(set);
            }
            fields.next_value::<IgnoredAny>()?;
        }
        Err(A::Error::missing_field("map"))
    }
}

/// A visitor adapter that reads the keys of a map as a sequence.
struct KeysVisitor<V>(V);

impl<'de, V: Visitor<'de>> DeserializeSeed<'de> for KeysVisitor<V> {
    type Value = V::Value;

    fn deserialize<D: serde::Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for KeysVisitor<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.expecting(f)
    }

    fn visit_map<A: MapAccess<'de>>(self, pairs: A) -> Result<V::Value, A::Error> {
        self.0.visit_seq(Keys(pairs))
    }
}

struct Keys<A>(A);

impl<'de, A: MapAccess<'de>> SeqAccess<'de> for Keys<A> {
    type Error = A::Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, A::Error> {
        let key = self.0.next_key_seed(seed)?;
        if key.is_some() {
            self.0.next_value::<IgnoredAny>()?;
        }
        Ok(key)
    }
}
