//! `tls-records NAME COOKIE PEER COUNT`: sends the numbers below COUNT to the peer's process `counter`, each in a TLS
//! record of its own. It prints how many records it sent, and then stays connected.
//!
//! This is a program of its own so that a test can build it with optimisation. `ERL_AFLAGS` has the TLS options.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use beamline_node::transport::{BoxFuture, Channel, Listener, Tcp, Transport};
use beamline_node::{Epmd, Node, NodeName};
use beamline_term::Atom;
use tokio::io::AsyncWrite;

/// How long the peer gets to read what is still on its way.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [name, cookie, peer, count] = &arguments[..] else {
        return Err("usage: tls-records NAME COOKIE PEER COUNT".into());
    };
    let peer: NodeName = peer.parse()?;
    let transport = CountingTcp::default();
    let node = Node::builder(name.as_str())
        .visibility(beamline_node::Visibility::Visible)
        .cookie(cookie.as_str())
        .epmd(Epmd::on_port(std::env::var("ERL_EPMD_PORT")?.parse()?))
        .erl_flags(std::env::var("ERL_AFLAGS")?.parse()?)
        .transport(transport.clone())
        .start()
        .await?;
    node.connect(&peer).await?;
    let records = || transport.0.load(Ordering::Relaxed);
    for number in 0..count.parse::<u64>()? {
        let before = records();
        node.send(("counter", &peer), &number).await?;
        // The next message must not join this record.
        while records() == before {
            tokio::task::yield_now().await;
        }
    }
    node.call::<Atom>(&peer, ("erlang", "node"), ()).timeout(DRAIN_TIMEOUT).await?;
    eprintln!("records: {}", records());
    std::future::pending().await
}

/// A TCP transport that counts the application records that it sends, and batches them to save system calls.
#[derive(Clone, Default)]
struct CountingTcp(Arc<AtomicU64>);

/// The write half. It does not support vectored writes, so it gets one record at a time.
struct CountingWriter {
    pipe: tokio::io::DuplexStream,
    records: Arc<AtomicU64>,
}

impl Transport for CountingTcp {
    fn connect<'a>(&'a self, node: &'a NodeName, address: SocketAddr) -> BoxFuture<'a, io::Result<Channel>> {
        Box::pin(async move {
            let Channel { read, mut write, local, peer, .. } = Tcp.connect(node, address).await?;
            let (pipe, mut output) = tokio::io::duplex(64 << 10);
            tokio::spawn(async move { tokio::io::copy(&mut output, &mut write).await });
            Ok(Channel::new(read, CountingWriter { pipe, records: Arc::clone(&self.0) }, local, peer))
        })
    }

    fn listen(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Tcp.listen(address)
    }
}

impl AsyncWrite for CountingWriter {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let count = ready!(Pin::new(&mut self.pipe).poll_write(context, bytes))?;
        self.records.fetch_add(u64::from(bytes.starts_with(&[23, 3, 3])), Ordering::Relaxed);
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.pipe).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.pipe).poll_shutdown(context)
    }
}
