//! Compares the `global` state of several nodes and builds the messages that repair it.
//!
//! OTP exchanges names only when two partitions merge. A fault during a merge can leave a node with a missing name, a
//! missing member or a lock that is never released, and nothing in the protocol notices. A driver can collect a
//! [`Snapshot`] of each node in a [`Survey`] to find such damage. The repairs are ordinary protocol messages.
//!
//! Snapshots are not taken at the same instant, so act only on findings that consecutive surveys have in common.

use std::collections::{BTreeMap, BTreeSet};

use beamline_term::{Pid, Reference, Term, atom};

use super::locker::global_lock;
use super::message::{self, Entry, Op, list, node_of};
use super::{GLOBAL, Global, LockId};
use crate::NodeName;

/// The `global` state of one node.
#[derive(Debug, Clone)]
pub struct Snapshot {
    version: u32,
    connected: BTreeSet<NodeName>,
    known: BTreeSet<NodeName>,
    names: BTreeMap<Term, Entry>,
    grants: Vec<Grant>,
}

/// One holder's claim on the `global` lock.
#[derive(Debug, Clone, PartialEq)]
struct Grant {
    requester: Term,
    holder: Pid,
    /// Distinguishes this grant from later ones to the same holder.
    id: Term,
}

impl Snapshot {
    /// Parses a Beamline node's reply to the `info` request. Returns `None` for other nodes, and for nodes that do not
    /// take part in `global`.
    pub fn from_info(info: &Term) -> Option<Snapshot> {
        Snapshot::from_parts(info.as_map()?.get_atom("snapshot")?.as_tuple()?.try_into().ok()?)
    }

    /// Parses the state of a BEAM node. The parts are the replies to `get_protocol_version` and `get_known`, the result
    /// of `erlang:nodes/0`, the rows of the ETS table `global_names`, and the row `global` of `global_locks` as a list.
    pub fn from_parts([version, known, connected, names, locks]: &[Term; 5]) -> Option<Snapshot> {
        let name = |row: &Term| {
            let [name, pid, method, ..] = row.as_tuple()? else { return None };
            Some((name.clone(), message::entry_of(name, pid, method)?))
        };
        let grants = |row: &Term| {
            let [_, requester, holders] = row.as_tuple()? else { return None };
            list(holders, |holder| {
                let [Term::Pid(holder), .., id] = holder.as_tuple()? else { return None };
                Some(Grant { requester: requester.clone(), holder: holder.clone(), id: id.clone() })
            })
        };
        Some(Snapshot {
            version: u32::try_from(version.as_u64()?).ok()?,
            connected: list(connected, node_of)?.into_iter().collect(),
            known: list(known, message::member)?.into_iter().map(|(node, _)| node).collect(),
            names: list(names, name)?.into_iter().collect(),
            grants: list(locks, grants)?.concat(),
        })
    }
}

impl Global {
    /// Returns this node's state in the form of [`Snapshot::from_parts`].
    pub(super) fn snapshot_term(&self) -> Term {
        let locks = self.locks.iter().filter(|(resource, ..)| **resource == Term::Atom(GLOBAL));
        let locks = locks.map(|(resource, requester, holders)| {
            let holders = Term::list(holders.iter().map(|pid| (pid.clone(), self.lock_generation).into()));
            (resource.clone(), requester.clone(), holders).into()
        });
        let known = self.known_terms(message::VERSION);
        let connected = Term::list(self.up.iter().map(Term::from));
        (i64::from(message::VERSION), known, connected, self.names.terms(), Term::list(locks)).into()
    }
}

/// The snapshots of the nodes that replied, by node name.
#[derive(Debug, Clone, Default)]
pub struct Survey(pub BTreeMap<NodeName, Snapshot>);

/// A `global` lock that is set on a node although its holder does not have it on the holder's own node.
#[derive(Debug, Clone, PartialEq)]
pub struct StaleLock {
    /// The locked node.
    pub node: NodeName,
    grant: Grant,
}

impl StaleLock {
    /// Builds a request that releases the lock on behalf of its holder. The reply goes to `alias`, so that the holder
    /// gets no unexpected message.
    pub fn release(&self, alias: Reference) -> Term {
        let from = (self.grant.holder.clone(), Term::improper([Term::atom("alias")], alias.into()));
        (atom("$gen_call"), from, message::del_lock(&global_lock(self.grant.requester.clone()))).into()
    }
}

