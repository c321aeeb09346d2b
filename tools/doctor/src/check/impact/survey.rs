//! Runs `survey.erl` on a BEAM node and decodes its reply. The node's `erl_eval` interprets it, so no module is added.

use std::time::Duration;

use beamline_node::{CallError, Node, NodeName};
use beamline_scripts::{Script, erlang};
use beamline_term::Atom;
use serde::Deserialize;

/// The parts of a node that react to a new node.
#[derive(Debug, Deserialize)]
pub(super) struct Survey {
    /// The rings that monitor nodes.
    pub(super) rings: Vec<Ring>,
    /// The Horde supervisors with `members: :auto` and a quorum.
    pub(super) quorums: Vec<Atom>,
    pub(super) unchecked: Vec<Unchecked>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Library {
    Libring,
    Cachex,
    Horde,
}

/// A hash ring that adds nodes when they connect.
#[derive(Debug, Deserialize)]
pub(super) struct Ring {
    pub(super) library: Library,
    pub(super) name: Atom,
    pub(super) node_type: NodeType,
    /// Whether the ring starts with all connected nodes, whatever its node type.
    pub(super) starts_with_connected: bool,
    pub(super) filter: Filter,
    /// The names that pass the filter, each with the pattern that includes it, or an empty one.
    pub(super) admitted: Vec<(String, String)>,
}

/// The kind of node that a ring monitors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum NodeType {
    All,
    Visible,
    Hidden,
}

/// The list of patterns that decides which names a ring admits.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Filter {
    Default,
    Excludes,
    Includes,
}

/// A ring, a supervisor or a whole library whose options are unknown.
#[derive(Debug, Deserialize)]
pub(super) struct Unchecked {
    pub(super) library: Library,
    pub(super) name: Option<Atom>,
    pub(super) reason: Obstacle,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Obstacle {
    Busy,
    TooLarge,
    TooMany,
    CustomStrategy,
    Unrecognised,
}

/// The outcome of running the script.
pub(super) enum Reply {
    Done(Survey),
    /// The script reached its time or memory limit.
    Stopped,
    /// The node has no Erlang interpreter, like a Rust node.
    NotBeam,
}

/// Tests `names` against the rings of `peer`. The script stops after half of `timeout`, or when `guest` disconnects.
pub(super) async fn run(guest: &Node, peer: &NodeName, names: &[&str], timeout: Duration) -> Result<Reply, CallError> {
    let script = match Script::parse(guest, peer, &erlang::survey(timeout / 2), timeout / 4).await {
        Err(CallError::Raised { reason, .. }) if reason.is_atom("undef") => return Ok(Reply::NotBeam),
        parsed => parsed?,
    };
    // Names are sent as strings, so that they cost the node no atoms.
    let names = beamline_term::serde::to_term(&names).map_err(CallError::Arguments)?;
    let variables = vec![("Names", names), ("Tool", guest.name().to_atom().into())];
    let survey: Option<Survey> = script.evaluate(guest, variables).timeout(timeout).await?.value();
    Ok(survey.map_or(Reply::Stopped, Reply::Done))
}
