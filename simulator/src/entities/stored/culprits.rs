//! A run in which a few jobs kill their hosts or cannot be committed, among many that are innocent.
//!
//! No other fault ends a host, because a task is rightly parked if its host dies while it runs alone.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline::prelude::*;
use beamline::{EntitySet, ErrorChain};
use beamline_stored::internal::{Cause, Query};
use beamline_util::lock;
use serde::Deserialize;

use super::connection::{CLOCK_LAG, Connection};
use super::database::Database;
use super::worker::{Job, Kills, Nature, Way, Worker, WorkerClient};
use super::{Program, SETTLE_LIMIT, is_calm, poison, start_world};
use crate::app::App;
use crate::chaos::TICK_TIME;
use crate::entities::{SECOND, SHARDS};
use crate::network::Host;
use crate::trace::now;
use crate::world::World;
use crate::{Violation, random_millis};

/// The entities that any job can go to. Each culprit has one more for itself.
const COMMON_IDS: u8 = 9;
const MAX_CULPRITS: u8 = 3;

const MAX_ATTEMPTS: u32 = 3;

/// A task kills four hosts before it is parked. It gets another run whenever its shard moves on between a death and its mark.
const MAX_KILLS: u32 = 8;

/// Each attempt sends a change a few times, while the host looks for the entity that has caused the failure.
const SENDS_PER_ATTEMPT: u32 = 15;

/// What all machines have in common.
#[derive(Clone)]
pub(crate) struct Shared {
    database: Database,
    kills: Kills,
    /// The connection of each machine's latest program.
    connections: Arc<Mutex<BTreeMap<Host, Connection>>>,
    orders: Arc<Mutex<Vec<Order>>>,
}

#[derive(Clone, Copy, Debug)]
struct Order {
    /// The entity that is called.
    id: u8,
    job: Job,
    way: Way,
    placed: Duration,
    answered: Option<Duration>,
}

impl Order {
    /// Returns the entity that does the job.
    fn worker(&self) -> u8 {
        if let Way::Message { to } = self.way { to } else { self.id }
    }

    fn is_poison(&self) -> bool {
        !matches!(self.job.nature, Nature::Innocent | Nature::Kills)
    }
}

/// The next step with a machine whose program a job has killed.
#[derive(Clone, Copy)]
enum Step {
    /// The program hangs until this time.
    Kill(Duration),
    Restart(Duration),
}

struct Run {
    world: World,
    shared: Shared,
    steps: BTreeMap<Host, Step>,
}

pub(super) async fn start(node: &Node, host: Host, shared: &Shared) {
    let connection = Connection::new(&shared.database, host);
    lock(&shared.connections).insert(host, connection.clone());
    super::start_host(|| {
        let builder = node.host_with::<Worker>((connection.clone(), shared.kills.clone())).store(connection.store());
        builder.idle_timeout(random_millis(1..=5000)).max_attempts(MAX_ATTEMPTS).with_shards(SHARDS)
    })
    .await;
}

/// Orders jobs for a while, waits until only the culprits are left, and returns a summary.
pub(super) fn run(nodes: u16, database: Database) -> Result<String, Violation> {
    let shared = Shared { database, kills: Kills::default(), connections: Arc::default(), orders: Arc::default() };
    let world = start_world(nodes, Program::Culprits(shared.clone()))?;
    let mut run = Run { world, shared: shared.clone(), steps: BTreeMap::new() };
    for own_id in COMMON_IDS..COMMON_IDS + rand::random_range(1..=MAX_CULPRITS) {
        run.order_innocents(random_millis(0..=1500))?;
        run.order_culprit(own_id);
    }
    run.order_innocents(random_millis(1000..=5000))?;
    run.settle()?;
    check_workers(&shared)?;
    check_deadlines(&shared, CLOCK_LAG * u32::from(nodes))?;
    run.world.shut_down()?;
    let jobs = lock(&shared.orders).len();
    let kills = Vec::from_iter(lock(&shared.kills).values().copied());
    let sends = shared.database.poison.most_sends();
    Ok(format!(
        "{nodes} nodes, {:.0?} simulated, {jobs} jobs, {kills:?} hosts killed, poison sent {sends} times",
        now()
    ))
}

fn common_id() -> u8 {
    rand::random_range(0..COMMON_IDS)
}

fn random_way(to: u8) -> Way {
    match rand::random_range(0..5) {
        0 => Way::Call,
        1 | 2 => Way::Alarm(rand::random_range(0..3000)),
        _ => Way::Message { to },
    }
}

fn random_length() -> u32 {
    match rand::random_range(0..10) {
        0 => rand::random_range(300..2000),
        1..4 => rand::random_range(1..50),
        _ => 0,
    }
}

