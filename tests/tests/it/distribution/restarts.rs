//! Kills and restarts a BEAM node while a Rust node has links, monitors and pending calls to it. Each is notified
//! exactly once, and no signal for the old incarnation reaches the new one.

use std::assert_matches;
use std::future::IntoFuture;
use std::time::Duration;

use beamline::node::{CallError, DownReason, Epmd as EpmdConfig, Message};
use beamline::prelude::*;
use tokio::runtime::Runtime;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use whole_clusters::{Beam, Epmd, Otp, for_each_otp, unique};

use crate::cluster::visibility::visible_node;

const COOKIE: &str = "secret";
/// A timeout that never expires during the test.
const NEVER: Duration = Duration::from_secs(300);
/// A time limit below [`NEVER`] and the earliest tick timeout, which proves that neither was involved.
const PROMPTLY: Duration = Duration::from_secs(40);

/// Elixir code that spawns a process that leaves every message in its mailbox.
const SPAWN_IDLE: &str = "spawn(fn -> Process.flag(:trap_exit, true); receive do: (:never -> :ok) end)";

fn whereis(runtime: &Runtime, node: &Node, peer: &NodeName, name: &'static str) -> Pid {
    let call = node.call(peer, ("erlang", "whereis"), (atom(name),));
    runtime.block_on(call.into_future()).expect("a pid")
}

