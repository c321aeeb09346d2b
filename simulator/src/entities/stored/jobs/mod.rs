//! A run that checks the promises of docs/guide/jobs.md, through faults of the nodes, the network and the store.

mod drills;
mod employer;
mod trainee;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use beamline::prelude::*;
use beamline::stored::Statement;
use beamline_stored::internal::Time;
use beamline_util::lock;
use tokio::time::sleep;

use self::employer::{Employer, EmployerClient, Ending, Entry, Machine, NAMES, PERIOD_MS, Trail};
use self::trainee::{Outside, Trainee};
use super::connection::Connection;
use super::database::Database;
use super::server::Server;
use super::{Program, SETTLE_LIMIT, is_calm, start_world};
use crate::app::App;
use crate::entities::{SECOND, SHARDS, disturb, restart_stopped};
use crate::ledger::Ledger;
use crate::network::Host;
use crate::trace::now;
use crate::world::World;
use crate::{Violation, chaos, random_millis};

const IDS: u8 = 9;

/// What all machines have in common.
#[derive(Clone)]
pub(crate) struct Shared {
    database: Database,
    trails: Arc<Mutex<BTreeMap<u32, Trail>>>,
    history: Arc<Mutex<History>>,
    outside: Arc<Mutex<Outside>>,
}

#[derive(Default)]
struct History {
    orders: u32,
    acknowledged: BTreeSet<u32>,
    statements: u32,
    commits: BTreeMap<u32, Commit>,
    has_series: bool,
}

/// The commit of a transaction with one message.
struct Commit {
    /// The number of the first statement that ran after it.
    next_statement: u32,
    server: Server,
    write: usize,
}

pub(super) async fn start(node: &Node, host: Host, shared: &Shared, ledger: &Ledger) {
    let connection = Connection::new(&shared.database, host);
    let store = connection.store();
    super::start_host(|| {
        let machine = Machine { shared: shared.clone(), ledger: ledger.clone(), running: 0.into() };
        let builder = node.host_with::<Employer>(machine).store(store.clone());
        builder.idle_timeout(random_millis(1..=2000)).max_attempts(u32::MAX).with_shards(SHARDS)
    })
    .await;
    super::start_host(|| {
        let builder = node.host_with::<Trainee>((connection.clone(), Arc::clone(&shared.outside)));
        builder.store(store.clone()).with_shards(SHARDS)
    })
    .await;
}

/// Runs one round of faults and then the drills, and returns a summary.
pub(super) fn run(nodes: u16, database: Database) -> Result<String, Violation> {
    let shared = Shared { database, trails: Arc::default(), history: Arc::default(), outside: Arc::default() };
    let mut world = start_world(nodes, Program::Jobs(shared.clone()))?;
    chaos::inject_faults(&mut world, |world, host| {
        disturb(world, host, &shared.database.links, |app| act(app, shared.clone()));
        shared.database.disturb_standby();
    })?;
    shared.database.heal();
    settle(&mut world, &shared)?;
    if shared.database.primary().has_standby() {
        order_without_standby(&mut world, &shared)?;
    }
    for id in 0..IDS {
        let Employer { entries, ticks } = shared.database.state("employer", id);
        check_jobs(&shared, id, &entries)?;
        check_messages(&shared, id, &entries)?;
        check_series(&shared, &ticks)?;
    }
    let drill = drills::run(&mut world, &shared)?;
    world.shut_down()?;
    let trails = lock(&shared.trails);
    let starts: u32 = trails.values().map(|trail| trail.starts).sum();
    Ok(format!("{nodes} nodes, {:.0?} simulated, {} jobs with {starts} starts, then {drill}", now(), trails.len()))
}

/// Orders jobs while the standby is cut off. Random faults rarely leave a host able to start a job during such an outage.
fn order_without_standby(world: &mut World, shared: &Shared) -> Result<(), Violation> {
    let outage = 6 * SECOND;
    shared.database.cut_off_standby(outage);
    for _ in 0..IDS {
        world.spawn(Host(0), |app| order(app, shared.clone()));
    }
    world.run_for(outage)?;
    settle(world, shared)
}

fn id_of(number: u32) -> u8 {
    (number % u32::from(IDS)) as u8
}

fn next(counter: &mut u32) -> u32 {
    *counter += 1;
    *counter
}

async fn act(app: Arc<App>, shared: Shared) {
    let _operation = app.ledger.begin(app.host, "a request");
    let employers = app.node.entity_set::<EmployerClient>().expect("the node is a host");
    match rand::random_range(0..10) {
        0 if employers.get(0).begin_series().idempotency_key("series").await.is_ok() => {
            lock(&shared.history).has_series = true
        }
        0 | 1 => {
            let number = lock(&shared.history).orders.saturating_sub(rand::random_range(0..10));
            let _ = employers.get(id_of(number)).cancel(number % NAMES).await;
        }
        2..5 => transact(&shared).await,
        _ => order(Arc::clone(&app), shared).await,
    }
}

