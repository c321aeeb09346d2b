//! Why a host cannot do its work, for the tools and the metrics.

use std::collections::BTreeMap;

use beamline_node::internal::activity::recent_hold_up;
use beamline_service::internal::OUTDATED;
use metrics::gauge;

use crate::lease::Failure;
use crate::protocol::{Layout, Notice};

/// The first cause that applies explains the others, so only that is shown.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    OtherStore,
    OtherLayout,
    Unreadable,
    Commit,
    Lease,
    Strangers,
    CutOff,
}

impl Cause {
    fn label(self) -> &'static str {
        match self {
            Cause::OtherStore => "other_store",
            Cause::OtherLayout => "other_layout",
            Cause::Unreadable => "unreadable",
            Cause::Commit => "commit",
            Cause::Lease => "lease",
            Cause::Strangers => "strangers",
            Cause::CutOff => "cut_off",
        }
    }
}

/// What the host has heard from its stores.
#[derive(Default)]
pub(super) struct Trouble {
    /// Why stored entities cannot commit.
    pub(super) commit: Option<String>,
    /// Why they never will again.
    pub(super) given_up: Option<&'static str>,
    /// Why the last renewal of the lease has failed.
    pub(super) lease_error: Option<Failure>,
    current: BTreeMap<Cause, String>,
}

