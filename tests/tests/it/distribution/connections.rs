//! Connection setup between a Rust node and a BEAM node: dynamic names, restarts that the peer has not noticed, IPv6
//! and per-peer cookies.

use std::assert_matches;

use beamline::node::{AutoConnect, CallError, Cause, DownReason, Epmd as EpmdConfig, Listen, NodeBuilder, Route, Side};
use beamline::prelude::*;
use tokio::runtime::Runtime;
use tokio::time::timeout;
use whole_clusters::{Beam, DEADLINE, Epmd, HOST, Otp, Program, Proxy, for_each_otp, free_port, unique, wait_until};

use crate::cluster::visibility::visible_node;

const COOKIE: &str = "secret";

fn runtime() -> Runtime {
    Runtime::new().expect("a runtime")
}

fn name_of(beam: &Beam) -> NodeName {
    beam.name().parse().expect("a name")
}

fn start(runtime: &Runtime, builder: NodeBuilder) -> Node {
    runtime.block_on(builder.cookie(COOKIE).start()).expect("the node should start")
}

fn assigns_and_reuses_dynamic_name(otp: Otp) {
    let (runtime, epmd) = (runtime(), Epmd::erlang(otp));
    let node = start(&runtime, visible_node(unique("rust")).epmd(EpmdConfig::on_port(epmd.port())));
    let peer = format!(":{:?}", node.name().as_str());
    let mut beam = Beam::start(otp, &format!("undefined@{HOST}"), epmd.port(), COOKIE);
    assert_eq!(beam.eval("node()"), ":nonode@nohost");
    assert_eq!(beam.eval(&format!("Node.connect({peer})")), "true");
    let (assigned, creation) = (beam.eval("node()"), beam.eval(":erlang.system_info(:creation)"));
    let guest: NodeName = assigned.trim_start_matches(':').trim_matches('"').parse().expect("a name");
    assert_eq!(guest.host(), HOST);
    assert_eq!((node.list(), node.nodes(NodeSet::Hidden)), (vec![], vec![guest.clone()]));
    let reported: Atom = runtime.block_on(node.call(&guest, ("erlang", "node"), ()).into_future()).expect("a reply");
    assert_eq!(reported, *guest.as_atom());
    assert_eq!(beam.eval(&format!(":rpc.call({peer}, :erlang, :node, [])")), peer);

    assert_eq!(beam.eval(&format!("Node.disconnect({peer})")), "true");
    beam.eval_until("node()", ":nonode@nohost");
    wait_until(
        "the guest is gone",
        DEADLINE,
        || if node.is_connected(&guest) { Err("still connected") } else { Ok(()) },
    );
    assert_eq!(beam.eval(&format!("Node.connect({peer})")), "true");
    assert_eq!(beam.eval("node()"), assigned);
    let creation: u32 = creation.parse().expect("a number");
    assert_eq!(beam.eval(":erlang.system_info(:creation)"), (creation + 1).to_string());
}

fn guest_exchanges_calls_and_stops_on_disconnect(otp: Otp) {
    let (runtime, epmd) = (runtime(), Epmd::erlang(otp));
    let mut beam = Beam::start(otp, &unique("a"), epmd.port(), COOKIE);
    let host = name_of(&beam);
    let guest = || start(&runtime, Node::guest(&host).epmd(EpmdConfig::on_port(epmd.port())));
    let node = guest();
    assert_eq!((node.name().host(), node.port()), (HOST, None));
    assert_eq!((node.list(), node.nodes(NodeSet::Hidden)), (vec![], vec![host.clone()]));
    let name = format!(":{:?}", node.name().as_str());
    // A BEAM node lists a connection only after it has sent the last packet of the handshake.
    beam.eval_until("{Node.list(), Node.list(:hidden)}", &format!("{{[], [{name}]}}"));
    let sum: i64 = runtime.block_on(node.call(&host, ("Elixir.AppB", "add"), (1, 2)).into_future()).expect("a reply");
    assert_eq!(sum, 3);
    assert_eq!(beam.eval(&format!(":rpc.call({name}, :erlang, :node, [])")), name);

    beam.eval(&format!("Node.disconnect({name})"));
    runtime.block_on(async { timeout(DEADLINE, node.stopped()).await }).expect("the node should stop");
    let error = runtime.block_on(node.connect(&host)).expect_err("a stopped guest should not connect");
    assert_matches!(error.cause(), Cause::Stopped, "{error}");
    let again = guest();
    assert_eq!((again.name(), again.creation().get()), (node.name(), node.creation().get() + 1));
    let wrong_cookie = Node::guest(&host).epmd(EpmdConfig::on_port(epmd.port())).cookie("other");
    let error = runtime.block_on(wrong_cookie.start()).expect_err("the wrong cookie should be refused");
    assert!(error.to_string().contains("cookie"), "{error}");
}

