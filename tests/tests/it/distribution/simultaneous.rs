//! A Rust node and a BEAM node connect to each other simultaneously. Exactly one connection must result, regardless of
//! which node has the greater name and which one sees both attempts.

use std::assert_matches;
use std::future::IntoFuture;
use std::io::{Read, Write};
use std::net::TcpStream;

use beamline::node::{Epmd as EpmdConfig, Listen, Route};
use beamline::prelude::*;
use tokio::runtime::Runtime;
use tokio::time::timeout;
use whole_clusters::{Beam, DEADLINE, Epmd, HOST, Otp, Proxy, for_each_otp, free_port, unique, wait_until};

use crate::cluster::visibility::visible_node;

const COOKIE: &str = "secret";
const ROUNDS: usize = 5;

/// The side whose attempt the proxy delays, so that it is still in flight when the other attempt arrives.
#[derive(Clone, Copy, PartialEq)]
enum Delayed {
    Rust,
    Beam,
}

fn connect_simultaneously(otp: Otp, rust_name: &str, beam_name: &str, delayed: Delayed) {
    let (runtime, epmd, name) = (Runtime::new().expect("a runtime"), Epmd::erlang(otp), unique(rust_name));
    // Turn off `connect_all`, or `global` would reopen a connection that the test closes during name synchronisation.
    let mut beam =
        Beam::start_with(otp, &unique(beam_name), epmd.port(), COOKIE, "-start_epmd false -connect_all false");
    let peer: NodeName = beam.name().parse().expect("a name");
    let (beam_port, rust_port) = (beam.port(), free_port());
    let proxy = Proxy::pausable(if delayed == Delayed::Rust { beam_port } else { rust_port });
    let (to_beam, to_rust) = match delayed {
        Delayed::Rust => (proxy.port(), rust_port),
        Delayed::Beam => (beam_port, proxy.port()),
    };
    let builder = visible_node(&name).cookie(COOKIE).connect_all(false).epmd(EpmdConfig::None);
    let builder = builder.listen(Listen::Ports(rust_port, rust_port));
    let builder = builder.resolver(move |_| async move { Ok(Route::port([127, 0, 0, 1].into(), to_beam)) });
    let node = runtime.block_on(builder.start()).expect("the node should start");
    let _registered = register(epmd.port(), node.name().alive(), to_rust);
    beam.eval(&format!(":net_kernel.monitor_nodes(true); rust = :{name:?}"));
    let mut events = node.events();
    let mut next = || runtime.block_on(async { timeout(DEADLINE, events.next()).await.expect("should not time out") });

    for round in 1..=ROUNDS {
        proxy.pause();
        let dial = || {
            runtime.spawn({
                let (node, peer) = (node.clone(), peer.clone());
                async move { node.connect(&peer).await }
            })
        };
        let beam_dials = "dial = Task.async(fn -> Node.connect(rust) end); is_pid(dial.pid)";
        let attempt_started = || {
            let attempt_started =
                || if proxy.connection_count() == round { Ok(()) } else { Err(proxy.connection_count()) };
            wait_until("the attempt has begun", DEADLINE, attempt_started);
        };
        // The first attempt is still delayed when the second arrives.
        let ours = match delayed {
            Delayed::Rust => {
                let ours = dial();
                attempt_started();
                beam.eval(beam_dials);
                ours
            }
            Delayed::Beam => {
                beam.eval(beam_dials);
                attempt_started();
                dial()
            }
        };
        // The second attempt either wins now or waits for the first.
        let is_ours_greater = *node.name() > peer;
        let does_second_win = is_ours_greater == (delayed == Delayed::Beam);
        if does_second_win {
            wait_until("the second attempt wins", DEADLINE, || {
                if node.is_connected(&peer) { Ok(()) } else { Err("not yet") }
            });
        } else {
            assert!(!node.is_connected(&peer));
        }
        proxy.resume();
        runtime.block_on(ours).expect("should run").expect("the nodes should connect");
        assert_eq!(beam.eval("Task.await(dial)"), "true");
        assert_eq!(next(), Some(NodeEvent::Up { node: peer.clone(), hidden: false }), "round {round}");
        let up = "receive do {:nodeup, ^rust} -> :up after 5000 -> :silence end";
        assert_eq!(beam.eval(up), ":up");
        let reported: Atom = runtime.block_on(node.call(&peer, ("erlang", "node"), ()).into_future()).expect("a reply");
        assert_eq!(reported, *peer.as_atom());
        assert_eq!(beam.eval(":rpc.call(rust, :erlang, :node, []) == rust"), "true");

        assert!(node.disconnect(&peer));
        assert_matches!(next(), Some(NodeEvent::Down { .. }), "the node should come up only once");
        let down = "receive do other -> other == {:nodedown, rust} after 5000 -> :silence end";
        assert_eq!(beam.eval(down), "true", "the node should come up only once");
    }
    assert_eq!(beam.eval("receive do other -> other after 0 -> :silence end"), ":silence");
}

/// Registers a node's port with epmd until the returned connection is closed.
fn register(epmd: u16, alive: &str, port: u16) -> TcpStream {
    let mut body = vec![120];
    body.extend(port.to_be_bytes());
    body.extend([77, 0, 0, 6, 0, 5]);
    body.extend((alive.len() as u16).to_be_bytes());
    body.extend(alive.as_bytes());
    body.extend([0, 0]);
    let mut stream = TcpStream::connect((HOST, epmd)).expect("epmd should be listening");
    stream.write_all(&[&(body.len() as u16).to_be_bytes()[..], &body].concat()).expect("the write should succeed");
    let mut reply = [0; 6];
    stream.read_exact(&mut reply).expect("a reply");
    assert_eq!(reply[..2], [118, 0]);
    stream
}

fn connects_once_when_beam_node_sees_both_attempts(otp: Otp) {
    connect_simultaneously(otp, "a_rust", "z", Delayed::Beam);
    connect_simultaneously(otp, "z_rust", "a", Delayed::Beam);
}

fn connects_once_when_rust_node_sees_both_attempts(otp: Otp) {
    connect_simultaneously(otp, "a_rust", "z", Delayed::Rust);
    connect_simultaneously(otp, "z_rust", "a", Delayed::Rust);
}

for_each_otp!(connects_once_when_beam_node_sees_both_attempts, connects_once_when_rust_node_sees_both_attempts);
