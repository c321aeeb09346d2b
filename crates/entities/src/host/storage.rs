//! What the layer of stored entities asks a node's hosts, and what it reports to them.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use beamline_node::Node;
use beamline_node::internal::hosting;

use super::exports::find;
use crate::protocol::{Shard, Token, hash};
use crate::{SCOPE, lock};

#[derive(Default)]
struct WaitsForStore(AtomicBool);

/// Makes the stored kinds of a node wait for a database that is not up yet, instead of failing to start.
pub fn wait_for_store(node: &Node) {
    hosting::extension::<WaitsForStore>(node).0.store(true, Relaxed);
}

/// Returns whether [`wait_for_store`] was called.
pub fn waits_for_store(node: &Node) -> bool {
    hosting::extension::<WaitsForStore>(node).0.load(Relaxed)
}

/// Returns the shards of a kind that run on this node.
pub fn running_shards(node: &Node, kind: &str) -> Vec<Shard> {
    find(node, kind).map(|host| lock(&host.audience).announcement.running().collect()).unwrap_or_default()
}

/// Returns those shards in order, each with its token.
pub fn running_tokens(node: &Node, kind: &str) -> Vec<(Shard, u64)> {
    let Some(host) = find(node, kind) else { return Vec::new() };
    let own = &lock(&host.audience).announcement;
    own.running().map(|shard| (shard, own.holdings[&shard].token.map_or(0, Token::get))).collect()
}

/// Returns whether this node's lease for a kind is still valid.
pub fn has_lease(node: &Node, kind: &str) -> bool {
    find(node, kind).is_some_and(|host| host.table.has_lease())
}

/// Returns how long ago this node took a shard under this token, if its last host had died instead of releasing it.
pub fn taken_from_dead_host(node: &Node, kind: &str, shard: Shard, token: u64) -> Option<Duration> {
    let host = find(node, kind)?;
    let (taken_under, taken_at) = *lock(&host.abandoned).get(&shard)?;
    (taken_under.get() == token).then(|| host.clock.now().saturating_sub(taken_at))
}

/// Returns how long ago this node last took a shard from a host that had died.
pub fn abandoned_since(node: &Node, kind: &str, shard: Shard) -> Option<Duration> {
    let host = find(node, kind)?;
    let (_, taken_at) = *lock(&host.abandoned).get(&shard)?;
    Some(host.clock.now().saturating_sub(taken_at))
}

/// Reports why a kind cannot commit, or that it can again. Until then, its host is not ready.
pub fn set_commit_trouble(node: &Node, kind: &str, error: Option<String>) {
    if let Some(host) = find(node, kind) {
        lock(&host.trouble).commit = error;
        host.changed.notify_one();
    }
}

/// Replaces the [requirement](super::require) of a running host.
pub fn change_requirement(node: &Node, kind: &str, requirement: &str) {
    if let Some(host) = find(node, kind) {
        host.input(|member| member.set_requirement(hash(requirement)));
    }
}

/// Returns the kinds that any connected node hosts.
pub fn hosted_kinds(node: &Node) -> Vec<String> {
    let mut kinds = Vec::new();
    for group in node.pg(SCOPE).map(|pg| pg.groups()).unwrap_or_default() {
        kinds.extend(group.as_atom().map(|kind| kind.as_str().to_owned()));
    }
    kinds
}
