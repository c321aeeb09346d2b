//! Checks that the cluster is fully connected, by asking each node for its peers.
//!
//! The queries come from a guest, which is hidden and so does not affect the result. A node that this machine cannot
//! reach is queried through the target node, if the target forwards calls as BEAM nodes do.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use beamline_node::internal::HiddenMembers;
use beamline_node::{CallError, ErrorChain, Node, NodeName, StartError};
use beamline_term::{Atom, Term, atom};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::{Context, Outcome, name, tick_time};
use crate::Finding;

const MAX_QUERIED_NODES: usize = 100;

const MAX_SHOWN_PAIRS: usize = 8;

/// The delay before querying again, so that a cluster that is still forming is not reported as broken.
const RETRY_DELAY: Duration = Duration::from_millis(400);

/// The connected peers of each node.
type PeerLists = BTreeMap<NodeName, BTreeSet<NodeName>>;

pub(crate) async fn run(context: &mut Context<'_>) -> Outcome {
    let mut outcome = check_connections(context).await;
    // These hosts concern the whole workload, so only one node's report lists them.
    if context.options.together.first() == Some(context.target) {
        for host in &context.options.hosts_without_nodes {
            outcome.findings.push(no_node_finding(host));
        }
    }
    outcome
}

async fn check_connections(context: &mut Context<'_>) -> Outcome {
    if !context.supports_calls {
        return Outcome::default()
            .fact("not checked: like C and Java nodes, this node does not support function calls");
    }
    let guest = match context.connect().await {
        Ok(Some(guest)) => guest,
        Ok(None) => return Outcome::empty(),
        Err(StartError::Guest(error)) => {
            let message =
                format!("the first connection to the node succeeded, but the second failed: {}", error.cause());
            return Finding::new(error.cause().code(), message).into();
        }
        Err(error) => return Finding::new("BL602", ErrorChain(&error).to_string()).into(),
    };
    let step_timeout = context.options.step_timeout();
    if !context.target.is_long()
        && let Ok(true) = guest.call(context.target, ("net_kernel", "longnames"), ()).timeout(step_timeout).await
    {
        return name::host_without_dot(context.target).into();
    }
    let started = Instant::now();
    let mut rounds = 0;
    loop {
        rounds += 1;
        let (peer_lists, unreachable) = match query_cluster(&guest, context.target, step_timeout).await {
            Ok(replies) => replies,
            Err(error) => {
                let message = format!("cannot list the node's peers: {}", ErrorChain(&error));
                return Finding::new("BL602", message).fix("check that the node allows calls to erlang:nodes/0").into();
            }
        };
        let (disconnected_pairs, missing) =
            (disconnected_pairs(&peer_lists), missing(&guest, context, &peer_lists, step_timeout).await);
        if !(disconnected_pairs.is_empty() && missing.is_empty()) && rounds < 3 && started.elapsed() < step_timeout {
            sleep(RETRY_DELAY).await;
            continue;
        }
        let mut outcome = Outcome::default();
        let queried = peer_lists.len();
        let visible = peer_lists.get(context.target).map_or(0, BTreeSet::len);
        context.peer_count = match visible {
            0 => timeout(step_timeout / 2, count_hidden_members(&guest, context.target)).await.unwrap_or(0),
            _ => visible,
        };
        outcome.facts.push(match context.peer_count {
            0 => "not connected to any other node".to_owned(),
            hidden if visible == 0 => format!("connected peers: {hidden}, all hidden"),
            others => format!("connected peers: {others}, nodes queried: {queried} of {}", others + 1),
        });
        outcome.facts.extend(unreachable.iter().map(|(member, reason)| format!("cannot query {member}: {reason}")));
        if !disconnected_pairs.is_empty() {
            outcome.findings.push(partial_mesh(&disconnected_pairs));
        }
        let (missing, mixed): (Vec<_>, Vec<_>) =
            missing.into_iter().partition(|other| other.is_long() == context.target.is_long());
        if let Some(other) = mixed.first() {
            let pair = format!("{} is not connected to {other}", context.target);
            outcome.findings.push(name::mixed(context.target, other).evidence("apart", pair));
        }
        if !missing.is_empty() {
            outcome.findings.push(missing_peers_finding(context.target, &missing));
        }
        let members = peer_lists.into_keys().chain(missing).collect();
        outcome.findings.extend(tick_time::compare(&guest, members, step_timeout / 4).await);
        return outcome;
    }
}

/// Queries the target, then each of its peers. Also returns the peers that did not reply, with the reason.
async fn query_cluster(
    guest: &Node,
    target: &NodeName,
    step_timeout: Duration,
) -> Result<(PeerLists, Vec<(NodeName, String)>), CallError> {
    let peers = names(guest.call(target, ("erlang", "nodes"), ()).timeout(step_timeout).await?);
    let mut queries = JoinSet::new();
    for member in peers.iter().take(MAX_QUERIED_NODES).cloned() {
        let (guest, target) = (guest.clone(), target.clone());
        queries.spawn(async move {
            let reply = query_peers(&guest, &target, &member, step_timeout).await;
            (member, reply)
        });
    }
    let mut peer_lists = PeerLists::from([(target.clone(), peers)]);
    let mut unreachable = Vec::new();
    while let Some(Ok((member, reply))) = queries.join_next().await {
        match reply {
            Ok(peers) => drop(peer_lists.insert(member, peers)),
            Err(error) => unreachable.push((member, error)),
        }
    }
    unreachable.sort();
    Ok((peer_lists, unreachable))
}

