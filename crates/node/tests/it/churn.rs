//! Checks that thousands of short-lived connections leak no memory, file descriptors or tasks. Each test has a short
//! version, and one with ten times as many rounds for `cargo xtask test --long`.

use std::time::Duration;

use beamline_node::{Epmd, Listen, Node};
use beamline_proto::Creation;
use beamline_proto::flags::Flags;
use beamline_proto::handshake::{Framing, Initiator, Local};
use beamline_term::{Atom, Term};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Resource usage: memory in KiB, open file descriptors and tasks.
#[derive(Debug, Clone, Copy)]
struct Usage {
    memory: usize,
    descriptors: usize,
    tasks: usize,
}

fn usage() -> Usage {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    Usage {
        memory: line.split_whitespace().nth(1).unwrap().parse().unwrap(),
        descriptors: std::fs::read_dir("/proc/self/fd").unwrap().count(),
        tasks: tokio::runtime::Handle::current().metrics().num_alive_tasks(),
    }
}

/// Waits until the descriptor and task counts have not changed for three seconds. The task that expires a node's calls
/// outlives the last call by up to two seconds, and must not count towards the baseline.
async fn stable_usage() -> Usage {
    let mut last = usage();
    let mut same = 0;
    while same < 150 {
        tokio::time::sleep(Duration::from_millis(20)).await;
        let now = usage();
        same = if (now.descriptors, now.tasks) == (last.descriptors, last.tasks) { same + 1 } else { 0 };
        last = now;
    }
    last
}

