//! The runs in which a second server accepts writes: an old primary that has come back, or a copy of the database.
//!
//! A host that cannot know better does use an old primary, and what it acknowledges there is lost. All else must be on the primary.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline::EntitySet;
use beamline::prelude::*;
use beamline_util::lock;
use tracing::info;

use super::connection::Connection;
use super::database::{Database, Route};
use super::register::{Receipt, Register, RegisterClient};
use super::{Program, SETTLE_LIMIT, is_calm, start_world};
use crate::app::App;
use crate::chaos::{self, PATIENCE, TICK_TIME};
use crate::entities::{LEASE_TIME, SECOND, SHARDS, disturb, drain, restart_stopped};
use crate::network::{Conditions, Host};
use crate::trace::now;
use crate::world::World;
use crate::{Violation, check, random_millis};

const IDS: u8 = 9;

/// How long a timeline can take to reach all hosts over a healthy network. A host announces it when it next renews its lease.
const NEWS_TIME: Duration = Duration::from_secs(2);

/// How long a host on a copy can take to find that out: the other entries in its record must expire first.
const VERDICT_TIME: Duration = Duration::from_secs(10);

/// What all machines have in common.
#[derive(Clone)]
pub(crate) struct Shared {
    database: Database,
    history: Arc<Mutex<History>>,
}

#[derive(Default)]
struct History {
    requests: u32,
    /// The acknowledged numbers that were on the primary.
    kept: Vec<u32>,
    /// How many were not, and had an excuse.
    lost: u32,
    excuse: Excuse,
}

/// Which hosts may acknowledge a write on the second server.
#[derive(Clone, Copy, Default)]
enum Excuse {
    #[default]
    None,
    /// Those that have not connected to the new primary. Faults can keep the news from them.
    NotConnected,
    /// The same, in a cluster that has been whole since this time.
    NotTold { since: Duration },
    /// The same, but only until this time, because a peer has acknowledged a write on the new primary.
    ToldBy(Duration),
}

pub(super) async fn start(node: &Node, host: Host, shared: &Shared) {
    let connection = Connection::new(&shared.database, host);
    super::start_host(|| {
        let builder = node.host_with::<Register>(connection.clone()).store(connection.store());
        builder.idle_timeout(random_millis(1..=5000)).with_shards(SHARDS)
    })
    .await;
}

/// Promotes the standby and brings the old primary back, during other faults or after them. Returns a summary.
pub(super) fn run_with_old_primary(nodes: u16, database: Database) -> Result<String, Violation> {
    let shared = Shared { database, history: Arc::default() };
    let database = &shared.database;
    let mut world = start_world(nodes, Program::SecondServer(shared.clone()))?;
    for host in world.hosts() {
        let routes = [Route::Primary, Route::Either, Route::SecondFirst, Route::Second];
        database.set_route(host, routes[rand::random_range(0..routes.len())]);
    }
    if rand::random() {
        chaos::inject_faults(&mut world, |world, host| {
            disturb(world, host, &database.links, |app| add_one(app, shared.clone()));
            match database.promotions() {
                0 if rand::random_ratio(1, 30) => database.promote(),
                0 if rand::random_ratio(1, 20) => database.cut_off_standby(random_millis(10..=2000)),
                1 if !database.has_second() && rand::random() => shared.revive_old_primary(),
                _ => {}
            }
        })?;
        database.heal();
        wait_until_whole(&mut world)?;
    }
    if database.promotions() == 0 {
        send_for(&mut world, &shared, SECOND)?;
        database.promote();
        if rand::random_ratio(1, 4) {
            send_for(&mut world, &shared, random_millis(1..=300))?;
        }
    }
    if !database.has_second() {
        shared.revive_old_primary();
    }
    lock(&shared.history).excuse = Excuse::NotTold { since: now() };
    send_for(&mut world, &shared, 3 * LEASE_TIME)?;
    // If no member has reached the new primary, only fencing can help.
    if !matches!(lock(&shared.history).excuse, Excuse::ToldBy(_)) {
        database.stop_second();
    }
    for host in world.hosts() {
        database.set_route(host, Route::Either);
    }
    finish(world, &shared)
}

/// Restarts one host on a copy, and then disturbs the cluster.
pub(super) fn run_with_copy(originals: u16, database: Database) -> Result<String, Violation> {
    let shared = Shared { database, history: Arc::default() };
    let database = &shared.database;
    let mut world = start_world(originals + 1, Program::SecondServer(shared.clone()))?;
    let stray = Host(rand::random_range(0..=originals));
    send_for(&mut world, &shared, SECOND)?;
    database.start_copy();
    send_for(&mut world, &shared, random_millis(0..=1000))?;
    let original_is_down = |duration: Duration| {
        info!("fault begins: the original is down for {duration:?}");
        for host in (0..=originals).map(Host).filter(|host| *host != stray) {
            database.links.cut_off(host, duration);
        }
    };
    if rand::random() {
        // Afterwards, the others may also have to wait for the lease that the restarted host had there.
        original_is_down(2 * LEASE_TIME + SECOND);
        send_for(&mut world, &shared, LEASE_TIME)?;
    }
    database.set_route(stray, Route::Second);
    restart(&mut world, stray);
    send_for(&mut world, &shared, 2 * LEASE_TIME + VERDICT_TIME)?;
    for _ in 0..2 {
        let host = Host(rand::random_range(0..=originals));
        let duration = random_millis(10..=5000);
        match rand::random_range(0..6) {
            0 => original_is_down(duration),
            1 => {
                info!("fault begins: {host} cannot reach the store for {duration:?}");
                database.links.cut_off(host, duration);
            }
            2 => {
                info!("fault begins: {host} drains");
                world.spawn(host, drain);
            }
            3 => {
                original_is_down(2 * LEASE_TIME);
                send_for(&mut world, &shared, LEASE_TIME)?;
                restart(&mut world, host);
            }
            4 => isolate(&mut world, &shared, stray)?,
            _ => restart(&mut world, host),
        }
        send_for(&mut world, &shared, VERDICT_TIME)?;
    }
    database.set_route(stray, Route::Primary);
    restart(&mut world, stray);
    finish(world, &shared)
}

