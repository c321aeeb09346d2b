//! Server calls, monitors and names between Rust and BEAM processes, in both directions.

use std::assert_matches;

use beamline::node::{CallError, Cause, Epmd as EpmdConfig, Request, Side};
use beamline::prelude::*;
use beamline::term::Reference;
use tokio::runtime::Runtime;
use tokio::time::timeout;
use whole_clusters::{Beam, DEADLINE, Epmd, Otp, for_each_otp, unique};

use crate::cluster::visibility::visible_node;

const COOKIE: &str = "secret";

fn start(runtime: &Runtime, name: &str, epmd: &Epmd, cookie: &str) -> Node {
    let node = visible_node(name).cookie(cookie).epmd(EpmdConfig::on_port(epmd.port()));
    runtime.block_on(node.start()).expect("the node should start")
}

fn runtime() -> Runtime {
    Runtime::new().expect("a runtime")
}

/// Spawns a server that echoes every call and exits on any other message.
fn echo(node: &Node) -> Pid {
    let pid = node.spawn(|mut me| async move {
        while let Some(message) = me.receive().await {
            let Ok(request) = message.term().map_err(drop).and_then(|term| Request::from_term(term).map_err(drop))
            else {
                return;
            };
            me.reply(&request, request.body.clone());
        }
    });
    node.register("echo", &pid).expect("the name should be free");
    pid
}

fn elixir_calls_and_monitors_a_rust_process(otp: Otp) {
    let (runtime, epmd) = (runtime(), Epmd::beamline());
    let name = unique("rust");
    let node = start(&runtime, &name, &epmd, COOKIE);
    echo(&node);
    let mut beam = Beam::start(otp, &unique("a"), epmd.port(), COOKIE);
    assert_eq!(beam.eval(&format!("Node.connect(:{name:?})")), "true");
    let server = format!("{{:echo, :{name:?}}}");
    assert_eq!(beam.eval(&format!("GenServer.call({server}, {{:hello, %{{a: 1}}}})")), "{:hello, %{a: 1}}");
    let replies = beam.eval(&format!("GenServer.multi_call([:{name:?}], :echo, 7)"));
    assert_eq!(replies, format!("{{[{name:?}: 7], []}}"));
    beam.eval(&format!("ref = Process.monitor({server}); is_reference(ref)"));
    beam.eval(&format!("send({server}, :stop)"));
    let down = "receive do {:DOWN, ^ref, :process, {:echo, _}, reason} -> reason after 5000 -> :silence end";
    assert_eq!(beam.eval(down), ":normal");
    let missing =
        beam.try_eval(&format!("GenServer.call({server}, :hello)")).expect_err("the process should have exited");
    assert!(missing.contains(":noproc"), "{missing}");
}

fn rust_calls_and_monitors_an_elixir_process(otp: Otp) {
    let (runtime, epmd) = (runtime(), Epmd::beamline());
    let node = start(&runtime, &unique("rust"), &epmd, COOKIE);
    let mut beam = Beam::start(otp, &unique("a"), epmd.port(), COOKIE);
    let peer: NodeName = beam.name().parse().expect("a name");
    beam.eval("{:ok, agent} = Agent.start(fn -> 41 end, name: :agent); is_pid(agent)");
    runtime.block_on(async {
        node.connect(&peer).await.expect("the nodes should connect");
        node.ping(&peer).await.expect("the ping should succeed");
        let registered: Vec<Atom> = node.call(&peer, ("erlang", "registered"), ()).await.expect("a list");
        assert!(registered.iter().any(|name| *name == "agent"));
        let error =
            node.call_server::<Term>((atom("nobody"), &peer), 1).await.expect_err("the server should not exist");
        assert_matches!(&error, CallError::Exited { reason, .. } if reason.is_atom("noproc"), "{error}");

        let agent: Pid = node.call(&peer, ("erlang", "whereis"), (atom("agent"),)).await.expect("a pid");
        let (tx, rx) = tokio::sync::oneshot::channel();
        let watched = agent.clone();
        node.spawn(|mut me| {
            me.monitor(&watched);
            async move {
                let down = me.receive().await.expect("a message");
                let _ = tx.send(down.decode::<(Atom, Reference, Atom, Pid, Atom)>());
            }
        });
        // The monitor request precedes this ping on the same connection.
        node.ping(&peer).await.expect("the ping should succeed");
        node.send_exit(&agent, atom("kill"));
        let (tag, _, _, pid, reason) = timeout(DEADLINE, rx)
            .await
            .expect("should not time out")
            .expect("the process should reply")
            .expect("a DOWN");
        assert_eq!((tag.as_str(), pid, reason.as_str()), ("DOWN", agent, "killed"));
    });
}

