//! A short run in which hosts are evicted, most of them while they are alive and serve their own clients.
//!
//! The lease has its default length, so only the stamps and the evictor's wait keep the history linearizable.

mod clients;
mod history;
pub(crate) mod lists;
mod nemesis;
pub(crate) mod regressions;
mod tally;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use beamline::prelude::*;
use beamline_stored::internal::Query;
use beamline_util::lock;
use tracing::info;

use self::clients::{Numbers, operate, tallies};
use self::history::{History, check_effects};
use self::nemesis::Nemesis;
use self::tally::{Blocked, Entry, Tally, Witness};
use super::connection::Connection;
use super::database::Database;
use super::{Program, SETTLE_LIMIT, is_calm};
use crate::app::AppConfig;
use crate::chaos::{self, PATIENCE};
use crate::entities::{SECOND, restart_stopped};
use crate::ledger::Ledger;
use crate::network::Host;
use crate::trace::now;
use crate::world::{ClockRate, Clocks, World};
use crate::{Violation, check, random_millis};

const IDS: u8 = 4;
const SHARDS: u16 = 4;

/// The fastest clock that the leases allow next to an exact one.
const FASTEST: ClockRate = ClockRate(1100);

/// No machine may be further behind than the evictor's wait has to spare with such clocks, which is 10 ms.
const IDLE_STEP: Duration = Duration::from_millis(8);

const DEFAULT_TICK_TIME: Duration = Duration::from_secs(60);

/// How long the clients are busiest after an eviction. The successor starts within this time.
const TAKEOVER_TIME: Duration = Duration::from_millis(1000);

/// What all machines have in common.
#[derive(Clone)]
pub(crate) struct Shared {
    database: Database,
    /// The hosts that keep their whole lease.
    exempt: BTreeSet<Host>,
    histories: Arc<[Mutex<History>; IDS as usize]>,
    numbers: Arc<Mutex<Numbers>>,
    blocked: Blocked,
}

impl Shared {
    fn new(database: Database, exempt: BTreeSet<Host>) -> Shared {
        Shared { database, exempt, histories: Arc::default(), numbers: Arc::default(), blocked: Blocked::default() }
    }

    fn history(&self, id: u8) -> MutexGuard<'_, History> {
        lock(&self.histories[usize::from(id)])
    }
}

pub(super) async fn start(node: &Node, host: Host, shared: &Shared, ledger: &Ledger) {
    shared.database.lease_watch.forget(host);
    let connection = Connection::new(&shared.database, host);
    let store = connection.store_with_default_lease();
    super::start_host(|| {
        let witness = Witness {
            database: shared.database.clone(),
            connection: connection.clone(),
            ledger: ledger.clone(),
            blocked: shared.blocked.clone(),
        };
        let mut builder = node.host_with::<Tally>(witness).store(store.clone());
        if shared.exempt.contains(&host) {
            builder = builder.whole_lease();
        }
        builder.with_shards(SHARDS)
    })
    .await;
}

/// Runs a few faults, and returns a summary.
pub(super) fn run(nodes: u16, database: Database) -> Result<String, Violation> {
    let mut exempt = BTreeSet::new();
    let mut rates = BTreeMap::new();
    let is_mixed = rand::random_ratio(1, 6);
    for host in (0..nodes).map(Host) {
        exempt.extend((is_mixed && rand::random()).then_some(host));
        let between = ClockRate(rand::random_range(ClockRate::EXACT.0..=FASTEST.0));
        rates.insert(host, [ClockRate::EXACT, FASTEST, between][rand::random_range(0..3)]);
    }
    info!("clocks: {rates:?}, whole leases: {exempt:?}");
    let shared = Shared::new(database, exempt);
    let tick_time = if rand::random() { DEFAULT_TICK_TIME } else { chaos::TICK_TIME };
    let mut world = start_world(chaos::random_configs(nodes, 0), &shared, tick_time, rates)?;
    let wrong = inject_faults(&mut world, &shared)?;
    shared.database.heal();
    finish(world, &shared)?;
    let operations: usize = (0..IDS).map(|id| shared.history(id).operations()).sum();
    let evictions = shared.database.lease_watch.evictions().len();
    Ok(format!(
        "{nodes} nodes, {:.0?} simulated, {operations} operations, {} promotions, {evictions} evictions, {wrong} wrong",
        now(),
        shared.database.promotions()
    ))
}

/// Starts the nodes, and waits until all are ready.
fn start_world(
    configs: Vec<AppConfig>,
    shared: &Shared,
    tick_time: Duration,
    rates: BTreeMap<Host, ClockRate>,
) -> Result<World, Violation> {
    let stored = Some(Program::Evictions(shared.clone()));
    let with_store = |config| AppConfig { has_service: false, stored: stored.clone(), tick_time, ..config };
    let configs = configs.into_iter().map(with_store).collect();
    let mut world = World::start_with_clocks(configs, Clocks { rates, idle_step: IDLE_STEP });
    world.run_until(PATIENCE, |world| check::full_mesh(world).and(are_ready(world)))?;
    Ok(world)
}

