//! How many callers still get a reply when a queue has too much work, next to a plain `GenServer`: `cargo xtask bench overload`.
//!
//! Each method sleeps for 200 ms, or for an exponential time with that mean, and each caller waits for 1 s. The calls arrive at a
//! fixed rate. A cell is the number of good replies, as a share of what the queue could serve. Nothing here needs much CPU, so all
//! cells run at once, between two nodes of this process. It fails if a cell is below its floor.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::{Ipv4Addr, TcpListener};
use std::process::ExitCode;

use beamline::EntitySet;
use beamline::node::{Epmd, Listen, Route};
use beamline::prelude::*;
use beamline::stored::Store;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

const WORK: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(1);

/// A queue that is only a little overloaded needs this long to fill.
const WARM_UP: Duration = Duration::from_secs(15);
const MEASURED: Duration = Duration::from_secs(120);

/// The offered loads, as multiples of the capacity.
const LOADS: [f64; 3] = [1.2, 2.0, 5.0];

#[derive(Clone, Copy, PartialEq)]
enum Queue {
    Entity,
    Stored,
    Limited,
    Blocking,
    Chain,
    Server,
}

const ROWS: [(Queue, &str); 6] = [
    (Queue::Entity, "an entity"),
    (Queue::Stored, "a stored entity"),
    (Queue::Limited, "a limited method"),
    (Queue::Blocking, "a limited blocking method"),
    (Queue::Chain, "a service that calls an entity"),
    (Queue::Server, "a plain `GenServer`"),
];

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Room;

#[beamline::entity(kind = "room")]
impl Room {
    pub async fn work(&mut self, micros: u64) {
        sleep(Duration::from_micros(micros)).await;
    }
}

#[derive(Default, Deserialize, Serialize)]
struct Till(u64);

#[beamline::entity(kind = "till", stored)]
impl Till {
    #[pipelined]
    pub async fn work(&mut self, micros: u64) {
        self.0 += 1;
        sleep(Duration::from_micros(micros)).await;
    }
}

struct Desk;

impl GenServer for Desk {
    type Call = u64;
    type Reply = ();
    type Cast = ();
    type Info = ();

    async fn call(&mut self, micros: u64, _: Caller<()>, _: &mut Process) -> Answer<()> {
        sleep(Duration::from_micros(micros)).await;
        ().into()
    }
}

/// Each cell has a service, an entity or a server under its own name.
#[derive(Clone, Copy)]
struct Cell {
    queue: Queue,
    name: &'static str,
    load: f64,
    is_exponential: bool,
}

impl Cell {
    fn floor(&self) -> f64 {
        match self.queue {
            Queue::Server => 0.0,
            _ if self.is_exponential => 0.65,
            Queue::Chain => 0.7,
            _ => 0.8,
        }
    }

    /// A hash stands in for a random number, so that every run has the same durations.
    fn duration(&self, number: u32) -> Duration {
        let uniform = BuildHasherDefault::<DefaultHasher>::new().hash_one(number) as f64 / u64::MAX as f64;
        if self.is_exponential { WORK.mul_f64(-uniform.ln()) } else { WORK }
    }
}

#[derive(Clone)]
struct Client {
    node: Node,
    host: NodeName,
    rooms: EntitySet<RoomClient>,
    tills: EntitySet<TillClient>,
}

impl Client {
    async fn call(&self, Cell { queue, name, .. }: Cell, duration: Duration) -> bool {
        let micros = duration.as_micros() as u64;
        let service = |function| self.node.service(name).call::<()>(function, (micros,)).timeout(TIMEOUT);
        match queue {
            Queue::Entity => self.rooms.get(name).work(micros).timeout(TIMEOUT).await.is_ok(),
            Queue::Stored => self.tills.get(name).work(micros).timeout(TIMEOUT).await.is_ok(),
            Queue::Limited => service("limited").await.is_ok(),
            Queue::Blocking => service("blocking").await.is_ok(),
            Queue::Chain => service("relay").await.is_ok(),
            Queue::Server => self.node.call_server::<()>((name, &self.host), micros).timeout(TIMEOUT).await.is_ok(),
        }
    }