impl Run {
    fn order(&mut self, id: u8, nature: Nature, way: Way) -> Job {
        let mut orders = lock(&self.shared.orders);
        let job = Job { number: orders.len() as u32, nature, length: random_length() };
        let order = Order { id, job, way, placed: now(), answered: None };
        orders.push(order);
        self.send(order);
        job
    }

    fn send(&self, order: Order) {
        let host = Host(rand::random_range(0..self.world.hosts().len() as u16));
        self.world.spawn(host, |app| call(app, self.shared.clone(), order));
    }

    fn order_innocents(&mut self, duration: Duration) -> Result<(), Violation> {
        let end = now() + duration;
        while now() < end {
            self.order(common_id(), Nature::Innocent, random_way(common_id()));
            self.run_for(random_millis(1..=100))?;
        }
        Ok(())
    }

    /// A parked message blocks the later ones from its sender, so only `own_id` sends one.
    fn order_culprit(&mut self, own_id: u8) {
        let (nature, cause) = match rand::random_range(0..6) {
            0 => (Nature::Rejected, Some(Cause::Rejected)),
            1 => (Nature::Stuck, Some(Cause::Stuck)),
            2 => (Nature::Disconnects, Some(Cause::Interrupted)),
            _ => (Nature::Kills, None),
        };
        // After a commit that did not finish, all of that entity's changes fail for a while.
        let worker = if matches!(nature, Nature::Stuck | Nature::Disconnects) { own_id } else { common_id() };
        let way = match random_way(worker) {
            // Only its caller can stop repeating a call.
            Way::Call if nature == Nature::Kills => Way::Alarm(0),
            way => way,
        };
        let job = self.order(if matches!(way, Way::Message { .. }) { own_id } else { worker }, nature, way);
        if let Some(cause) = cause {
            self.shared.database.poison.add(serde_json::to_string(&job).expect("JSON"), cause);
        }
    }

    /// Advances the simulation, and does what a service manager would.
    fn run_for(&mut self, duration: Duration) -> Result<(), Violation> {
        let end = now() + duration;
        while now() < end {
            self.world.run_for(Duration::from_millis(10))?;
            for host in self.world.hosts() {
                self.supervise(host);
            }
        }
        if let Some((number, _)) = lock(&self.shared.kills).iter().find(|(_, count)| **count > MAX_KILLS) {
            return Err(format!("job {number} has killed more than {MAX_KILLS} hosts"));
        }
        // A host that dies before it has stored a failure takes that attempt with it.
        let attempts = MAX_ATTEMPTS + lock(&self.shared.kills).values().sum::<u32>();
        let max_sends = SENDS_PER_ATTEMPT * attempts;
        if self.shared.database.poison.most_sends() > max_sends {
            return Err(format!("a change that cannot be committed was sent more than {max_sends} times"));
        }
        Ok(())
    }

    fn supervise(&mut self, host: Host) {
        if lock(&self.shared.connections).extract_if(host..=host, |_, connection| connection.is_dead()).count() > 0 {
            let hang =
                if rand::random_ratio(1, 4) { TICK_TIME.mul_f64(rand::random_range(0.0..2.0)) } else { Duration::ZERO };
            self.world.set_paused(host, true);
            self.steps.insert(host, Step::Kill(now() + hang));
        }
        match self.steps.get(&host) {
            Some(Step::Kill(time)) if now() >= *time => {
                self.world.set_running(host, false);
                self.steps.insert(host, Step::Restart(now() + random_millis(10..=4000)));
            }
            Some(Step::Restart(time)) if now() >= *time => {
                self.world.set_running(host, true);
                self.steps.remove(&host);
            }
            _ => {}
        }
    }

    /// Waits until every order has its answer, and every task has run or is parked.
    fn settle(&mut self) -> Result<(), Violation> {
        let deadline = now() + SETTLE_LIMIT;
        while now() < deadline {
            self.run_for(SECOND / 2)?;
            let tasks = self.shared.tasks();
            let parked = Vec::from_iter(tasks.iter().filter(|task| task.attempts > 0 && task.due.is_none()));
            for task in &parked {
                self.shared.check_guilt(task)?;
            }
            if !is_calm(&self.world) {
                continue;
            }
            let open =
                Vec::from_iter(lock(&self.shared.orders).iter().copied().filter(|order| order.answered.is_none()));
            if open.is_empty() && parked.len() == tasks.len() && self.steps.is_empty() {
                return Ok(());
            }
            for order in open {
                self.send(order);
            }
        }
        Err("orders, alarms or messages are still waiting".to_owned())
    }
}

/// The columns of a stored task that the checks read.
#[derive(Deserialize)]
struct Task {
    id: String,
    sender_kind: String,
    name: String,
    number: u64,
    due: Option<i64>,
    attempts: u32,
    error: Option<String>,
}

