//! The store's record of the fields of a kind's latest releases.
//!
//! A new release is compared with the one that it replaces, to find a renamed field. Without a record, every release passes.

use beamline_macro_runtime::internal::{Fields, Rename};
use serde::{Deserialize, Serialize};

/// The version of the record's own form.
const FORMAT: u32 = 1;

/// How many releases a record keeps.
const MAX_RELEASES: usize = 8;

/// The state of one release.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub(crate) struct Release {
    pub(crate) version: u16,
    pub(crate) fields: Fields,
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
        release.fields.check_against(former).err()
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

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn release(version: u16, fields: Value) -> Release {
        Release { version, fields: serde_json::from_value(fields).expect("fields") }
    }

    #[test]
    fn only_a_dropped_field_next_to_an_added_one_is_a_rename() {
        let mut record = Record::parse(None).expect("an empty record");
        let first = release(1, json!({"": ["a", "b"], "b": ["x"], "b.Old": ["y"]}));
        assert_eq!(record.find_rename(&first), None);
        assert!(record.add(&first));
        assert!(!record.add(&first));
        for (version, fields, is_rename) in [
            (1, json!({"": ["a", "b", "c"]}), false),
            (1, json!({"": ["b"]}), false),
            (1, json!({"": ["a", "b"], "b.New": ["z"]}), false),
            (2, json!({"": ["c", "b"]}), false),
            (1, json!({"": ["c", "b"]}), true),
            (1, json!({"": ["b"], "b": ["a", "x"]}), true),
        ] {
            assert_eq!(record.find_rename(&release(version, fields.clone())).is_some(), is_rename, "{fields}");
        }
    }

    #[test]
    fn record_keeps_its_form_and_the_latest_releases() {
        let text = r#"{"format":1,"releases":[{"version":1,"fields":{"":["a"]}}]}"#;
        let mut record = Record::parse(Some(text)).expect("a record");
        assert_eq!(record.to_json(), text);
        for version in 2..=20 {
            record.add(&release(version, json!({})));
        }
        assert_eq!(record.releases.len(), MAX_RELEASES);
        assert!(record.latest(20).is_some());
        for unreadable in ["", "[]", &text[..30], &text.replace(r#""format":1"#, r#""format":2"#)] {
            assert!(Record::parse(Some(unreadable)).is_none(), "{unreadable}");
        }
    }
}
