//! A run in which stored entities get more calls than they can serve, during the usual faults and then without any.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use beamline::prelude::*;
use beamline::{Context, FailureKind, Ran};
use beamline_stored::internal::Query;
use beamline_util::lock;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::connection::Connection;
use super::database::Database;
use super::{Program, SETTLE_LIMIT, is_calm, start_world};
use crate::app::App;
use crate::chaos;
use crate::entities::{SECOND, SHARDS, disturb, restart_stopped};
use crate::network::Host;
use crate::trace::now;
use crate::world::World;
use crate::{Violation, random_millis};

const IDS: u8 = 3;

/// A call takes 100 ms on average, so a flood is about three times the capacity, for 5 s.
const FLOOD_SIZE: usize = 150;
const FLOOD_CAPACITY: usize = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
enum Entry {
    Called(u32),
    Rang(u32),
    Received(u32),
}

#[derive(Default, Deserialize, Serialize)]
struct Till(Vec<Entry>);

#[beamline::entity(kind = "till", id = u8, stored)]
impl Till {
    #[pipelined]
    pub async fn call(&mut self, cx: &mut Context<Self>, number: u32) {
        sleep(random_millis(50..=150)).await;
        self.0.push(Entry::Called(number));
        let next = (*cx.id() + 1) % IDS;
        cx.alarm(number, SECOND / 2).ring(number);
        cx.send::<Till>(next).receive(number);
    }

    #[alarm]
    async fn ring(&mut self, number: u32) {
        self.0.push(Entry::Rang(number));
    }

    pub async fn receive(&mut self, number: u32) {
        self.0.push(Entry::Received(number));
    }
}

/// What all machines have in common.
#[derive(Clone)]
pub(crate) struct Shared {
    database: Database,
    /// What the caller of each request has learned. It stays `None` if the caller has died.
    outcomes: Arc<Mutex<Vec<Option<Outcome>>>>,
}

type Outcome = Result<(), (FailureKind, Ran)>;

pub(super) async fn start(node: &Node, host: Host, shared: &Shared) {
    let store = Connection::new(&shared.database, host).store();
    super::start_host(|| node.host::<Till>().store(store.clone()).max_attempts(u32::MAX).with_shards(SHARDS)).await;
}

/// Runs one round of faults, and returns a summary.
pub(super) fn run(nodes: u16, database: Database) -> Result<String, Violation> {
    let shared = Shared { database, outcomes: Arc::default() };
    let mut world = start_world(nodes, Program::Overload(shared.clone()))?;
    let mut next_flood = now();
    chaos::inject_faults(&mut world, |world, host| {
        let is_due = now() >= next_flood;
        if is_due {
            next_flood = now() + random_millis(1000..=6000);
        }
        let shared = shared.clone();
        let links = &shared.database.links.clone();
        disturb(world, host, links, move |app| async move {
            if is_due {
                flood(app, shared).await;
            }
        });
    })?;
    shared.database.heal();
    settle(&mut world, &shared)?;
    let replies = flood_without_faults(&mut world, &shared)?;
    settle(&mut world, &shared)?;
    check_books(&shared)?;
    world.shut_down()?;
    let outcomes = lock(&shared.outcomes);
    let rejected = outcomes.iter().filter(|outcome| matches!(outcome, Some(Err((FailureKind::Overloaded, _))))).count();
    let requests = outcomes.len();
    Ok(format!(
        "{nodes} nodes, {:.0?} simulated, {requests} requests, {rejected} rejected, {replies} replies in the last flood",
        now()
    ))
}

/// Returns the number of replies. The shards may still be moving, so this tries a few times.
fn flood_without_faults(world: &mut World, shared: &Shared) -> Result<usize, Violation> {
    let deadline = now() + SETTLE_LIMIT;
    loop {
        let first = lock(&shared.outcomes).len();
        world.spawn(Host(0), |app| flood(app, shared.clone()));
        world.run_for(8 * SECOND)?;
        let outcomes = lock(&shared.outcomes)[first..].to_vec();
        let replies = outcomes.iter().filter(|outcome| matches!(outcome, Some(Ok(())))).count();
        if replies >= FLOOD_CAPACITY * 3 / 4 {
            return Ok(replies);
        }
        if now() > deadline {
            return Err(format!("an overloaded entity has only answered {replies} calls"));
        }
        world.run_for(30 * SECOND)?;
        settle(world, shared)?;
    }
}

async fn flood(app: Arc<App>, shared: Shared) {
    let _operation = app.ledger.begin(app.host, "a flood");
    let tills = app.node.entity_set::<TillClient>().expect("the node is a host");
    let till = tills.get(rand::random_range(0..IDS));
    let mut calls = JoinSet::new();
    for _ in 0..FLOOD_SIZE {
        let outcomes = Arc::clone(&shared.outcomes);
        let number = lock(&outcomes).len();
        lock(&outcomes).push(None);
        let call = till.call(number as u32).timeout(SECOND);
        let call = if rand::random() { call.idempotency_key(number) } else { call };
        calls.spawn(async move {
            let outcome = call.await.map_err(|error| (error.failure_kind(), error.did_run()));
            lock(&outcomes)[number] = Some(outcome);
        });
        sleep(random_millis(15..=50)).await;
    }
    calls.join_all().await;
}

/// Waits until no client waits, and every alarm and message has run.
fn settle(world: &mut World, shared: &Shared) -> Result<(), Violation> {
    let deadline = now() + SETTLE_LIMIT;
    let has_tasks = |id: u8| !shared.database.query("till", Query::Tasks { id: id.to_string().into() })[0].is_null();
    while now() < deadline {
        world.run_for(2 * SECOND)?;
        restart_stopped(world);
        if is_calm(world) && !(0..IDS).any(has_tasks) {
            return Ok(());
        }
    }
    Err("requests, alarms or messages are still waiting".to_owned())
}

fn check_books(shared: &Shared) -> Result<(), Violation> {
    let mut counts = BTreeMap::<Entry, u32>::new();
    for entry in (0..IDS).flat_map(|id| shared.database.state::<Till>("till", id).0) {
        *counts.entry(entry).or_default() += 1;
    }
    for (number, outcome) in (0..).zip(lock(&shared.outcomes).iter()) {
        let entries = [Entry::Called(number), Entry::Rang(number), Entry::Received(number)];
        let found = entries.map(|entry| counts.get(&entry).copied().unwrap_or(0));
        let is_right = match outcome {
            Some(Ok(())) => found == [1; 3],
            Some(Err((_, Ran::No))) => found == [0; 3],
            Some(Err(_)) | None => found == [1; 3] || found == [0; 3],
        };
        if !is_right {
            return Err(format!("request {number} has ended with {outcome:?}, but {entries:?} occur {found:?} times"));
        }
    }
    Ok(())
}