/// Simulates a host that was cut off and comes back: the BEAM node still holds the Rust node's old connection.
fn restarted_rust_node_replaces_stale_connection(otp: Otp) {
    let (runtime, epmd) = (runtime(), Epmd::erlang(otp));
    let mut beam = Beam::start(otp, &unique("a"), epmd.port(), COOKIE);
    beam.eval(":net_kernel.monitor_nodes(true, [:nodedown_reason, node_type: :all])");
    let port = epmd_port_of(otp, &epmd, beam.name());
    let (proxy, name) = (Proxy::to(port), unique("rust"));
    let proxy_port = proxy.port();
    let node = || {
        let builder = Node::builder(name.clone()).listen(Listen::Off);
        start(&runtime, builder.resolver(move |_| async move { Ok(Route::port([127, 0, 0, 1].into(), proxy_port)) }))
    };
    let first = node();
    runtime.block_on(first.ping(&name_of(&beam))).expect("the ping should succeed");
    runtime.block_on(first.stop());
    assert_eq!(
        beam.eval("Node.list(:hidden)"),
        format!("[:{name:?}]"),
        "the earlier connection should still appear open"
    );
    let second = node();
    runtime.block_on(second.ping(&name_of(&beam))).expect("the ping should succeed");
    let down = "receive do {:nodedown, _, info} -> info[:nodedown_reason] after 5000 -> :silence end";
    assert_eq!(beam.eval(down), ":wait_pending");
    assert_eq!(beam.eval(&format!(":rpc.call(:{name:?}, :erlang, :node, [])")), format!(":{name:?}"));
}

fn epmd_port_of(otp: Otp, epmd: &Epmd, name: &str) -> u16 {
    let output =
        otp.command("epmd").args(["-port", &epmd.port().to_string(), "-names"]).output().expect("epmd should run");
    let names = String::from_utf8_lossy(&output.stdout).into_owned();
    let alive = name.split('@').next().unwrap_or_default();
    let line = names
        .lines()
        .find(|line| line.starts_with(&format!("name {alive} at")))
        .expect("the node should be registered");
    line.rsplit(' ').next().and_then(|port| port.parse().ok()).expect("a port")
}

/// The Rust node still holds the old connection of a BEAM node that was restarted after `kill -9`.
fn restarted_beam_node_replaces_stale_connection(otp: Otp) {
    let (runtime, epmd) = (runtime(), Epmd::erlang(otp));
    let port = free_port();
    let node = start(&runtime, visible_node(unique("rust")).epmd(EpmdConfig::None).listen(Listen::Ports(port, port)));
    let peer = format!(":{:?}", node.name().as_str());
    let mut events = node.events();
    let (proxy, name) = (Proxy::to(port), unique("a"));
    let flags = format!("-start_epmd false -dist_listen false -erl_epmd_port {}", proxy.port());
    let beam = || Beam::start_with(otp, &name, epmd.port(), COOKIE, &flags);
    let mut first = beam();
    assert_eq!(first.eval(&format!("Node.connect({peer})")), "true");
    first.kill();
    let name: NodeName = name.parse().expect("a name");
    assert!(node.is_connected(&name), "the earlier connection should still appear open");
    let mut second = beam();
    assert_eq!(second.eval(&format!("Node.connect({peer})")), "true");
    let mut next = || {
        runtime.block_on(async {
            timeout(DEADLINE, events.next()).await.expect("should not time out").expect("the node should be running")
        })
    };
    let up = NodeEvent::Up { node: name.clone(), hidden: true };
    assert_eq!(next(), up);
    assert_eq!(next(), NodeEvent::Down { node: name.clone(), hidden: true, reason: DownReason::WaitPending });
    assert_eq!(next(), up);
    let reported: Atom = runtime.block_on(node.call(&name, ("erlang", "node"), ()).into_future()).expect("a reply");
    assert_eq!(reported, *name.as_atom());
}

