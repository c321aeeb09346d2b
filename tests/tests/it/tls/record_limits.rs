//! TLS 1.2 connections that reach a record limit. `renegotiate_at` lowers the limits.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};

use beamline::node::transport::{BoxFuture, Channel, Listener, Tcp, Transport};
use beamline::prelude::*;
use tokio::io::AsyncWrite;
use whole_clusters::{Beam, DEADLINE, Otp, for_each_otp, unique};

use super::{Credentials, Fixture, name_of};
use crate::common::remote_pid;

const ONLY_AES: &str = r#"{ciphers, "ECDHE-ECDSA-AES256-GCM-SHA384"}"#;
const LOW_LIMIT: &str = "{renegotiate_at, 400}";

fn tls12(fixture: &Fixture, otp: Otp) -> Credentials {
    fixture.issue(otp).versions("['tlsv1.2']")
}

/// Starts a process that accepts the numbers from 0 in order, and crashes at a gap. It also counts lost connections.
fn start_counter(fixture: &Fixture, beam: &mut Beam, node: &Node) -> Pid {
    // On OTP 25, a remote integer leaves garbage behind that does not trigger a collection.
    beam.eval(
        "defmodule Counter do def run(next, downs) do receive do
           {:nodedown, _} -> run(next, downs + 1); {:nodeup, _} -> run(next, downs);
           {:get, from} -> send(from, {:counts, next, downs}); run(next, downs);
           number -> ^next = number; if(rem(next, 10_000) == 0, do: :erlang.garbage_collect()); run(next + 1, downs) end end end;
         counter = spawn(fn -> :net_kernel.monitor_nodes(true); Counter.run(0, 0) end);
         counts = fn -> send(counter, {:get, self()}); receive do {:counts, n, d} -> {n, d} after 5000 -> :gap end end",
    );
    remote_pid(beam, "counter", &fixture.runtime, node)
}

fn loses_no_message_at_our_limit_and_keeps_the_cluster(otp: Otp) {
    let fixture = Fixture::new();
    let (files, own) = (tls12(&fixture, otp).option(ONLY_AES), fixture.issue(Otp::Host).option(LOW_LIMIT));
    let other = fixture.issue(Otp::Host);
    let (mut beam, node, bystander) = (fixture.beam(&files), fixture.rust(&own), fixture.rust(&other));
    let counter = start_counter(&fixture, &mut beam, &node);
    fixture.connect(&bystander, node.name());
    beam.eval_until("length(Node.list())", "2");
    beam.eval(":global.sync(); :global.register_name(:counter, counter)");
    let (mut events, mut bystander_events) = (node.events(), bystander.events());
    let sent = fixture.runtime.block_on(async {
        let (mut sent, mut reconnects) = (0, 0);
        while reconnects < 3 {
            assert!(sent < 200_000, "the node should have reconnected");
            for _ in 0..20 {
                node.send(&counter, &sent).await.expect("the message should be accepted");
                sent += 1;
            }
            let event = tokio::time::timeout(Duration::from_millis(1), events.next()).await;
            reconnects += u32::from(matches!(event, Ok(Some(NodeEvent::Up { .. }))));
        }
        sent
    });
    beam.eval_until("counts.()", &format!("{{{sent}, 3}}"));
    beam.eval_until(
        &format!(":rpc.call(:{:?}, :global, :whereis_name, [:counter]) == counter", node.name().as_str()),
        "true",
    );
    let event = fixture.runtime.block_on(async { tokio::time::timeout(Duration::ZERO, bystander_events.next()).await });
    assert!(event.is_err(), "{event:?}");
}

fn reconnects_before_the_peer_renegotiates(otp: Otp) {
    let fixture = Fixture::new();
    let [files, own] = [otp, Otp::Host].map(|otp| tls12(&fixture, otp).option(LOW_LIMIT));
    let (mut beam, node) = (fixture.beam(&files), fixture.rust(&own));
    start_counter(&fixture, &mut beam, &node);
    let peer = name_of(&beam);
    crate::common::run_in_process(&fixture.runtime, &node, |mut me| async move {
        for number in 0..1500 {
            let _: u32 = me.call(&peer, ("erlang", "send"), (me.pid().clone(), number)).await.expect("a reply");
            assert_eq!(me.receive().await.expect("a message").decode::<u32>().expect("a number"), number);
        }
    });
    assert_eq!(beam.eval("elem(counts.(), 1) >= 3"), "true");
}

#[test]
fn rust_nodes_have_no_limit() {
    let fixture = Fixture::new();
    let own = tls12(&fixture, Otp::Host).option(LOW_LIMIT);
    let (one, other) = (fixture.rust(&own), fixture.rust(&own));
    fixture.connect(&one, other.name());
    let mut events = one.events();
    fixture.runtime.block_on(async {
        for _ in 0..1000 {
            one.ping(other.name()).await.expect("a pong");
        }
        assert!(tokio::time::timeout(Duration::ZERO, events.next()).await.is_err());
    });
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

/// Crosses the real limit of AES-GCM, which is 2^24 records.
#[test]
fn long_twenty_million_records_arrive() {
    const COUNT: u64 = 20_000_000;
    Otp::Host.run("long_twenty_million_records_arrive", |otp| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let (fixture, transport) = (Fixture { runtime, ..Fixture::new() }, CountingTcp::default());
        let files = tls12(&fixture, otp).option(ONLY_AES);
        let mut beam = fixture.beam(&files);
        let builder = Node::builder(unique("rust")).erl_flags(files.flags().parse().expect("flags"));
        let node = fixture.start(builder.transport(transport.clone()));
        let counter = start_counter(&fixture, &mut beam, &node);
        let records = || transport.0.load(Ordering::Relaxed);
        fixture.runtime.block_on(async {
            for number in 0..COUNT {
                let before = records();
                node.send(&counter, &number).await.expect("the message should be accepted");
                // The next message must not join this record.
                while records() == before {
                    tokio::task::yield_now().await;
                }
            }
            node.call::<Atom>(&name_of(&beam), ("erlang", "node"), ()).timeout(DEADLINE).await.expect("a reply");
        });
        println!("{} records", records());
        assert!(records() >= COUNT);
        beam.eval_until("counts.()", &format!("{{{COUNT}, 1}}"));
    });
}

for_each_otp!(loses_no_message_at_our_limit_and_keeps_the_cluster; long: reconnects_before_the_peer_renegotiates);
