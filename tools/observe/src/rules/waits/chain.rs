//! Joins the probes of all nodes into chains of waits.

use std::time::Duration;

use super::super::{HELD_UP, Journal, Journals, words};
use super::progress::Standstill;
use crate::evidence::names::{Address, Process};
use crate::evidence::probe::Followed;

/// The number of frames that the VM reports by default.
const STACK_DEPTH: usize = 8;

/// A followed process, with its node's evidence.
#[derive(Clone, Copy)]
pub(super) struct Link<'a> {
    pub(super) journal: &'a Journal,
    pub(super) followed: &'a Followed,
}

/// Processes of one kind and node that are in a call.
#[derive(Clone)]
pub(super) struct Callers<'a> {
    pub(super) node: &'a str,
    /// A Rust node does not tell which of its tasks they are.
    pub(super) example: Option<&'a Process>,
    pub(super) count: u64,
    pub(super) is_sure: bool,
}

/// Each process waits for the next.
pub(super) struct Chain<'a> {
    pub(super) links: Vec<Link<'a>>,
    pub(super) end: End,
}

#[derive(Clone, PartialEq)]
pub(super) enum End {
    /// The last one waits for no process that we can tell.
    Root,
    /// The last one waits for the one at this position.
    Cycle(usize),
    Unasked(Address),
}

impl<'a> Link<'a> {
    pub(super) fn all(journals: &'a Journals) -> impl Iterator<Item = Link<'a>> {
        journals.nodes.values().flat_map(|journal| Link::of_node(journal))
    }

    pub(super) fn of_node(journal: &'a Journal) -> impl Iterator<Item = Link<'a>> {
        journal.probe().into_iter().flat_map(|probe| &probe.processes).map(move |followed| Link { journal, followed })
    }

    fn find(journals: &'a Journals, address: &Address) -> Option<Link<'a>> {
        Link::of_node(journals.nodes.get(&address.node)?).find(|link| link.is(address))
    }

    pub(super) fn is(&self, address: &Address) -> bool {
        address.is(&self.journal.node, &self.followed.process)
    }

    pub(super) fn address(&self) -> Address {
        Address { node: self.journal.node.clone(), process: self.followed.process.pid.clone() }
    }

    pub(super) fn now(&self) -> Duration {
        self.journal.probe().map(|probe| probe.at).unwrap_or_default()
    }

    pub(super) fn standstill(&self) -> Standstill {
        self.journal.standstills.get(&self.followed.process.pid)
    }

    pub(super) fn still_for(&self) -> Duration {
        self.now().saturating_sub(self.standstill().since)
    }

    /// Returns whether it is ready for its next request, and so can only be keeping the last one for later.
    pub(super) fn is_idle(&self) -> bool {
        !self.journal.is_rust && words::is_idle(&self.followed.stack)
    }

    /// Returns whether one of OTP's behaviours is on its stack, or may be below the frames that we see.
    pub(super) fn may_be_server(&self) -> bool {
        let stack = &self.followed.stack;
        self.journal.is_rust || stack.len() >= STACK_DEPTH || stack.iter().any(|function| function.starts_with("gen_"))
    }

    pub(super) fn callers(&self, journals: &'a Journals) -> Vec<Callers<'a>> {
        let mut callers = Vec::new();
        for (node, journal) in &journals.nodes {
            for group in journal.scan().iter().flat_map(|scan| &scan.callers).filter(|group| self.is(&group.target)) {
                callers.push(Callers {
                    node,
                    example: Some(&group.example),
                    count: group.count,
                    is_sure: group.is_sure,
                });
            }
            let count = self.followed.watchers.iter().filter(|it| journal.is_rust && it.node == *node).count() as u64;
            if count > 0 {
                callers.push(Callers {
                    node,
                    example: None,
                    count: count.min(self.followed.queue + 1),
                    is_sure: false,
                });
            }
        }
        callers
    }

    /// Returns the processes that it may wait for.
    fn candidates(&self, journals: &'a Journals) -> Vec<Address> {
        if !self.journal.is_rust {
            return self.followed.targets.clone();
        }
        // Its calls are the monitors that the other side lists, and it does not.
        let is_called = |other: &Link<'_>| {
            let monitors = self.followed.targets.iter().filter(|target| other.is(target)).count();
            other.followed.watchers.iter().filter(|watcher| self.is(watcher)).count() > monitors
        };
        Link::all(journals).filter(is_called).map(|other| other.address()).collect()
    }

    /// Returns the process that it waits for. Among several, that is one which waits itself or has unread messages.
    fn target(&self, journals: &'a Journals) -> Option<Address> {
        let mut candidates = self.candidates(journals);
        candidates.retain(|it| !self.is(it));
        if candidates.len() == 1 && !self.followed.has_more_targets {
            return candidates.pop();
        }
        let rank = |address: &Address| match Link::find(journals, address) {
            Some(link) => {
                let waits = !link.candidates(journals).is_empty();
                let is_still = link.still_for() >= HELD_UP / 2;
                let has_unread = link.followed.queue > 0;
                let is_occupied = has_unread || waits || (!link.is_idle() && !link.followed.frames.is_empty());
                // One that works explains the wait better than one that has a stray message.
                is_occupied.then_some((waits && is_still, has_unread || waits, !is_still, link.followed.queue))
            }
            None => journals.is_unreachable(&address.node).then_some((false, true, false, u64::MAX)),
        };
        candidates.into_iter().filter_map(|address| Some((rank(&address)?, address))).max().map(|(_, address)| address)
    }
}

impl<'a> Chain<'a> {
    pub(super) fn from(journals: &'a Journals, start: Link<'a>) -> Chain<'a> {
        let mut links = vec![start];
        let mut last = start;
        let end = loop {
            let Some(target) = last.target(journals) else { break End::Root };
            if let Some(position) = links.iter().position(|link| link.is(&target)) {
                break End::Cycle(position);
            }
            let Some(next) = Link::find(journals, &target) else { break End::Unasked(target) };
            links.push(next);
            last = next;
        };
        Chain { links, end }
    }

    /// Returns what all chains with the same cause have in common.
    pub(super) fn root(&self) -> Address {
        let last = self.links.len() - 1;
        match &self.end {
            End::Root => self.links[last].address(),
            End::Cycle(start) => {
                self.links[*start..].iter().map(Link::address).fold(self.links[last].address(), Ord::min)
            }
            End::Unasked(target) => target.clone(),
        }
    }

    /// Returns whether two of its processes monitor the same one outside it, for which both may really be waiting.
    pub(super) fn has_common_alternative(&self, journals: &'a Journals) -> bool {
        let mut others = Vec::new();
        for link in &self.links {
            let resolved = |address: Address| Link::find(journals, &address).map_or(address, |it| it.address());
            others.extend(link.candidates(journals).into_iter().map(resolved));
        }
        others.retain(|address| self.links.iter().all(|link| !link.is(address)));
        others.sort();
        others.windows(2).any(|pair| pair[0] == pair[1])
    }
}