async fn query_peers(
    guest: &Node,
    target: &NodeName,
    member: &NodeName,
    step_timeout: Duration,
) -> Result<BTreeSet<NodeName>, String> {
    let direct_error = match guest.call(member, ("erlang", "nodes"), ()).timeout(step_timeout / 2).await {
        Ok(reply) => return Ok(names(reply)),
        Err(error) => error,
    };
    let arguments = (member.to_atom(), atom("erlang"), atom("nodes"), Term::nil());
    match guest.call(target, ("erpc", "call"), arguments).timeout(step_timeout / 2).kill_on_drop().await {
        Ok(reply) => Ok(names(reply)),
        Err(_) => Err(match direct_error {
            CallError::Connect(error) => format!("{} ({})", error.cause(), error.cause().code()),
            other => ErrorChain(&other).to_string(),
        }),
    }
}

/// Counts the members that `nodes()` omits because the target or the member is rust-only.
async fn count_hidden_members(guest: &Node, target: &NodeName) -> usize {
    let reply = guest.call(target, ("erlang", "nodes"), (atom("hidden"),)).await;
    let hidden = Vec::from_iter(reply.map(names).unwrap_or_default());
    HiddenMembers::default().select(guest, target, &hidden).await.len()
}

fn names(reply: Vec<Atom>) -> BTreeSet<NodeName> {
    reply.iter().filter_map(|name| NodeName::from_atom(name).ok()).collect()
}

/// Returns the pairs of queried nodes where the first does not list the second.
fn disconnected_pairs(peer_lists: &PeerLists) -> Vec<(&NodeName, &NodeName)> {
    let pairs = peer_lists.iter().flat_map(|(one, peers)| {
        peer_lists.keys().filter(move |other| *other != one && !peers.contains(*other)).map(move |other| (one, other))
    });
    pairs.collect()
}

/// Returns the expected peers that the target is not connected to, even as hidden nodes.
async fn missing(guest: &Node, context: &Context<'_>, peer_lists: &PeerLists, step_timeout: Duration) -> Vec<NodeName> {
    let peers = peer_lists.get(context.target);
    let others = context.options.together.iter().filter(|other| *other != context.target);
    let mut missing: Vec<NodeName> =
        others.filter(|other| peers.is_none_or(|peers| !peers.contains(*other))).cloned().collect();
    if !missing.is_empty() {
        let all = guest.call(context.target, ("erlang", "nodes"), (atom("connected"),)).timeout(step_timeout / 2).await;
        let all = all.map(names).unwrap_or_default();
        missing.retain(|other| !all.contains(other));
    }
    missing
}

fn no_node_finding(host: &str) -> Finding {
    Finding::new("BL608", format!("no node was found in {host}"))
        .fix("look for the cause with `kubectl describe pod` and `kubectl logs`")
        .fix("if the pod is still starting, retry with --wait 60s")
}

fn missing_peers_finding(node: &NodeName, missing: &[NodeName]) -> Finding {
    let mut finding = Finding::new("BL603", "this node is not connected to the other nodes you listed");
    for other in missing.iter().take(MAX_SHOWN_PAIRS) {
        finding = finding.evidence("apart", format!("{node} is not connected to {other}"));
    }
    finding
        .fix("check that both nodes use the same discovery settings: beamline cluster status NODE")
        .fix(format!("on the machine that runs {node}: beamline doctor {}", missing[0]))
}

fn partial_mesh(disconnected_pairs: &[(&NodeName, &NodeName)]) -> Finding {
    let message = "some nodes in the cluster are not connected to each other";
    let mut finding = Finding::new("BL603", message);
    for (one, other) in disconnected_pairs.iter().take(MAX_SHOWN_PAIRS) {
        finding = finding.evidence("apart", format!("{one} is not connected to {other}"));
    }
    if disconnected_pairs.len() > MAX_SHOWN_PAIRS {
        finding = finding.evidence("apart", format!("and {} more pairs", disconnected_pairs.len() - MAX_SHOWN_PAIRS));
    }
    let (one, other) = disconnected_pairs[0];
    finding
        .fix(format!("on the machine that runs {one}: beamline doctor {other}"))
        .fix("check dist_auto_connect, and search the logs for `prevent overlapping partitions`")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer_lists(list: &[(&str, &[&str])]) -> PeerLists {
        let name = |text: &&str| text.parse::<NodeName>().unwrap();
        list.iter().map(|(one, peers)| (name(one), peers.iter().map(name).collect())).collect()
    }

    #[test]
    fn finds_disconnected_pairs() {
        let full_mesh = peer_lists(&[("a@h", &["b@h", "c@h"]), ("b@h", &["a@h", "c@h"])]);
        assert!(disconnected_pairs(&full_mesh).is_empty(), "c was not queried, so it must be ignored");
        let partial_mesh = peer_lists(&[("a@h", &["b@h", "c@h"]), ("b@h", &["a@h"]), ("c@h", &["a@h", "b@h"])]);
        let disconnected_pairs = disconnected_pairs(&partial_mesh);
        assert_eq!(disconnected_pairs.len(), 1);
        assert_eq!((disconnected_pairs[0].0.as_str(), disconnected_pairs[0].1.as_str()), ("b@h", "c@h"));
    }
}
