//! Measures a large cluster: starting all nodes together, idling, and losing and regaining one node.

use std::fmt::Write;
use std::time::Duration;

use beamline_node::{Limits, Visibility};

use crate::app::{AppConfig, Discovery, GlobalMode};
use crate::network::Host;
use crate::world::World;
use crate::{Violation, check};

/// The number of peers that each node of a sparse cluster dials. As many dial it.
const NEIGHBOURS: u16 = 8;

const TICK_TIME: Duration = Duration::from_secs(60);
const PATIENCE: Duration = Duration::from_secs(600);

/// How long traffic is still counted after a step, to include the audit of `global`.
const AFTERMATH: Duration = Duration::from_secs(5);

/// The way in which the nodes are connected.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Shape {
    /// A full mesh with `global`, in which each node registers a name
    Mesh,
    /// A full mesh without `global`
    PlainMesh,
    /// Each node has 16 peers, without `global`
    Sparse,
}

/// Runs the measurements and returns a report. `heap` returns the number of allocated bytes.
pub fn run(shape: Shape, nodes: u16, heap: fn() -> usize) -> Result<String, Violation> {
    let dialed = if shape == Shape::Sparse { NEIGHBOURS.min(nodes - 1) } else { nodes - 1 };
    let peers = (2 * usize::from(dialed)).min(usize::from(nodes - 1));
    let config = |host: u16| AppConfig {
        has_service: false,
        entities: None,
        operations: None,
        rollouts: None,
        stored: None,
        global: if shape == Shape::Mesh { GlobalMode::Beamline } else { GlobalMode::Off },
        visibility: Visibility::Visible,
        discovery: Discovery::List((host + 1..nodes).chain(0..host).take(dialed.into()).map(Host).collect()),
        tick_time: TICK_TIME,
        limits: Limits::default(),
    };
    let converged = |world: &World| {
        if let Some(app) = world.apps()?.into_iter().find(|app| app.node.list().len() != peers) {
            return Err(format!("{} is not connected to all of its {peers} peers", app.host));
        }
        world.ledger.all_finished()?;
        if shape == Shape::Mesh { check::names(world) } else { Ok(()) }
    };
    let victim = Host(nodes / 2);
    let noticed = |world: &World| {
        let mut apps = world.hosts().filter_map(|host| world.app(host));
        match apps.find(|app| app.node.is_connected(&victim.node_name())) {
            Some(app) => Err(format!("{} still lists {victim}", app.host)),
            None => Ok(()),
        }
    };

    let heap_before = heap();
    let mut world = World::start((0..nodes).map(config).collect());
    let mut report = format!("{nodes} nodes; messages, traffic and memory are per node");
    let mut measure = |label: &str, step: &dyn Fn(&mut World) -> Result<Duration, Violation>| {
        let before = world.network.traffic();
        let seconds = step(&mut world)?.as_secs_f64();
        world.run_for(AFTERMATH)?;
        // Counting also frees the network's records of closed connections.
        let connections = world.network.open_connections();
        let (after, nodes) = (world.network.traffic(), u64::from(nodes));
        let (messages, sent) = ((after.messages - before.messages) / nodes, (after.bytes - before.bytes) / nodes);
        let (sent, memory) = (sent >> 10, ((heap() - heap_before) as u64 / nodes) >> 10);
        let figures = format!("{messages:8} messages {sent:7} KiB sent {memory:6} KiB heap");
        write!(report, "\n{label:8} {seconds:6.1} s {figures} ({connections} connections)").map_err(|e| e.to_string())
    };
    measure("start", &|world| world.run_until(PATIENCE, converged))?;
    measure("idle", &|world| world.run_for(TICK_TIME - AFTERMATH).map(|()| TICK_TIME))?;
    measure("crash", &|world| {
        world.set_running(victim, false);
        world.run_until(PATIENCE, noticed)
    })?;
    measure("rejoin", &|world| {
        world.set_running(victim, true);
        world.run_until(PATIENCE, converged)
    })?;
    world.shut_down().map(|()| report)
}
