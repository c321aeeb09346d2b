//! A cluster on an in-memory network, an entity that reports what it does, and a lease store that can fail.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard};

use beamline::FailureKind;
use beamline::entities::{Entities, EntitiesBuilder, EntityContext, EntityError, LeaseStore, Leases};
use beamline::node::transport::Memory;
use beamline::node::{Epmd, Listen, Route, Visibility};
use beamline::prelude::*;
use beamline::term::Binary;
pub(crate) use beamline_util::lock;
use serde::{Deserialize, Serialize};
pub(crate) use test_support::until as eventually;
use tokio::time::sleep;
use tracing::subscriber::DefaultGuard;

use crate::wires::{Frozen, Wires};

pub(crate) const KIND: &str = "list";
pub(crate) const SHARDS: u16 = 12;
pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const LEASE_TIME: Duration = Duration::from_secs(10);

pub(crate) type Lists = Entities<Command>;

#[derive(Deserialize, Serialize)]
pub(crate) enum Command {
    Push(u64),
    Get,
    /// Replaces the padding, which is part of the state.
    Pad(Binary),
    Sleep(u64),
    /// Replies from `info` after this many milliseconds.
    Later(u64),
    /// Waits this many milliseconds, sends `Relay` with the rest of the ids to the first, and pushes 1.
    Relay(u64, Vec<String>),
    /// Pushes 1 to another entity from a task, whose call the host cannot attribute.
    Indirect(u64, String),
    /// Pushes 1 to another entity in `terminate`.
    Bequeath(String),
    Ignore,
    Crash,
    Stop,
}

/// A list of numbers. Every call returns all of them. If its id starts with `slow`, its casts and `terminate` are.
pub(crate) struct List {
    id: String,
    node: u8,
    numbers: Vec<u64>,
    padding: Binary,
    later: Option<Caller<Vec<u64>>>,
    heir: Option<String>,
    host: Node,
    journal: Journal,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Event {
    Starting { node: u8, token: u64 },
    Terminated { node: u8, reason: String },
}

/// What happened to each entity, in order.
#[derive(Clone, Default)]
pub(crate) struct Journal(Arc<Mutex<BTreeMap<String, Vec<Event>>>>);

impl Journal {
    fn add(&self, id: &str, event: Event) {
        lock(&self.0).entry(id.to_owned()).or_default().push(event);
    }

    pub(crate) fn of(&self, id: &str) -> Vec<Event> {
        lock(&self.0).get(id).cloned().unwrap_or_default()
    }

    pub(crate) fn reasons(&self, id: &str) -> Vec<String> {
        let reason = |event| if let Event::Terminated { reason, .. } = event { Some(reason) } else { None };
        self.of(id).into_iter().filter_map(reason).collect()
    }

    /// Checks that no entity started while another copy was running, and that its token grew with each move.
    pub(crate) fn assert_exclusive(&self) {
        for (id, events) in lock(&self.0).iter() {
            let mut last = None;
            for life in events.chunks(2) {
                let Event::Starting { node, token } = life[0] else { panic!("{id}: {events:?}") };
                let has_ended = |end: &Event| matches!(end, Event::Terminated { node: ended, .. } if *ended == node);
                assert!(life.get(1).is_none_or(has_ended), "{id}: {events:?}");
                assert!(last.is_none_or(|last: (u64, u8)| last == (token, node) || last.0 < token), "{id}: {events:?}");
                last = Some((token, node));
            }
        }
    }
}

impl List {
    /// An entity whose id starts with `broken` fails to start, and one with `picky` does so on node 2.
    async fn load(
        id: String,
        context: EntityContext,
        node: u8,
        host: Node,
        journal: Journal,
    ) -> beamline::Result<List> {
        journal.add(&id, Event::Starting { node, token: context.token() });
        if id.starts_with("broken") || id.starts_with("picky") && node == 2 {
            return Err(io::Error::other("the disk is on fire").into());
        }
        let (numbers, padding) = context.inherited()?.unwrap_or((Vec::new(), Binary::from(Vec::new())));
        Ok(List { id, node, numbers, padding, later: None, heir: None, host, journal })
    }

