//! Tests for process exits: string reasons, waiting for an exit, cancelled starts, servers that monitor their callers,
//! and servers that call themselves.

use std::collections::HashSet;
use std::future::{IntoFuture, pending};
use std::time::Duration;

use crate::common::{run, until};
use beamline_node::{
    Answer, CallError, Caller, ChildSpec, Down, GenServer, Listen, Next, Node, Process, StartServerError, Strategy,
    Supervisor,
};
use beamline_term::{Atom, BigInt, Pid, Reference, Term, atom};
use serde::Deserialize;
use tokio::time::timeout;

async fn standalone_node() -> Node {
    Node::builder("a@127.0.0.1").cookie("secret").listen(Listen::Off).start().await.unwrap()
}

/// A server that counts its live callers.
struct Room {
    node: Node,
    members: HashSet<Reference>,
}

impl Room {
    fn new(node: &Node) -> Room {
        Room { node: node.weak(), members: HashSet::new() }
    }
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Info {
    Down(Down),
    Request(Atom),
}

impl GenServer for Room {
    type Call = Atom;
    type Reply = Term;
    type Cast = ();
    type Info = Info;

    async fn call(&mut self, request: Atom, caller: Caller<Term>, me: &mut Process) -> Answer<Term> {
        let itself = self.node.server::<Room>(me.pid());
        match request.as_str() {
            "join" => drop(self.members.insert(me.monitor(caller.pid()))),
            "call" => match itself.call(&atom("count")).await {
                Err(CallError::Exited { reason, .. }) => return reason.into(),
                other => panic!("{other:?}"),
            },
            "call by name" => match self.node.server::<Room>(atom("room")).call(&atom("count")).await {
                Err(CallError::Exited { reason, .. }) => return reason.into(),
                other => panic!("{other:?}"),
            },
            "stop" => return itself.stop("normal").await.unwrap().reason.into(),
            "wait" => return itself.stopped().await.unwrap().reason.into(),
            _ => {}
        }
        Term::from(self.members.len()).into()
    }

    async fn info(&mut self, message: Info, _: &mut Process) -> Next {
        match message {
            Info::Down(down) => drop(self.members.remove(&down.reference)),
            Info::Request(request) if request == "clear" => self.members.clear(),
            Info::Request(_) => {}
        }
        Next::Wait
    }
}

/// A server whose `init` never returns.
struct Stuck;

impl GenServer for Stuck {
    type Call = ();
    type Reply = ();
    type Cast = ();
    type Info = ();

    async fn init(&mut self, _: &mut Process) -> Next {
        pending().await
    }

    async fn call(&mut self, (): (), _: Caller<()>, _: &mut Process) -> Answer<()> {
        ().into()
    }
}

#[tokio::test]
async fn string_reasons_become_atoms() {
    let node = standalone_node().await;
    let trapping = node.spawn(|mut me| async move {
        me.trap_exit(true);
        while me.receive().await.is_some() {}
    });
    node.send_exit(&trapping, "kill");
    assert!(!node.is_alive(&trapping));
    let server = node.start_server(Room::new(&node)).await.unwrap();
    assert!(server.stop("normal").await.unwrap().reason.is_atom("normal"));
}

#[tokio::test]
async fn stopped_waits_for_the_server_to_exit() {
    let node = standalone_node().await;
    let server = node.start_server(Room::new(&node)).await.unwrap();
    timeout(Duration::from_millis(5), server.stopped()).await.unwrap_err();
    let watchers = || node.process_info(server.pid().unwrap()).unwrap().monitored_by;
    until("the cancelled wait removes its monitor", || watchers().is_empty()).await;
    let (exited, _) = tokio::join!(server.stopped(), server.stop(("shutdown", 1)));
    assert_eq!(exited.unwrap().reason, (atom("shutdown"), 1).into());
    assert!(server.stopped().await.unwrap().reason.is_atom("noproc"));
}

#[tokio::test]
async fn server_can_monitor_its_callers() {
    let node = standalone_node().await;
    let room = node.start_server(Room::new(&node)).await.unwrap();
    let state = Room::new(&node);
    let server = room.clone();
    let (count, started) = run(&node, async move |me| {
        let started = me.start_server(state).await.unwrap();
        assert_eq!(started.call(&atom("join")).await.unwrap(), 1.into());
        (server.called_by(&me).call(&atom("join")).await.unwrap(), started)
    })
    .await;
    assert_eq!(count, 1.into());
    for room in [room, started] {
        let left = async { while room.call(&atom("count")).await.unwrap() != 0.into() {} };
        timeout(crate::common::DEADLINE, left).await.unwrap();
    }
}

#[tokio::test]
async fn server_calling_itself_gets_calling_self() {
    let node = standalone_node().await;
    let server = node.start_server(Room::new(&node)).name("room").await.unwrap();
    for request in ["call", "call by name", "stop", "wait"] {
        assert_eq!(server.call(&atom(request)).await.unwrap(), atom("calling_self").into(), "{request}");
    }
    assert_eq!(server.call(&atom("count")).await.unwrap(), 0.into(), "the server is still running");
}

#[tokio::test]
async fn cancelled_start_leaves_no_process_behind() {
    let node = standalone_node().await;
    let soon = Duration::from_millis(5);
    for _ in 0..3 {
        timeout(soon, node.start_server(Stuck).name("db")).await.unwrap_err();
        assert_eq!(node.whereis("db"), None);
    }
    run(&node, async move |mut me| {
        timeout(soon, me.start_server(Stuck).name("db")).await.unwrap_err();
        assert!(me.receive_within(soon).await.is_none(), "the parent survives");
    })
    .await;
    let supervisor = Supervisor::new(Strategy::OneForOne).child(ChildSpec::named_server("db", || Stuck));
    timeout(soon, supervisor.start(&node)).await.unwrap_err();
    until("the child exits", || node.whereis("db").is_none()).await;
    node.start_server(Room::new(&node)).name("db").await.unwrap();
}

#[tokio::test]
async fn cancelled_supervisor_start_stops_the_started_children() {
    let node = standalone_node().await;
    let (tx, rx) = tokio::sync::oneshot::channel();
    let tx = std::sync::Mutex::new(Some(tx));
    let first = ChildSpec::process("first", move |mut me| {
        let tx = tx.lock().unwrap().take().unwrap();
        async move {
            me.trap_exit(true);
            let exit = me.receive().await.unwrap().as_exit().unwrap();
            let _ = tx.send(exit.reason);
        }
    });
    let supervisor = Supervisor::new(Strategy::OneForOne).child(first).child(ChildSpec::server("stuck", || Stuck));
    timeout(Duration::from_millis(20), supervisor.start(&node)).await.unwrap_err();
    assert!(timeout(crate::common::DEADLINE, rx).await.unwrap().unwrap().is_atom("shutdown"));
}

#[tokio::test]
async fn starting_server_exits_with_its_parents_reason() {
    let node = standalone_node().await;
    let parent = node.spawn(|me| async move { drop(me.start_server(Stuck).name("stuck").await) });
    until("the server is starting", || node.whereis("stuck").is_some()).await;
    let stuck = node.whereis("stuck").unwrap();
    let reason = run(&node, async move |mut me| {
        let monitor = me.monitor(&stuck);
        me.send_exit(&parent, "overload");
        me.receive_down(&monitor).await.unwrap().reason
    })
    .await;
    assert!(reason.is_atom("overload"), "{reason}");
}

/// A server whose `init` panics.
struct Failing;

impl GenServer for Failing {
    type Call = ();
    type Reply = ();
    type Cast = ();
    type Info = ();

