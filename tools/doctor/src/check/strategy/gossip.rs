//! Checks both kinds of gossip by listening for heartbeats and decoding them as the local topologies would. The doctor sends none.
//!
//! Nodes send heartbeats at random intervals of up to five seconds, so the listener starts before the first check. It
//! does not wait if the target has already sent a heartbeat or has peers.

use std::collections::BTreeSet;
use std::mem::discriminant;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_cluster::strategy::gossip::HeartbeatStream;
use beamline_node::{ErrorChain, NodeName};
use beamline_proto::gossip::Rejection;
use beamline_util::lock;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::super::{Context, Outcome, is_local_address};
use crate::{Finding, Options};

/// Every node that uses gossip sends at least one heartbeat within this time.
const MAX_HEARTBEAT_WAIT: Duration = Duration::from_millis(5500);

/// The maximum number of node names to record. It must be large enough to include the target.
const MAX_NODES: usize = 4096;

/// The maximum number of senders of undecodable heartbeats to record.
const MAX_REJECTED_SENDERS: usize = 64;

/// A set of heartbeat listeners, one for each gossip topology.
pub(crate) struct GossipListener {
    topologies: Vec<(String, Result<Arc<HeartbeatLog>, String>)>,
    started: Instant,
    _tasks: JoinSet<()>,
}

#[derive(Default)]
struct HeartbeatLog {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default, Clone)]
struct State {
    nodes: BTreeSet<NodeName>,
    rejected: Vec<(IpAddr, Rejection)>,
}

impl GossipListener {
    /// Starts listening on every gossip topology in `options`.
    pub(crate) fn start(options: &Options) -> GossipListener {
        let mut tasks = JoinSet::new();
        let cookie = options.cookies.used.as_ref().map(|source| &source.cookie);
        let topologies = options.topologies.iter().filter_map(|topology| {
            let log = match HeartbeatStream::open(topology, &options.topologies, cookie)? {
                Ok(mut heartbeats) => {
                    let log = Arc::new(HeartbeatLog::default());
                    let task_log = Arc::clone(&log);
                    tasks.spawn(async move {
                        // An error here is an ICMP message about another sender's datagram. Any heartbeats missed after
                        // it are reported as BL625.
                        while let Ok((from, heartbeat)) = heartbeats.next().await {
                            task_log.record(from, heartbeat);
                        }
                    });
                    Ok(log)
                }
                Err(error) => Err(ErrorChain(&error).to_string()),
            };
            Some((topology.name().to_owned(), log))
        });
        GossipListener { topologies: topologies.collect(), started: Instant::now(), _tasks: tasks }
    }

    /// Checks the heartbeats received for a topology, waiting for one from the target if necessary.
    pub(super) async fn check(&self, name: &str, context: &Context<'_>) -> Outcome {
        let log = match self.topologies.iter().find(|(topology, _)| topology == name) {
            Some((_, Ok(log))) => log,
            Some((_, Err(error))) => return Finding::new("BL626", error.clone()).into(),
            None => return Outcome::empty(),
        };
        let deadline = self.started + MAX_HEARTBEAT_WAIT.min(context.options.timeout * 4 / 5);
        // A node with peers has already found its cluster, so there is no need to wait.
        while context.peer_count == 0 && !log.state().nodes.contains(context.target) {
            if timeout_at(deadline, log.changed.notified()).await.is_err() {
                break;
            }
        }
        diagnose(name, context, &log.state(), self.started.elapsed())
    }
}

impl HeartbeatLog {
    fn state(&self) -> State {
        lock(&self.state).clone()
    }

    fn record(&self, from: SocketAddr, heartbeat: Result<NodeName, Rejection>) {
        let mut state = lock(&self.state);
        match heartbeat {
            Ok(node) if state.nodes.len() < MAX_NODES => drop(state.nodes.insert(node)),
            Err(Rejection::Junk | Rejection::Replayed) | Ok(_) => return,
            Err(rejection) => {
                let is_known = |(address, known): &(IpAddr, Rejection)| {
                    *address == from.ip() && discriminant(known) == discriminant(&rejection)
                };
                if state.rejected.len() >= MAX_REJECTED_SENDERS || state.rejected.iter().any(is_known) {
                    return;
                }
                state.rejected.push((from.ip(), rejection));
            }
        }
        drop(state);
        self.changed.notify_one();
    }
}

