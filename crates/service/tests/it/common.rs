//! A cluster on an in-memory network, and a service that reports what it does.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use beamline::node::transport::{BoxFuture, Channel, Listener, Memory, Transport};
use beamline::node::{Epmd, Listen, Route, Visibility};
use beamline::prelude::*;
use beamline::service::{Client, Sink};
pub(crate) use test_support::until as eventually;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

pub(crate) const SERVICE: &str = "Elixir.Probe";
pub(crate) const SECOND: Duration = Duration::from_secs(1);

/// A caller and its replicas, which are only connected to the caller.
pub(crate) struct Cluster {
    network: Memory,
    pub(crate) caller: Node,
    pub(crate) client: Client,
}

/// What one replica has done.
#[derive(Default)]
pub(crate) struct Counts {
    pub(crate) started: AtomicUsize,
    pub(crate) running: AtomicUsize,
    pub(crate) items: AtomicUsize,
}

pub(crate) struct Replica {
    pub(crate) node: Node,
    pub(crate) counts: Arc<Counts>,
}

/// Counts a call as running until it is dropped.
struct Running(Arc<Counts>);

impl Running {
    fn start(counts: Arc<Counts>) -> Running {
        counts.started.fetch_add(1, Ordering::SeqCst);
        counts.running.fetch_add(1, Ordering::SeqCst);
        Running(counts)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::SeqCst);
    }
}

pub(crate) fn get(count: &AtomicUsize) -> usize {
    count.load(Ordering::SeqCst)
}

impl Cluster {
    pub(crate) async fn start() -> Cluster {
        let network = Memory::new();
        let caller = start_node(network.clone(), 0).await;
        Cluster { network, client: caller.service(SERVICE), caller }
    }

    /// Starts a replica whose calls take `slowdown` times as long as they ask for, and waits until it takes calls.
    pub(crate) async fn add_with(&self, number: u8, slowdown: u32, more: impl FnOnce(Module) -> Module) -> Replica {
        self.join(start_node(self.network.clone(), number).await, number, slowdown, more).await
    }

    /// Starts a replica whose link has this round trip.
    pub(crate) async fn add_far(
        &self,
        number: u8,
        round_trip: Duration,
        more: impl FnOnce(Module) -> Module,
    ) -> Replica {
        let network = LongLinks { network: self.network.clone(), one_way: round_trip / 2 };
        self.join(start_node(network, number).await, number, 1, more).await
    }

    async fn join(&self, node: Node, number: u8, slowdown: u32, more: impl FnOnce(Module) -> Module) -> Replica {
        let counts = Arc::new(Counts::default());
        node.serve(more(module(number, slowdown, &counts))).await.expect("the scope starts");
        node.connect(self.caller.name()).await.expect("the nodes connect");
        eventually("the replica takes calls", || self.client.replicas().contains(node.name())).await;
        Replica { node, counts }
    }

    /// Starts a node that is not connected yet, and whose link will have this round trip.
    pub(crate) async fn start_far_node(&self, number: u8, round_trip: Duration) -> Node {
        start_node(LongLinks { network: self.network.clone(), one_way: round_trip / 2 }, number).await
    }

    pub(crate) async fn add(&self, number: u8) -> Replica {
        self.add_with(number, 1, |module| module).await
    }

    pub(crate) async fn add_three(&self) -> Vec<Replica> {
        vec![self.add(1).await, self.add(2).await, self.add(3).await]
    }
}

/// Delays the bytes of the connections that it opens.
struct LongLinks {
    network: Memory,
    one_way: Duration,
}

impl Transport for LongLinks {
    fn connect<'a>(&'a self, node: &'a NodeName, address: SocketAddr) -> BoxFuture<'a, io::Result<Channel>> {
        Box::pin(async move {
            let channel = self.network.connect(node, address).await?;
            let (ours, relay) = tokio::io::duplex(1 << 16);
            let (relay_read, relay_write) = tokio::io::split(relay);
            delay(channel.read, relay_write, self.one_way);
            delay(relay_read, channel.write, self.one_way);
            let (read, write) = tokio::io::split(ours);
            Ok(Channel::new(read, write, channel.local, channel.peer))
        })
    }

    fn listen(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        self.network.listen(address)
    }
}

fn delay(
    mut from: impl AsyncRead + Send + Unpin + 'static,
    mut to: impl AsyncWrite + Send + Unpin + 'static,
    time: Duration,
) {
    let (sender, mut queue) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            let _ = sender.send((Instant::now() + time, buffer[..length].to_vec()));
        }
    });
    tokio::spawn(async move {
        while let Some((due, bytes)) = queue.recv().await {
            sleep_until(due).await;
            let _ = to.write_all(&bytes).await;
        }
    });
}

async fn start_node(network: impl Transport, number: u8) -> Node {
    builder(network, number).start().await.expect("the node starts")
}

pub(crate) fn builder(network: impl Transport, number: u8) -> beamline::NodeBuilder {
    let port = u16::from(number) + 1;
    let builder = Node::builder(format!("n{number}@memory")).cookie("secret").visibility(Visibility::Hidden);
    let builder = builder.transport(network).epmd(Epmd::None).listen(Listen::Ports(port, port));
    // Only the replicas dial, and the caller has the first port.
    builder.resolver(async |_: NodeName| Ok(Route::port(Ipv4Addr::LOCALHOST.into(), 1)))
}

/// `sleep` and its idempotent twin `nap` return the replica's number. `count` streams the numbers below a limit.
fn module(number: u8, slowdown: u32, counts: &Arc<Counts>) -> Module {
    let for_calls = Arc::clone(counts);
    let wait = move |millis: u64| {
        let counts = Arc::clone(&for_calls);
        async move {
            let _running = Running::start(counts);
            sleep(slowdown * Duration::from_millis(millis)).await;
            Ok(number)
        }
    };
    let for_streams = Arc::clone(counts);
    let count = move |limit: u64, sink: Sink| {
        let counts = Arc::clone(&for_streams);
        async move {
            let running = Running::start(counts);
            for item in 0..limit {
                sink.send(item).await?;
                running.0.items.fetch_add(1, Ordering::SeqCst);
            }
            Ok(())
        }
    };
    Module::new(SERVICE)
        .function("echo", async |term: Term| Ok(term))
        .function("count", count)
        .function("nap", wait.clone())
        .idempotent()
        .function("sleep", wait)
}
