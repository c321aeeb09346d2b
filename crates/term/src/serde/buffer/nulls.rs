//! Finds out whether the atom `null` has become text in serde's buffer.
//!
//! The buffer holds an atom as its name, which an enum needs, but a string accepts too. So the input is read again with `null`
//! disguised as a unit variant, which no string accepts. If that read fails, or if an untagged enum chooses differently, then a
//! string had taken the name.

use std::ops::Range;

use super::second_look::Read;
use super::{Scope, View, if_buffering, note};
use crate::serde::error::{Error, ErrorKind, FOUND_NULL};

/// The number of atoms that are checked one by one. Each check reads the input.
const MAX_NULLS: usize = 64;

/// What serde expects of the value of a `tag`.
const EXPECTED_OF_TAG: &str = "variant identifier";

/// What one read has noted about the atom `null`.
#[derive(Default)]
pub(super) struct Nulls {
    /// The offsets of the first ones that were buffered, up to one more than [`MAX_NULLS`].
    offsets: Vec<usize>,
    /// The offsets at which this read disguises it.
    disguised: Range<usize>,
    /// The number of errors, including those that untagged enums have discarded.
    errors: usize,
    /// Whether the disguise was refused by a value that is meant to take an atom's name.
    wants_name: bool,
}

impl Nulls {
    pub(super) fn add_error(&mut self, kind: &ErrorKind) {
        self.errors += 1;
        self.wants_name |= matches!(kind, ErrorKind::Mismatch { expected, .. } if expected == EXPECTED_OF_TAG);
    }

    /// Fails if one of the atoms went to a string. `view` is that of a read which has succeeded.
    pub(super) fn check(&self, view: View, read: Read<'_>) -> Result<(), Error> {
        let Some(&first) = self.offsets.first() else { return Ok(()) };
        let refusal = |offset| Error::mismatch("a string or another plain value", FOUND_NULL).at_offset(offset);
        let (_, usual) = read_disguised(view, 0..0, read);
        let (fits, all) = read_disguised(view, 0..usize::MAX, read);
        if !all.wants_name {
            return if fits && all.errors == usual.errors { Ok(()) } else { Err(refusal(first)) };
        }
        // That read ended early, and says nothing about the other atoms.
        if self.offsets.len() > MAX_NULLS {
            return Err(refusal(first));
        }
        for &offset in &self.offsets {
            let (fits, one) = read_disguised(view, offset..offset + 1, read);
            let is_unchanged = fits && one.errors == usual.errors;
            if !is_unchanged && !one.wants_name {
                return Err(refusal(offset));
            }
        }
        Ok(())
    }
}

fn read_disguised(view: View, offsets: Range<usize>, read: Read<'_>) -> (bool, Nulls) {
    let _scope = Scope::enter();
    note(|notes| {
        notes.view = view;
        notes.nulls.disguised = offsets;
    });
    (read(false), note(|notes| std::mem::take(&mut notes.nulls)))
}

/// Notes that the atom at this offset is being buffered, and returns whether this read disguises it.
pub(in crate::serde) fn note_null(offset: usize) -> bool {
    note(|notes| {
        if notes.nulls.offsets.len() <= MAX_NULLS {
            notes.nulls.offsets.push(offset);
        }
        notes.nulls.disguised.contains(&offset)
    })
}

/// Notes that a field with the helper `atom` has refused its input.
pub(in crate::serde) fn note_wants_name() {
    if_buffering(|notes| notes.nulls.wants_name = true);
}