fn connects_over_ipv6(otp: Otp) {
    for epmd in [Epmd::erlang(otp), Epmd::beamline()] {
        let runtime = runtime();
        let v6 = |alive| unique(alive).replace(HOST, "::1");
        let node = start(&runtime, visible_node(v6("rust")).epmd(EpmdConfig::on_port(epmd.port())));
        let flags = "-start_epmd false -proto_dist inet6_tcp";
        let mut beam = Beam::start_with(otp, &v6("a"), epmd.port(), COOKIE, flags);
        let peer = format!(":{:?}", node.name().as_str());
        assert_eq!(beam.eval(&format!("Node.connect({peer})")), "true");
        assert_eq!(node.list(), [name_of(&beam)]);
        // An unfinished `global` sync would reconnect the nodes.
        assert_eq!(beam.eval(":global.sync()"), ":ok");
        runtime.block_on(node.global().sync());
        // So would the reply to an audit that is under way, so wait for the event instead of an empty list.
        let mut events = node.events();
        assert_eq!(beam.eval(&format!("Node.disconnect({peer})")), "true");
        let event = runtime.block_on(async { timeout(DEADLINE, events.next()).await });
        assert_matches!(event, Ok(Some(NodeEvent::Down { .. })));
        runtime.block_on(node.ping(&name_of(&beam))).expect("the ping should succeed");
        let output = Program::run("beamline", epmd.port(), &["ping", beam.name(), "--cookie", COOKIE]);
        assert_eq!(String::from_utf8_lossy(&output.stdout), "pong\n");
    }
}

fn uses_per_peer_cookie(otp: Otp) {
    let (runtime, epmd) = (runtime(), Epmd::erlang(otp));
    let mut beam = Beam::start(otp, &unique("a"), epmd.port(), "theirs");
    let host = name_of(&beam);
    // Use a hidden node, so that only this test opens connections.
    let builder = Node::builder(unique("rust")).hidden(true).epmd(EpmdConfig::on_port(epmd.port()));
    let node = start(&runtime, builder.cookie_for(&host, "shared"));
    let peer = format!(":{:?}", node.name().as_str());
    assert_eq!(beam.eval(&format!("Node.connect({peer})")), "false");
    beam.eval(&format!("Node.set_cookie({peer}, :shared)"));
    assert_eq!(beam.eval(&format!("Node.connect({peer})")), "true");
    assert!(node.disconnect(&host));
    beam.eval_until("Node.list(:hidden)", "[]");
    runtime.block_on(node.ping(&host)).expect("the reverse ping should succeed");
    assert!(node.disconnect(&host));
    beam.eval_until("Node.list(:hidden)", "[]");
    node.set_cookie(&host, "wrong");
    let error = runtime.block_on(node.connect(&host)).expect_err("the wrong cookie should be refused");
    assert_matches!(error.cause(), Cause::Cookie { side: Side::Theirs }, "{error}");
}

/// A BEAM or Rust node with `dist_auto_connect once`.
enum OnceNode<'a> {
    Beam(Beam),
    Rust(Node, &'a Runtime),
}