    fn lists(&self) -> Lists {
        self.host.entity_client(KIND).unwrap()
    }
}

impl GenServer for List {
    type Call = Command;
    type Reply = Vec<u64>;
    type Cast = u64;
    type Info = ();

    async fn call(&mut self, command: Command, caller: Caller<Vec<u64>>, me: &mut Process) -> Answer<Vec<u64>> {
        match command {
            Command::Push(number) => self.numbers.push(number),
            Command::Get => {}
            Command::Pad(padding) => {
                self.numbers.push(self.padding.len() as u64);
                self.padding = padding;
            }
            Command::Sleep(millis) => sleep(Duration::from_millis(millis)).await,
            Command::Later(millis) => {
                self.later = Some(caller);
                me.send_after(Duration::from_millis(millis), me.pid(), &());
                return Answer::later();
            }
            Command::Relay(millis, mut ids) => {
                sleep(Duration::from_millis(millis)).await;
                if !ids.is_empty()
                    && let Err(error) = call(&self.lists(), &ids.remove(0), Command::Relay(millis, ids)).await
                {
                    tracing::warn!("relay failed with {:?}: {error}", error.failure_kind());
                }
                self.numbers.push(1);
            }
            Command::Indirect(millis, id) => {
                sleep(Duration::from_millis(millis)).await;
                tokio::spawn(self.lists().get(id).call_server::<Term>(Command::Push(1))).await.unwrap().unwrap();
            }
            Command::Bequeath(id) => self.heir = Some(id),
            Command::Ignore => return Answer::later(),
            Command::Crash => panic!("asked to crash"),
            Command::Stop => return Answer::now(self.numbers.clone()).then(Next::stop()),
        }
        self.numbers.clone().into()
    }

    async fn cast(&mut self, number: u64, _: &mut Process) -> Next {
        if self.id.starts_with("slow") {
            sleep(SECOND).await;
        }
        self.numbers.push(number);
        Next::Wait
    }

    async fn info(&mut self, (): (), _: &mut Process) -> Next {
        if let Some(caller) = self.later.take() {
            caller.reply(&self.numbers).expect("numbers can be encoded");
        }
        Next::Wait
    }

    async fn terminate(&mut self, reason: &Term, _: &mut Process) {
        if let Some(heir) = self.heir.take() {
            call(&self.lists(), &heir, Command::Push(1)).await.unwrap();
        }
        if self.id.starts_with("slow") {
            sleep(3 * SECOND).await;
        }
        sleep(if self.id.starts_with("stuck") { Duration::MAX } else { Duration::from_millis(20) }).await;
        self.journal.add(&self.id, Event::Terminated { node: self.node, reason: reason.to_string() });
    }
}

/// Nodes that only connect when a test says so.
pub(crate) struct Cluster {
    network: Memory,
    /// Only set if the links are slow.
    frozen: Option<Frozen>,
    pub(crate) nodes: BTreeMap<u8, Node>,
    pub(crate) journal: Journal,
    pub(crate) store: Store,
    log: Log,
    _subscriber: DefaultGuard,
}

impl Cluster {
    pub(crate) fn new() -> Cluster {
        let log = Log::default();
        let writer = log.clone();
        let subscriber = tracing_subscriber::fmt().with_ansi(false).with_writer(move || writer.clone()).finish();
        Cluster {
            network: Memory::new(),
            frozen: None,
            nodes: BTreeMap::new(),
            journal: Journal::default(),
            store: Store::default(),
            log,
            _subscriber: test_support::subscribe(subscriber),
        }
    }

    /// Creates a cluster whose nodes connect over [`Wires`].
    pub(crate) fn slow() -> Cluster {
        let mut cluster = Cluster::new();
        cluster.frozen = Some(Frozen::default());
        cluster
    }

