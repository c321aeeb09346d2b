//! C and Java nodes, which support neither monitors, spawn requests nor aliases. A Rust node and a BEAM node send them
//! the same signals, and must get the same results.

use std::assert_matches;

use beamline::node::{CallError, Epmd as EpmdConfig};
use beamline::prelude::*;
use beamline::term::{Atom, Reference};
use tokio::runtime::Runtime;
use whole_clusters::{Beam, DEADLINE, Epmd, Foreign, Otp, for_each_otp, unique, wait_until};

use crate::common::run_in_process;

for_each_otp!(c_node_gets_only_supported_signals; long: java_node_gets_only_supported_signals);

fn c_node_gets_only_supported_signals(otp: Otp) {
    compare_with_otp(otp, Foreign::C);
}

fn java_node_gets_only_supported_signals(otp: Otp) {
    compare_with_otp(otp, Foreign::Java);
}

fn start_node(runtime: &Runtime, epmd: &Epmd) -> Node {
    let builder = Node::builder(unique("rust")).cookie("c").epmd(EpmdConfig::on_port(epmd.port()));
    runtime.block_on(builder.start()).expect("the node should start")
}

fn compare_with_otp(otp: Otp, kind: Foreign) {
    let (runtime, epmd, name) = (Runtime::new().expect("a runtime"), Epmd::beamline(), unique("foreign"));
    let Some(mut foreign) = kind.start(&name, epmd.port(), "c") else { return };
    let mut beam = Beam::start(otp, &unique("beam"), epmd.port(), "c");
    let expected = send_from_beam(&mut beam, &name);

    let (node, peer) = (start_node(&runtime, &epmd), name.parse::<NodeName>().expect("a name"));
    runtime.block_on(node.ping(&peer)).expect("a pong");
    // This call takes the fast path, unlike the one from a process.
    assert_notsup(runtime.block_on(node.call::<Term>(&peer, ("erlang", "node"), ())));
    run_in_process(&runtime, &node, |mut me| async move {
        let (seen, monitors) = send_from_rust(&me, &peer).await;
        assert_eq!(seen, expected);
        assert!(!foreign.log().contains("closed"));
        foreign.kill();
        for monitor in monitors {
            assert!(me.receive_down(&monitor).await.expect("a DOWN").reason.is_atom("noconnection"));
        }
    });
    let reasons = "for m <- monitors, do: (receive do {:DOWN, ^m, _, _, reason} -> reason end)";
    assert_eq!(beam.eval(reasons), "[:noconnection, :noconnection]");
}

/// Sends every kind of signal, and returns the peer's reply to `seen`.
fn send_from_beam(beam: &mut Beam, peer: &str) -> String {
    assert_eq!(beam.eval(&format!("peer = :{peer:?}; Node.ping(peer)")), ":pong");
    assert_eq!(beam.eval(":rpc.call(peer, :erlang, :node, [])"), "{:badrpc, :notsup}");
    let spawn = "r = :erlang.spawn_request(peer, :erlang, :node, [], []); receive do {_, ^r, :error, e} -> e end";
    assert_eq!(beam.eval(spawn), ":notsup");
    beam.eval(
        r#"pid = GenServer.call({:server, peer}, :pid);
        monitors = [Process.monitor(pid), Process.monitor({:nobody, peer})];
        Process.demonitor(Process.monitor(pid));
        send(GenServer.call(pid, :ref), :dropped);
        Process.link(pid); Process.unlink(pid);
        Process.group_leader(pid, self());
        Process.exit(pid, :small); Process.exit(pid, String.duplicate("x", 200_000));
        :yes = GenServer.call(pid, String.duplicate("x", 200_000));
        GenServer.call(pid, :seen)"#,
    )
}

/// Like [`send_from_beam`]. Also returns the monitors that are still active.
async fn send_from_rust(me: &Process, peer: &NodeName) -> (String, [Reference; 2]) {
    let large = "x".repeat(200_000);
    assert_notsup(me.call::<Term>(peer, ("erlang", "node"), ()).await);
    assert_notsup(me.spawn_on(peer, ("erlang", "node"), ()).await);
    let pid: Pid = me.call_server(("server", peer), atom("pid")).await.expect("a pid");
    let monitors = [me.monitor(&pid), me.monitor(("nobody", peer))];
    me.demonitor(&me.monitor(&pid));
    let alias: Reference = me.call_server(&pid, atom("ref")).await.expect("a reference");
    me.send(&alias, &atom("dropped")).await.expect("the send should succeed");
    me.link(&pid);
    me.unlink(&pid);
    me.set_group_leader(me.pid(), &pid);
    me.send_exit(&pid, "small");
    me.send_exit(&pid, Term::from(large.as_str()));
    assert_eq!(me.call_server::<Atom>(&pid, &large).await.expect("a reply"), "yes");
    (me.call_server::<Term>(&pid, atom("seen")).await.expect("a reply").to_string(), monitors)
}

#[track_caller]
fn assert_notsup(result: Result<impl std::fmt::Debug, CallError>) {
    assert_matches!(&result, Err(CallError::Rejected { reason, .. }) if *reason == "notsup");
}

#[test]
fn draining_node_sends_nothing_to_a_c_node() {
    let (runtime, epmd, name) = (Runtime::new().expect("a runtime"), Epmd::beamline(), unique("foreign"));
    let Some(foreign) = Foreign::C.start(&name, epmd.port(), "c") else { return };
    let node = start_node(&runtime, &epmd);
    runtime.block_on(node.connect(&name.parse().expect("a name"))).expect("a connection");
    assert!(runtime.block_on(node.drain(DEADLINE)));
    wait_until("the connection closes unused", DEADLINE, || {
        if foreign.log().contains("closed after []") { Ok(()) } else { Err(foreign.log()) }
    });
}

#[test]
fn c_node_gets_a_plain_reference_as_the_tag() {
    let runtime = Runtime::new().expect("a runtime");
    let epmd = Epmd::beamline();
    let name = unique("foreign");
    let Some(_foreign) = Foreign::C.start(&name, epmd.port(), "c") else { return };
    let node = start_node(&runtime, &epmd);
    let peer: NodeName = name.parse().expect("a name");
    // The first call connects, and the second takes the fast path.
    for _ in 0..2 {
        let tag: Atom = runtime.block_on(node.call_server(("server", &peer), atom("tag"))).expect("a reply");
        assert_eq!(tag, "reference");
    }
    run_in_process(&runtime, &node, |me| async move {
        assert_eq!(me.call_server::<Atom>(("server", &peer), atom("tag")).await.expect("a reply"), "reference");
    });
}
