//! Two nodes connected through a TCP proxy that can pause each direction.

use std::net::Ipv4Addr;

use beamline_node::{Module, Node, NodeBuilder};
use beamline_term::{Binary, Pid, Term};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::own_epmd;

/// The timeout for resource-heavy steps.
pub(crate) const HEAVY_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);

pub(crate) fn node(name: &str, epmd: &beamline_node::Epmd) -> NodeBuilder {
    let module = Module::new("Elixir.Test")
        .function("size", |value: Binary| async move { Ok(value.len()) })
        .function("echo", |value: i64| async move { Ok(value) })
        .function("bytes", |size: usize| async move { Ok(Binary::from(vec![7; size])) });
    Node::builder(format!("{name}@127.0.0.1")).cookie("secret").epmd(epmd.clone()).module(module)
}

/// Controls for the proxy. They pause or resume each direction, and inject bytes into the stream to `b`.
pub(crate) struct Gates {
    pub(crate) from_a: watch::Sender<bool>,
    pub(crate) from_b: watch::Sender<bool>,
    pub(crate) to_b: mpsc::UnboundedSender<Vec<u8>>,
}

/// Starts two nodes and connects them through a proxy.
pub(crate) async fn apart() -> (Node, Node, Gates) {
    apart_with(|builder| builder).await
}

/// Starts two nodes like [`apart`], with extra configuration for `b`.
pub(crate) async fn apart_with(configure_b: impl FnOnce(NodeBuilder) -> NodeBuilder) -> (Node, Node, Gates) {
    let epmd = own_epmd();
    let b = configure_b(node("b", &epmd)).start().await.unwrap();
    let proxy = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = proxy.local_addr().unwrap().port();
    let a = node("a", &epmd).peer_port(port).start().await.unwrap();
    let (to_b, inserted) = mpsc::unbounded_channel();
    let gates = Gates { from_a: watch::Sender::new(true), from_b: watch::Sender::new(true), to_b };
    let from_a = gates.from_a.subscribe();
    let from_b = gates.from_b.subscribe();
    let target = b.port().unwrap();
    tokio::spawn(async move {
        let (a, _) = proxy.accept().await.unwrap();
        let b = TcpStream::connect((Ipv4Addr::LOCALHOST, target)).await.unwrap();
        a.set_nodelay(true).unwrap();
        b.set_nodelay(true).unwrap();
        let (a_read, a_write) = a.into_split();
        let (b_read, b_write) = b.into_split();
        let (_keep, nothing) = mpsc::unbounded_channel();
        tokio::join!(forward(a_read, b_write, from_a, inserted), forward(b_read, a_write, from_b, nothing));
    });
    a.connect(b.name()).await.unwrap();
    // Wait until both nodes have handled each other's initial signals.
    b.ping(a.name()).await.unwrap();
    (a, b, gates)
}

async fn forward(
    mut from: tokio::net::tcp::OwnedReadHalf,
    mut to: tokio::net::tcp::OwnedWriteHalf,
    mut open: watch::Receiver<bool>,
    mut inserted: mpsc::UnboundedReceiver<Vec<u8>>,
) {
    let mut buffer = vec![0; 64 << 10];
    loop {
        if open.wait_for(|open| *open).await.is_err() {
            return;
        }
        tokio::select! {
            read = from.read(&mut buffer) => match read {
                Ok(count) if count > 0 && to.write_all(&buffer[..count]).await.is_ok() => {}
                _ => return,
            },
            Some(bytes) = inserted.recv() => to.write_all(&bytes).await.unwrap(),
        }
    }
}

/// Spawns a registered process that forwards its messages to a channel.
pub(crate) fn listener(node: &Node, name: &'static str) -> (Pid, mpsc::UnboundedReceiver<Term>) {
    let (tx, rx) = mpsc::unbounded_channel();
    let pid = node.spawn(|mut me| async move {
        me.trap_exit(true);
        while let Some(message) = me.receive().await {
            let _ = tx.send(message.term().unwrap());
        }
    });
    node.register(name, &pid).unwrap();
    (pid, rx)
}

pub(crate) async fn next(rx: &mut mpsc::UnboundedReceiver<Term>) -> Term {
    timeout(HEAVY_TIMEOUT, rx.recv()).await.expect("timed out").expect("the listener is alive")
}
