//! A run with random faults. Each round has activity and faults, time to heal, and the checks.

use std::hash::Hasher;
use std::time::Duration;

use beamline_node::{Limits, Visibility};
use rand::seq::SliceRandom;
use tokio::sync::watch;
use tracing::info;

use crate::app::{AppConfig, Discovery, GlobalMode};
use crate::fault::Faults;
use crate::network::Host;
use crate::trace::now;
use crate::workload::{self, Phase};
use crate::world::World;
use crate::{Violation, broken_link, check, presence, random_millis, service, slow_start};

pub(crate) const TICK_TIME: Duration = Duration::from_secs(4);

/// How long names and groups may differ after the last fault or change of connections.
const REPAIR_LIMIT: Duration = Duration::from_secs(10);

/// How long anything else may take: reconnecting, finishing pending operations, and freeing tasks.
pub(crate) const PATIENCE: Duration = Duration::from_secs(90);

/// How long the cluster must stay consistent. Half-open connections time out within this time.
const STABLE_TIME: Duration = Duration::from_secs(6);

/// How much more memory an idle connection may keep after the faults, in buffers and in `global`'s loss history.
const GROWTH_PER_CONNECTION: usize = 1 << 20;

/// The numbers of nodes in a run. Those that are `None` are chosen at random.
#[derive(Clone, Copy)]
pub struct Population {
    /// The visible nodes.
    pub visible: Option<u16>,
    /// How many of the visible nodes follow OTP's `global`.
    pub otp: Option<u16>,
    /// Whether to add two or three rust-only nodes and one or two hidden nodes.
    pub mixed: bool,
}

/// Runs rounds until `duration` has passed, and returns a summary. `heap` returns the number of allocated bytes.
pub fn run(population: Population, duration: Duration, heap: fn() -> usize) -> Result<String, Violation> {
    let visible = population.visible.unwrap_or(rand::random_range(3..=7));
    let otp = population.otp.unwrap_or(if rand::random_ratio(1, 3) { 0 } else { rand::random_range(1..visible) });
    let otp = otp.min(visible);
    let mut configs = random_configs(visible, otp);
    let mut kinds = format!("{otp} like OTP");
    if population.mixed {
        let rust_only = rand::random_range(2..=3);
        let hidden = rand::random_range(1..=2);
        add_invisible_nodes(&mut configs, rust_only, hidden);
        kinds = format!("{kinds}, {rust_only} rust-only, {hidden} hidden");
    }
    let nodes = configs.len();
    let mut world = World::start(configs);
    if rand::random() {
        slow_start::run(&mut world)?;
    }
    world.run_until(PATIENCE, |world| check::full_mesh(world).and(check::names(world)))?;
    world.run_for(STABLE_TIME)?;
    let idle_tasks = world.task_counts();
    let heap_limit = heap() + nodes * (nodes - 1) * GROWTH_PER_CONNECTION;
    let mut slowest = Duration::ZERO;
    loop {
        let phase = watch::Sender::new(Phase::Faults);
        inject_faults(&mut world, |world, host| {
            world.spawn(host, |app| workload::act(app, phase.subscribe()));
            world.spawn(host, service::act);
        })?;
        phase.send_replace(Phase::Healing);
        slowest = slowest.max(heal(&mut world)?);
        world.run_until(REPAIR_LIMIT, presence::check)?;
        drop(phase);
        world.run_until(PATIENCE, |world| world.ledger.all_finished().and(check::no_leftovers(world, &idle_tasks)))?;
        world.run_until(Duration::from_secs(1), |world| check::names(world).and(check::groups(world)))?;
        world.run_until(Duration::from_secs(1), presence::check)?;
        check::locks(&mut world)?;
        check::broadcasts(&mut world)?;
        service::check(&mut world)?;
        if otp == 0 && !population.mixed && visible >= 3 && rand::random() {
            broken_link::run(&mut world, TICK_TIME)?;
            heal(&mut world)?;
        }
        world.ledger.forget_exited();
        if heap() > heap_limit {
            return Err(format!("the idle nodes use {} bytes, and the limit is {heap_limit}", heap()));
        }
        if now() >= duration {
            break;
        }
    }
    let traffic = world.network.traffic();
    world.shut_down()?;
    Ok(format!(
        "{nodes} nodes ({kinds}), {:.0?} simulated, healed in {:.1} s, {} messages, digest {:016x}",
        now(),
        slowest.as_secs_f64(),
        traffic.messages,
        traffic.digest.finish()
    ))
}

