//! Tests for links and monitors that change while a process exits, a connection closes or a node stops.

use std::assert_matches;
use std::future::IntoFuture;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use crate::common::gates::{HEAVY_TIMEOUT, apart, apart_with};
use crate::common::{DEADLINE, own_epmd, run, until};
use beamline_node::{CallError, Epmd, Listen, Module, Node, NodeBuilder, NodeName, Request, Route};
use beamline_term::{Binary, Creation, Pid, atom};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{sleep, timeout};

fn builder(name: &str, epmd: &Epmd) -> NodeBuilder {
    Node::builder(format!("{name}@127.0.0.1")).cookie("secret").epmd(epmd.clone())
}

async fn standalone_node() -> Node {
    Node::builder("a@127.0.0.1").cookie("secret").listen(Listen::Off).start().await.unwrap()
}

/// Spawns a process that discards messages until it is killed.
fn idle(node: &Node) -> Pid {
    node.spawn(|mut me| async move { while me.receive().await.is_some() {} })
}

#[tokio::test]
async fn child_spawned_by_an_exiting_parent_exits_too() {
    let node = standalone_node().await;
    let child = run(&node, |me| async move {
        // The exit takes effect at the next `.await`, so the code below still runs.
        me.send_exit(me.pid(), atom("shutdown"));
        me.spawn_link(|mut me| async move { while me.receive().await.is_some() {} })
    });
    let child = child.await;
    until("the child exits", || !node.is_alive(&child)).await;
}

#[tokio::test]
async fn exiting_process_leaves_no_monitor_behind() {
    let node = standalone_node().await;
    let watched = idle(&node);
    let target = watched.clone();
    run(&node, |me| async move {
        me.send_exit(me.pid(), atom("shutdown"));
        me.monitor(&target);
    })
    .await;
    assert_eq!(node.process_info(&watched).unwrap().ties, 0);
}

