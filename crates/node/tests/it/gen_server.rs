//! Tests for `GenServer`, from the caller's point of view.

use std::assert_matches;
use std::time::Duration;

use crate::common::{DEADLINE, own_epmd, system, until};
use beamline_node::{Answer, CallError, Caller, GenServer, Listen, Next, Node, Process, Server, StartServerError};
use beamline_term::{Pid, Reference, Term, atom};
use serde::{Deserialize, Serialize};
use test_support::CpuTime;
use tokio::sync::mpsc;
use tokio::time::timeout;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum CounterCall {
    Get,
    Add(i64),
    Later,
    Release,
    Stop,
    Panic,
    Idle(u64),
    TrapExits,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum CounterCast {
    Add(i64),
    Stop(String),
}

/// A counter that reports its callbacks to the test.
struct Counter {
    count: i64,
    waiting: Vec<Caller<i64>>,
    events: mpsc::UnboundedSender<String>,
    fails: bool,
}

impl Counter {
    fn new() -> (Counter, mpsc::UnboundedReceiver<String>) {
        let (events, rx) = mpsc::unbounded_channel();
        (Counter { count: 0, waiting: Vec::new(), events, fails: false }, rx)
    }

    fn report(&self, event: impl Into<String>) {
        let _ = self.events.send(event.into());
    }
}

impl GenServer for Counter {
    type Call = CounterCall;
    type Reply = i64;
    type Cast = CounterCast;
    type Info = (beamline_term::Atom, i64);

    async fn init(&mut self, _: &mut Process) -> Next {
        if self.fails { Next::Stop(atom("bad_start").into()) } else { Next::Continue(atom("more").into()) }
    }

    async fn call(&mut self, request: CounterCall, caller: Caller<i64>, me: &mut Process) -> Answer<i64> {
        match request {
            CounterCall::Get => {}
            CounterCall::Add(number) => self.count += number,
            CounterCall::Later => {
                self.waiting.push(caller);
                return Answer::later();
            }
            CounterCall::Release => {
                for caller in self.waiting.drain(..) {
                    caller.reply(&self.count).unwrap();
                }
            }
            CounterCall::Stop => return Answer::now(self.count).then(Next::stop()),
            CounterCall::Panic => panic!("asked to"),
            CounterCall::TrapExits => drop(me.trap_exit(true)),
            CounterCall::Idle(millis) => return Answer::now(0).then(Next::Timeout(Duration::from_millis(millis))),
        }
        self.count.into()
    }

    async fn cast(&mut self, request: CounterCast, _: &mut Process) -> Next {
        match request {
            CounterCast::Add(number) => self.count += number,
            CounterCast::Stop(reason) => return Next::Stop(Term::from(reason).into()),
        }
        Next::Wait
    }

    async fn info(&mut self, (tag, number): (beamline_term::Atom, i64), _: &mut Process) -> Next {
        self.report(format!("info {tag} {number}"));
        Next::Wait
    }

    async fn timeout(&mut self, _: &mut Process) -> Next {
        self.report("timeout");
        Next::Wait
    }

    async fn resume(&mut self, argument: Term, _: &mut Process) -> Next {
        self.report(format!("resume {argument}"));
        Next::Wait
    }

    async fn terminate(&mut self, reason: &Term, _: &mut Process) {
        tokio::time::sleep(Duration::from_millis(5)).await;
        self.report(format!("terminate {reason}"));
        assert_ne!(self.count, 13, "on purpose");
    }

    fn state(&self) -> Option<Term> {
        Some(self.count.into())
    }
}

async fn standalone_node() -> Node {
    Node::builder("a@127.0.0.1").cookie("secret").listen(Listen::Off).start().await.unwrap()
}

#[tokio::test]
async fn replies_immediately_or_later_and_stops_on_request() {
    let node = standalone_node().await;
    let (state, mut rx) = Counter::new();
    let server = node.start_server(state).name("counter").await.unwrap();
    assert_eq!(node.whereis("counter"), server.pid().cloned());
    assert_eq!(rx.recv().await.unwrap(), "resume :more");
    server.cast(&CounterCast::Add(2)).await.unwrap();
    assert_eq!(server.call(&CounterCall::Add(3)).await.unwrap(), 5);
    let named = node.server::<Counter>("counter");
    let later = tokio::spawn({
        let named = named.clone();
        async move { named.call(&CounterCall::Later).await }
    });
    until("the call has arrived", || node.process_info(server.pid().unwrap()).unwrap().ties == 1).await;
    assert_eq!(named.call(&CounterCall::Release).await.unwrap(), 5);
    assert_eq!(later.await.unwrap().unwrap(), 5);
    node.send("counter", &(atom("hello"), 1)).await.unwrap();
    assert_eq!(rx.recv().await.unwrap(), "info hello 1");
    assert_eq!(named.call(&CounterCall::Stop).await.unwrap(), 5);
    assert_eq!(rx.try_recv().unwrap(), "terminate :normal", "terminate runs before the last reply");
    until("the server exits", || node.whereis("counter").is_none()).await;
    let gone = server.call(&CounterCall::Get).await.unwrap_err();
    assert_matches!(&gone, CallError::Exited { reason, .. } if reason.is_atom("noproc"), "{gone}");
}

#[tokio::test]
async fn last_reply_is_sent_even_if_terminate_panics() {
    let node = standalone_node().await;
    let server = node.start_server(Counter::new().0).await.unwrap();
    server.call(&CounterCall::Add(13)).await.unwrap();
    assert_eq!(server.call(&CounterCall::Stop).await.unwrap(), 13);
}

#[tokio::test(start_paused = true)]
async fn timeout_callback_runs_when_idle() {
    let node = standalone_node().await;
    let (state, mut rx) = Counter::new();
    let server = node.start_server(state).await.unwrap();
    rx.recv().await.unwrap();
    server.call(&CounterCall::Idle(500)).await.unwrap();
    let started_at = tokio::time::Instant::now();
    assert_eq!(rx.recv().await.unwrap(), "timeout");
    assert_eq!(started_at.elapsed(), Duration::from_millis(500));
    server.call(&CounterCall::Idle(500)).await.unwrap();
    server.call(&CounterCall::Get).await.unwrap();
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert!(rx.try_recv().is_err(), "a message cancels the timeout");
}

#[tokio::test(start_paused = true)]
async fn timeout_survives_system_and_invalid_messages() {
    let node = standalone_node().await;
    let (state, mut rx) = Counter::new();
    let server = node.start_server(state).await.unwrap();
    rx.recv().await.unwrap();
    let pid = server.pid().unwrap();
    for case in ["system", "suspended", "nonsense", "nonsense call"] {
        server.call(&CounterCall::Idle(500)).await.unwrap();
        match case {
            "system" => drop(system(&node, pid, atom("get_state")).await),
            "suspended" => {
                system(&node, pid, atom("suspend")).await;
                tokio::time::sleep(Duration::from_secs(1)).await;
                assert!(rx.try_recv().is_err(), "the timeout does not fire while suspended");
                system(&node, pid, atom("resume")).await;
            }
            "nonsense" => node.send(pid, case).await.unwrap(),
            _ => drop(node.call_server::<Term>(pid, case).await.unwrap()),
        }
        let event = timeout(DEADLINE, rx.recv()).await;
        assert_eq!(event, Ok(Some("timeout".to_owned())), "after {case}");
    }
}

#[tokio::test]
async fn callers_get_the_exit_reason() {
    let node = standalone_node().await;
    let start = async || node.start_server(Counter::new().0).await.unwrap();
    let server = start().await;
    let error = server.call(&CounterCall::Panic).await.unwrap_err();
    assert_matches!(&error, CallError::Exited { reason, .. } if reason.to_string().contains("asked to"), "{error}");
    let server = start().await;
    let pending = tokio::spawn({
        let server = server.clone();
        async move { server.call(&CounterCall::Later).await }
    });
    until("the call has arrived", || node.process_info(server.pid().unwrap()).unwrap().ties == 1).await;
    server.cast(&CounterCast::Stop("enough".to_owned())).await.unwrap();
    let error = pending.await.unwrap().unwrap_err();
    assert_matches!(&error, CallError::Exited { reason, .. } if *reason == "enough".into(), "{error}");
    let down = start().await.stop(atom("shutdown")).await.unwrap();
    assert!(down.reason.is_atom("shutdown"));
}

#[tokio::test]
async fn invalid_messages_do_not_crash_the_server() {
    let node = standalone_node().await;
    let server = node.start_server(Counter::new().0).name("counter").await.unwrap();
    let reply: Term = node.call_server(server.pid().unwrap(), atom("nonsense")).await.unwrap();
    assert!(reply.to_string().starts_with("{:error, {:badarg, "), "{reply}");
    node.send("counter", "nonsense").await.unwrap();
    node.send("counter", &(atom("$gen_cast"), 1)).await.unwrap();
    node.send("counter", &(atom("$gen_call"), 1, 2)).await.unwrap();
    assert_eq!(server.call(&CounterCall::Get).await.unwrap(), 0);
}

#[tokio::test]
async fn handles_system_messages() {
    let node = standalone_node().await;
    let (state, mut rx) = Counter::new();
    let server = node.start_server(state).await.unwrap();
    rx.recv().await.unwrap();
    let pid = server.pid().unwrap();
    assert_eq!(system(&node, pid, atom("get_state")).await, (atom("ok"), 0).into());
    assert!(system(&node, pid, atom("get_status")).await.to_string().starts_with("{:status, "));
    assert_eq!(system(&node, pid, atom("suspend")).await, atom("ok").into());
    server.cast(&CounterCast::Add(1)).await.unwrap();
    assert_eq!(system(&node, pid, atom("get_state")).await, (atom("ok"), 0).into());
    let late = server.call(&CounterCall::Get).timeout(Duration::from_millis(30)).await;
    assert_matches!(late, Err(CallError::Timeout { .. }));
    assert_eq!(system(&node, pid, atom("resume")).await, atom("ok").into());
    assert_eq!(server.call(&CounterCall::Get).await.unwrap(), 1);
    let unknown = system(&node, pid, Term::from((atom("replace_state"), 1))).await;
    assert_eq!(unknown.to_string(), "{:error, {:unknown_system_msg, {:replace_state, 1}}}");
    assert_eq!(system(&node, pid, Term::from((atom("terminate"), atom("shutdown")))).await, atom("ok").into());
    assert_eq!(rx.recv().await.unwrap(), "terminate :shutdown");
}

#[tokio::test]
async fn start_reports_init_and_name_errors() {
    let node = standalone_node().await;
    for _ in 0..100 {
        let mut state = Counter::new().0;
        state.fails = true;
        let error = node.start_server(state).name("counter").await.unwrap_err();
        assert_eq!(error, StartServerError::Init { reason: atom("bad_start").into() }, "the name is free again");
    }
    node.start_server(Counter::new().0).name("counter").await.unwrap();
    let error = node.start_server(Counter::new().0).name("counter").await.unwrap_err();
    assert_matches!(error, StartServerError::Name(_), "{error}");
}

/// Starts a server that is linked to a parent process, and waits until it is running.
async fn start_with_parent(node: &Node) -> (Pid, Server<Counter>, mpsc::UnboundedReceiver<String>) {
    let (state, mut rx) = Counter::new();
    let (tx, started) = tokio::sync::oneshot::channel();
    let parent = node.spawn(|mut me| async move {
        let server = me.start_server(state).await.unwrap();
        let _ = tx.send(server);
        me.receive().await;
    });
    let server = started.await.unwrap();
    rx.recv().await.unwrap();
    (parent, server, rx)
}

#[tokio::test]
async fn linked_server_exits_with_its_parent() {
    let node = standalone_node().await;
    let (parent, server, mut rx) = start_with_parent(&node).await;
    node.send_exit(&parent, atom("oops"));
    until("the server exits", || !node.is_alive(server.pid().unwrap())).await;
    assert_eq!(rx.recv().await, None, "terminate only runs if the server traps exits");
}

#[tokio::test]
async fn suspended_server_terminates_when_its_parent_exits() {
    let node = standalone_node().await;
    let (parent, server, mut rx) = start_with_parent(&node).await;
    server.call(&CounterCall::TrapExits).await.unwrap();
    system(&node, server.pid().unwrap(), atom("suspend")).await;
    node.send_exit(&parent, atom("shutdown"));
    let event = timeout(DEADLINE, rx.recv()).await;
    assert_eq!(event, Ok(Some("terminate :shutdown".to_owned())));
}

#[tokio::test]
async fn call_cast_and_multi_call_reach_remote_servers() {
    let epmd = own_epmd();
    let start = async |name: &str| {
        Node::builder(format!("{name}@127.0.0.1")).cookie("secret").epmd(epmd.clone()).start().await.unwrap()
    };
    let a = start("a").await;
    let b = start("b").await;
    let c = start("c").await;
    a.start_server(Counter::new().0).name("counter").await.unwrap();
    b.start_server(Counter::new().0).name("counter").await.unwrap();
    let remote = a.server::<Counter>(("counter", b.name()));
    remote.cast(&CounterCast::Add(4)).await.unwrap();
    assert_eq!(remote.call(&CounterCall::Add(1)).await.unwrap(), 5);
    let nodes = [a.name().clone(), b.name().clone(), c.name().clone()];
    let mut outcome = a.multi_call::<i64>(&nodes, atom("counter"), atom("get")).await;
    outcome.replies.sort();
    assert_eq!(outcome.replies, [(nodes[0].clone(), 0), (nodes[1].clone(), 5)]);
    assert_eq!(outcome.failed.len(), 1);
    assert_eq!(outcome.failed[0].0, nodes[2]);
}

#[tokio::test]
async fn reply_echoes_every_kind_of_tag() {
    let node = standalone_node().await;
    let server = node.start_server(Counter::new().0).await.unwrap();
    let (tx, rx) = tokio::sync::oneshot::channel();
    let pid = server.pid().unwrap().clone();
    node.spawn(|mut me| async move {
        let tags = |me: &Process| {
            let alias = || Term::from(me.alias(beamline_node::AliasKind::Explicit));
            let cons = |head: Term, tail: Term| Term::improper([head], tail);
            [
                alias(),
                cons(atom("alias").into(), alias()),
                cons(cons(atom("alias").into(), alias()), alias()),
                (alias(), atom("a@127.0.0.1")).into(),
                atom("anything").into(),
                cons(atom("alias").into(), 1.into()),
                Term::list([atom("alias").into()]),
            ]
        };
        for tag in tags(&me) {
            let from = Term::from((me.pid().clone(), tag.clone()));
            me.send(&pid, &Term::from((atom("$gen_call"), from, atom("get")))).await.unwrap();
            assert_eq!(me.receive().await.unwrap().term().unwrap(), (tag, 0).into());
        }
        // A reply to an inactive alias is dropped, even though the caller's pid is known.
        let gone: Reference = me.alias(beamline_node::AliasKind::Explicit);
        me.unalias(&gone);
        let from = Term::from((me.pid().clone(), Term::improper([atom("alias").into()], gone.into())));
        me.send(&pid, &Term::from((atom("$gen_call"), from, atom("get")))).await.unwrap();
        assert!(me.receive_within(Duration::from_millis(50)).await.is_none());
        let _ = tx.send(());
    });
    rx.await.unwrap();
}

#[tokio::test]
async fn last_call_to_a_named_server_costs_the_same_among_many_processes() {
    let node = standalone_node().await;
    let stop_servers = async || {
        let started = CpuTime::now();
        for _ in 0..500 {
            node.start_server(Counter::new().0).name("counter").await.unwrap();
            assert_eq!(node.server::<Counter>("counter").call(&CounterCall::Stop).await.unwrap(), 0);
        }
        started.elapsed()
    };
    let alone = stop_servers().await;
    let others: Vec<_> = (0..10_000).map(|_| node.spawn(|mut me| async move { drop(me.receive().await) })).collect();
    // Tasks first run in the order of their spawns, so the others are waiting by the time that this server has started.
    node.start_server(Counter::new().0).await.unwrap();
    let crowded = stop_servers().await;
    assert!(crowded < 8 * alone, "{crowded:?} among {} processes, and {alone:?} alone", others.len());
}

#[tokio::test(start_paused = true)]
async fn local_call_removes_its_monitor_however_it_ends() {
    let node = standalone_node().await;
    let server = node.start_server(Counter::new().0).await.unwrap();
    let ties = || node.process_info(server.pid().unwrap()).unwrap().ties;
    // A short timeout has a timer of its own, and a long one is left to the sweep.
    for limit in [Duration::from_millis(100), Duration::from_secs(5)] {
        assert_eq!(server.call(&CounterCall::Get).timeout(limit).await.unwrap(), 0);
        assert_eq!(ties(), 0, "after a reply");
        let error = server.call(&CounterCall::Later).timeout(limit).await.unwrap_err();
        assert_matches!(error, CallError::Timeout { .. }, "{error}");
        assert_eq!(ties(), 0, "after a timeout");
        let mut call = server.call(&CounterCall::Later).timeout(limit);
        assert!(timeout(limit / 2, &mut call).await.is_err());
        assert_eq!(ties(), 1, "while it waits");
        drop(call);
        assert_eq!(ties(), 0, "after it was dropped");
    }
}