pub(crate) fn random_configs(nodes: u16, otp: u16) -> Vec<AppConfig> {
    let mut modes: Vec<_> = (0..nodes).map(|n| if n < otp { GlobalMode::Otp } else { GlobalMode::Beamline }).collect();
    modes.shuffle(&mut rand::rng());
    let discovery = if rand::random() { Discovery::Gossip } else { Discovery::List((0..nodes).map(Host).collect()) };
    let mut limits = Limits::default();
    // A small send queue makes senders wait.
    limits.queue_bytes = 1 << rand::random_range(12..=20);
    info!("nodes: {modes:?}, discovery: {discovery:?}, send queue: {} bytes", limits.queue_bytes);
    let config = |global| AppConfig {
        global,
        visibility: Visibility::Visible,
        discovery: discovery.clone(),
        tick_time: TICK_TIME,
        limits: limits.clone(),
        // A cluster of only OTP peers tests the model of OTP's `global`, not Beamline.
        has_service: otp < nodes,
        entities: None,
        operations: None,
        rollouts: None,
        stored: None,
    };
    modes.into_iter().map(config).collect()
}

/// Adds rust-only and hidden nodes. Without gossip, no visible node discovers them, and a rust-only node discovers one
/// visible node and must find the others itself.
fn add_invisible_nodes(configs: &mut Vec<AppConfig>, rust_only: u16, hidden: u16) {
    let visible = configs.len() as u16;
    let mut for_rust_only = vec![Host(rand::random_range(0..visible))];
    // Only a BEAM node can introduce rust-only nodes to each other.
    if configs.iter().all(|config| config.global != GlobalMode::Otp) {
        for_rust_only.extend((visible..visible + rust_only).map(Host));
    }
    let everyone = (0..visible + rust_only + hidden).map(Host).collect();
    for (visibility, count, hosts) in
        [(Visibility::RustOnly, rust_only, for_rust_only), (Visibility::Hidden, hidden, everyone)]
    {
        let discovery = match configs[0].discovery {
            Discovery::Gossip => Discovery::Gossip,
            _ => Discovery::List(hosts),
        };
        let config = AppConfig { global: GlobalMode::Beamline, visibility, discovery, ..configs[0].clone() };
        configs.extend(std::iter::repeat_n(config, count.into()));
    }
}

/// Runs random faults for some time, and calls `act` for random machines in between.
pub(crate) fn inject_faults(world: &mut World, mut act: impl FnMut(&mut World, Host)) -> Result<(), Violation> {
    let (mut faults, end) = (Faults::default(), now() + random_millis(2_000..=20_000));
    // Activity reconnects nodes and changes names, which can hide damage, so some rounds have little of it.
    let steps_per_action = if rand::random_ratio(1, 4) { 30 } else { 3 };
    let (steps_per_fault, steps_per_aftershock) = (rand::random_range(50..400), rand::random_range(4..40));
    while now() < end {
        let step_started = now();
        if rand::random_ratio(1, steps_per_action) {
            let host = Host(rand::random_range(0..world.hosts().len() as u16));
            act(world, host);
        }
        world.run_for(random_millis(1..=20))?;
        faults.expire(world, now());
        // The protocols are most vulnerable while they recover from the previous fault.
        let is_recovering = world.ledger.last_connection_change() + Duration::from_millis(20) >= step_started;
        if rand::random_ratio(1, if is_recovering { steps_per_aftershock } else { steps_per_fault }) {
            faults.inject_random(world, TICK_TIME);
        }
    }
    faults.expire(world, Duration::MAX);
    // One last fault hits the cluster while it merges.
    world.run_for(random_millis(1..=600))?;
    faults.inject_random(world, TICK_TIME);
    world.run_for(if rand::random() { random_millis(1..=100) } else { random_millis(3_000..=6_000) })?;
    faults.expire(world, Duration::MAX);
    info!("all faults have ended");
    Ok(())
}

/// Waits until the cluster is consistent and stays so. Returns how long it took to become consistent.
fn heal(world: &mut World) -> Result<Duration, Violation> {
    let started = now();
    let mut last_failure = started;
    while now() < last_failure + STABLE_TIME {
        world.run_for(Duration::from_millis(250))?;
        let mesh = check::full_mesh(world);
        // A registration that is in progress makes the tables differ for a moment.
        let agree = |world: &World| check::names(world).and(check::groups(world));
        let tables = world.run_until(Duration::from_millis(200), agree);
        let is_overdue = mesh.is_ok() && now() > started.max(world.ledger.last_connection_change()) + REPAIR_LIMIT;
        if let Err(violation) = mesh.and(tables) {
            if is_overdue || now() > started + PATIENCE {
                return Err(format!("{violation}, {:?} after the last fault", now() - started));
            }
            last_failure = now();
        }
    }
    Ok(last_failure - started)
}
