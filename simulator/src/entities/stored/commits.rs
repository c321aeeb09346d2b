//! A run that checks the promises of docs/guide/stored-entities.md, through faults of the nodes, the network and the store.
//!
//! With a standby, only what that has received counts as stored.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use beamline::prelude::*;
use beamline::stored::{Cursor, EventError};
use beamline::{ClientError, EntitySet};
use beamline_stored::internal::Query;
use beamline_util::lock;
use tokio::time::sleep;
use tracing::info;

use super::connection::Connection;
use super::database::Database;
use super::log::{Entry, Log, LogClient, Outside, Plan};
use super::{Program, SETTLE_LIMIT, is_calm, start_world};
use crate::app::App;
use crate::chaos;
use crate::entities::{SECOND, SHARDS, disturb, restart_stopped};
use crate::ledger::Ledger;
use crate::network::Host;
use crate::trace::now;
use crate::world::World;
use crate::{Violation, random_millis};

pub(super) const IDS: u8 = 9;

/// What all machines have in common.
#[derive(Clone)]
pub(crate) struct Shared {
    database: Database,
    outside: Outside,
    history: Arc<Mutex<History>>,
}

/// What the clients have seen.
#[derive(Default)]
struct History {
    /// The requests by number. Each has its reply once there is one, which is `None` for a refusal.
    replies: Vec<Option<Option<usize>>>,
    /// The longest log that each entity has reported.
    lengths: [usize; IDS as usize],
    /// The events of each entity, and where its readers go on.
    events: [(Vec<Entry>, Cursor); IDS as usize],
}

pub(super) async fn start(node: &Node, host: Host, shared: &Shared, ledger: &Ledger) {
    let store = Connection::new(&shared.database, host).store();
    super::start_host(|| {
        let builder = node.host_with::<Log>((shared.outside.clone(), ledger.clone())).store(store.clone());
        builder.idle_timeout(random_millis(1..=2000)).max_attempts(u32::MAX).with_shards(SHARDS)
    })
    .await;
}

/// Runs one round of faults, and returns a summary.
pub(super) fn run(nodes: u16, database: Database) -> Result<String, Violation> {
    let shared = Shared { outside: Outside::new(&database), database, history: Arc::default() };
    let mut world = start_world(nodes, Program::Commits(shared.clone()))?;
    if shared.database.primary().has_standby() {
        write_without_standby(&mut world, &shared)?;
    }
    chaos::inject_faults(&mut world, |world, host| {
        disturb(world, host, &shared.database.links, |app| act(app, shared.clone()));
        shared.database.disturb_standby();
    })?;
    shared.database.heal();
    if rand::random_ratio(1, 4) {
        for is_running in [false, true] {
            for host in world.hosts() {
                world.set_running(host, is_running);
            }
        }
    }
    settle(&mut world, &shared)?;
    check_logs(&shared)?;
    world.shut_down()?;
    let requests = lock(&shared.history).replies.len();
    Ok(format!(
        "{nodes} nodes, {:.0?} simulated, {requests} requests, {} promotions",
        now(),
        shared.database.promotions()
    ))
}

/// Makes a few writes that cannot reach the standby, and lets the hosts come across them. Under load, that is rare, because every
/// host soon waits for a commit of its own.
fn write_without_standby(world: &mut World, shared: &Shared) -> Result<(), Violation> {
    let count = world.hosts().len() as u16;
    let any_host = || Host(rand::random_range(0..count));
    // A host fences a shard on its first use, and that needs the standby.
    for id in 0..IDS {
        world.spawn(any_host(), |app| read(app, shared.clone(), id));
    }
    world.run_for(SECOND)?;
    // The first requests are refused or set an alarm.
    for _ in 0..rand::random_range(0..7) {
        world.spawn(any_host(), |app| call(app, shared.clone(), shared.new_request()));
    }
    world.run_for(SECOND / 2)?;
    shared.database.cut_off_standby(Duration::from_secs(60));
    let number = shared.new_request();
    world.spawn(any_host(), |app| call(app, shared.clone(), number));
    world.run_for(random_millis(50..=500))?;
    let owner = world.app(Host(0)).and_then(|app| logs(app).owner(id_of(number)));
    if let Some(host) = world.hosts().find(|host| Some(host.node_name()) == owner && rand::random()) {
        info!("fault begins: {host} restarts");
        world.set_running(host, false);
        world.set_running(host, true);
    }
    let end = now() + random_millis(1000..=6000);
    while now() < end {
        match rand::random_range(0..4) {
            0 => world.spawn(any_host(), |app| call(app, shared.clone(), number)),
            1 => world.spawn(any_host(), |app| follow(app, shared.clone(), id_of(number))),
            _ => world.spawn(any_host(), |app| read(app, shared.clone(), id_of(number))),
        }
        world.run_for(random_millis(1..=400))?;
    }
    if rand::random() {
        shared.database.promote();
    }
    shared.database.heal();
    Ok(())
}

impl Shared {
    fn new_request(&self) -> u32 {
        let replies = &mut lock(&self.history).replies;
        replies.push(None);
        replies.len() as u32 - 1
    }

    fn stored_length(&self, id: u8) -> usize {
        self.database.row("log", id)["last_event"].as_u64().unwrap_or(0) as usize
    }

    /// Records a length that has left a node.
    fn observe(&self, app: &App, id: u8, length: usize) {
        let known = &mut lock(&self.history).lengths[usize::from(id)];
        if length > *known && length > self.stored_length(id) {
            app.ledger.fail(format!("log {id} has shown uncommitted state"));
        }
        *known = length.max(*known);
    }
}