#[tokio::test]
async fn relinking_to_an_exiting_process_delivers_one_exit() {
    let node = standalone_node().await;
    let other = idle(&node);
    run(&node, move |mut me| async move {
        me.trap_exit(true);
        me.link(&other);
        me.send_exit(&other, atom("oops"));
        me.link(&other);
        let exit = timeout(DEADLINE, me.receive()).await.unwrap().unwrap().as_exit().unwrap();
        assert_eq!((exit.from, exit.reason), (other, atom("oops").into()));
        assert!(me.receive_within(Duration::ZERO).await.is_none());
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_signal_arrives_after_demonitor_and_unlink_during_a_disconnect() {
    let epmd = own_epmd();
    let a = builder("a", &epmd).start().await.unwrap();
    let b = builder("b", &epmd).start().await.unwrap();
    let others: Vec<Pid> = (0..1000).map(|_| idle(&b)).collect();
    for _ in 0..10 {
        a.connect(b.name()).await.unwrap();
        let node = a.clone();
        let peer = b.name().clone();
        let others = others.clone();
        run(&a, move |mut me| async move {
            me.trap_exit(true);
            let monitors: Vec<_> = others.iter().map(|other| me.monitor(other)).collect();
            for other in others.iter() {
                me.link(other);
            }
            let lost = tokio::task::spawn_blocking(move || node.disconnect(&peer));
            me.receive().await.unwrap();
            for monitor in monitors.iter() {
                me.demonitor(monitor);
            }
            for other in others.iter() {
                me.unlink(other);
            }
            while me.receive_within(Duration::ZERO).await.is_some() {}
            // All signals have been delivered once `disconnect` returns.
            lost.await.unwrap();
            assert!(me.receive_within(Duration::ZERO).await.is_none());
        })
        .await;
        until("b sees the disconnect", || !b.is_connected(a.name())).await;
    }
}

/// `a` fails to resolve `b` just as `b` is connecting to `a`.
#[tokio::test]
async fn incoming_connection_works_after_a_concurrent_lookup_fails() {
    let (lookup_tx, mut lookups) = mpsc::unbounded_channel();
    let release = Arc::new(Semaphore::new(0));
    let gate = Arc::clone(&release);
    let failing_resolver = move |peer: NodeName| {
        let _ = lookup_tx.send(peer);
        let gate = Arc::clone(&gate);
        async move {
            let _ = gate.acquire().await;
            Err(io::Error::other("there is no such node"))
        }
    };
    let a = builder("a", &own_epmd()).resolver(failing_resolver).start().await.unwrap();
    let proxy = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let port = proxy.local_addr().unwrap().port();
    let target = a.port().unwrap();
    let via_proxy = move |_: NodeName| std::future::ready(Ok(Route::port([127, 0, 0, 1].into(), port)));
    let b = builder("b", &own_epmd()).resolver(via_proxy).start().await.unwrap();

    let server = a.spawn(|mut me| async move {
        me.monitor(Pid::new(atom("b@127.0.0.1"), 7, 0, Creation::new(9)));
        let request = me.receive_matching(|message| message.as_down().is_none()).await.unwrap();
        me.reply(&Request::from_term(request.term().unwrap()).unwrap(), 5);
    });
    lookups.recv().await.unwrap();
    tokio::spawn(async move {
        let (mut from_b, mut to_b) = proxy.accept().await.unwrap().0.into_split();
        let (mut from_a, mut to_a) = TcpStream::connect(("127.0.0.1", target)).await.unwrap().into_split();
        tokio::spawn(async move { tokio::io::copy(&mut from_b, &mut to_a).await });
        from_a.readable().await.unwrap();
        release.close();
        sleep(Duration::from_millis(50)).await;
        tokio::io::copy(&mut from_a, &mut to_b).await
    });
    b.connect(a.name()).await.unwrap();

    let watched = server.clone();
    let call = b.call_server::<i64>(&server, 1).timeout(HEAVY_TIMEOUT);
    let (tx, rx) = oneshot::channel();
    b.spawn(move |mut me| async move {
        let monitor = me.monitor(&watched);
        let reply = call.await;
        let _ = tx.send((reply, me.receive_down(&monitor).await));
    });
    let (reply, down) = timeout(DEADLINE, rx).await.expect("timed out").unwrap();
    assert_eq!(reply.unwrap(), 5);
    assert!(down.unwrap().reason.is_atom("normal"));
}

#[tokio::test]
async fn demonitor_flush_does_not_wait_for_pending_replies() {
    let (a, b, gates) = apart().await;
    let node = b.clone();
    let (tx, rx) = oneshot::channel();
    let server = b.spawn(|mut me| async move {
        let request = Request::from_term(me.receive().await.unwrap().term().unwrap()).unwrap();
        let (_, monitor) = me.spawn_monitor(|_| async {});
        let own = me.pid().clone();
        let waiting = || node.process_info(&own).unwrap().message_queue_len;
        until("the DOWN arrives", || waiting() == 1).await;
        for _ in 0..4 {
            me.reply(&request, Binary::from(vec![7; 16 << 20]));
        }
        me.demonitor_flush(&monitor).await;
        let _ = tx.send(waiting());
    });
    gates.from_b.send_replace(false);
    tokio::spawn(a.call_server::<Binary>(&server, 1).timeout(HEAVY_TIMEOUT).into_future());
    assert_eq!(timeout(DEADLINE, rx).await.expect("timed out").unwrap(), 0);
}

#[tokio::test]
async fn pending_spawn_fails_when_the_local_node_stops() {
    let (running_tx, mut running_rx) = mpsc::unbounded_channel();
    let module = Module::new("Elixir.Test").function("begin", move || {
        let _ = running_tx.send(());
        async { Ok(()) }
    });
    let (a, b, gates) = apart_with(|builder| builder.module(module)).await;
    gates.from_b.send_replace(false);
    let started = tokio::spawn(a.spawn_on(b.name(), ("Elixir.Test", "begin"), ()).timeout(HEAVY_TIMEOUT).into_future());
    timeout(DEADLINE, running_rx.recv()).await.unwrap().unwrap();
    a.stop().await;
    let error = timeout(DEADLINE, started).await.expect("the spawn fails promptly").unwrap().unwrap_err();
    assert_matches!(error, CallError::NodeDown { .. }, "{error}");
}