async fn order(app: Arc<App>, shared: Shared) {
    let _operation = app.ledger.begin(app.host, "an order");
    let employers = app.node.entity_set::<EmployerClient>().expect("the node is a host");
    let number = next(&mut lock(&shared.history).orders);
    if employers.get(id_of(number)).order(number).idempotency_key(number).timeout(8 * SECOND).await.is_ok() {
        lock(&shared.history).acknowledged.insert(number);
    }
}

async fn transact(shared: &Shared) {
    let number = next(&mut lock(&shared.history).statements);
    let sent = Time(now().as_millis() as i64);
    let statement = Statement::to::<Employer>(id_of(number)).receive(number).expect("a small message");
    sleep(if rand::random() { random_millis(0..=20_000) } else { Duration::ZERO }).await;
    let server = shared.database.primary();
    server.memory.send(statement.parameter(), number.into(), sent, SHARDS).expect("a valid message");
    let mut history = lock(&shared.history);
    let commit = Commit { next_statement: history.statements + 1, write: server.ship(), server };
    history.commits.insert(number, commit);
}

fn settle(world: &mut World, shared: &Shared) -> Result<(), Violation> {
    let deadline = now() + SETTLE_LIMIT;
    let mut calm_checks = 0;
    while now() < deadline {
        world.run_for(SECOND / 2)?;
        restart_stopped(world);
        let server = shared.database.primary();
        let mut tasks = server.durable().tasks().into_iter().chain(server.memory.tasks());
        // A host can still start a job that has its result, which the checks must see.
        calm_checks = if is_calm(world) && tasks.all(|task| task.sender_kind.is_empty()) { calm_checks + 1 } else { 0 };
        if calm_checks == 4 {
            return Ok(());
        }
    }
    Err("jobs or messages are still waiting".to_owned())
}

fn check_jobs(shared: &Shared, id: u8, entries: &[Entry]) -> Result<(), Violation> {
    let mut missing = lock(&shared.history).acknowledged.clone();
    let trails = lock(&shared.trails);
    // The jobs without a result by name, each with whether it was cancelled.
    let mut open = BTreeMap::new();
    for entry in entries {
        match *entry {
            Entry::Started(number) if open.insert(number % NAMES, (number, false)).is_some() => {
                return Err(format!("job {number} has started under a name in use"));
            }
            Entry::Skipped(number) if !open.contains_key(&(number % NAMES)) => {
                return Err(format!("job {number} was skipped, although its name was free"));
            }
            Entry::Skipped(number) => drop(missing.remove(&number)),
            Entry::Cancelled { name } => drop(open.entry(name).and_modify(|(_, is_cancelled)| *is_cancelled = true)),
            Entry::Ended(number, ending) => {
                let job = open.remove(&(number % NAMES)).filter(|(other, _)| *other == number);
                let (_, is_cancelled) = job.ok_or(format!("job {number} has two results"))?;
                if !is_true(ending, trails.get(&number).unwrap_or(&Trail::default()), is_cancelled) {
                    return Err(format!("job {number} has the false result {ending:?}"));
                }
                missing.remove(&number);
            }
            Entry::Started(_) | Entry::Received(_) => {}
        }
    }
    missing.extend(open.values().map(|(number, _)| number));
    missing
        .iter()
        .find(|number| id_of(**number) == id)
        .map_or(Ok(()), |number| Err(format!("job {number} has no result")))
}

fn is_true(ending: Ending, trail: &Trail, is_cancelled: bool) -> bool {
    match ending {
        Ending::Value { start } => trail.successes.contains(&start),
        Ending::Refused { is_uncertain } => trail.has_refused && (is_uncertain || trail.starts == 1),
        Ending::Cancelled { is_uncertain } => is_cancelled && (is_uncertain || trail.starts == 0),
        Ending::Failed => trail.starts > 0,
    }
}

fn check_messages(shared: &Shared, id: u8, entries: &[Entry]) -> Result<(), Violation> {
    let history = lock(&shared.history);
    let durable = history.commits.iter().filter(|(_, commit)| commit.server.is_replicated(commit.write));
    let mut waiting = BTreeMap::from_iter(durable.filter(|(number, _)| id_of(**number) == id));
    for entry in entries {
        let Entry::Received(number) = entry else { continue };
        waiting.remove(number).ok_or(format!("message {number} has arrived twice, or without its commit"))?;
        if waiting.values().any(|commit| commit.next_statement <= *number) {
            return Err(format!("message {number} has overtaken one that was committed before it"));
        }
    }
    waiting.pop_first().map_or(Ok(()), |(number, _)| Err(format!("message {number} is missing")))
}

fn check_series(shared: &Shared, ticks: &[SystemTime]) -> Result<(), Violation> {
    let period_of = |time: &SystemTime| {
        time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis() / u128::from(PERIOD_MS)
    };
    if !ticks.is_sorted_by(|one, next| period_of(one) < period_of(next)) {
        return Err("the series has run twice in a period".to_owned());
    }
    match shared.database.primary().durable().tasks().iter().find(|task| task.name == "series") {
        None if lock(&shared.history).has_series => Err("the series has ended".to_owned()),
        Some(run) if run.attempts == 0 && run.due.is_none_or(|due| due.0.unsigned_abs() % PERIOD_MS != 0) => {
            Err("the series has drifted".to_owned())
        }
        _ => Ok(()),
    }
}
