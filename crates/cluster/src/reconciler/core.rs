//! Decides which nodes to dial and to disconnect. There is no I/O, clock or logging here: the caller passes in the time
//! since the topology started.

use std::{
    collections::{HashMap, HashSet},
    mem,
    sync::Arc,
    time::Duration,
};

use beamline_proto::{Creation, NodeName};
use rand::{SeedableRng, rngs::StdRng};

use super::{
    pace::{Budget, FIRST_PAUSE, FOREIGN_PAUSE, LONGEST_PAUSE, jittered, longer},
    peer::{Peer, Restart, Wanted},
};
use crate::reports::Answer;

/// The maximum number of concurrent dials per topology.
pub const MAX_DIALS: usize = 64;
/// The maximum number of tracked nodes that have announced themselves but never connected. At the limit, the least
/// recently announced node is forgotten.
pub const MAX_STRANGERS: usize = 1024;
/// How long a previously connected node is redialed after it stops announcing itself.
pub const KEEP: Duration = Duration::from_secs(60);
/// The longest delay before redialing after a stable connection is lost. Both sides notice the loss at the same moment,
/// and `global` may still be notifying the other nodes. A node that reconnects during that time is disconnected again.
const LOST_PAUSE: Duration = Duration::from_millis(600);
/// An announcement that arrives this soon after a connection was lost may come from the node's previous incarnation.
const LATE_ANNOUNCEMENT: Duration = Duration::from_millis(250);
/// The maximum number of remembered aliases of the local node's name.
const MAX_ALIASES: usize = 256;

/// The policy for disconnecting nodes that the strategy no longer lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Pruning {
    pub(crate) enabled: bool,
    /// The delay between the answer that omits a node and the disconnect.
    pub(crate) grace: Duration,
}

/// The incarnations of a node that a dial accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Incarnation {
    Any,
    /// The previously connected incarnation, or any if the node has never been connected. A restarted node is only
    /// accepted if it has this creation.
    Known(Option<Creation>),
}

/// An action for the reconciler to carry out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    Dial(NodeName, Incarnation),
    Disconnect(NodeName),
    /// Report a new connection, regardless of which side dialed.
    Came {
        node: NodeName,
        /// Whether the node still has to be reported as discovered.
        is_new: bool,
    },
    /// Report a lost connection that will be redialed.
    Lost(NodeName),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) reason: Arc<str>,
    pub(crate) code: &'static str,
    pub(crate) kind: FailureKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FailureKind {
    Unreachable,
    /// The cookies appear to differ.
    Foreign,
    /// The node has restarted with this creation, which the dial did not accept.
    Restarted(Creation),
    /// The name is an alias of the local node.
    Itself,
}

/// A classification of a failed dial that decides how it is logged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum News {
    /// The first failure of this kind.
    Fresh,
    /// A repeated or expected failure.
    Stale,
    /// The first failure in a while for an unverified node. `suppressed` counts those left out since the previous one.
    Rumour { others: u32 },
    /// A failure that is not reported. Announcements are easy to forge and must not flood the log.
    Quiet,
    /// The node has restarted, and connecting is delayed until its application is running.
    Restarted,
}

/// The minimum time between two reported failures for unverified nodes.
const RUMOURS: Duration = Duration::from_secs(60);

/// The state machine that tracks one topology's peers.
#[derive(Debug)]
pub(crate) struct Core {
    own: NodeName,
    /// Other names that a dial has shown to refer to the local node.
    aliases: HashSet<NodeName>,
    pruning: Pruning,
    /// How long a restarted node must be listed before it is dialed.
    restart_delay: Duration,
    /// The first node skipped for a long/short name mismatch, and whether it has been reported.
    other_name_kind: Option<(NodeName, bool)>,
    pub(super) peers: HashMap<NodeName, Peer>,
    strangers: usize,
    running: usize,
    budget: Budget,
    random: StdRng,
    told_of_foreigners: bool,
    /// The earliest time to report another failure for an unverified node.
    next_rumour: Duration,
    untold: u32,
}

impl Core {
    pub(crate) fn new(own: NodeName, pruning: Pruning, restart_delay: Duration, seed: u64) -> Self {
        Self {
            own,
            aliases: HashSet::new(),
            pruning,
            restart_delay,
            other_name_kind: None,
            peers: HashMap::new(),
            strangers: 0,
            running: 0,
            budget: Budget::new(),
            random: StdRng::seed_from_u64(seed),
            told_of_foreigners: false,
            next_rumour: Duration::ZERO,
            untold: 0,
        }
    }

