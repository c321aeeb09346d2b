//! Shared helpers for tests that run nodes over real sockets.

#![allow(dead_code, reason = "each test binary uses only some of the helpers")]

pub(crate) mod daemons;
pub(crate) mod gates;

use std::net::Ipv4Addr;

use beamline_node::transport::Memory;
use beamline_node::{Epmd, Listen, Node, NodeBuilder, Process, Route};
use beamline_term::{Pid, Term, atom};
pub(crate) use test_support::{DEADLINE, free_port, until};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Returns epmd settings with a port that is private to the test. The first node to start serves epmd on it.
pub(crate) fn own_epmd() -> Epmd {
    daemons::embedded_epmd(free_port())
}

/// Starts two nodes and connects them through a 64 KiB pipe in memory. Unlike sockets, it works with paused time.
pub(crate) async fn pair_in_memory(a: NodeBuilder, b: NodeBuilder) -> (Node, Node) {
    let network = Memory::new();
    let start = async |builder: NodeBuilder, port, peer_port| {
        let builder = builder.cookie("secret").epmd(Epmd::None).transport(network.clone());
        let resolver = move |_| async move { Ok(Route::port(Ipv4Addr::LOCALHOST.into(), peer_port)) };
        builder.listen(Listen::Ports(port, port)).resolver(resolver).start().await.unwrap()
    };
    let a = start(a, 1, 2).await;
    let b = start(b, 2, 1).await;
    b.connect(a.name()).await.unwrap();
    a.ping(b.name()).await.unwrap();
    (a, b)
}

/// Runs `work` in a new process and returns its result.
pub(crate) async fn run<T, F, Fut>(node: &Node, work: F) -> T
where
    T: Send + 'static,
    F: FnOnce(Process) -> Fut,
    Fut: Future<Output = T> + Send + 'static,
{
    let (tx, rx) = oneshot::channel();
    node.spawn(|me| {
        let work = work(me);
        async move { drop(tx.send(work.await)) }
    });
    timeout(DEADLINE, rx).await.expect("timed out").expect("the process returns a result")
}

/// Sends a system message like the `sys` module does, and returns the reply.
pub(crate) async fn system(node: &Node, pid: &Pid, request: impl Into<Term>) -> Term {
    let pid = pid.clone();
    let request = request.into();
    run(node, |mut me| async move {
        let from = Term::from((me.pid().clone(), 7));
        me.send(&pid, &Term::from((atom("system"), from, request))).await.unwrap();
        let (tag, reply): (i64, Term) = me.receive().await.unwrap().decode().unwrap();
        assert_eq!(tag, 7);
        reply
    })
    .await
}
