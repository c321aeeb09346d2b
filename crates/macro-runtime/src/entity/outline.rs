//! Finds the changes in a release that can read its peers' states, and would still lose a part of them.
//!
//! Dropping a field or a timer's method passes, because a rollback does that too. Dropping one and adding another counts as a rename.

use std::collections::BTreeSet;

use beamline_term::serde::{from_bytes, to_bytes};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::EntityType;
use super::codec::Codec;
use super::timers::UnreadableTimer;
use crate::fields::Fields;

/// The names that a release knows. Other releases read this.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct Outline {
    version: u16,
    fields: Fields,
    timers: BTreeSet<String>,
}

impl Outline {
    /// Describes this release. A flattened struct can only confirm names, so it is also asked for those in `former`.
    pub(super) fn of<E: EntityType>(codec: &Codec<E>, former: &Outline) -> Outline {
        let fields = codec.fields(E::beamline_new, &former.fields);
        Outline { version: codec.version, fields, timers: E::TIMERS.iter().map(|name| (*name).to_owned()).collect() }
    }

    pub(super) fn encode(&self) -> Bytes {
        to_bytes(self).expect("an outline holds only numbers and strings").into()
    }

    /// One that cannot be read has no version, and so stops no release for its fields.
    pub(super) fn decode(encoded: &Bytes) -> Outline {
        from_bytes(encoded).unwrap_or_default()
    }

    /// Fails if this release has renamed a field, and has no migration from the former one.
    pub(super) fn check_fields(&self, former: &Outline) -> Result<(), String> {
        if self.version != former.version {
            return Ok(());
        }
        self.fields.check_against(&former.fields).map_err(|rename| rename.to_string())
    }

    /// Fails for a pending timer of the former release, unless this one has only dropped its method.
    pub(super) fn check_timer(&self, former: &Outline, timer: &UnreadableTimer) -> Result<(), String> {
        let UnreadableTimer { method, cause } = timer;
        if self.timers.contains(method) {
            return Err(format!(
                "a timer for `{method}` is pending, and its arguments do not fit: {cause}. No migration converts those, so \
                 keep the method's parameters, and add another method"
            ));
        }
        match self.timers.difference(&former.timers).next() {
            Some(added) => Err(format!(
                "a timer for `{method}` is pending, and this release drops that method and adds `{added}`. If you have renamed \
                 it, add `#[alias = \"{method}\"]`, and otherwise keep it in this release"
            )),
            None => Ok(()),
        }
    }
}
