//! Tells a release that has renamed a field of its state from one that has added a field, or was rolled back.
//!
//! A row cannot show that: an ignored field next to a missing one can also be left from a rollback, or from a rename long
//! ago. So the store has a record of the fields of a kind's latest releases, and a new release is compared with the one
//! that it replaces. Without a record, every release passes.

mod probe;
mod search;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub(crate) use self::search::StateType;

/// The version of the record's own form.
const FORMAT: u32 = 1;

/// How many releases a record keeps.
const MAX_RELEASES: usize = 8;

/// The names that each struct in a state reads, with their aliases, by the struct's path.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub(crate) struct Fields(BTreeMap<String, BTreeSet<String>>);

impl Fields {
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

/// The state of one release.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub(crate) struct Release {
    pub(crate) version: u16,
    pub(crate) fields: Fields,
}

/// A release has dropped some fields and added others, without raising its version.
#[derive(Debug, PartialEq, thiserror::Error)]
#[error(
    "this release drops `{}` from the state and adds `{}` under the same version, so a renamed field would lose its stored \
     values; raise `version` and write a migration, or keep the stored name with `#[serde(rename)]`. If the fields are \
     unrelated, keep the old one in this release",
    dropped.join("`, `"),
    added.join("`, `")
)]
pub(crate) struct Rename {
    dropped: Vec<String>,
    added: Vec<String>,
}

/// The releases that have hosted a kind.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Record {
    format: u32,
    /// The one that has last taken over shards is at the end.
    releases: Vec<Release>,
}

impl Record {
    /// Returns `None` for a record that is damaged or has a later form. A host neither uses nor overwrites that.
    pub(crate) fn parse(text: Option<&str>) -> Option<Record> {
        let Some(text) = text else { return Some(Record { format: FORMAT, releases: Vec::new() }) };
        serde_json::from_str(text).ok().filter(|record: &Record| record.format == FORMAT)
    }

    pub(crate) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("a record holds only numbers and strings")
    }

    /// Returns the fields of the latest release with this version.
    pub(crate) fn latest(&self, version: u16) -> Option<&Fields> {
        self.releases.iter().rfind(|release| release.version == version).map(|release| &release.fields)
    }

    /// Returns whether this release has not run yet, and another of its version has.
    pub(crate) fn is_successor(&self, release: &Release) -> bool {
        self.latest(release.version).is_some() && !self.releases.contains(release)
    }

    /// A release that has run before passes, because one of its hosts may only be restarting.
    pub(crate) fn find_rename(&self, release: &Release) -> Option<Rename> {
        let former = self.latest(release.version).filter(|_| self.is_successor(release))?;
        let dropped = former.beyond(&release.fields);
        let added = release.fields.beyond(former);
        (!dropped.is_empty() && !added.is_empty()).then_some(Rename { dropped, added })
    }

    /// Makes a release the latest of its version, and returns whether that has changed the record.
    pub(crate) fn add(&mut self, release: &Release) -> bool {
        if self.latest(release.version) == Some(&release.fields) {
            return false;
        }
        // It has started on a kind without rows. A return to the former names must not pass once there are some.
        if self.find_rename(release).is_some() {
            self.releases.retain(|other| other.version != release.version);
        }
        self.releases.retain(|other| other != release);
        self.releases.push(release.clone());
        self.releases.drain(..self.releases.len().saturating_sub(MAX_RELEASES));
        true
    }
}