impl Survey {
    /// Returns the locks that appear to be abandoned.
    ///
    /// A lock on its holder's own node never counts. The holder may be waiting for an unreachable node, and would then
    /// register a name that no node accepts.
    pub fn stale_locks(&self) -> Vec<StaleLock> {
        let is_stale = |grant: &&Grant| {
            let home = message::node_of_pid(&grant.holder).and_then(|node| self.0.get(&node));
            let is_same = |other: &Grant| other.holder == grant.holder && other.requester == grant.requester;
            home.is_some_and(|home| !home.grants.iter().any(is_same))
        };
        let locks = self.0.iter().flat_map(|(node, snapshot)| {
            snapshot.grants.iter().filter(is_stale).map(|grant| StaleLock { node: node.clone(), grant: grant.clone() })
        });
        locks.collect()
    }

    /// Returns the partition of `node`: all nodes that know it or are known by it, directly or indirectly.
    ///
    /// Returns `None` unless all of them have replied and are connected to each other. Names rightly differ in an
    /// incomplete mesh, and a repair would connect nodes that may be disconnected on purpose.
    pub fn into_partition(mut self, node: &NodeName) -> Option<Partition> {
        let mut members = BTreeMap::new();
        let mut pending = BTreeSet::from([node.clone()]);
        while let Some(node) = pending.pop_first() {
            let snapshot = self.0.remove(&node)?;
            pending
                .extend(snapshot.known.iter().filter(|&other| *other != node && !members.contains_key(other)).cloned());
            pending
                .extend(self.0.iter().filter(|(_, other)| other.known.contains(&node)).map(|(name, _)| name.clone()));
            members.insert(node, snapshot);
        }
        let is_full_mesh = members
            .iter()
            .all(|(node, snapshot)| members.keys().all(|other| other == node || snapshot.connected.contains(other)));
        is_full_mesh.then_some(Partition(members))
    }
}

/// The snapshots of fully connected nodes that should all have the same state.
#[derive(Debug)]
pub struct Partition(BTreeMap<NodeName, Snapshot>);

/// A disagreement within a [`Partition`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Difference {
    /// This node does not know all other members.
    Members(NodeName),
    /// This name is missing on some members or has several owners. Holds the owner on each member.
    Name(Term, Vec<Option<Pid>>),
}

/// A process that is registered under a disputed name on some member.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Claimant {
    /// The process.
    pub pid: Pid,
    /// The conflict resolution method of its registration.
    pub method: Term,
}

impl Partition {
    /// Returns the names of the members, sorted.
    pub fn members(&self) -> Vec<NodeName> {
        self.0.keys().cloned().collect()
    }

    /// Returns everything that the members disagree on. Names of processes outside the partition are ignored, because
    /// some members might be unable to reach them.
    pub fn differences(&self) -> BTreeSet<Difference> {
        let names: BTreeSet<&Term> = self.0.values().flat_map(|snapshot| snapshot.names.keys()).collect();
        let names = names.into_iter().filter_map(|name| {
            let owners: Vec<_> = self.0.values().map(|snapshot| Some(snapshot.names.get(name)?.pid.clone())).collect();
            let differs = owners.windows(2).any(|pair| pair[0] != pair[1]);
            (differs && owners.iter().flatten().all(|pid| self.home(pid).is_some()))
                .then(|| Difference::Name(name.clone(), owners))
        });
        let members = self.0.iter().filter(|(node, snapshot)| self.unknown_to(node, snapshot).next().is_some());
        names.chain(members.map(|(node, _)| Difference::Members(node.clone()))).collect()
    }

    /// Returns the processes that compete for a name. If there are several, the driver must resolve the conflict.
    ///
    /// A process that has the name on its own node takes precedence over one that only other nodes remember.
    pub fn claimants(&self, name: &Term) -> Vec<Claimant> {
        let entries = self.0.values().filter_map(|snapshot| snapshot.names.get(name));
        let methods: BTreeMap<&Pid, &Term> = entries.map(|entry| (&entry.pid, &entry.method)).collect();
        let (confirmed, others): (Vec<_>, Vec<_>) = methods
            .into_iter()
            .map(|(pid, method)| Claimant { pid: pid.clone(), method: method.clone() })
            .partition(|Claimant { pid, .. }| {
                self.home(pid).and_then(|home| home.names.get(name)).is_some_and(|entry| entry.pid == *pid)
            });
        if confirmed.is_empty() { others } else { confirmed }
    }

