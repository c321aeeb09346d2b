//! A cluster on an in-memory network, and a service that reports what it does.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use beamline::node::transport::Memory;
use beamline::node::{Epmd, Listen, Route, Visibility};
use beamline::prelude::*;
use beamline::service::{Client, Sink};
pub(crate) use test_support::until as eventually;
use tokio::time::sleep;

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
        let caller = start_node(&network, 0).await;
        Cluster { network, client: caller.service(SERVICE), caller }
    }

    /// Starts a replica whose calls take `slowdown` times as long as they ask for, and waits until it takes calls.
    pub(crate) async fn add_with(&self, number: u8, slowdown: u32, more: impl FnOnce(Module) -> Module) -> Replica {
        let node = start_node(&self.network, number).await;
        let counts = Arc::new(Counts::default());
        node.serve(more(module(number, slowdown, &counts))).await.expect("the scope starts");
        node.connect(self.caller.name()).await.expect("the nodes connect");
        eventually("the replica takes calls", || self.client.replicas().contains(node.name())).await;
        Replica { node, counts }
    }

    pub(crate) async fn add(&self, number: u8) -> Replica {
        self.add_with(number, 1, |module| module).await
    }

    pub(crate) async fn add_three(&self) -> Vec<Replica> {
        vec![self.add(1).await, self.add(2).await, self.add(3).await]
    }
}

async fn start_node(network: &Memory, number: u8) -> Node {
    let port = u16::from(number) + 1;
    let builder = Node::builder(format!("n{number}@memory")).cookie("secret").visibility(Visibility::Hidden);
    let builder = builder.transport(network.clone()).epmd(Epmd::None).listen(Listen::Ports(port, port));
    // Only the replicas dial, and the caller has the first port.
    let builder = builder.resolver(async |_: NodeName| Ok(Route::port(Ipv4Addr::LOCALHOST.into(), 1)));
    builder.start().await.expect("the node starts")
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
