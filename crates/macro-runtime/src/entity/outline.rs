//! Finds the changes in a release that can read its peers' states, and would still lose a part of them.
//!
//! Dropping a field, a timer's method or its parameter passes, because a rollback does that too. Dropping one and adding another
//! counts as a rename, unless the release has run before. So each host passes on which releases it has followed.

use std::collections::{BTreeMap, BTreeSet};

use beamline_term::serde::{from_bytes, to_bytes};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::EntityType;
use super::codec::Codec;
use super::timers::UnreadableTimer;
use crate::fields::Fields;

/// The version of an outline's own form.
const FORMAT: u32 = 1;

/// How many earlier releases a host remembers.
const MAX_EARLIER: usize = 8;

/// The names that a release knows.
#[derive(Clone, PartialEq, Deserialize, Serialize)]
pub(super) struct Release {
    version: u16,
    fields: Fields,
    /// The parameters of each timer's method.
    timers: BTreeMap<String, BTreeSet<String>>,
}

/// What a host tells a new one about its release. Other releases read this.
#[derive(Deserialize, Serialize)]
pub(super) struct Outline {
    format: u32,
    release: Release,
    /// The releases that ran before it, the latest last.
    earlier: Vec<Release>,
}

impl Outline {
    pub(super) fn encode(release: Release, earlier: Vec<Release>) -> Bytes {
        let outline = Outline { format: FORMAT, release, earlier };
        to_bytes(&outline).expect("an outline holds only numbers and strings").into()
    }

    /// Returns `None` for a later form, which a host only meets in a rollback.
    pub(super) fn decode(encoded: &Bytes) -> Option<Outline> {
        from_bytes(encoded).ok().filter(|outline: &Outline| outline.format == FORMAT)
    }

    /// Adds its releases to those that a new host remembers.
    pub(super) fn add_to(&self, earlier: &mut Vec<Release>) {
        for release in self.earlier.iter().chain([&self.release]) {
            earlier.retain(|other| other != release);
            earlier.push(release.clone());
        }
        earlier.drain(..earlier.len().saturating_sub(MAX_EARLIER));
    }

    /// Fails if this release has renamed a field, or the method of one of these timers, or has changed its parameters.
    pub(super) fn check<E: EntityType>(&self, codec: &Codec<E>, timers: &[UnreadableTimer]) -> Result<(), String> {
        let former = &self.release;
        let mut own = Release::of(codec);
        if own != *former && self.earlier.contains(&own) {
            return Ok(());
        }
        for timer in timers {
            own.check_timer(former, timer)?;
        }
        if own.version != former.version {
            return Ok(());
        }
        // A flattened struct can only confirm names.
        own.fields = codec.fields(E::beamline_new, &former.fields);
        own.fields.check_against(&former.fields).map_err(|rename| rename.to_string())
    }
}

impl Release {
    pub(super) fn of<E: EntityType>(codec: &Codec<E>) -> Release {
        let mut timers = BTreeMap::new();
        for (method, parameters) in E::TIMERS.iter().zip(E::TIMER_PARAMETERS) {
            timers.insert((*method).to_owned(), parameters.iter().map(|name| (*name).to_owned()).collect());
        }
        Release { version: codec.version, fields: codec.fields(E::beamline_new, &Fields::default()), timers }
    }

    fn check_timer(&self, former: &Release, UnreadableTimer { method, cause }: &UnreadableTimer) -> Result<(), String> {
        if let Some(parameters) = self.timers.get(method) {
            if former.timers.get(method).is_some_and(|theirs| theirs != parameters && theirs.is_superset(parameters)) {
                return Ok(());
            }
            return Err(format!(
                "it cannot read a pending timer for `{method}`: {cause}; give a new parameter a `#[default]` and a renamed one \
                 an `#[alias]`, or leave the method as it was and add another"
            ));
        }
        match self.timers.keys().find(|name| !former.timers.contains_key(*name)) {
            Some(added) => Err(format!(
                "a timer for `{method}` is pending, and this release drops that method and adds `{added}`; if you have renamed \
                 it, add `#[alias = \"{method}\"]`, and otherwise keep it in this release"
            )),
            None => Ok(()),
        }
    }
}
