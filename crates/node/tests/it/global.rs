//! Tests for `global` names, conflicts and locks, with in-process nodes connected over real sockets.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::common::{own_epmd, until};
use crate::functions::capture_log;
use beamline_node::{
    Access, CallError, Epmd, GlobalSendError, Listen, LockError, Module, Node, RegisterError, Resolve,
};
use beamline_term::{Atom, Pid, Term, atom};

async fn start(name: &str, epmd: &Epmd) -> Node {
    Node::builder(format!("{name}@127.0.0.1")).cookie("secret").epmd(epmd.clone()).start().await.unwrap()
}

async fn mesh(names: &[&str]) -> Vec<Node> {
    let epmd = own_epmd();
    let mut nodes: Vec<Node> = Vec::new();
    for name in names {
        let node = start(name, &epmd).await;
        for other in &nodes {
            node.connect(other.name()).await.unwrap();
        }
        nodes.push(node);
    }
    for node in &nodes {
        node.global().sync().await;
    }
    nodes
}

fn idle(node: &Node) -> Pid {
    node.spawn(|mut me| async move { while me.receive().await.is_some() {} })
}

#[tokio::test(flavor = "multi_thread")]
async fn name_has_one_owner_on_all_nodes() {
    let nodes = mesh(&["a", "b", "c"]).await;
    let first = idle(&nodes[0]);
    let second = idle(&nodes[1]);
    nodes[0].global().register("it", &first).await.unwrap();
    for node in &nodes {
        assert_eq!(node.global().whereis(&"it".into()), Some(first.clone()));
    }
    let taken = nodes[1].global().register("it", &second).await.unwrap_err();
    assert_eq!(taken, RegisterError::Taken { name: "it".into(), pid: first.clone() });
    let mut changes = nodes[2].global().changes();
    nodes[1].global().re_register("it", &second, &Resolve::default()).await.unwrap();
    assert_eq!(nodes[0].global().whereis(&"it".into()), Some(second.clone()));
    changes.next().await.unwrap();
    assert_eq!(nodes[2].global().names(), [("it".into(), second.clone())]);
    nodes[2].global().unregister("it").await;
    until("the name is gone", || nodes.iter().all(|node| node.global().names().is_empty())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn send_reaches_the_owner_of_a_name() {
    let nodes = mesh(&["a", "b"]).await;
    let (tx, rx) = tokio::sync::oneshot::channel();
    let pid = nodes[0].spawn(|mut me| async move {
        let message = me.receive().await.unwrap().term().unwrap();
        tx.send(message).unwrap();
    });
    nodes[0].global().register(atom("sink"), &pid).await.unwrap();
    assert_eq!(nodes[1].global().send(atom("sink"), &"hello").await.unwrap(), pid);
    assert_eq!(rx.await.unwrap(), Term::from("hello"));
    until("the name is unregistered after the exit", || nodes[1].global().names().is_empty()).await;
    assert_matches!(nodes[1].global().send(atom("sink"), &1).await, Err(GlobalSendError::NoName { .. }));
}

/// Registers the same name on two separate nodes, then connects them. Returns the owner that each node sees, both
/// processes and both nodes.
async fn conflict(resolve: Resolve, export: impl Fn(&Node)) -> ([Option<Pid>; 2], [Pid; 2], [Node; 2]) {
    let epmd = own_epmd();
    let nodes = [start("a", &epmd).await, start("b", &epmd).await];
    for node in nodes.iter() {
        export(node);
    }
    let pids = [idle(&nodes[0]), idle(&nodes[1])];
    for (node, pid) in nodes.iter().zip(&pids) {
        node.global().register_with("it", pid, &resolve).await.unwrap();
    }
    nodes[0].connect(nodes[1].name()).await.unwrap();
    for node in &nodes {
        node.global().sync().await;
    }
    let owner = |node: &Node| node.global().whereis(&"it".into());
    until("both agree", || owner(&nodes[0]) == owner(&nodes[1])).await;
    ([owner(&nodes[0]), owner(&nodes[1])], pids, nodes)
}

#[tokio::test(flavor = "multi_thread")]
async fn random_exit_keeps_one_process_and_kills_the_other() {
    let (owners, pids, nodes) = conflict(Resolve::RandomExit, |_| {}).await;
    assert_eq!(owners, [Some(pids[0].clone()), Some(pids[0].clone())]);
    let monitored = nodes[0].clone();
    let loser = pids[1].clone();
    let (tx, rx) = tokio::sync::oneshot::channel();
    monitored.spawn(|mut me| async move {
        me.monitor(&loser);
        tx.send(me.receive().await.unwrap().term().unwrap().to_string()).unwrap();
    });
    let down = rx.await.unwrap();
    assert!(down.contains(":DOWN") && (down.contains(":noproc") || down.contains(":killed")), "{down}");
    assert!(nodes.iter().all(|node| node.global().names().len() == 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn conflict_loser_is_killed_on_a_node_that_is_not_connected_yet() {
    let epmd = own_epmd();
    let nodes = [start("a", &epmd).await, start("b", &epmd).await, start("c", &epmd).await];
    nodes[1].connect(nodes[2].name()).await.unwrap();
    nodes[1].global().sync().await;
    let winner = idle(&nodes[0]);
    let loser = idle(&nodes[2]);
    nodes[0].global().register("it", &winner).await.unwrap();
    nodes[2].global().register("it", &loser).await.unwrap();
    nodes[0].connect(nodes[1].name()).await.unwrap();
    until("the loser is killed", || !nodes[2].is_alive(&loser)).await;
    assert!(nodes[0].is_alive(&winner));
    let owners = || nodes.iter().all(|node| node.global().whereis(&"it".into()) == Some(winner.clone()));
    until("all nodes see the winner", owners).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn name_is_free_immediately_after_a_kill() {
    let node = start("a", &own_epmd()).await;
    for _ in 0..200 {
        let pid = idle(&node);
        node.global().register("it", &pid).await.unwrap();
        node.send_exit(&pid, atom("kill"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn custom_function_resolves_a_conflict() {
    let greater = |node: &Node| {
        node.export(Module::new("Elixir.Names").function(
            "greater",
            |_name: Term, first: Pid, second: Pid| async move {
                Ok(if first.node() > second.node() { first } else { second })
            },
        ));
    };
    let (owners, pids, _nodes) = conflict(Resolve::Function(("Elixir.Names", "greater").into()), greater).await;
    assert_eq!(owners, [Some(pids[1].clone()), Some(pids[1].clone())]);
}

#[tokio::test(flavor = "multi_thread")]
async fn keep_oldest_keeps_the_earlier_registration_on_either_node() {
    let epmd = own_epmd();
    let nodes = [start("a", &epmd).await, start("b", &epmd).await];
    let mut holders = Vec::new();
    for (name, node) in [("x", 0), ("y", 1), ("x", 1), ("y", 0)] {
        let pid = idle(&nodes[node]);
        nodes[node].global().register_with(name, &pid, &Resolve::KeepOldest).await.unwrap();
        holders.push(pid);
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    nodes[0].connect(nodes[1].name()).await.unwrap();
    until("the newer holders are killed", || !nodes[1].is_alive(&holders[2]) && !nodes[0].is_alive(&holders[3])).await;
    for (name, oldest) in ["x", "y"].into_iter().zip(holders) {
        let is_kept = |node: &Node| node.global().whereis(&name.into()).as_ref() == Some(&oldest);
        until("the older holder has the name", || nodes.iter().all(is_kept)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn closure_resolves_a_conflict_and_the_loser_is_killed() {
    let epmd = own_epmd();
    let nodes = [start("a", &epmd).await, start("b", &epmd).await];
    let pids = [idle(&nodes[0]), idle(&nodes[1])];
    for (node, pid) in nodes.iter().zip(&pids) {
        let resolve = node.global().resolver("prefer_b", async |name, first, second| {
            assert_eq!(name, "it".into());
            if first.node() > second.node() { first } else { second }
        });
        node.global().register_with("it", pid, &resolve).await.unwrap();
    }
    nodes[0].connect(nodes[1].name()).await.unwrap();
    until("the loser is killed", || !nodes[0].is_alive(&pids[0])).await;
    let is_kept = |node: &Node| node.global().whereis(&"it".into()).as_ref() == Some(&pids[1]);
    until("the winner has the name", || nodes.iter().all(is_kept)).await;
    let arguments = ("it", &pids[0], &pids[1]);
    let direct = nodes[0].call::<Pid>(nodes[1].name(), ("Elixir.Beamline.Resolver", "prefer_b"), arguments).await;
    assert!(direct.is_err(), "a peer must not call the closure outside a conflict");
}

#[tokio::test]
async fn both_nodes_log_a_conflict() {
    let log = capture_log();
    let (_, pids, _nodes) = conflict(Resolve::RandomExit, |_| {}).await;
    let log = log();
    let lines: Vec<_> = log.lines().filter(|line| line.contains("name conflict")).collect();
    assert_eq!(lines.len(), 2, "{log}");
    for line in lines {
        assert!(line.contains("WARN") && line.contains("\"it\"") && line.contains("random_exit_name"), "{line}");
        assert!(pids.iter().all(|pid| line.contains(&format!("{pid} on {}", pid.node().as_str()))), "{line}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn notify_all_unregisters_both_processes() {
    let (owners, _, _nodes) = conflict(Resolve::NotifyAll, |_| {}).await;
    assert_eq!(owners, [None, None]);
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_is_mutually_exclusive() {
    let nodes = mesh(&["a", "b", "c"]).await;
    let inside = Arc::new(AtomicUsize::new(0));
    let passed = Arc::new(AtomicUsize::new(0));
    let mut tasks = Vec::new();
    for turn in 0..6 {
        let node = nodes[turn % nodes.len()].clone();
        let inside = Arc::clone(&inside);
        let passed = Arc::clone(&passed);
        tasks.push(tokio::spawn(async move {
            let work = async {
                assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0, "only one task holds the lock");
                tokio::time::sleep(Duration::from_millis(1)).await;
                inside.fetch_sub(1, Ordering::SeqCst);
                passed.fetch_add(1, Ordering::SeqCst);
            };
            node.global().trans("job", work).await.unwrap();
        }));
    }
    for task in tasks {
        task.await.unwrap();
    }
    assert_eq!(passed.load(Ordering::SeqCst), 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_or_cancelled_lock_is_released() {
    let nodes = mesh(&["a", "b"]).await;
    let held = nodes[0].global().lock("job").await.unwrap();
    assert_eq!(held.nodes().len(), 2);
    assert!(nodes[1].global().try_lock("job", 0).await.unwrap().is_none());
    // Start waiting for the lock, then cancel the wait.
    let waiting = tokio::time::timeout(Duration::from_millis(50), nodes[1].global().lock("job")).await;
    assert!(waiting.is_err());
    drop(held);
    let again = nodes[1].global().try_lock("job", 20).await.unwrap().unwrap();
    again.release().await;
    assert!(nodes[0].global().try_lock("job", 0).await.unwrap().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_is_released_when_its_node_stops() {
    let mut nodes = mesh(&["a", "b"]).await;
    let held = nodes[1].global().lock("job").await.unwrap();
    std::mem::forget(held);
    nodes.pop().unwrap().stop().await;
    assert!(nodes[0].global().try_lock("job", 20).await.unwrap().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn apply_does_not_bypass_access_rules() {
    let nodes = mesh(&["a", "b"]).await;
    let secret = Module::new("Elixir.Secret").function("tell", || async { Ok(atom("secret")) });
    nodes[0].export(secret.access(Access::Local));
    // Exporting a public function does not expose the module's local one.
    nodes[0].export(Module::new("Elixir.Secret").function("open", || async { Ok(atom("open")) }));
    let open: Atom = nodes[1].call(nodes[0].name(), ("Elixir.Secret", "open"), ()).await.unwrap();
    assert_eq!(open, "open");
    let arguments = (atom("Elixir.Secret"), atom("tell"), Vec::<Atom>::new());
    let rejected = nodes[1].call::<Atom>(nodes[0].name(), ("erlang", "apply"), &arguments).await.unwrap_err();
    assert_matches!(&rejected, CallError::Raised { reason, .. } if reason.is_atom("access_denied"), "{rejected}");
    let own: Atom = nodes[0].call(nodes[0].name(), ("erlang", "apply"), &arguments).await.unwrap();
    assert_eq!(own, "secret");
}

#[tokio::test]
async fn stopped_node_returns_stopped_errors() {
    let node = Node::builder("a@127.0.0.1").cookie("secret").listen(Listen::Off).start().await.unwrap();
    let global = node.global();
    let pid = node.spawn(|_| async {});
    node.stop().await;
    let name = || Term::from("it");
    assert_eq!(global.register("it", &pid).await, Err(RegisterError::Stopped { name: name() }));
    assert_eq!(global.lock("it").await.unwrap_err(), LockError::Stopped { resource: name() });
}