    /// Builds a `new_nodes` message for each member that lacks other members or disagrees with `owners`. A name without
    /// an owner is unregistered. `sender` must hold `lock` on all members until they have handled the messages.
    pub fn repairs(
        &self,
        sender: &NodeName,
        lock: &LockId,
        owners: &[(Term, Option<Claimant>)],
    ) -> Vec<(NodeName, Term)> {
        let repair = |(node, snapshot): (&NodeName, &Snapshot)| {
            let op = |(name, owner): &(Term, Option<Claimant>)| match (owner.clone(), snapshot.names.get(name)) {
                (None, current) => current.map(|_| Op::Delete(name.clone())),
                (Some(owner), Some(current)) if owner.pid == current.pid => None,
                (Some(Claimant { pid, method }), _) => Some(Op::Insert(Entry { name: name.clone(), pid, method })),
            };
            let ops: Vec<Op> = owners.iter().filter_map(op).collect();
            let version = snapshot.version.min(message::VERSION);
            let members = message::members_term(self.unknown_to(node, snapshot), version);
            (!ops.is_empty() || !members.is_empty())
                .then(|| (node.clone(), message::new_nodes(sender, &ops, &[], members, version, lock)))
        };
        self.0.iter().filter_map(repair).collect()
    }

    fn home(&self, pid: &Pid) -> Option<&Snapshot> {
        self.0.get(&message::node_of_pid(pid)?)
    }

    /// Returns the members that `node` does not know, with their protocol versions.
    fn unknown_to(&self, node: &NodeName, snapshot: &Snapshot) -> impl Iterator<Item = (&NodeName, u32)> {
        let unknown = self.0.iter().filter(move |(other, _)| *other != node && !snapshot.known.contains(*other));
        unknown.map(|(other, snapshot)| (other, snapshot.version))
    }
}

#[cfg(test)]
mod tests {
    use beamline_term::Creation;

    use super::*;

    fn node(letter: char) -> NodeName {
        format!("{letter}@host").parse().unwrap()
    }

    fn pid(letter: char) -> Pid {
        Pid::new(node(letter).to_atom(), 1, 0, Creation::new(1))
    }

    /// Builds a full mesh of a, b and c. Each letter of `owners` is the owner of one name as that node sees it.
    fn survey(owners: &str) -> Survey {
        let snapshots = ('a'..='c').zip(owners.chars()).map(|(letter, owner)| {
            let known: BTreeSet<_> = ('a'..='c').filter(|other| *other != letter).map(node).collect();
            let entry = (owner != '-').then(|| Entry { name: 1.into(), pid: pid(owner), method: Term::nil() });
            let names = entry.map(|entry| (entry.name.clone(), entry)).into_iter().collect();
            (node(letter), Snapshot { version: 8, connected: known.clone(), known, names, grants: vec![] })
        });
        Survey(snapshots.collect())
    }

    #[test]
    fn owner_confirmed_by_its_node_takes_precedence() {
        for (owners, expected) in [("a--", "a"), ("-a-", "a"), ("aab", "a"), ("abb", "ab")] {
            let partition = survey(owners).into_partition(&node('a')).unwrap();
            assert_eq!(partition.differences().len(), 1);
            let claimants = partition.claimants(&1.into()).into_iter().map(|claimant| claimant.pid);
            assert!(claimants.eq(expected.chars().map(pid)), "{owners}");
        }
    }

    #[test]
    fn ignores_agreed_names_and_owners_outside_the_partition() {
        for owners in ["bbb", "z--"] {
            assert!(survey(owners).into_partition(&node('a')).unwrap().differences().is_empty(), "{owners}");
        }
    }

    #[test]
    fn incomplete_mesh_is_not_compared() {
        assert!(survey("a-").into_partition(&node('a')).is_none(), "c did not reply");
        let mut survey = survey("a--");
        survey.0.get_mut(&node('b')).unwrap().connected.remove(&node('c'));
        assert!(survey.into_partition(&node('a')).is_none());
    }

    #[test]
    fn includes_members_that_only_one_side_knows() {
        let mut survey = survey("aaa");
        survey.0.get_mut(&node('a')).unwrap().known.clear();
        let partition = survey.into_partition(&node('a')).unwrap();
        assert_eq!(partition.differences(), [Difference::Members(node('a'))].into());
        let repairs = partition.repairs(&node('b'), &global_lock(Term::nil()), &[]);
        assert!(repairs.into_iter().map(|(node, _)| node).eq([node('a')]));
    }

    #[test]
    fn lock_is_stale_unless_its_holder_has_it_locally() {
        let mut survey = survey("aaa");
        for (letter, stale) in [('c', 1), ('b', 0)] {
            let grant = Grant { requester: 1.into(), holder: pid('b'), id: Term::from(&node(letter)) };
            survey.0.get_mut(&node(letter)).unwrap().grants.push(grant);
            assert_eq!(survey.stale_locks().len(), stale);
        }
    }
}