impl Shared {
    fn tasks(&self) -> Vec<Task> {
        let mut tasks = Vec::new();
        for id in 0..COMMON_IDS + MAX_CULPRITS {
            let id = id.to_string();
            let rows = self.database.query("worker", Query::Tasks { id: id.as_str().into() });
            let involved: Vec<Task> = serde_json::from_value(rows).expect("tasks");
            tasks.extend(involved.into_iter().filter(|task| task.id == id));
        }
        tasks
    }

    /// Returns the order that a task comes from.
    fn order_of(&self, task: &Task) -> Order {
        let name: u32 = task.name.parse().expect("the number of a job or of a sender");
        let number = match task.sender_kind.is_empty() {
            true => name,
            false => self.database.state::<Worker>("worker", name as u8).sent[task.number as usize - 1],
        };
        lock(&self.orders)[number as usize]
    }

    fn check_guilt(&self, parked: &Task) -> Result<(), Violation> {
        let Order { job, .. } = self.order_of(parked);
        if job.nature == Nature::Innocent {
            return Err(format!(
                "the innocent job {} is parked: {}",
                job.number,
                parked.error.as_deref().unwrap_or("")
            ));
        }
        Ok(())
    }
}

async fn call(app: Arc<App>, shared: Shared, order: Order) {
    let _operation = app.ledger.begin(app.host, "an order");
    let Order { id, job, way, .. } = order;
    let workers: EntitySet<WorkerClient> = app.node.entity_set().expect("the node is a host");
    let result = workers.get(id).order(job, way).idempotency_key(job.number).timeout(8 * SECOND).await;
    let is_blamed = result.as_ref().is_err_and(|error| ErrorChain(error).to_string().contains(poison::ERROR));
    let must_fail = order.is_poison() && way == Way::Call;
    let mut orders = lock(&shared.orders);
    if is_blamed && !orders.iter().any(|other| other.is_poison() && other.worker() == id) {
        app.ledger.fail(format!("worker {id} has failed for another entity's change"));
    }
    if result.is_ok() && must_fail {
        app.ledger.fail(format!("job {} was acknowledged, although it cannot be committed", job.number));
    }
    // The caller of a job that must fail gives up after one try.
    if result.is_ok() || must_fail {
        orders[job.number as usize].answered.get_or_insert(now());
    }
}

/// Checks that each innocent job has taken effect once and in order, and that each guilty task is parked.
fn check_workers(shared: &Shared) -> Result<(), Violation> {
    let workers =
        Vec::from_iter((0..COMMON_IDS + MAX_CULPRITS).map(|id| shared.database.state::<Worker>("worker", id)));
    let parked = Vec::from_iter(shared.tasks().iter().map(|task| shared.order_of(task).job));
    let orders = lock(&shared.orders);
    for order in orders.iter() {
        let Order { id, job, way, .. } = *order;
        let effects = workers[usize::from(order.worker())].done.iter().filter(|done| **done == (id, job)).count();
        if effects != usize::from(job.nature == Nature::Innocent) {
            return Err(format!("{job:?} has taken effect {effects} times"));
        }
        if job.nature != Nature::Innocent && way != Way::Call && !parked.contains(&job) {
            return Err(format!("{job:?} has vanished without being parked"));
        }
    }
    for (id, worker) in workers.iter().enumerate() {
        let mut last_places = BTreeMap::new();
        for (from, job) in &worker.done {
            let Some(place) = workers[usize::from(*from)].sent.iter().position(|sent| *sent == job.number) else {
                continue;
            };
            if last_places.insert(from, place) > Some(place) {
                return Err(format!("{job:?} was overtaken on its way to worker {id}"));
            }
        }
    }
    Ok(())
}

/// Checks that no alarm has overtaken a message that was committed before its time, by clocks that differ by less than `skew`.
fn check_deadlines(shared: &Shared, skew: Duration) -> Result<(), Violation> {
    let orders = lock(&shared.orders);
    for id in 0..COMMON_IDS {
        // A rejected commit also fails the innocent messages in it, and no alarm waits for those.
        if orders.iter().any(|order| order.is_poison() && order.worker() == id) {
            continue;
        }
        let mut passed = Duration::ZERO;
        for (_, job) in shared.database.state::<Worker>("worker", id).done {
            let Order { way, placed, answered, .. } = orders[job.number as usize];
            match way {
                Way::Alarm(delay) => passed = passed.max(placed + Duration::from_millis(delay.into())),
                Way::Message { .. } if answered.is_some_and(|committed| committed + skew < passed) => {
                    return Err(format!("{job:?} was committed before a deadline of worker {id}, but came after it"));
                }
                _ => {}
            }
        }
    }
    Ok(())
}
