//! Tells a release that has renamed a field of an entity's state from one that has added a field, or was rolled back.
//!
//! A state cannot show that: an ignored field next to a missing one can also be left from a rollback, or from a rename long
//! ago. So the types of two releases are compared.

mod probe;
mod search;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use self::search::StateType;

/// The names that each struct in a state reads, with their aliases, by the struct's path. Stores keep this as JSON.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub struct Fields(BTreeMap<String, BTreeSet<String>>);

impl Fields {
    /// Checks that a release with these fields can follow one with the `former` ones, under the same version.
    ///
    /// # Errors
    /// Fails if it both drops and adds a field.
    pub fn check_against(&self, former: &Fields) -> Result<(), Rename> {
        let dropped = former.beyond(self);
        let added = self.beyond(former);
        if dropped.is_empty() || added.is_empty() { Ok(()) } else { Err(Rename { dropped, added }) }
    }

    /// Returns the paths of the fields that `other` lacks. A struct that only one side has, as in a new variant, does not count.
    fn beyond(&self, other: &Fields) -> Vec<String> {
        let mut paths = Vec::new();
        for (place, names) in &self.0 {
            if let Some(theirs) = other.0.get(place) {
                paths.extend(names.difference(theirs).map(|name| join(place, name)));
            }
        }
        paths
    }
}

fn join(place: &str, name: &str) -> String {
    if place.is_empty() { name.to_owned() } else { format!("{place}.{name}") }
}

/// A release has dropped some fields and added others, without raising its version.
#[derive(Debug, PartialEq, thiserror::Error)]
#[error(
    "this release drops `{}` from the state and adds `{}` under the same version, so a renamed field would lose its values; \
     raise `version` and write a migration, or keep the old name with `#[serde(rename)]`. If the fields are unrelated, keep \
     the old one in this release",
    dropped.join("`, `"),
    added.join("`, `")
)]
pub struct Rename {
    dropped: Vec<String>,
    added: Vec<String>,
}