fn logs(app: &App) -> EntitySet<LogClient> {
    app.node.entity_set().expect("the node is a host")
}

fn id_of(number: u32) -> u8 {
    (number % u32::from(IDS)) as u8
}

async fn act(app: Arc<App>, shared: Shared) {
    let _operation = app.ledger.begin(app.host, "a request");
    let id = rand::random_range(0..IDS);
    let count = lock(&shared.history).replies.len() as u32;
    match rand::random_range(0..10) {
        0 => follow(app, shared, id).await,
        1 | 2 => read(app, shared, id).await,
        3 if count > 0 => call(app, shared, rand::random_range(count.saturating_sub(20)..count)).await,
        _ => call(app, shared.clone(), shared.new_request()).await,
    }
}

async fn call(app: Arc<App>, shared: Shared, number: u32) {
    let _operation = app.ledger.begin(app.host, "a call");
    let reply = match logs(&app).get(id_of(number)).call(number).idempotency_key(number).timeout(8 * SECOND).await {
        Ok(length) => Some(length),
        Err(ClientError::Refused(_)) => None,
        Err(ClientError::Failed(_)) => return,
    };
    shared.observe(&app, id_of(number), reply.unwrap_or(0));
    if *lock(&shared.history).replies[number as usize].get_or_insert(reply) != reply {
        app.ledger.fail(format!("the key {number} has had two replies"));
    }
}

async fn read(app: Arc<App>, shared: Shared, id: u8) {
    let acknowledged = lock(&shared.history).lengths[usize::from(id)];
    let Ok(length) = logs(&app).get(id).length().await else { return };
    shared.observe(&app, id, length);
    if length < acknowledged && !app.ledger.has_wrong_clock() {
        app.ledger.fail(format!("a read of log {id} has missed an acknowledged write"));
    }
}

/// Reads events for a while, from where the last reader stopped.
async fn follow(app: Arc<App>, shared: Shared, id: u8) {
    let _operation = app.ledger.begin(app.host, "a reader");
    let mut events = logs(&app).events(id, lock(&shared.history).events[usize::from(id)].1);
    let mut end = std::pin::pin!(sleep(2 * SECOND));
    loop {
        let event = tokio::select! {
            () = &mut end => return,
            event = events.next() => match event {
                Some(Ok(event)) => event,
                None | Some(Err(EventError::Unavailable(_))) => return,
                Some(Err(gap)) => return app.ledger.fail(format!("the events of log {id} have a gap: {gap}")),
            },
        };
        shared.observe(&app, id, event.number() as usize);
        let (entries, cursor) = &mut lock(&shared.history).events[usize::from(id)];
        if event.number() as usize > entries.len() {
            entries.push(event.decode().expect("an entry"));
            *cursor = event.cursor();
        }
    }
}

/// Waits until every request has its reply, every task has run, and every event was read.
fn settle(world: &mut World, shared: &Shared) -> Result<(), Violation> {
    let deadline = now() + SETTLE_LIMIT;
    while now() < deadline {
        world.run_for(SECOND / 2)?;
        restart_stopped(world);
        if !is_calm(world) {
            continue;
        }
        let history = lock(&shared.history);
        let open: Vec<u32> =
            (0..).zip(&history.replies).filter(|(_, reply)| reply.is_none()).map(|(number, _)| number).collect();
        let unread: Vec<u8> =
            (0..IDS).filter(|id| history.events[usize::from(*id)].0.len() < shared.stored_length(*id)).collect();
        drop(history);
        let has_tasks =
            (0..IDS).any(|id| !shared.database.query("log", Query::Tasks { id: id.to_string().into() })[0].is_null());
        if open.is_empty() && unread.is_empty() && !has_tasks {
            return Ok(());
        }
        for number in open {
            world.spawn(Host(0), |app| call(app, shared.clone(), number));
        }
        for id in unread.into_iter().filter(|_| !has_tasks) {
            world.spawn(Host(0), |app| follow(app, shared.clone(), id));
        }
    }
    Err("requests, alarms or messages are still waiting".to_owned())
}

fn check_logs(shared: &Shared) -> Result<(), Violation> {
    let history = lock(&shared.history);
    let mut places = BTreeMap::new();
    for (id, (entries, _)) in (0..).zip(&history.events) {
        if shared.database.row("log", id)["state"].as_str().unwrap_or("[]")
            != serde_json::to_string(entries).expect("JSON")
        {
            return Err(format!("the state of log {id} differs from its events"));
        }
        let mut last_sent = BTreeMap::new();
        for (place, entry) in (1..).zip(entries) {
            if places.insert(*entry, place).is_some() {
                return Err(format!("{entry:?} has taken effect twice"));
            }
            match *entry {
                Entry::RangEarly(_) => return Err(format!("{entry:?} came before its time")),
                Entry::Received { number, from }
                    if last_sent.insert(from, history.replies[number as usize])
                        > Some(history.replies[number as usize]) =>
                {
                    return Err(format!("{entry:?} was overtaken"));
                }
                _ => {}
            }
        }
    }
    for (number, reply) in (0..).zip(&history.replies) {
        if places.remove(&Entry::Called(number)) != reply.flatten() {
            return Err(format!("the log differs from the reply to request {number}"));
        }
        let effect = match Plan::of(number) {
            Plan::Refuse => continue,
            Plan::Alarm => Entry::Rang(number),
            Plan::Send => Entry::Received { number, from: id_of(number) },
            Plan::SendUnwanted => Entry::Returned(number),
        };
        places.remove(&effect).ok_or(format!("{effect:?} is missing"))?;
    }
    places.pop_first().map_or(Ok(()), |(entry, _)| Err(format!("{entry:?} comes from a request that failed")))
}