fn treats_restarted_peer_as_a_new_node(otp: Otp) {
    let (runtime, epmd, name) = (Runtime::new().expect("a runtime"), Epmd::beamline(), unique("a"));
    let builder = visible_node(unique("rust")).cookie(COOKIE).epmd(EpmdConfig::on_port(epmd.port()));
    let node = runtime.block_on(builder.start()).expect("the node should start");
    let mut beam = Beam::start(otp, &name, epmd.port(), COOKIE);
    let peer: NodeName = name.parse().expect("a name");
    // Give the process a high number, so that the restarted node can reach the same number later.
    beam.eval(&format!(
        "for _ <- 1..3000, do: spawn(fn -> :ok end); mute = {SPAWN_IDLE}; Process.register(mute, :mute)"
    ));
    let number = beam.eval("to_string(:erlang.pid_to_list(mute))");
    let creation = beam.eval(":erlang.system_info(:creation)");
    runtime.block_on(node.connect(&peer)).expect("the nodes should connect");
    let mut events = node.events();
    let old = whereis(&runtime, &node, &peer, "mute");

    let (tx, mut rx) = mpsc::unbounded_channel();
    let (target, server) = (old.clone(), (atom("mute"), peer.clone()));
    let watcher = node.spawn(|mut me| async move {
        me.trap_exit(true);
        me.link(&target);
        me.monitor(&target);
        me.monitor((server.0, &server.1));
        while let Some(message) = me.receive().await {
            let _ = tx.send(message);
        }
    });
    let arguments = (atom("mute"), 1, atom("infinity"));
    let call = node.call::<Term>(&peer, ("gen_server", "call"), arguments).timeout(NEVER);
    let call = runtime.spawn(call.into_future());
    let server_call = node.call_server::<Term>((atom("mute"), &peer), 2).timeout(NEVER);
    let server_call = runtime.spawn(server_call.into_future());
    let counts = "info = Process.info(mute, [:message_queue_len, :links, :monitored_by]);
                mine = &(node(&1) == node()); {info[:message_queue_len], length(info[:links]),
                length(Enum.reject(info[:monitored_by], mine))}";
    // Expect two queued calls, one link, and three monitors, of which one belongs to the second call.
    beam.eval_until(counts, "{2, 1, 3}");

    beam.kill();
    let mut signals: Vec<String> = (0..3).map(|_| describe_signal(&next(&runtime, &mut rx), &old)).collect();
    signals.sort();
    assert_eq!(signals, ["DOWN of a name", "DOWN of the pid", "EXIT"]);
    for call in [call, server_call] {
        let call = runtime
            .block_on(async { timeout(PROMPTLY, call).await })
            .expect("should finish immediately")
            .expect("should run");
        assert_matches!(&call, Err(CallError::NodeDown { node, .. }) if *node == peer);
    }
    let down = NodeEvent::Down { node: peer.clone(), hidden: false, reason: DownReason::ConnectionClosed };
    assert_eq!(runtime.block_on(async { timeout(PROMPTLY, events.next()).await }), Ok(Some(down)));

    let mut beam = Beam::start(otp, &name, epmd.port(), COOKIE);
    assert_ne!(beam.eval(":erlang.system_info(:creation)"), creation);
    let find = format!(
        "find = fn find, left ->
           pid = {SPAWN_IDLE};
           cond do
             to_string(:erlang.pid_to_list(pid)) == {number} -> pid;
             left == 0 -> nil;
             true -> Process.exit(pid, :kill); find.(find, left - 1)
           end
         end;
         successor = find.(find, 100_000); is_pid(successor) and Process.register(successor, :mute)"
    );
    assert_eq!(beam.eval(&find), "true", "a process with the same number should exist");
    runtime.block_on(node.connect(&peer)).expect("the nodes should connect");
    let up = NodeEvent::Up { node: peer.clone(), hidden: false };
    assert_eq!(runtime.block_on(async { timeout(PROMPTLY, events.next()).await }), Ok(Some(up)));
    let new = whereis(&runtime, &node, &peer, "mute");
    assert!(new != old && new.id() == old.id() && new.serial() == old.serial(), "{old} {new}");

    let (done, finished) = oneshot::channel();
    let (dead, remote) = (old.clone(), peer.clone());
    node.spawn(|mut me| async move {
        me.trap_exit(true);
        let monitor = me.monitor(&dead);
        let down = me.receive_down(&monitor).await.expect("a DOWN");
        assert_eq!((down.object, down.reason), (dead.clone().into(), atom("noproc").into()));
        me.link(&dead);
        let exit = me.receive().await.expect("a message").as_exit().expect("an EXIT");
        assert_eq!((exit.from, exit.reason), (dead.clone(), atom("noproc").into()));
        me.send(&dead, &"nobody").await.expect("the send should succeed");
        me.send_exit(&dead, atom("kill"));
        me.set_group_leader(me.pid(), &dead);
        me.unlink(&dead);
        // The new process is reachable by name and by pid.
        me.send((atom("mute"), &remote), &"by name").await.expect("the send should succeed");
        me.send(&new, &"by pid").await.expect("the send should succeed");
        me.link(&new);
        me.send_exit(&new, atom("trapped"));
        let _ = done.send(me.pid().clone());
        std::future::pending::<()>().await;
    });
    let pid = runtime
        .block_on(async { timeout(PROMPTLY, finished).await })
        .expect("should finish immediately")
        .expect("should run");
    runtime.block_on(node.ping(&peer)).expect("the ping should succeed");
    let messages =
        "{:messages, [\"by name\", \"by pid\", {:EXIT, rust, :trapped}]} = Process.info(successor, :messages)";
    beam.eval(&format!("{messages}; leader = :erlang.process_info(successor, :group_leader)"));
    assert_eq!(
        beam.eval("elem(leader, 1) |> node() == node()"),
        "true",
        "signals to the old pid should have no effect"
    );
    assert_eq!(beam.eval("Process.info(successor, :links) == {:links, [rust]} and node(rust) != node()"), "true");
    assert_eq!(beam.eval("Process.info(successor, :monitored_by)"), "{:monitored_by, []}");
    assert!(node.process_info(&pid).is_some_and(|info| info.links.len() == 1 && info.ties == 1));
    assert!(node.process_info(&watcher).is_some_and(|info| info.ties == 0));
    assert!(rx.try_recv().is_err(), "there should be no duplicate notification");
    let more = runtime.block_on(async { timeout(Duration::ZERO, events.next()).await });
    assert!(more.is_err(), "{more:?}");
    assert!(!beam.log().contains("[error]"), "{}", beam.log());
}

fn next(runtime: &Runtime, rx: &mut mpsc::UnboundedReceiver<Message>) -> Message {
    runtime
        .block_on(async { timeout(PROMPTLY, rx.recv()).await })
        .expect("should finish immediately")
        .expect("the process should be alive")
}

/// Asserts that `message` reports the loss of `old` with reason `noconnection`, and returns its kind.
fn describe_signal(message: &Message, old: &Pid) -> String {
    if let Some(exit) = message.as_exit() {
        assert_eq!((exit.from, exit.reason), (old.clone(), atom("noconnection").into()));
        return "EXIT".to_owned();
    }
    let down = message.as_down().expect("a DOWN");
    assert!(down.reason.is_atom("noconnection"), "{}", down.reason);
    let object = if down.object == old.clone().into() { "the pid" } else { "a name" };
    format!("DOWN of {object}")
}

for_each_otp!(treats_restarted_peer_as_a_new_node);