impl OnceNode<'_> {
    fn atom(&self) -> String {
        match self {
            OnceNode::Beam(beam) => beam.atom(),
            OnceNode::Rust(node, _) => format!(":{:?}", node.name().as_str()),
        }
    }

    fn pings(&mut self, peer: &Beam) -> bool {
        match self {
            OnceNode::Beam(beam) => beam.eval(&format!("Node.ping({})", peer.atom())) == ":pong",
            OnceNode::Rust(node, runtime) => match runtime.block_on(node.ping(&name_of(peer))) {
                Ok(()) => true,
                Err(CallError::Connect(error)) if matches!(error.cause(), Cause::Barred) => false,
                Err(error) => panic!("unexpected error: {error}"),
            },
        }
    }

    fn connects(&mut self, peer: &Beam) -> bool {
        match self {
            OnceNode::Beam(beam) => beam.eval(&format!("Node.connect({})", peer.atom())) == "true",
            OnceNode::Rust(node, runtime) => runtime.block_on(node.connect(&name_of(peer))).is_ok(),
        }
    }

    fn disconnect(&mut self, peer: &Beam) {
        match self {
            OnceNode::Beam(beam) => assert_eq!(beam.eval(&format!("Node.disconnect({})", peer.atom())), "true"),
            OnceNode::Rust(node, _) => assert!(node.disconnect(&name_of(peer))),
        }
    }

    fn set_cookie(&mut self, peer: &Beam, cookie: &str) {
        match self {
            OnceNode::Beam(beam) => drop(beam.eval(&format!("Node.set_cookie({}, :{cookie})", peer.atom()))),
            OnceNode::Rust(node, _) => node.set_cookie(&name_of(peer), cookie),
        }
    }

    /// Waits until both sides have noticed the disconnect.
    fn wait_until_disconnected(&mut self, peer: &mut Beam) {
        peer.eval_until("Node.list(:connected)", "[]");
        match self {
            OnceNode::Beam(beam) => drop(beam.eval_until("Node.list(:connected)", "[]")),
            OnceNode::Rust(node, _) => {
                let is_disconnected =
                    || if node.is_connected(&name_of(peer)) { Err("still connected") } else { Ok(()) };
                wait_until("the nodes are disconnected", DEADLINE, is_disconnected);
            }
        }
    }
}

/// Runs the same scenario with a BEAM node and with a Rust node.
fn auto_connect_with_once_matches_otp(otp: Otp) {
    let (runtime, epmd) = (runtime(), Epmd::erlang(otp));
    let flags = "-start_epmd false -hidden -kernel dist_auto_connect once";
    let real = OnceNode::Beam(Beam::start_with(otp, &unique("once"), epmd.port(), COOKIE, flags));
    let builder = Node::builder(unique("rust")).hidden(true).epmd(EpmdConfig::on_port(epmd.port()));
    let rust = OnceNode::Rust(start(&runtime, builder.auto_connect(AutoConnect::Once)), &runtime);
    for mut node in [real, rust] {
        let mut peer = Beam::start(otp, &unique("peer"), epmd.port(), COOKIE);
        let to_node = format!("(:{:?})", node.atom().trim_matches([':', '"']));
        assert!(node.pings(&peer), "the first connection should be automatic");
        assert_eq!(peer.eval(&format!("Node.disconnect{to_node}")), "true");
        node.wait_until_disconnected(&mut peer);
        assert!(!node.pings(&peer), "should not reconnect after the peer disconnected");
        assert!(node.connects(&peer) && node.pings(&peer), "an explicit connect should succeed");

        node.disconnect(&peer);
        node.wait_until_disconnected(&mut peer);
        assert!(!node.pings(&peer), "should not reconnect after a local disconnect");
        assert_eq!(peer.eval(&format!("Node.ping{to_node}")), ":pong", "the peer should be able to connect");
        assert!(node.pings(&peer), "the peer's connection should be usable");

        node.disconnect(&peer);
        node.wait_until_disconnected(&mut peer);
        node.set_cookie(&peer, "wrong");
        assert!(!node.connects(&peer), "connecting with the wrong cookie should fail");
        node.set_cookie(&peer, COOKIE);
        assert!(node.pings(&peer), "even a failed explicit connect should lift the block");
    }
}

for_each_otp!(
    assigns_and_reuses_dynamic_name,
    guest_exchanges_calls_and_stops_on_disconnect,
    restarted_rust_node_replaces_stale_connection,
    restarted_beam_node_replaces_stale_connection,
    connects_over_ipv6,
    uses_per_peer_cookie,
    auto_connect_with_once_matches_otp,
);