impl Trouble {
    /// Combines that with the member's state, and sets the gauges that have changed.
    pub(super) fn update(
        &mut self,
        obstacle: Option<&Notice>,
        is_member: bool,
        own: Layout,
        labels: &[(&'static str, String)],
    ) {
        let mut current = BTreeMap::new();
        current.extend(obstacle.and_then(|notice| describe(notice, own)));
        current.extend(self.commit.clone().map(|error| (Cause::Commit, error)));
        current.extend(self.given_up.map(|reason| (Cause::Commit, reason.to_owned())));
        // A single failed request is no trouble while the lease lasts.
        if let Some(error) = self.lease_error.as_ref().filter(|_| !is_member) {
            current.insert(Cause::Lease, error.to_string());
        }
        for cause in current.keys().chain(self.current.keys()) {
            if current.contains_key(cause) != self.current.contains_key(cause) {
                let mut labels = labels.to_vec();
                labels.push(("cause", cause.label().to_owned()));
                gauge!("beamline_entity_trouble", &labels).set(u8::from(current.contains_key(cause)));
            }
        }
        self.current = current;
    }

    pub(super) fn message(&self) -> Option<String> {
        self.current.values().next().cloned()
    }
}

/// Describes a reason to stand by, unless it is harmless.
pub(super) fn describe(notice: &Notice, own: Layout) -> Option<(Cause, String)> {
    Some(match notice {
        Notice::OtherStore(node) => (
            Cause::OtherStore,
            format!(
                "this node hosts no entities, because {node} does not see its writes to the store; one of them may use a \
                 copy, so give all nodes the same database, and restart this one"
            ),
        ),
        Notice::OtherLayout { layout, node } if layout.is_outdated => {
            (Cause::OtherLayout, format!("this node hosts no entities, because {node} {OUTDATED}"))
        }
        Notice::OtherLayout { layout, node } => (
            Cause::OtherLayout,
            format!(
                "this node hosts no entities, because it has {own} and {node} has {layout}; use the same settings on all \
                 nodes"
            ),
        ),
        Notice::Unreadable { node, cause } => (
            Cause::Unreadable,
            format!(
                "this node takes no shards and is not ready, because it would lose data that {node} has: {cause}. \
                 You can also roll back, or accept the loss by stopping the other hosts"
            ),
        ),
        Notice::LeaseLapsed => (
            Cause::Lease,
            format!(
                "stopping all entities, because the lease was not renewed in time, or another host has ended it{}",
                recent_hold_up().map(|cause| format!(", while {cause}")).unwrap_or_default()
            ),
        ),
        Notice::Strangers(node) => (
            Cause::Strangers,
            format!(
                "this node hosts no entities, because it reaches none of the hosts that have leases, such as {node}; after a \
                 restart or a restore, wait until those leases expire; if they are another cluster, give each cluster its own store"
            ),
        ),
        Notice::Namesake => (
            Cause::Strangers,
            "this node hosts no entities until the lease of an earlier host with its name has expired; if that host still \
             runs, stop it or give it its own store"
                .to_owned(),
        ),
        Notice::CutOff => {
            (Cause::CutOff, "giving up all shards, because this node cannot reach some of the other hosts".to_owned())
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use beamline_service::internal::Level;
    use beamline_term::{Term, term};

    use super::*;
    use crate::protocol::{Announcement, HostId, Member, Status};

    const LAYOUT: Layout = Layout { shards: 4, is_leased: false, requirement: None, is_outdated: false };

    fn lone_member(id: u64, node: &str) -> Member {
        let mut member = Member::new(HostId(id), node.to_owned(), id, LAYOUT, Duration::ZERO);
        for second in 0..10 {
            member.step(Duration::from_secs(second));
        }
        member
    }

    /// Returns what a peer reads if these keys of an announcement have other values, or are missing.
    fn changed<const N: usize>(
        announcement: &Announcement,
        changes: [(&'static str, Option<Term>); N],
    ) -> Announcement {
        let term = Term::decode(&announcement.encode().into()).unwrap();
        let mut entries: Vec<_> =
            term.as_map().unwrap().iter().map(|(key, value)| (key.clone(), value.clone())).collect();
        for (name, value) in changes {
            entries.retain(|(key, _)| !key.is_atom(name));
            entries.extend(value.map(|value| (Term::atom(name), value)));
        }
        Announcement::decode(&Term::map(entries).encode().into()).unwrap()
    }

    #[test]
    fn host_of_an_earlier_release_is_turned_away() {
        let mut old = changed(lone_member(1, "old@h").announcement(), [("level", None), ("capabilities", None)]);
        let shards = std::mem::take(&mut old.holdings);
        assert_eq!(shards.len(), 4);

        let now = Duration::from_secs(10);
        let mut member = lone_member(2, "new@h");
        member.observe(old.clone(), now);
        member.step(now);
        assert_eq!(member.announcement().status, Status::Up);
        assert_eq!(member.announcement().members, [HostId(2)].into());

        // Its entities must not run twice.
        old.holdings = shards;
        member.observe(old, now);
        member.step(now);
        assert_eq!(member.announcement().status, Status::Standby);
        let (_, text) = describe(member.obstacle().unwrap(), LAYOUT).unwrap();
        assert!(text.contains("old@h runs a release of Beamline before 0.1.7"), "{text}");
    }

    #[test]
    fn level_decides_whether_a_host_is_outdated() {
        let own = lone_member(1, "other@h");
        let unnamed = changed(own.announcement(), [("level", None)]);
        assert_eq!(unnamed.level, Level::unnamed());
        assert!(!unnamed.layout.is_outdated);
        for (level, is_outdated) in [(0, true), (2, false), (99, false)] {
            let named = changed(own.announcement(), [("level", Some(level.into()))]);
            assert_eq!(named.layout.is_outdated, is_outdated, "level {level}");
        }
        let without_hints = changed(own.announcement(), [("capabilities", None)]);
        assert_eq!(without_hints.level, Level::CURRENT);
        assert!(!without_hints.layout.is_outdated);
    }

    #[test]
    fn stored_host_of_0_1_6_only_prevails_if_it_was_there_first() {
        for (id, expected) in [(1, Status::Standby), (3, Status::Up)] {
            let mut old = lone_member(id, "old@h").announcement().clone();
            let actual = Term::binary(old.encode());
            old.holdings.clear();
            let layout = term!(%{shards: 4093, is_leased: false});
            let old = changed(&old, [("level", None), ("layout", Some(layout)), ("actual", Some(actual))]);
            assert!(old.layout.is_outdated);

            let now = Duration::from_secs(10);
            let mut member = lone_member(2, "new@h");
            member.observe(old, now);
            member.step(now);
            assert_eq!(member.announcement().status, expected);
            if expected == Status::Standby {
                let (_, text) = describe(member.obstacle().unwrap(), LAYOUT).unwrap();
                assert!(text.contains("old@h runs a release of Beamline before 0.1.7"), "{text}");
            }
        }
    }
}