/// Waits until the descriptor and task counts return to those in `before`.
async fn wait_for_baseline(before: Usage) -> Usage {
    let settle = async {
        loop {
            let now = usage();
            if (now.descriptors, now.tasks) == (before.descriptors, before.tasks) {
                return now;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let now = timeout(Duration::from_secs(60), settle).await;
    now.unwrap_or_else(|_| panic!("usage did not return to {before:?}, now {:?}", usage()))
}

async fn node(name: &str, peer_port: u16) -> Node {
    let builder = Node::builder(name).cookie("secret").epmd(Epmd::None).hidden(true);
    if peer_port == 0 { builder } else { builder.listen(Listen::Off).peer_port(peer_port) }.start().await.unwrap()
}

/// Defines a short and a long test from a function that takes the number of rounds.
macro_rules! short_and_long {
    ($name:ident, $long:ident, $work:ident, $count:expr) => {
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $name() {
            if !test_support::passed_in_own_process() {
                $work($count / 10).await;
            }
        }

        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        #[ignore = "long"]
        async fn $long() {
            if !test_support::passed_in_own_process() {
                $work($count).await;
            }
        }
    };
}

short_and_long!(heavy_connections_do_not_leak, long_connections_do_not_leak, connections, 10_000);
short_and_long!(visible_nodes_do_not_leak, long_visible_nodes_do_not_leak, visible_nodes, 1000);
short_and_long!(heavy_guests_do_not_leak, long_guests_do_not_leak, guests, 10_000);
short_and_long!(broken_handshakes_do_not_leak, long_broken_handshakes_do_not_leak, broken_handshakes, 10_000);

/// Runs `once` for `count` rounds, and compares resource usage before and after.
async fn repeat(label: &str, count: usize, mut once: impl AsyncFnMut(usize)) {
    for round in 0..count / 10 {
        once(round).await;
    }
    // After the warm-up, pools and tables have reached their steady size.
    let before = stable_usage().await;
    let started_at = std::time::Instant::now();
    for round in 0..count {
        once(round).await;
    }
    let took = started_at.elapsed();
    let after = wait_for_baseline(before).await;
    println!("{label}: {before:?}, after {count} in {took:?} {after:?}");
    assert!(after.memory < before.memory + 2048, "{label}: memory grew from {before:?} to {after:?}");
}

async fn connections(count: usize) {
    let a = node("a@127.0.0.1", 0).await;
    let b = node("b@127.0.0.1", a.port().unwrap()).await;
    repeat("connections", count, async |_| {
        b.connect(a.name()).await.unwrap();
        assert!(b.disconnect(a.name()));
        // Otherwise the next handshake would get the `alive` status.
        while a.is_connected(b.name()) {
            tokio::task::yield_now().await;
        }
    })
    .await;
}

/// Uses a link, a monitor, a global name and a call on each connection.
async fn visible_nodes(count: usize) {
    let start = |name: &str| Node::builder(name).cookie("secret").epmd(Epmd::None);
    let a = start("a@127.0.0.1").start().await.unwrap();
    let b = start("b@127.0.0.1").peer_port(a.port().unwrap()).start().await.unwrap();
    let remote = a.spawn(|mut me| async move {
        me.trap_exit(true);
        while me.receive().await.is_some() {}
    });
    let name = Term::atom("worker");
    repeat("visible nodes", count, async |_| {
        b.connect(a.name()).await.unwrap();
        let (ready, is_ready) = oneshot::channel();
        let (tx, rx) = oneshot::channel();
        let target = remote.clone();
        let worker = b.spawn(|mut me| async move {
            me.trap_exit(true);
            me.link(&target);
            let monitor = me.monitor(&target);
            ready.send(()).unwrap();
            let down = me.receive_down(&monitor).await.unwrap();
            let exit = me.receive().await.unwrap();
            tx.send((down.reason, exit.term().unwrap().to_string())).unwrap();
        });
        is_ready.await.unwrap();
        b.global().sync().await;
        b.global().register(name.clone(), &worker).await.unwrap();
        assert_eq!(a.global().whereis(&name), Some(worker));
        assert_eq!(b.call::<Atom>(a.name(), ("erlang", "node"), ()).await.unwrap(), *a.name().as_atom());
        assert!(b.disconnect(a.name()));
        let (down, exit) = timeout(Duration::from_secs(60), rx).await.unwrap().unwrap();
        assert!(down.is_atom("noconnection") && exit.ends_with(":noconnection}"), "{down} {exit}");
        let is_cleaned_up =
            || !a.is_connected(b.name()) && a.global().whereis(&name).is_none() && b.global().whereis(&name).is_none();
        let cleanup = async {
            while !is_cleaned_up() {
                tokio::task::yield_now().await;
            }
        };
        timeout(Duration::from_secs(60), cleanup).await.unwrap();
    })
    .await;
}

async fn guests(count: usize) {
    let a = node("a@127.0.0.1", 0).await;
    let port = a.port().unwrap();
    let mut names = std::collections::HashSet::new();
    repeat("guests", count, async |_| {
        let guest = Node::guest(a.name()).cookie("secret").peer_port(port).start().await.unwrap();
        names.insert(guest.name().clone());
        guest.stop().await;
    })
    .await;
    assert!(names.len() < 1000, "names should be reused, but {} were assigned", names.len());
}

async fn broken_handshakes(count: usize) {
    let a = node("a@127.0.0.1", 0).await;
    let port = a.port().unwrap();
    repeat("broken handshakes", count, async |round| {
        let mut socket = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        let local = Local {
            name: format!("c{}@127.0.0.1", round % 7).parse().unwrap(),
            flags: Flags::OFFERED,
            creation: Creation::new(9),
            instance: 1,
        };
        let (mut initiator, hello) = Initiator::new(&local, a.name().clone(), "wrong".into(), 1);
        let mut bytes = Vec::new();
        Framing::Short.write(&hello, &mut bytes);
        match round % 5 {
            0 => {}
            1 => socket.write_all(&bytes[..bytes.len() / 2]).await.unwrap(),
            2 => socket.write_all(&bytes).await.unwrap(),
            3 => socket.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap(),
            _ => {
                socket.write_all(&bytes).await.unwrap();
                let mut buffer = bytes::BytesMut::new();
                while !initiator.awaits_verdict() {
                    assert!(socket.read_buf(&mut buffer).await.unwrap() > 0);
                    while let Some(packet) = Framing::Short.next(&mut buffer).unwrap() {
                        if let beamline_proto::handshake::Progress::Send(reply) = initiator.packet(&packet).unwrap() {
                            let mut bytes = Vec::new();
                            Framing::Short.write(&reply, &mut bytes);
                            socket.write_all(&bytes).await.unwrap();
                        }
                    }
                }
                // The cookie is wrong, so the node closes the connection.
                assert_eq!(socket.read(&mut [0]).await.unwrap_or(0), 0);
            }
        }
    })
    .await;
}