/// Cuts a host off for longer than its connections last.
fn isolate(world: &mut World, shared: &Shared, host: Host) -> Result<(), Violation> {
    info!("fault begins: {host} is cut off");
    let blocked =
        world.hosts().filter(|other| *other != host).flat_map(|other| [(host, other), (other, host)]).collect();
    world.network.set_conditions(Conditions { blocked, ..Conditions::default() });
    send_for(world, shared, 3 * TICK_TIME)?;
    world.network.set_conditions(Conditions::default());
    wait_until_whole(world)
}

fn restart(world: &mut World, host: Host) {
    info!("fault begins: {host} restarts");
    world.set_running(host, false);
    world.set_running(host, true);
}

/// Waits until all nodes have been connected for longer than a half-open connection lasts.
fn wait_until_whole(world: &mut World) -> Result<(), Violation> {
    let started = now();
    let mut last_failure = started;
    while now() < last_failure + TICK_TIME + SECOND {
        world.run_for(SECOND / 4)?;
        restart_stopped(world);
        if check::full_mesh(world).is_err() || world.apps()?.iter().any(|app| app.node.is_draining()) {
            last_failure = now();
        }
        if now() > started + PATIENCE {
            return Err("the cluster does not become whole".to_owned());
        }
    }
    Ok(())
}

fn send_for(world: &mut World, shared: &Shared, duration: Duration) -> Result<(), Violation> {
    let end = now() + duration;
    while now() < end {
        restart_stopped(world);
        let host = Host(rand::random_range(0..world.hosts().len() as u16));
        world.spawn(host, |app| add_one(app, shared.clone()));
        world.run_for(random_millis(1..=300))?;
    }
    Ok(())
}

/// Waits until every node is ready and can write to every entity on the primary, and checks that nothing was lost there.
fn finish(mut world: World, shared: &Shared) -> Result<String, Violation> {
    let deadline = now() + SETTLE_LIMIT;
    while !has_recovered(&mut world, shared)? {
        if now() > deadline {
            return Err("the hosts do not recover on the primary".to_owned());
        }
    }
    world.shut_down()?;
    let history = lock(&shared.history);
    if let Some(number) = history.kept.iter().find(|number| !shared.is_on_primary(**number)) {
        return Err(format!("request {number} has vanished from the primary"));
    }
    let History { requests, lost, .. } = *history;
    Ok(format!("{:.0?} simulated, {requests} requests, {lost} lost by hosts that could not know", now()))
}

fn has_recovered(world: &mut World, shared: &Shared) -> Result<bool, Violation> {
    world.run_for(SECOND / 2)?;
    restart_stopped(world);
    if !is_calm(world) || !world.apps()?.iter().all(|app| registers(app).is_ready()) {
        return Ok(false);
    }
    let expected = lock(&shared.history).kept.len() + world.hosts().len() * usize::from(IDS);
    for host in world.hosts() {
        // Consecutive numbers go to different entities.
        for _ in 0..IDS {
            let number = shared.next_number();
            world.spawn(host, |app| add(app, shared.clone(), number));
        }
    }
    world.run_for(SECOND / 10)?;
    world.run_until(PATIENCE, |world| world.ledger.all_finished())?;
    Ok(lock(&shared.history).kept.len() == expected)
}

fn registers(app: &App) -> EntitySet<RegisterClient> {
    app.node.entity_set().expect("the node is a host")
}

fn id_of(number: u32) -> u8 {
    (number % u32::from(IDS)) as u8
}

async fn add_one(app: Arc<App>, shared: Shared) {
    let number = shared.next_number();
    add(app, shared, number).await;
}

async fn add(app: Arc<App>, shared: Shared, number: u32) {
    let _operation = app.ledger.begin(app.host, "a call");
    let Ok(receipt) = registers(&app).get(id_of(number)).add(number).await else { return };
    if let Err(violation) = shared.record(number, &receipt) {
        app.ledger.fail(violation);
    }
}

impl Shared {
    fn next_number(&self) -> u32 {
        let mut history = lock(&self.history);
        history.requests += 1;
        history.requests
    }

    fn revive_old_primary(&self) {
        self.database.revive_old_primary();
        lock(&self.history).excuse = Excuse::NotConnected;
    }

    fn is_on_primary(&self, number: u32) -> bool {
        self.database.state::<Register>("register", id_of(number)).0.contains(&number)
    }

    /// Checks an acknowledgement.
    fn record(&self, number: u32, receipt: &Receipt) -> Result<(), Violation> {
        let mut history = lock(&self.history);
        let has_connected = receipt.timeline == self.database.primary().timeline.number;
        if self.is_on_primary(number) {
            history.kept.push(number);
            if matches!(history.excuse, Excuse::NotTold { since } if has_connected && receipt.time > since) {
                history.excuse = Excuse::ToldBy(now() + NEWS_TIME);
            }
            return Ok(());
        }
        let place = match history.excuse {
            Excuse::None => "outside the primary",
            _ if has_connected => "on a primary that it knows to be superseded",
            Excuse::ToldBy(time) if receipt.time > time => "on a primary that a peer knows to be superseded",
            _ => {
                history.lost += 1;
                return Ok(());
            }
        };
        Err(format!("{} has acknowledged request {number} {place}", Host(receipt.host)))
    }
}