    pub(crate) fn set_frozen(&self, numbers: &[u8]) {
        self.frozen.as_ref().expect("a slow cluster").send_replace(numbers.iter().copied().collect());
    }

    /// Also stops the node's lease requests. Otherwise the healthy hosts could be the ones that count as cut off.
    pub(crate) fn freeze_host(&self, number: u8) {
        self.set_frozen(&[number]);
        self.store.state().unreachable_from.insert(number);
    }

    /// Starts a node, and connects it to all others.
    pub(crate) async fn add_node(&mut self, number: u8) -> Node {
        let port = u16::from(number) + 1;
        let resolver = async |peer: NodeName| {
            let number: u16 = peer.alive()[1..].parse().expect("a numbered node");
            Ok(Route::port(Ipv4Addr::LOCALHOST.into(), number + 1))
        };
        let builder = Node::builder(format!("n{number}@memory")).cookie("secret").visibility(Visibility::Hidden);
        let builder = match self.frozen.clone() {
            Some(frozen) => builder.transport(Wires { network: self.network.clone(), number, frozen }),
            None => builder.transport(self.network.clone()),
        };
        let builder = builder.epmd(Epmd::None).listen(Listen::Ports(port, port));
        let node = builder.resolver(resolver).auto_connect(false).start().await.expect("the node starts");
        self.nodes.retain(|_, node| !node.is_draining());
        self.nodes.insert(number, node.clone());
        self.heal().await;
        node
    }

    pub(crate) async fn add_with(
        &mut self,
        number: u8,
        configure: impl FnOnce(EntitiesBuilder<List>) -> EntitiesBuilder<List>,
    ) -> Lists {
        let _node = self.add_node(number).await;
        self.host_on(number, configure).await
    }

    /// Starts a host on a node that is running.
    pub(crate) async fn host_on(
        &self,
        number: u8,
        configure: impl FnOnce(EntitiesBuilder<List>) -> EntitiesBuilder<List>,
    ) -> Lists {
        let node = &self.nodes[&number];
        let journal = self.journal.clone();
        let host = node.weak();
        let builder =
            node.entities(KIND, move |id, context| List::load(id, context, number, host.clone(), journal.clone()));
        let builder = builder.shards(SHARDS).hand_over(|list| (list.numbers, list.padding));
        configure(builder).start().await.expect("the host starts")
    }

    pub(crate) async fn add(&mut self, number: u8) -> Lists {
        self.add_with(number, |builder| builder).await
    }

    pub(crate) async fn add_leased(&mut self, number: u8) -> Lists {
        let leases = self.leases(number);
        self.add_with(number, |builder| builder.leases(leases)).await
    }

    pub(crate) async fn add_client(&mut self, number: u8) -> Lists {
        self.add_node(number).await.entity_client(KIND).expect("the scope starts")
    }

    pub(crate) fn leases(&self, number: u8) -> Leases {
        Leases::new(StoreClient(self.store.clone(), number)).lease_time(LEASE_TIME)
    }

    /// Closes the connections between these nodes and the others.
    pub(crate) fn partition(&self, side: &[u8]) {
        for number in side {
            for (_, other) in self.nodes.iter().filter(|(other, _)| !side.contains(other)) {
                self.nodes[number].disconnect(other.name());
            }
        }
    }

    pub(crate) async fn heal(&self) {
        for (number, node) in &self.nodes {
            for (_, other) in self.nodes.range(..number) {
                node.connect(other.name()).await.expect("the nodes connect");
            }
        }
    }

    pub(crate) async fn drain(&self, number: u8) {
        assert!(self.nodes[&number].drain(20 * SECOND).await, "the drain reached its limit");
    }

    /// Drains a node that has states and no successor.
    pub(crate) async fn drain_with_loss(&self, number: u8) {
        assert!(!self.nodes[&number].drain(20 * SECOND).await, "the drain hid a loss");
        assert!(!self.log().contains("stopping anyway"), "the drain reached its limit");
    }

    /// Stops a node without a drain.
    pub(crate) async fn crash(&mut self, number: u8) {
        self.nodes.remove(&number).unwrap().stop().await;
    }