/// Returns what is wrong with the heartbeats, and what to do about it.
fn explain(rejection: &Rejection) -> (String, &'static str) {
    const SAME_SECRET: &str = "set the same gossip `secret` on every node in the cluster, or on none";
    const SAME_STRATEGY: &str = "use the same kind of gossip on every node in the cluster";
    let (problem, fix) = match rejection {
        Rejection::Plain => ("unencrypted heartbeats, but the local configuration has a `secret`", SAME_SECRET),
        Rejection::Encrypted => ("encrypted heartbeats, but the local configuration has no `secret`", SAME_SECRET),
        Rejection::Authenticated => {
            ("heartbeats of `authenticated_gossip`, but the local configuration uses `gossip`", SAME_STRATEGY)
        }
        Rejection::Unauthenticated => {
            ("heartbeats of `gossip`, but the local configuration uses `authenticated_gossip`", SAME_STRATEGY)
        }
        Rejection::OtherKey => (
            "heartbeats that are authenticated with a different key",
            "set the same gossip `secret` on every node in the cluster, or none and the same cookie",
        ),
        Rejection::OtherVersion => ("heartbeats in an unknown version of `authenticated_gossip`", "upgrade Beamline"),
        Rejection::Skewed { node, millis, is_ahead } => {
            let direction = if *is_ahead { "ahead of" } else { "behind" };
            let problem = format!("a heartbeat of {node} whose time is {millis} ms {direction} this machine's clock");
            return (problem, "synchronise the clocks of the machines, or raise `max_clock_skew`");
        }
        _ => ("heartbeats encrypted with a different `secret`", SAME_SECRET),
    };
    (problem.to_owned(), fix)
}

fn diagnose(name: &str, context: &Context<'_>, state: &State, elapsed: Duration) -> Outcome {
    let mut outcome = Outcome::default();
    if !state.nodes.is_empty() {
        let nodes: Vec<_> = state.nodes.iter().take(super::MAX_SHOWN).map(ToString::to_string).collect();
        outcome.facts.push(format!("{name}: received heartbeats from {}", nodes.join(", ")));
    }
    let has_heartbeat = state.nodes.contains(context.target);
    let is_local = context.addresses.iter().any(|address| is_local_address(*address));
    // The target's heartbeats come from its address, or from any local address if it runs on this machine.
    let is_from_target = |from: &IpAddr| context.addresses.contains(from) || (is_local && is_local_address(*from));
    let is_about_target = |(from, rejection): &&(IpAddr, Rejection)| match rejection {
        Rejection::Skewed { node, .. } => node == context.target,
        _ => is_from_target(from),
    };
    let of_target = state.rejected.iter().filter(is_about_target);
    // Only a skewed heartbeat names its sender, so it is better evidence than an address.
    let of_target = of_target.min_by_key(|(_, rejection)| !matches!(rejection, Rejection::Skewed { .. }));
    if let Some((from, rejection)) = of_target.or(state.rejected.first()) {
        let (problem, fix) = explain(rejection);
        let finding = Finding::new("BL621", format!("{name}: received {problem}"))
            .evidence("from", from.to_string())
            .fix(fix)
            .fix("if the sender is in another cluster, use a different `port` or `multicast_addr` for this one");
        let is_unrelated = has_heartbeat || context.peer_count > 0 || of_target.is_none();
        outcome.findings.push(if is_unrelated { finding.warning() } else { finding });
    } else if !has_heartbeat && context.peer_count == 0 {
        let message = format!("{name}: no heartbeat from {} within {elapsed:.1?}", context.target);
        outcome.findings.push(
            Finding::new("BL625", message)
                .fix("check that the node is running and uses gossip with the same `port` and `multicast_addr`")
                .fix("try broadcast_only, because clouds and most container networks do not support multicast"),
        );
    }
    outcome
}