    async fn init(&mut self, me: &mut Process) -> Next {
        panic!("no place on {}", me.node_name())
    }

    async fn call(&mut self, (): (), _: Caller<()>, _: &mut Process) -> Answer<()> {
        ().into()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_start_returns_the_exit_reason() {
    let node = standalone_node().await;
    for _ in 0..20 {
        let error = node.start_server(Failing).name("db").await.unwrap_err();
        let panic: Term = (atom("panic"), "no place on a@127.0.0.1").into();
        assert_eq!(error, StartServerError::Init { reason: panic });
        let send_exit = async {
            until("the server is starting", || node.whereis("db").is_some()).await;
            node.send_exit(&node.whereis("db").unwrap(), "overload");
        };
        let (started, ()) = tokio::join!(node.start_server(Stuck).name("db").into_future(), send_exit);
        assert_eq!(started.unwrap_err(), StartServerError::Init { reason: atom("overload").into() });
    }
}

/// A peer can send any reason, including one that cannot be decoded.
#[tokio::test]
async fn exit_with_an_undecodable_reason_is_still_handled() {
    let node = standalone_node().await;
    let send_exit = |pid: &Pid| node.send_exit(pid, Term::from(BigInt::from(1) << (8 * (4 << 20))));
    let weak = node.weak();
    let child = ChildSpec::named_server("child", move || Room::new(&weak));
    let _supervisor = Supervisor::new(Strategy::OneForOne).child(child).start(&node).await.unwrap();
    let first = node.whereis("child").unwrap();
    send_exit(&first);
    until("the child is restarted", || node.whereis("child").is_some_and(|child| child != first)).await;

    let room = node.start_server(Room::new(&node)).await.unwrap();
    let member = node.spawn(|_| pending());
    let join = (atom("$gen_call"), Term::from((member.clone(), 1)), atom("join"));
    node.send(room.pid().unwrap(), &join).await.unwrap();
    assert_eq!(room.call(&atom("count")).await.unwrap(), 1.into());
    let pg = node.pg("pg").unwrap();
    let global = node.global();
    pg.join("group", std::slice::from_ref(&member)).await;
    global.register("name", &member).await.unwrap();
    send_exit(&member);
    let left = async { while room.call(&atom("count")).await.unwrap() != 0.into() {} };
    timeout(crate::common::DEADLINE, left).await.expect("the server gets the DOWN");
    until("the process leaves its group", || pg.groups().is_empty()).await;
    until("the name is unregistered", || global.whereis(&"name".into()).is_none()).await;

    let exited = timeout(crate::common::DEADLINE, async {
        tokio::join!(room.stopped(), async { send_exit(room.pid().unwrap()) }).0
    });
    assert!(exited.await.expect("`stopped` returns").unwrap().reason.is_atom("unknown"));
}
