//! A run of ordinary operations that overlap: drains, joins, pauses, resets, slow links, slow discovery and outages of the
//! store. The entities are slow, and call each other.
//!
//! It checks that an acknowledged change survives, unless its host has crashed or its loss was reported. In a *mild* run,
//! every interruption is shorter than the guide allows, and there is always a host left. Nothing may be lost in it.

mod diary;
mod nemesis;
pub(crate) mod scripts;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_entities::{Entities, Leases, Sharding};
use beamline_node::Node;
use beamline_util::lock;

use self::diary::{Diary, Entry};
use self::nemesis::Nemesis;
use super::losses::Losses;
use super::store::{Store, StoreClient};
use super::{IDS, SECOND, SHARDS};
use crate::app::{App, Discovery};
use crate::chaos::{self, PATIENCE};
use crate::network::Host;
use crate::trace::now;
use crate::world::World;
use crate::{Violation, check, random_millis};

const KINDS: [&str; 2] = ["free", "leased"];
const TICK_TIME: Duration = Duration::from_secs(20);

/// An entity's kind and id.
type Key = (&'static str, u8);

/// What all machines have in common.
#[derive(Clone, Default)]
pub(crate) struct Shared {
    store: Store,
    records: Arc<Mutex<Records>>,
}

#[derive(Default)]
struct Records {
    /// The numbers of the acknowledged changes, and when they were sent.
    acknowledged: BTreeMap<Key, Vec<(u64, Duration)>>,
    /// When a host last crashed that may have had the entity.
    crashes: BTreeMap<Key, Duration>,
    final_states: BTreeMap<Key, BTreeSet<u64>>,
}

pub(crate) async fn start(node: &Node, host: Host, shared: &Shared) {
    for kind in KINDS {
        let weak = node.weak();
        let for_entities = shared.clone();
        let start =
            move |_: u8, context| std::future::ready(Diary::start(&context, weak.clone(), for_entities.clone()));
        let leases = (kind == "leased").then(|| Leases::new(StoreClient(shared.store.clone(), host)));
        let builder = node.entities(kind, start).shards(SHARDS).leases(leases).hand_over(|diary| diary.numbers);
        builder.idle_timeout(Duration::MAX).start().await.expect("the kind's name is free");
    }
}

/// Runs the operations, and returns a summary.
pub fn run(nodes: Option<u16>, is_mild: bool) -> Result<String, Violation> {
    let losses = Losses::default();
    let _recorder = metrics::set_default_local_recorder(&losses);
    let shared = Shared::default();
    let nodes = nodes.unwrap_or(rand::random_range(3..=5));
    // With gossip, a node cannot know that it has peers still to reach.
    let mut world = start_world(&shared, nodes, is_mild)?;

    let mut nemesis = Nemesis::new(&shared, is_mild);
    let end = now() + random_millis(10_000..=25_000);
    while now() < end || nemesis.is_active() {
        nemesis.step(&mut world, now() < end);
        let shared = shared.clone();
        world.spawn(Host(rand::random_range(0..nodes)), |app| async move { diary::write(&app.node, &shared, 2).await });
        world.run_for(random_millis(1..=200))?;
    }
    shared.store.heal();
    world.run_until(PATIENCE, is_ready)?;
    world.run_for(8 * SECOND)?;
    read_all(&mut world, &shared)?;
    // A host reports a copy that has lost a conflict once it has stopped.
    world.run_for(6 * SECOND)?;
    let summary = compare(&lock(&shared.records), &losses, is_mild)?;
    world.shut_down()?;
    Ok(format!("{nodes} nodes, {:.0?} simulated, {summary}", now()))
}

fn start_world(shared: &Shared, nodes: u16, needs_list: bool) -> Result<World, Violation> {
    let mut configs = chaos::random_configs(nodes, 0);
    for config in &mut configs {
        config.has_service = false;
        config.operations = Some(shared.clone());
        config.tick_time = TICK_TIME;
        if needs_list {
            config.discovery = Discovery::List((0..nodes).map(Host).collect());
        }
    }
    let mut world = World::start(configs);
    world.run_until(PATIENCE, is_ready)?;
    Ok(world)
}

fn read_all(world: &mut World, shared: &Shared) -> Result<(), Violation> {
    for key in keys() {
        world.spawn(Host(0), |app| read(app, key, shared.clone()));
    }
    let has_read_all = || lock(&shared.records).final_states.len() == keys().count();
    world
        .run_until(PATIENCE, |_| if has_read_all() { Ok(()) } else { Err("some entities do not answer".to_owned()) })?;
    Ok(())
}

fn keys() -> impl Iterator<Item = Key> {
    KINDS.into_iter().flat_map(|kind| (0..IDS).map(move |id| (kind, id)))
}

fn client(node: &Node, kind: &'static str) -> Option<Entities<Entry>> {
    node.entity_client(kind).ok()
}

fn is_host_ready(app: &App) -> bool {
    !app.node.is_draining() && KINDS.iter().all(|kind| client(&app.node, kind).is_some_and(|client| client.is_ready()))
}

fn is_ready(world: &World) -> Result<(), Violation> {
    check::full_mesh(world)?;
    match world.apps()?.into_iter().find(|app| !is_host_ready(app)) {
        Some(app) => Err(format!("{} is not ready", app.host)),
        None => Ok(()),
    }
}

async fn read(app: Arc<App>, key: Key, shared: Shared) {
    let entity = client(&app.node, key.0).expect("the node runs").get(key.1);
    loop {
        if let Ok(numbers) = entity.call_server::<Vec<u64>>((0, 0, 0)).await {
            lock(&shared.records).final_states.insert(key, numbers.into_iter().collect());
            return;
        }
        tokio::time::sleep(SECOND).await;
    }
}

fn compare(records: &Records, losses: &Losses, is_mild: bool) -> Result<String, Violation> {
    let mut damaged = 0;
    for kind in KINDS {
        let mut ids = Vec::new();
        for (key, changes) in records.acknowledged.iter().filter(|(key, _)| key.0 == kind) {
            let mut promised = changes.iter().filter(|(_, sent)| Some(sent) > records.crashes.get(key));
            if promised.any(|(number, _)| !records.final_states[key].contains(number)) {
                ids.push(key.1);
            }
        }
        let reported = losses.of(kind);
        if ids.len() as u64 > if is_mild { 0 } else { reported } {
            return Err(format!(
                "the entities {ids:?} of the kind {kind} lost changes, and {reported} losses were reported"
            ));
        }
        damaged += ids.len();
    }
    let changes: usize = records.acknowledged.values().map(Vec::len).sum();
    Ok(format!("{changes} changes, {damaged} entities with a reported loss"))
}
