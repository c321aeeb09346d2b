//! An overloaded link recovers when its load does. Entities and services share the queue that this depends on.

use std::assert_matches;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use beamline::FailureKind;
use beamline::node::transport::{BoxFuture, Channel, Listener, Memory, Transport};
use beamline::node::{Epmd, Listen, Route};
use beamline::prelude::*;
use beamline::term::Binary;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::common::{Cluster, Command, SECOND, call, id_on, settled};

/// The bytes per second in each direction.
const CAPACITY: u32 = 4_000_000;

struct Throttled(Memory);

impl Transport for Throttled {
    fn connect<'a>(&'a self, node: &'a NodeName, address: SocketAddr) -> BoxFuture<'a, io::Result<Channel>> {
        Box::pin(async move {
            let inner = self.0.connect(node, address).await?;
            let (read, incoming) = tokio::io::duplex(64 << 10);
            let (write, outgoing) = tokio::io::duplex(64 << 10);
            tokio::spawn(trickle(inner.read, incoming));
            tokio::spawn(trickle(outgoing, inner.write));
            Ok(Channel::new(read, write, inner.local, inner.peer))
        })
    }

    fn listen(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        self.0.listen(address)
    }
}

async fn trickle(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> io::Result<()> {
    let mut buffer = vec![0; 64 << 10];
    while let size @ 1.. = from.read(&mut buffer).await? {
        sleep(SECOND * size as u32 / CAPACITY).await;
        to.write_all(&buffer[..size]).await?;
    }
    Ok(())
}

struct Blob;

impl GenServer for Blob {
    type Call = (Binary, u32);
    type Reply = Binary;
    type Cast = ();
    type Info = ();

    async fn call(&mut self, (_, size): (Binary, u32), _: Caller<Binary>, _: &mut Process) -> Answer<Binary> {
        bytes(size).into()
    }
}

fn bytes(size: u32) -> Binary {
    vec![0; size as usize].into()
}

async fn client_and_server() -> (Node, Node) {
    let network = Memory::new();
    let start = |name: &str, port| {
        let builder = Node::builder(name).cookie("secret").epmd(Epmd::None).listen(Listen::Ports(port, port));
        let builder = builder.resolver(async |_: NodeName| Ok(Route::port(Ipv4Addr::LOCALHOST.into(), 2)));
        builder.transport(Throttled(network.clone())).start()
    };
    let client = start("client@memory", 1).await.unwrap();
    let server = start("server@memory", 2).await.unwrap();
    server.serve(Module::new("blobs").function("swap", async |_: Binary, size: u32| Ok(bytes(size)))).await.unwrap();
    client.connect(server.name()).await.unwrap();
    (client, server)
}

/// Offers three times the capacity for 15 s, and then 40 %. After one timeout, no call may fail.
async fn assert_recovers<F, E>(call: impl Fn((Binary, u32)) -> F)
where
    F: Future<Output = Result<Binary, E>> + Send + 'static,
    E: Send + 'static,
{
    for (request, reply) in [(500_000, 0), (30_000, 0), (0, 500_000), (0, 30_000)] {
        let mut phases = Vec::new();
        for (seconds, percent) in [(15, 300), (5, 40), (5, 40)] {
            let rate = CAPACITY / 100 * percent / (request + reply);
            let mut calls = JoinSet::new();
            for _ in 0..seconds * rate {
                let call = call((bytes(request), reply));
                calls.spawn(async { usize::from(call.await.is_err()) });
                sleep(SECOND / rate).await;
            }
            phases.push(calls);
        }
        let mut failed: Vec<usize> = Vec::new();
        for calls in phases {
            failed.push(calls.join_all().await.iter().sum());
        }
        assert_matches!(
            failed[..],
            [(1..), _, 0],
            "{failed:?} with requests of {request} and replies of {reply} bytes"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn heavy_service_recovers() {
    let (client, _server) = client_and_server().await;
    assert_recovers(|arguments| client.service("blobs").call("swap", arguments)).await;
}

#[tokio::test(start_paused = true)]
async fn heavy_entity_recovers() {
    let (client, server) = client_and_server().await;
    let _host = server.entities("blob", async |_: String, _| beamline::Result::<Blob>::Ok(Blob)).start().await.unwrap();
    let blobs = client.entity_client::<(Binary, u32)>("blob").unwrap();
    assert_recovers(|request| blobs.get("one").call_server(request)).await;
}

#[tokio::test(start_paused = true)]
async fn full_queue_rejects_calls_until_its_callers_give_up() {
    let (client, _server) = client_and_server().await;
    let blobs = client.service("blobs");
    blobs.configure(|options| options.max_queued_bytes = 10_000_000);
    let call = |size| blobs.call::<Binary>("swap", (bytes(size), 0));
    let burst = JoinSet::from_iter((0..100).map(|_| call(500_000)));
    sleep(SECOND).await;
    assert_eq!(call(0).await.unwrap_err().failure_kind(), FailureKind::Overloaded);
    drop(burst);
    sleep(SECOND).await;
    call(0).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn overloaded_entity_runs_the_calls_that_a_stopping_shard_waits_for() {
    for is_draining in [false, true] {
        let mut cluster = Cluster::new();
        let lists = cluster.add(1).await;
        cluster.add(2).await;
        settled(&lists, &[1, 2]).await;
        let hot = id_on(&lists, 1, "hot");
        let mut calls = JoinSet::new();
        let entity = lists.get(&hot);
        calls.spawn(async move {
            loop {
                tokio::spawn(entity.call_server::<Term>(Command::Relay(200, Vec::new())));
                sleep(SECOND / 25).await;
            }
        });
        sleep(10 * SECOND).await;
        for number in 0..6 {
            let lists = lists.clone();
            let id = id_on(&lists, 2, &format!("caller{number}-"));
            let relay = Command::Relay(200, vec![hot.clone()]);
            calls.spawn(async move { drop(call(&lists, &id, relay).await) });
        }
        sleep(SECOND / 2).await;
        if is_draining {
            cluster.drain(2).await;
        }
        sleep(5 * SECOND).await;
        let log = cluster.log();
        assert_eq!(log.contains("relay failed with Overloaded"), !is_draining, "{log}");
    }
}
