//! Notices that a restore has replaced the tables, and then makes all stamps that the host knows invalid.
//!
//! Stamps alone miss a shard that has not changed since the backup. An entity that has loaded from half-restored tables, or from
//! another backup just before, could then commit. So the host's stamps are those of the database with a mask, which each restore changes.
//!
//! A host without stamps must notice too, so the next query for the identity also finds none. `Recovery` acts on both
//! signs.

use crate::error::{Problem, StoreError};
use crate::protocol::rows::Stamp;

/// Converts a stamp between the host's form and the database's, in either direction.
#[derive(Clone, Copy, Default)]
pub(super) struct Mask(i64);

impl Mask {
    pub(super) fn apply(self, stamp: Stamp) -> Stamp {
        Stamp(stamp.0 ^ self.0)
    }
}

#[derive(Default)]
pub(super) struct Restores {
    /// The object id of the table in which the last read has found the store's identity.
    table: Option<u32>,
    mask: Mask,
    is_unreported: bool,
}

impl Restores {
    pub(super) fn mask(&self) -> Mask {
        self.mask
    }

    /// Records where a read has found the identity. Fails if that has gone, because the other tables may be empty too.
    pub(super) fn observe(&mut self, table: Option<u32>) -> Result<(), StoreError> {
        if self.table.is_some() && self.table != table {
            self.mask.0 += 1;
            self.is_unreported = true;
            if table.is_none() {
                return Err(StoreError::new(Problem::Missing));
            }
        }
        self.table = table;
        Ok(())
    }

    /// Returns whether there was a restore since the last call.
    pub(super) fn take_report(&mut self) -> bool {
        std::mem::take(&mut self.is_unreported)
    }
}