    /// Returns whether `name` can be a peer: it is not the local node, and both names are long or both are short.
    /// Erlang nodes with long names never connect to nodes with short names.
    fn is_peer(&mut self, name: &NodeName) -> bool {
        if *name == self.own || self.aliases.contains(name) {
            return false;
        }
        let is_same_kind = name.is_long() == self.own.is_long();
        if !is_same_kind && self.other_name_kind.is_none() {
            self.other_name_kind = Some((name.clone(), false));
        }
        is_same_kind
    }

    /// Returns the first node that was skipped for a long/short name mismatch. Later calls return `None`.
    pub(crate) fn skipped(&mut self) -> Option<NodeName> {
        let (name, is_reported) = self.other_name_kind.as_mut()?;
        (!mem::replace(is_reported, true)).then(|| name.clone())
    }

    /// Applies a complete node list from the strategy and returns the newly discovered nodes.
    pub(crate) fn answer(&mut self, now: Duration, answer: &Answer) -> Vec<NodeName> {
        let mut discovered = Vec::new();
        for name in &answer.here {
            if !self.is_peer(name) {
                continue;
            }
            match self.peers.get_mut(name) {
                Some(peer) => {
                    if matches!(peer.wanted, Wanted::Said | Wanted::Heard) {
                        peer.due = now;
                    }
                    peer.wanted = Wanted::Listed;
                    if !mem::replace(&mut peer.told_of, true) {
                        discovered.push(name.clone());
                    }
                }
                None => {
                    let peer = Peer { told_of: true, ..Peer::new(Wanted::Listed, now) };
                    self.peers.insert(name.clone(), peer);
                    discovered.push(name.clone());
                }
            }
        }
        let pruning = self.pruning;
        self.peers.retain(|name, peer| {
            peer.wanted = match peer.wanted {
                _ if answer.here.contains(name) => return true,
                Wanted::Said | Wanted::Heard | Wanted::Met => return true,
                _ if answer.going.contains(name) => Wanted::Going,
                Wanted::Listed | Wanted::Going => {
                    Wanted::Leaving { at: now.saturating_add(pruning.grace), sure: !answer.repeats }
                }
                Wanted::Leaving { at, .. } => Wanted::Leaving { at, sure: true },
                Wanted::Cut { again } => Wanted::Cut { again },
            };
            // Keep the entry until its dial has finished.
            pruning.enabled || peer.dialing || peer.leaves_at().is_none()
        });
        self.count_strangers();
        discovered
    }

    /// Records an announcement, which may be forged, and returns whether the node is new. Call [`Core::act_on`] next.
    ///
    /// A restarted node announces itself when it is ready, so the next dial accepts any incarnation.
    pub(crate) fn said(&mut self, now: Duration, name: &NodeName, is_connected: bool) -> bool {
        if !self.is_peer(name) {
            return false;
        }
        if let Some(peer) = self.peers.get_mut(name) {
            peer.said = now;
            if peer.lost.is_none_or(|lost| now >= lost + LATE_ANNOUNCEMENT) {
                peer.announced = !is_connected;
                if peer.announced && peer.restart.is_some() {
                    peer.due = peer.due.min(now);
                }
            }
            if is_connected && !peer.up {
                peer.set_up(now);
                self.count_strangers();
            } else if peer.wanted == Wanted::Heard && now >= peer.due {
                peer.wanted = Wanted::Said;
            }
            return false;
        }
        // Drop a name that cannot be dialed right now. The node will announce itself again.
        if !is_connected && self.running >= MAX_DIALS {
            return false;
        }
        let mut peer = Peer { announced: true, ..Peer::new(Wanted::Said, now) };
        if is_connected {
            peer.set_up(now);
        } else if self.budget.spend(now) {
            self.make_room();
            self.strangers += 1;
        } else {
            return false;
        }
        self.peers.insert(name.clone(), peer);
        true
    }

    /// Returns the action to take for a node that has just announced itself.
    pub(crate) fn act_on(&mut self, now: Duration, name: &NodeName, is_new: bool) -> Option<Action> {
        let peer = self.peers.get_mut(name)?;
        if let Some(action) = peer.came(name) {
            return Some(action);
        }
        let is_due = peer.is_owed() && !peer.dialing && peer.due <= now && self.running < MAX_DIALS;
        // A new node was already charged to the budget when it was recorded.
        if !is_due || !(is_new || self.budget.spend(now)) {
            return None;
        }
        self.running += 1;
        Some(Action::Dial(name.clone(), peer.dial(now, self.restart_delay)))
    }

