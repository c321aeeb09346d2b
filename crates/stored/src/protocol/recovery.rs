//! Decides whether the database still holds the store that a node has opened, and what to do if it may not.
//!
//! Every sign of a restore arrives here, for all kinds: a poll that fails, one that finds another identity, and stamps
//! that a writer has lost. Each has the same cure. The node opens the store again, which upgrades an older backup's
//! schema and shows its identity.

use std::collections::BTreeSet;
use std::time::Duration;

/// How long a node in development waits for a restore before it creates a dropped store again.
const RESTORE_GRACE: Duration = Duration::from_secs(5);

pub(crate) struct Recovery {
    identity: String,
    /// Whether to replace a store that is gone. In production, every account would be empty until the restore, which
    /// would then erase what was acknowledged.
    is_development: bool,
    state: StoreState,
    /// Whether a sign has arrived since the last attempt began. That attempt's answer may be older than the sign.
    is_suspect: bool,
    restored_kinds: BTreeSet<&'static str>,
}

/// What the last attempt to open the store has found.
#[derive(Clone, Copy, PartialEq)]
enum StoreState {
    Open,
    Missing {
        since: Duration,
    },
    /// It lacks a step or a `search_path`, and the polls fail.
    Unusable,
}

/// An attempt to open the store again.
#[derive(Debug, PartialEq)]
pub(crate) struct Reopen {
    /// Whether to create a missing store, with the known identity.
    pub(crate) creates: bool,
    /// The kinds that have lost stamps, and must look for tasks and expired rows from the beginning.
    pub(crate) restored_kinds: BTreeSet<&'static str>,
}

#[derive(Clone, Copy)]
pub(crate) enum Found<'a> {
    Store { identity: &'a str },
    NoStore,
    NoStep,
    NoPath,
    OtherError,
}

#[derive(Debug, PartialEq)]
pub(crate) enum Verdict {
    /// Nothing new is known.
    Unchanged,
    /// The hosts cannot work, and this attempt's error says why.
    Unusable,
    /// A restore has left a newer step's functions behind. Running hosts work without that step, but new ones do not.
    Outdated,
    /// The store was missing, so all kinds must search it.
    Returned,
    /// It has another identity. All kinds must announce that, and search it.
    Replaced,
}

impl Recovery {
    pub(crate) fn new(identity: String, is_development: bool) -> Recovery {
        let restored_kinds = BTreeSet::new();
        Recovery { identity, is_development, state: StoreState::Open, is_suspect: false, restored_kinds }
    }

    pub(crate) fn identity(&self) -> &str {
        &self.identity
    }

    /// Returns whether the polls show the store's health. Otherwise the attempts to open it have the better error.
    pub(crate) fn is_open(&self) -> bool {
        self.state == StoreState::Open
    }

    /// Records the identity that a poll has found. It has none if it fails, or if the store has noticed new tables.
    pub(crate) fn polled(&mut self, identity: Option<&str>) {
        self.is_suspect |= identity != Some(self.identity());
    }

    pub(crate) fn lost_stamps(&mut self, kind: &'static str) {
        self.is_suspect = true;
        self.restored_kinds.insert(kind);
    }

    pub(crate) fn next_request(&mut self, now: Duration) -> Option<Reopen> {
        if !std::mem::take(&mut self.is_suspect) && self.is_open() {
            return None;
        }
        let is_given_up = matches!(self.state, StoreState::Missing { since } if now >= since + RESTORE_GRACE);
        let restored_kinds = std::mem::take(&mut self.restored_kinds);
        Some(Reopen { creates: is_given_up && self.is_development, restored_kinds })
    }

    pub(crate) fn answered(&mut self, found: Found<'_>, polls_fail: bool, sent_at: Duration) -> Verdict {
        let was_missing = matches!(self.state, StoreState::Missing { .. });
        self.state = match found {
            Found::NoStore if was_missing => self.state,
            Found::NoStore => StoreState::Missing { since: sent_at },
            Found::NoStep | Found::NoPath if polls_fail => StoreState::Unusable,
            _ => StoreState::Open,
        };
        match found {
            _ if !self.is_open() => Verdict::Unusable,
            Found::NoStep => Verdict::Outdated,
            Found::Store { identity } if identity != self.identity => {
                identity.clone_into(&mut self.identity);
                Verdict::Replaced
            }
            Found::Store { .. } if was_missing => Verdict::Returned,
            _ => Verdict::Unchanged,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Duration = Duration::ZERO;
    const SAME: Found<'_> = Found::Store { identity: "a" };

    fn reopening(is_development: bool) -> Recovery {
        let mut recovery = Recovery::new("a".to_owned(), is_development);
        recovery.polled(Some("a"));
        assert_eq!(recovery.next_request(START), None);
        recovery.polled(None);
        assert!(recovery.next_request(START).is_some());
        recovery
    }

    #[test]
    fn only_an_unusable_store_is_tried_again() {
        for (found, polls_fail, verdict) in [
            (SAME, true, Verdict::Unchanged),
            (Found::Store { identity: "b" }, false, Verdict::Replaced),
            (Found::NoStore, false, Verdict::Unusable),
            (Found::NoStep, true, Verdict::Unusable),
            (Found::NoStep, false, Verdict::Outdated),
            (Found::NoPath, true, Verdict::Unusable),
            (Found::NoPath, false, Verdict::Unchanged),
            (Found::OtherError, true, Verdict::Unchanged),
        ] {
            let mut recovery = reopening(false);
            assert_eq!(recovery.answered(found, polls_fail, START), verdict);
            assert_eq!(recovery.next_request(START).is_some(), verdict == Verdict::Unusable);
            assert_eq!(recovery.identity() == "b", verdict == Verdict::Replaced);
        }
    }

    #[test]
    fn missing_store_is_only_created_in_development_and_after_a_wait() {
        for is_development in [false, true] {
            let mut recovery = reopening(is_development);
            recovery.answered(Found::NoStore, true, START);
            assert!(!recovery.next_request(RESTORE_GRACE / 2).expect("an attempt").creates);
            recovery.answered(Found::NoStore, true, RESTORE_GRACE / 2);
            assert_eq!(recovery.next_request(RESTORE_GRACE).expect("an attempt").creates, is_development);
            assert_eq!(recovery.answered(SAME, true, RESTORE_GRACE), Verdict::Returned);
        }
    }

    #[test]
    fn sign_during_an_attempt_causes_another() {
        let mut recovery = reopening(false);
        recovery.polled(Some("b"));
        recovery.answered(SAME, false, START);
        assert!(recovery.next_request(START).is_some());
    }
}