fn are_ready(world: &World) -> Result<(), Violation> {
    match world.apps()?.iter().find(|app| !tallies(app).is_ready()) {
        Some(app) => Err(format!("{} is not ready", app.host)),
        None => Ok(()),
    }
}

fn any_host(world: &World) -> Host {
    Host(rand::random_range(0..world.hosts().len() as u16))
}

/// Runs the clients and the faults, and returns how many living hosts were evicted.
fn inject_faults(world: &mut World, shared: &Shared) -> Result<usize, Violation> {
    let mut nemesis = Nemesis::new(&shared.database);
    let mut next_fault = now() + random_millis(300..=800);
    let last_fault = next_fault + random_millis(0..=2500);
    let mut busy_until = next_fault;
    let mut victim = None;
    let mut seen = 0;
    let mut wrong = 0;
    // A write tells a victim that it has lost its shard, so its clients often only read.
    let victim_writes = if rand::random() { 0.0 } else { 0.1 };
    while now() < last_fault.max(busy_until) || next_fault <= last_fault || !nemesis.is_done() {
        if now() >= next_fault && next_fault <= last_fault {
            nemesis.strike(world);
            next_fault += random_millis(100..=3000);
        }
        nemesis.advance(world);
        for eviction in shared.database.lease_watch.evictions().into_iter().skip(seen) {
            seen += 1;
            wrong += usize::from(eviction.is_latest_entry && world.app(eviction.victim).is_some());
            nemesis.react(eviction, now() < last_fault + 3 * SECOND);
            busy_until = now() + TAKEOVER_TIME;
            victim = Some(eviction.victim);
        }
        restart_stopped(world);
        let is_busy = now() < busy_until;
        let host = victim.filter(|_| is_busy && rand::random_ratio(1, 3)).unwrap_or_else(|| any_host(world));
        let writes = if Some(host) == victim { victim_writes } else { 0.35 };
        world.spawn(host, |app| operate(app, shared.clone(), rand::random_range(0..IDS), writes));
        world.run_for(random_millis(1..=if is_busy { 16 } else { 60 }))?;
    }
    Ok(wrong)
}

/// Waits until every entity takes a write and every task has run, and checks the whole history.
fn finish(mut world: World, shared: &Shared) -> Result<(), Violation> {
    let deadline = now() + SETTLE_LIMIT;
    let written = Arc::new(Mutex::new(BTreeSet::new()));
    while let Err(violation) = is_finished(&world, shared, &written) {
        if now() > deadline {
            return Err(violation);
        }
        restart_stopped(&mut world);
        for id in (0..IDS).filter(|id| is_calm(&world) && !lock(&written).contains(id)) {
            let shared = shared.clone();
            let written = Arc::clone(&written);
            world.spawn(any_host(&world), |app| async move {
                let _operation = app.ledger.begin(app.host, "the last write");
                match clients::write(&app, &shared, id, SECOND).await {
                    Ok(has_reply) => lock(&written).extend(has_reply.then_some(id)),
                    Err(violation) => app.ledger.fail(violation),
                }
            });
        }
        world.run_for(SECOND / 10)?;
    }
    world.shut_down()?;
    check_history(shared)
}

fn is_finished(world: &World, shared: &Shared, written: &Mutex<BTreeSet<u8>>) -> Result<(), Violation> {
    for id in 0..IDS {
        if !lock(written).contains(&id) {
            return Err(format!("tally {id} takes no write"));
        }
        if let Some(task) = shared.database.query("tally", Query::Tasks { id: id.to_string().into() }).get(0) {
            return Err(format!("a task does not run: {task}"));
        }
    }
    if is_calm(world) { Ok(()) } else { Err("a request or a drain does not end".to_owned()) }
}

fn check_history(shared: &Shared) -> Result<(), Violation> {
    let evictions = shared.database.lease_watch.evictions();
    if let Some(eviction) = evictions.iter().find(|eviction| shared.exempt.contains(&eviction.victim)) {
        return Err(format!("{} was evicted, although it keeps its whole lease", eviction.victim));
    }
    let mut all = Vec::new();
    for id in 0..IDS {
        let entries = stored_entries(&shared.database, id)?;
        shared.history(id).check(&entries).map_err(|violation| format!("in tally {id}, {violation}"))?;
        all.extend(entries);
    }
    check_effects(&all)
}

fn stored_entries(database: &Database, id: u8) -> Result<Vec<Entry>, Violation> {
    let mut entries = Vec::new();
    loop {
        let page = database.query("tally", Query::Events { id: id.to_string().into(), after: entries.len() as u64 });
        let Some(rows) = page.as_array().filter(|rows| !rows.is_empty()) else { break };
        for row in rows {
            entries.push(serde_json::from_str(row["event"].as_str().expect("an event")).expect("an entry"));
        }
    }
    if database.state::<Tally>("tally", id).view.length != entries.len() {
        return Err(format!("the state of tally {id} differs from its events"));
    }
    Ok(entries)
}