fn global_names_are_visible_on_both_sides(otp: Otp) {
    let (runtime, epmd) = (runtime(), Epmd::beamline());
    let name = unique("rust");
    let node = start(&runtime, &name, &epmd, COOKIE);
    let pid = echo(&node);
    let mut beam = Beam::start(otp, &unique("a"), epmd.port(), COOKIE);
    assert_eq!(beam.eval(&format!("Node.connect(:{name:?})")), "true");
    assert_eq!(beam.eval(":global.sync()"), ":ok");
    runtime
        .block_on(async { timeout(DEADLINE, node.global().register("echo", &pid)).await })
        .expect("should not time out")
        .expect("the name should be free");
    beam.eval_until("GenServer.call({:global, \"echo\"}, 5)", "5");
    assert_eq!(beam.eval(":global.register_name(:theirs, self())"), ":yes");
    let theirs = node.global().whereis(&Term::atom("theirs")).expect("the name should propagate before `yes`");
    assert_eq!(theirs.node().as_str(), beam.name());
    node.send_exit(&pid, atom("kill"));
    beam.eval_until(":global.whereis_name(\"echo\")", ":undefined");
}

fn reports_wrong_cookie_as_the_cause(otp: Otp) {
    let (runtime, epmd) = (runtime(), Epmd::beamline());
    let node = start(&runtime, &unique("rust"), &epmd, "other");
    let beam = Beam::start(otp, &unique("a"), epmd.port(), COOKIE);
    let peer: NodeName = beam.name().parse().expect("a name");
    let error = runtime.block_on(node.connect(&peer)).expect_err("the wrong cookie should be refused");
    assert_matches!(error.cause(), Cause::Cookie { side: Side::Theirs }, "{error}");
}

fn old_pids_are_dead_after_restart(otp: Otp) {
    let (runtime, epmd) = (runtime(), Epmd::beamline());
    let name = unique("rust");
    let node = start(&runtime, &name, &epmd, COOKIE);
    echo(&node);
    let mut beam = Beam::start(otp, &unique("a"), epmd.port(), COOKIE);
    let whereis = format!(":rpc.call(:{name:?}, :erlang, :whereis, [:echo])");
    beam.eval(&format!("old = {whereis}; is_pid(old)"));
    // Unlike a drop, this waits until epmd has released the name.
    runtime.block_on(node.stop());
    beam.eval_until("Node.list()", "[]");
    let node = start(&runtime, &name, &epmd, COOKIE);
    echo(&node);
    assert_eq!(beam.eval(&format!("new = {whereis}; new != old")), "true");
    assert_eq!(beam.eval("GenServer.call(new, 1)"), "1");
    let dead = beam.try_eval("GenServer.call(old, 1)").expect_err("the pid should be stale");
    assert!(dead.contains(":noproc"), "{dead}");
}

for_each_otp!(
    elixir_calls_and_monitors_a_rust_process,
    rust_calls_and_monitors_an_elixir_process,
    global_names_are_visible_on_both_sides,
    reports_wrong_cookie_as_the_cause,
    old_pids_are_dead_after_restart,
);