    pub(crate) fn log(&self) -> String {
        String::from_utf8_lossy(&lock(&self.log.0)).into_owned()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.log());
        }
    }
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        lock(&self.0).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Clone, Default)]
pub(crate) struct Store(Arc<Mutex<StoreState>>);

#[derive(Default)]
pub(crate) struct StoreState {
    pub(crate) texts: BTreeMap<String, String>,
    /// The nodes whose requests get no response.
    pub(crate) unreachable_from: BTreeSet<u8>,
    /// How many of the next writes apply without a response.
    pub(crate) unconfirmed_writes: usize,
    pub(crate) requests: usize,
    pub(crate) hung_requests: usize,
}

impl Store {
    pub(crate) fn state(&self) -> MutexGuard<'_, StoreState> {
        lock(&self.0)
    }
}

struct StoreClient(Store, u8);

impl StoreClient {
    async fn request(&self) -> MutexGuard<'_, StoreState> {
        let is_unreachable = self.0.state().unreachable_from.contains(&self.1);
        self.0.state().hung_requests += usize::from(is_unreachable);
        sleep(if is_unreachable { Duration::MAX } else { Duration::from_millis(2) }).await;
        let mut state = self.0.state();
        state.requests += 1;
        state
    }
}

impl LeaseStore for StoreClient {
    type Error = io::Error;

    async fn read(&self, name: &str) -> io::Result<Option<String>> {
        Ok(self.request().await.texts.get(name).cloned())
    }

    async fn swap(&self, name: &str, old: Option<&str>, new: &str) -> io::Result<bool> {
        let mut state = self.request().await;
        let is_current = state.texts.get(name).map(String::as_str) == old;
        if is_current {
            state.texts.insert(name.to_owned(), new.to_owned());
        }
        if is_current && state.unconfirmed_writes > 0 {
            state.unconfirmed_writes -= 1;
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        Ok(is_current)
    }
}

pub(crate) async fn call(lists: &Lists, id: &str, command: Command) -> Result<Vec<u64>, EntityError> {
    lists.get(id).call_server(command).await
}

/// Returns enough ids to have some in every shard.
pub(crate) fn ids() -> impl Iterator<Item = String> {
    (0..60).map(|number| format!("list{number}"))
}

/// Returns the number of the node that owns an id.
pub(crate) fn owner(lists: &Lists, id: &str) -> Option<u8> {
    lists.get(id).owner()?.alive()[1..].parse().ok()
}

/// Returns an id with this prefix that a node owns.
pub(crate) fn id_on(lists: &Lists, number: u8, prefix: &str) -> String {
    let mut ids = (0..200).map(|suffix| format!("{prefix}{suffix}"));
    ids.find(|id| owner(lists, id) == Some(number)).expect("the node owns a shard")
}

/// Waits until exactly these nodes own the shards, and the moves have ended.
pub(crate) async fn settled(lists: &Lists, numbers: &[u8]) {
    let expected: BTreeSet<Option<u8>> = numbers.iter().copied().map(Some).collect();
    let is_spread = || ids().map(|id| owner(lists, &id)).collect::<BTreeSet<_>>() == expected;
    eventually("the shards are spread", is_spread).await;
    sleep(SECOND).await;
    assert!(is_spread());
}

/// Pushes 1 to each of the [`ids`].
pub(crate) async fn fill(lists: &Lists) {
    for id in ids() {
        call(lists, &id, Command::Push(1)).await.unwrap();
    }
}

pub(crate) async fn assert_filled(lists: &Lists) {
    for id in ids() {
        assert_eq!(call(lists, &id, Command::Get).await.unwrap(), [1], "{id}");
    }
}

#[track_caller]
pub(crate) fn assert_start_failed(error: &EntityError) {
    assert_eq!(error.failure_kind(), FailureKind::Unavailable, "{error}");
    assert!(error.to_string().contains("it cannot start on"), "{error}");
}