    /// Checks all peers for opened and lost connections, due dials and expired grace periods. Returns the resulting
    /// actions.
    pub(crate) fn act(
        &mut self,
        now: Duration,
        is_connected: impl Fn(&NodeName) -> bool,
        is_hidden: impl Fn(&NodeName) -> bool,
    ) -> Vec<Action> {
        let mut actions = Vec::new();
        let pruning = self.pruning.enabled;
        self.peers.retain(|name, peer| {
            let up = is_connected(name);
            if up && !peer.up {
                peer.set_up(now);
            } else if peer.up && !up {
                (peer.up, peer.hidden) = (false, None);
                // Two nodes with the same name can displace each other forever, so back off if connections keep
                // dropping. The first few losses add no delay.
                let was_stable = now.saturating_sub(peer.since) >= LONGEST_PAUSE;
                peer.rest =
                    if was_stable { Duration::ZERO } else { (peer.rest * 2).clamp(LOST_PAUSE / 4, LONGEST_PAUSE) };
                peer.pause = Duration::ZERO;
                peer.due = now + jittered(&mut self.random, peer.rest.max(LOST_PAUSE));
                peer.said = now;
                (peer.lost, peer.announced, peer.restart) = (Some(now), false, None);
                if mem::take(&mut peer.told_up) && peer.is_owed() {
                    actions.push(Action::Lost(name.clone()));
                }
            }
            actions.extend(peer.came(name));
            if up && peer.hidden.is_none() {
                peer.hidden = Some(is_hidden(name));
            }
            if peer.dialing {
                return true;
            }
            match peer.wanted {
                Wanted::Leaving { .. } | Wanted::Cut { .. } if !up || !pruning => return false,
                Wanted::Going if !up => return false,
                Wanted::Leaving { at, sure: true } | Wanted::Cut { again: at } if at <= now => {
                    actions.push(Action::Disconnect(name.clone()));
                    peer.wanted = Wanted::Cut { again: now + FIRST_PAUSE * 2 };
                }
                Wanted::Met | Wanted::Heard if !up && now >= peer.due.max(peer.said + KEEP) => return false,
                _ => {}
            }
            true
        });
        // Dial the longest-waiting peers first, so that unresponsive nodes cannot starve the rest.
        let due = self.peers.iter_mut().filter(|(_, peer)| peer.is_owed() && !peer.dialing && peer.due <= now);
        let mut due: Vec<_> = due.collect();
        due.sort_unstable_by_key(|(name, peer)| (peer.due, *name));
        for (name, peer) in due {
            if self.running >= MAX_DIALS || !self.budget.spend(now) {
                break;
            }
            self.running += 1;
            actions.push(Action::Dial(name.clone(), peer.dial(now, self.restart_delay)));
        }
        self.count_strangers();
        actions
    }

    /// Returns when [`Core::act`] must next be called if nothing else happens first.
    pub(crate) fn next(&self, now: Duration) -> Option<Duration> {
        let deadline_of = |peer: &Peer| match peer.wanted {
            _ if peer.dialing => None,
            // At the concurrency limit, the next finished dial triggers a poll. At the rate limit, wait for the budget.
            _ if peer.is_owed() && peer.due <= now && self.running >= MAX_DIALS => None,
            _ if peer.is_owed() && peer.due <= now => Some(self.budget.next().max(now)),
            _ if peer.is_owed() => Some(peer.due),
            Wanted::Leaving { at, sure: true } | Wanted::Cut { again: at } => Some(at),
            // The entry expires at this time.
            Wanted::Heard if !peer.up => Some(peer.due.max(peer.said + KEEP)),
            _ => None,
        };
        self.peers.values().filter_map(deadline_of).min()
    }