    async fn measure(self, cell: Cell) -> f64 {
        let start = Instant::now();
        let window = start + WARM_UP..start + WARM_UP + MEASURED;
        let mut calls = JoinSet::new();
        for number in 0.. {
            let time = start + WORK.div_f64(cell.load) * number;
            if time >= window.end {
                break;
            }
            sleep_until(time).await;
            let client = self.clone();
            calls.spawn(async move { client.call(cell, cell.duration(number)).await.then(Instant::now) });
        }
        let replies = calls.join_all().await.into_iter().flatten().filter(|time| window.contains(time)).count();
        replies as f64 / MEASURED.div_duration_f64(WORK)
    }
}

fn module(name: &'static str, rooms: EntitySet<RoomClient>) -> Module {
    let relay = move |micros: u64| {
        let call = rooms.get(name).work(micros);
        async move { call.await.map_err(Raise::from_error) }
    };
    Module::new(name)
        .function("limited", async |micros: u64| {
            sleep(Duration::from_micros(micros)).await;
            Ok(())
        })
        .limit(1, 100)
        .blocking("blocking", |micros: u64| {
            std::thread::sleep(Duration::from_micros(micros));
            Ok(())
        })
        .limit(1, 100)
        .function("relay", relay)
}

async fn start_nodes() -> beamline::Result<(Node, Node)> {
    let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
    let builder = |name: &str| Node::builder(name).cookie("bench").epmd(Epmd::None);
    let host = builder("host@127.0.0.1").listen(Listen::Ports(port, port)).start().await?;
    let route = move |_: NodeName| std::future::ready(Ok(Route::port(Ipv4Addr::LOCALHOST.into(), port)));
    let caller = builder("caller@127.0.0.1").resolver(route).start().await?;
    caller.connect(host.name()).await?;
    Ok((host, caller))
}

#[tokio::main]
async fn main() -> beamline::Result<ExitCode> {
    let (host, node) = start_nodes().await?;
    let rooms = host.host::<Room>().start().await?;
    let _tills = host.host::<Till>().store(Store::memory()).start().await?;
    let client = Client { host: host.name().clone(), rooms: node.entity_set()?, tills: node.entity_set()?, node };
    let mut cells = Vec::new();
    let mut servers = Supervisor::new(Strategy::OneForOne);
    for (queue, _) in ROWS {
        for (is_exponential, load) in [false, true].into_iter().flat_map(|random| LOADS.map(|load| (random, load))) {
            let name: &str = format!("cell{}", cells.len()).leak();
            host.serve(module(name, rooms.clone())).await?;
            servers = servers.child(ChildSpec::named_server(name, || Desk));
            cells.push(Cell { queue, name, load, is_exponential });
        }
    }
    let _servers = servers.start(&host).await?;
    let runs = Vec::from_iter(cells.iter().map(|cell| (*cell, tokio::spawn(client.clone().measure(*cell)))));

    println!("| queue | fixed: 1.2 times | 2 times | 5 times | exponential: 1.2 times | 2 times | 5 times |");
    println!("| --- | --- | --- | --- | --- | --- | --- |");
    let mut runs = runs.into_iter();
    let mut code = ExitCode::SUCCESS;
    for (_, title) in ROWS {
        let mut row = format!("| {title} |");
        for (cell, run) in runs.by_ref().take(2 * LOADS.len()) {
            let share = run.await?;
            row += &format!(" {:.0} % |", 100.0 * share);
            if share < cell.floor() {
                eprintln!(
                    "{title} is below its floor of {:.0} % at {} times its capacity",
                    100.0 * cell.floor(),
                    cell.load
                );
                code = ExitCode::FAILURE;
            }
        }
        println!("{row}");
    }
    Ok(code)
}