    /// Records the result of a dial. `is_connected` can be true after a failure if another connection to the node is
    /// open.
    pub(crate) fn dialed(
        &mut self,
        now: Duration,
        name: &NodeName,
        result: Result<(), Failure>,
        is_connected: bool,
    ) -> News {
        self.running = self.running.saturating_sub(1);
        let Some(peer) = self.peers.get_mut(name) else { return News::Stale };
        peer.dialing = false;
        let mut news = News::Stale;
        match result {
            Err(Failure { kind: FailureKind::Itself, .. }) if !is_connected => {
                self.peers.remove(name);
                if self.aliases.len() < MAX_ALIASES {
                    self.aliases.insert(name.clone());
                }
                news = News::Quiet;
            }
            Err(Failure { kind: FailureKind::Restarted(creation), reason, code }) if !is_connected => {
                let restart = peer.restart.filter(|restart| restart.creation == creation);
                if restart.is_none() {
                    news = News::Restarted;
                }
                let restart = restart.unwrap_or(Restart { creation, seen: now });
                (peer.restart, peer.pause) = (Some(restart), Duration::ZERO);
                peer.failure = Some(Failure { kind: FailureKind::Restarted(creation), reason, code });
                if peer.is_listed() {
                    peer.due = if peer.announced { now } else { restart.seen.saturating_add(self.restart_delay) };
                } else {
                    // An unlisted node is only known to be ready once it announces itself.
                    (peer.wanted, peer.due) = (Wanted::Heard, now);
                }
            }
            Err(failure) if !is_connected => {
                let is_unverified = matches!(peer.wanted, Wanted::Said | Wanted::Heard);
                // A node that stops or is overloaded during the handshake also looks like a cookie mismatch, so require
                // two in a row.
                let cookie_mismatch = failure.kind == FailureKind::Foreign;
                let is_foreign =
                    cookie_mismatch && peer.failure.as_ref().is_some_and(|last| last.kind == FailureKind::Foreign);
                // A previously connected node has most likely just stopped, which is normal.
                let has_stopped = !cookie_mismatch
                    && (peer.wanted == Wanted::Met || peer.lost.is_some_and(|lost| now < lost.saturating_add(KEEP)));
                peer.pause = if is_foreign { FOREIGN_PAUSE } else { longer(peer.pause) };
                peer.due = now + jittered(&mut self.random, peer.pause);
                if peer.wanted == Wanted::Said {
                    peer.wanted = Wanted::Heard;
                }
                let is_reported = peer.told == Some(failure.code);
                news = match is_unverified {
                    false if is_reported || has_stopped => News::Stale,
                    false => News::Fresh,
                    true if is_reported => News::Quiet,
                    // Another cluster shares this network. Report only one of its nodes.
                    true if cookie_mismatch && mem::replace(&mut self.told_of_foreigners, true) => News::Quiet,
                    true if cookie_mismatch => News::Fresh,
                    true if now < self.next_rumour => {
                        self.untold = self.untold.saturating_add(1);
                        News::Quiet
                    }
                    true => {
                        self.next_rumour = now + RUMOURS;
                        News::Rumour { others: mem::take(&mut self.untold) }
                    }
                };
                if news != News::Quiet && !has_stopped {
                    peer.told = Some(failure.code);
                }
                peer.failure = Some(failure);
            }
            _ => peer.set_up(now),
        }
        self.count_strangers();
        news
    }

    /// Returns whether this topology wants `name` to stay connected. A removed node counts until its grace period
    /// expires.
    pub(crate) fn holds(&self, now: Duration, name: &NodeName) -> bool {
        self.peers.get(name).is_some_and(|peer| match peer.wanted {
            Wanted::Leaving { at, sure } => self.pruning.enabled && (at > now || !sure),
            Wanted::Cut { .. } => false,
            _ => true,
        })
    }

    /// Stops tracking a node without disconnecting it.
    pub(crate) fn forget(&mut self, name: &NodeName) {
        self.peers.remove(name);
    }

    /// Returns the number of wanted nodes and how many of them are connected.
    pub(crate) fn figures(&self) -> (usize, usize) {
        let wanted = self.peers.values().filter(|peer| peer.is_listed() || peer.wanted == Wanted::Met);
        wanted.fold((0, 0), |(all, up), peer| (all + 1, up + usize::from(peer.up)))
    }

    fn count_strangers(&mut self) {
        self.strangers = self.peers.values().filter(|peer| peer.is_stranger()).count();
    }

    fn make_room(&mut self) {
        if self.strangers < MAX_STRANGERS {
            return;
        }
        let idle = self.peers.iter().filter(|(_, peer)| peer.is_stranger() && !peer.dialing);
        if let Some(oldest) = idle.min_by_key(|(_, peer)| peer.said).map(|(name, _)| name.clone()) {
            self.peers.remove(&oldest);
            self.strangers -= 1;
        }
    }
}
