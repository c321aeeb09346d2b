//! Checks each supervisor strategy, restart type and shutdown mode against OTP's `supervisor` documentation.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::common::system;
use beamline_node::{
    Answer, Caller, ChildSpec, ChildState, GenServer, Listen, Next, Node, Process, Restart, Shutdown, Strategy,
    Supervisor, SupervisorError, SupervisorHandle,
};
use beamline_term::{Pid, Term, atom};
use tokio::time::Instant;

async fn standalone_node() -> Node {
    Node::builder("a@127.0.0.1").cookie("secret").listen(Listen::Off).start().await.unwrap()
}

/// An ordered log of child starts and stops.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<String>>>);

impl Log {
    fn add(&self, event: String) {
        self.0.lock().unwrap().push(event);
    }

    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap())
    }
}

/// Returns a child that logs when it starts and when it is shut down. Any other message becomes its exit reason.
fn child(id: &str, log: &Log) -> ChildSpec {
    let id = id.to_owned();
    let log = log.clone();
    ChildSpec::process(id.clone(), move |me| work(me, id.clone(), log.clone()))
}

async fn work(mut me: Process, id: String, log: Log) {
    me.trap_exit(true);
    log.add(format!("+{id}"));
    let Some(message) = me.receive().await else { return };
    let reason = match message.as_exit() {
        Some(exit) => {
            log.add(format!("-{id}"));
            exit.reason
        }
        None => message.term().unwrap(),
    };
    me.exit(reason).await;
}

async fn pid_of(supervisor: &SupervisorHandle, id: &str) -> Option<Pid> {
    supervisor.which_children().await.unwrap().into_iter().find(|child| child.id == id)?.pid
}

/// Waits until the supervisor has handled a child's exit.
async fn until_settled(node: &Node, exited: &Pid, supervisor: &SupervisorHandle) {
    crate::common::until("the child exits", || !node.is_alive(exited)).await;
    for _ in 0..20 {
        tokio::task::yield_now().await;
        if !supervisor.is_alive() {
            return;
        }
        // The supervisor replies after it has handled all earlier messages.
        let _ = supervisor.count_children().await;
    }
}

#[tokio::test]
async fn each_strategy_restarts_the_right_children_in_order() {
    let node = standalone_node().await;
    // The strategy, the child that fails, and the expected stops and starts.
    let table: &[(Strategy, &str, &[&str])] = &[
        (Strategy::OneForOne, "a", &["+a"]),
        (Strategy::OneForOne, "b", &["+b"]),
        (Strategy::OneForAll, "b", &["-c", "-a", "+a", "+b", "+c"]),
        (Strategy::OneForAll, "c", &["-b", "-a", "+a", "+b", "+c"]),
        (Strategy::RestForOne, "a", &["-c", "-b", "+a", "+b", "+c"]),
        (Strategy::RestForOne, "b", &["-c", "+b", "+c"]),
        (Strategy::RestForOne, "c", &["+c"]),
    ];
    for (strategy, fails, expected) in table {
        let log = Log::default();
        let supervisor =
            Supervisor::new(*strategy).child(child("a", &log)).child(child("b", &log)).child(child("c", &log));
        let supervisor = supervisor.start(&node).await.unwrap();
        until_started(&log, 3).await;
        assert_eq!(log.take(), ["+a", "+b", "+c"]);
        let pid = pid_of(&supervisor, fails).await.unwrap();
        node.send(&pid, &atom("oops")).await.unwrap();
        until_settled(&node, &pid, &supervisor).await;
        until_started(&log, expected.len()).await;
        assert_eq!(log.take(), *expected, "{strategy:?} when {fails} fails");
        supervisor.stop().await;
        assert_eq!(log.take(), ["-c", "-b", "-a"], "children stop in reverse order");
        assert!(!supervisor.is_alive());
    }
}

async fn until_started(log: &Log, count: usize) {
    crate::common::until("the children have started", || log.0.lock().unwrap().len() >= count).await;
}

#[tokio::test]
async fn restart_depends_on_restart_type_and_exit_reason() {
    let node = standalone_node().await;
    let shutdown: Term = (atom("shutdown"), 1).into();
    // The restart type, the exit reason, whether the child restarts, and whether its spec is kept.
    let table: Vec<(Restart, Term, bool, bool)> = vec![
        (Restart::Permanent, atom("normal").into(), true, true),
        (Restart::Permanent, atom("oops").into(), true, true),
        (Restart::Transient, atom("normal").into(), false, true),
        (Restart::Transient, atom("shutdown").into(), false, true),
        (Restart::Transient, shutdown, false, true),
        (Restart::Transient, atom("oops").into(), true, true),
        (Restart::Temporary, atom("normal").into(), false, false),
        (Restart::Temporary, atom("oops").into(), false, false),
    ];
    for (restart, reason, runs, known) in table {
        let log = Log::default();
        let spec = child("x", &log).restart(restart);
        let supervisor = Supervisor::new(Strategy::OneForOne).child(spec).start(&node).await.unwrap();
        let pid = pid_of(&supervisor, "x").await.unwrap();
        node.send(&pid, &reason).await.unwrap();
        until_settled(&node, &pid, &supervisor).await;
        let children = supervisor.which_children().await.unwrap();
        assert_eq!(children.len(), usize::from(known), "{restart:?} after {reason}");
        let new = children.first().and_then(|child| child.pid.clone());
        assert_eq!(new.is_some(), runs, "{restart:?} after {reason}");
        assert_ne!(new, Some(pid));
        supervisor.stop().await;
    }
}

#[tokio::test]
async fn temporary_children_are_not_restarted_with_their_siblings() {
    let node = standalone_node().await;
    let log = Log::default();
    let supervisor = Supervisor::new(Strategy::OneForAll)
        .child(child("a", &log))
        .child(child("b", &log).restart(Restart::Temporary))
        .child(child("c", &log).restart(Restart::Transient))
        .start(&node)
        .await
        .unwrap();
    until_started(&log, 3).await;
    log.take();
    let pid = pid_of(&supervisor, "a").await.unwrap();
    node.send(&pid, &atom("oops")).await.unwrap();
    until_settled(&node, &pid, &supervisor).await;
    until_started(&log, 4).await;
    assert_eq!(log.take(), ["-c", "-b", "+a", "+c"]);
    assert_eq!(supervisor.count_children().await.unwrap().specs, 2);
}

#[tokio::test(start_paused = true)]
async fn shuts_down_when_the_restart_intensity_is_exceeded() {
    let node = standalone_node().await;
    let log = Log::default();
    let supervisor = Supervisor::new(Strategy::OneForOne)
        .intensity(2, Duration::from_secs(5))
        .child(child("a", &log))
        .child(child("b", &log))
        .start(&node)
        .await
        .unwrap();
    let fail = async || {
        let pid = pid_of(&supervisor, "a").await.unwrap();
        node.send(&pid, &atom("oops")).await.unwrap();
        until_settled(&node, &pid, &supervisor).await;
    };
    for _ in 0..2 {
        fail().await;
        fail().await;
        assert!(supervisor.is_alive(), "two restarts are allowed");
        tokio::time::sleep(Duration::from_millis(5001)).await;
    }
    fail().await;
    fail().await;
    log.take();
    let (reason, ()) = tokio::join!(supervisor.stopped(), fail());
    assert!(reason.is_atom("shutdown"), "{reason}");
    assert_eq!(log.take().last().unwrap(), "-b", "the other child is stopped");
    assert_eq!(supervisor.which_children().await.unwrap_err(), SupervisorError::Ended);
}

/// Kills a child, and returns the milliseconds until it runs again.
async fn pause_after_kill(node: &Node, supervisor: &SupervisorHandle, id: &str) -> u128 {
    let pid = pid_of(supervisor, id).await.unwrap();
    let killed_at = Instant::now();
    node.send_exit(&pid, atom("kill"));
    for _ in 0..20 {
        tokio::task::yield_now().await;
    }
    while pid_of(supervisor, id).await.is_none_or(|new| new == pid) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    // The poll can come just before the supervisor's timer.
    killed_at.elapsed().as_millis() / 100 * 100
}

#[tokio::test(start_paused = true)]
async fn top_supervisor_keeps_restarting_with_growing_pauses() {
    let node = standalone_node().await;
    let log = Log::default();
    for strategy in [Strategy::OneForOne, Strategy::OneForAll, Strategy::RestForOne] {
        let supervisor = Supervisor::new(strategy).child(child("a", &log)).child(child("b", &log));
        let supervisor = supervisor.start(&node).await.unwrap();
        for expected in [0, 100, 200, 400, 800, 1600, 3200, 5000, 5000] {
            assert_eq!(pause_after_kill(&node, &supervisor, "a").await, expected, "{strategy:?}");
        }
        assert_eq!(pause_after_kill(&node, &supervisor, "b").await, 0, "each child has its own pauses");
        tokio::time::sleep(Duration::from_secs(6)).await;
        assert_eq!(pause_after_kill(&node, &supervisor, "a").await, 0, "a long run ends the pauses");
        assert_eq!(supervisor.count_children().await.unwrap().active, 2);
    }
}

#[tokio::test(start_paused = true)]
async fn top_supervisor_retries_a_failing_start_slowly_and_stops_during_a_pause() {
    let node = standalone_node().await;
    let starts = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&starts);
    let broken = ChildSpec::server("a", move || {
        assert_eq!(counted.fetch_add(1, Ordering::SeqCst), 0, "no configuration");
        Idle
    });
    let supervisor = Supervisor::new(Strategy::OneForOne).child(broken).start(&node).await.unwrap();
    node.send_exit(&pid_of(&supervisor, "a").await.unwrap(), atom("kill"));
    tokio::time::sleep(Duration::from_secs(12)).await;
    // The restarts were after 0, 0.1, 0.3, 0.7, 1.5, 3.1, 6.3 and 11.3 s.
    assert_eq!(starts.load(Ordering::SeqCst), 9);
    assert_eq!(supervisor.which_children().await.unwrap()[0].state, ChildState::Restarting);
    let stopping_at = Instant::now();
    supervisor.stop().await;
    assert_eq!(stopping_at.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn supervisor_with_a_parent_gives_up_at_the_second_crash() {
    let node = standalone_node().await;
    let log = Log::default();
    let worker = ChildSpec::named_server("worker", || Idle);
    let inner = Supervisor::new(Strategy::OneForOne).child(worker).child(child("b", &log));
    let root = Supervisor::new(Strategy::OneForOne).child(inner.as_child("inner")).start(&node).await.unwrap();
    let first = pid_of(&root, "inner").await.unwrap();
    for is_alive in [true, false] {
        node.send_exit(&node.whereis("worker").unwrap(), atom("kill"));
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(node.is_alive(&first), is_alive);
    }
    assert_eq!(log.take(), ["+b", "-b", "+b"]);
}

#[tokio::test(start_paused = true)]
async fn children_stop_according_to_their_shutdown_setting() {
    let node = standalone_node().await;
    let stubborn = || {
        ChildSpec::process("x", |mut me| async move {
            me.trap_exit(true);
            while me.receive().await.is_some() {}
        })
    };
    // The shutdown setting, and how long it takes to stop a child that ignores the exit signal.
    let table =
        [(Shutdown::BrutalKill, Duration::ZERO), (Shutdown::Timeout(Duration::from_secs(3)), Duration::from_secs(3))];
    for (shutdown, expected) in table {
        let spec = stubborn().shutdown(shutdown);
        let supervisor = Supervisor::new(Strategy::OneForOne).child(spec).start(&node).await.unwrap();
        let pid = pid_of(&supervisor, "x").await.unwrap();
        tokio::task::yield_now().await;
        let started_at = Instant::now();
        supervisor.stop().await;
        let took = started_at.elapsed();
        assert!(took >= expected && took < expected + Duration::from_millis(100), "{shutdown:?} took {took:?}");
        assert!(!node.is_alive(&pid));
    }
    let slow = ChildSpec::process("x", |mut me| async move {
        me.trap_exit(true);
        me.receive().await;
        tokio::time::sleep(Duration::from_secs(1000)).await;
    });
    let supervisor = Supervisor::new(Strategy::OneForOne).child(slow.shutdown(Shutdown::Infinity));
    let supervisor = supervisor.start(&node).await.unwrap();
    tokio::task::yield_now().await;
    let started_at = Instant::now();
    supervisor.stop().await;
    assert!(started_at.elapsed() >= Duration::from_secs(1000));
}

#[tokio::test]
async fn children_can_be_added_stopped_restarted_and_deleted() {
    let node = standalone_node().await;
    let log = Log::default();
    let supervisor = Supervisor::new(Strategy::OneForOne).start(&node).await.unwrap();
    let pid = supervisor.start_child(child("a", &log)).await.unwrap();
    let again = supervisor.start_child(child("a", &log)).await.unwrap_err();
    assert_eq!(again, SupervisorError::AlreadyStarted { id: "a".to_owned(), pid: pid.clone() });
    assert_eq!(supervisor.delete_child("a").await.unwrap_err(), SupervisorError::Running { id: "a".to_owned() });
    assert_eq!(supervisor.restart_child("a").await.unwrap_err(), SupervisorError::Running { id: "a".to_owned() });
    supervisor.terminate_child("a").await.unwrap();
    assert!(!node.is_alive(&pid));
    assert_eq!(supervisor.which_children().await.unwrap()[0].state, ChildState::Stopped);
    let present = supervisor.start_child(child("a", &log)).await.unwrap_err();
    assert_eq!(present, SupervisorError::AlreadyPresent { id: "a".to_owned() });
    let second = supervisor.restart_child("a").await.unwrap();
    assert_ne!(second, pid);
    supervisor.terminate_child("a").await.unwrap();
    supervisor.delete_child("a").await.unwrap();
    assert_eq!(supervisor.delete_child("a").await.unwrap_err(), SupervisorError::NotFound { id: "a".to_owned() });
    // A temporary child's spec is deleted when it stops.
    supervisor.start_child(child("t", &log).restart(Restart::Temporary)).await.unwrap();
    supervisor.terminate_child("t").await.unwrap();
    assert_eq!(supervisor.count_children().await.unwrap().specs, 0);
}

#[tokio::test]
async fn tree_stops_from_the_leaves_up() {
    let node = standalone_node().await;
    let log = Log::default();
    let inner = Supervisor::new(Strategy::OneForOne).child(child("b", &log)).child(child("c", &log));
    let root = Supervisor::new(Strategy::OneForOne).child(child("a", &log)).child(inner.as_child("inner"));
    let root = root.start(&node).await.unwrap();
    until_started(&log, 3).await;
    let counts = root.count_children().await.unwrap();
    assert_eq!((counts.specs, counts.active, counts.supervisors, counts.workers), (2, 2, 1, 1));
    log.take();
    // Kill the inner supervisor, which the root then restarts.
    let inner = pid_of(&root, "inner").await.unwrap();
    node.send_exit(&inner, atom("kill"));
    until_settled(&node, &inner, &root).await;
    until_started(&log, 4).await;
    let mut events = log.take();
    events.sort();
    assert_eq!(events, ["+b", "+c", "-b", "-c"], "children exit when their supervisor is killed");
    root.stop().await;
    assert_eq!(log.take(), ["-c", "-b", "-a"]);
}

/// A server that does nothing.
pub(crate) struct Idle;

impl GenServer for Idle {
    type Call = ();
    type Reply = ();
    type Cast = ();
    type Info = ();

    async fn call(&mut self, (): (), _: Caller<()>, _: &mut Process) -> Answer<()> {
        ().into()
    }
}

#[tokio::test]
async fn failed_child_start_stops_the_earlier_children() {
    struct Fails;
    impl GenServer for Fails {
        type Call = ();
        type Reply = ();
        type Cast = ();
        type Info = ();
        async fn init(&mut self, _: &mut Process) -> Next {
            Next::Stop(atom("bad_start").into())
        }
        async fn call(&mut self, (): (), _: Caller<()>, _: &mut Process) -> Answer<()> {
            ().into()
        }
    }
    let node = standalone_node().await;
    let log = Log::default();
    let supervisor =
        Supervisor::new(Strategy::OneForOne).child(child("a", &log)).child(ChildSpec::server("b", || Fails));
    let error = supervisor.start(&node).await.unwrap_err();
    let expected = SupervisorError::NotStarted { id: "b".to_owned(), reason: atom("bad_start").into() };
    assert_eq!(error, expected);
    crate::common::until("the first child is stopped", || log.0.lock().unwrap().last().is_none_or(|last| last == "-a"))
        .await;
}

#[tokio::test]
async fn panic_in_a_child_factory_is_retried_without_affecting_siblings() {
    let node = standalone_node().await;
    let log = Log::default();
    let starts = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&starts);
    let fragile = ChildSpec::server("b", move || {
        assert_ne!(counted.fetch_add(1, Ordering::SeqCst), 1, "no configuration");
        Idle
    });
    let supervisor = Supervisor::new(Strategy::OneForOne).intensity(2, Duration::from_secs(60));
    let supervisor = supervisor.child(child("a", &log)).child(fragile).start(&node).await.unwrap();
    let other = pid_of(&supervisor, "a").await;
    let pid = pid_of(&supervisor, "b").await.unwrap();
    node.send_exit(&pid, atom("kill"));
    crate::common::until("the third start is attempted", || starts.load(Ordering::SeqCst) == 3).await;
    assert!(pid_of(&supervisor, "b").await.is_some_and(|new| new != pid));
    assert_eq!(pid_of(&supervisor, "a").await, other);
    let error = supervisor.start_child(ChildSpec::server("c", || -> Idle { panic!("never") })).await.unwrap_err();
    let reason = Term::from((atom("panic"), "never"));
    assert_eq!(error, SupervisorError::NotStarted { id: "c".to_owned(), reason });
}

#[tokio::test]
async fn handles_system_messages() {
    let node = standalone_node().await;
    let log = Log::default();
    let supervisor = Supervisor::new(Strategy::OneForOne).child(child("a", &log)).start(&node).await.unwrap();
    until_started(&log, 1).await;
    let pid = supervisor.pid();
    let first = pid_of(&supervisor, "a").await.unwrap();
    assert!(system(&node, pid, atom("get_status")).await.to_string().starts_with("{:status, "));
    // A suspended supervisor does not restart children.
    assert!(system(&node, pid, atom("suspend")).await.is_atom("ok"));
    node.send(&first, &atom("oops")).await.unwrap();
    crate::common::until("the child exits", || !node.is_alive(&first)).await;
    assert!(system(&node, pid, atom("get_status")).await.to_string().contains(":suspended"));
    assert_eq!(log.take(), ["+a"]);
    assert!(system(&node, pid, atom("resume")).await.is_atom("ok"));
    until_started(&log, 1).await;
    let terminate = Term::from((atom("terminate"), atom("normal")));
    assert!(system(&node, pid, terminate).await.is_atom("ok"));
    crate::common::until("the supervisor exits", || !supervisor.is_alive()).await;
    assert_eq!(log.take(), ["+a", "-a"]);
}

#[tokio::test]
async fn handles_otp_supervisor_calls() {
    let node = standalone_node().await;
    let log = Log::default();
    let supervisor = Supervisor::new(Strategy::OneForOne).child(child("a", &log)).start(&node).await.unwrap();
    let call = async |request: Term| node.call_server::<Term>(supervisor.pid(), request).await.unwrap();
    let pid = pid_of(&supervisor, "a").await.unwrap();
    let expected = Term::from(("a", pid, atom("worker"), Term::nil()));
    assert_eq!(call(atom("which_children").into()).await, Term::list([expected]));
    let counts = call(atom("count_children").into()).await;
    assert_eq!(counts.to_string(), "[specs: 1, active: 1, supervisors: 0, workers: 1]");
    assert!(call((atom("terminate_child"), "a").into()).await.is_atom("ok"));
    assert_eq!(call((atom("terminate_child"), "b").into()).await, (atom("error"), atom("not_found")).into());
    assert!(call((atom("delete_child"), "a").into()).await.is_atom("ok"));
    assert_eq!(call((atom("start_child"), 1).into()).await, (atom("error"), atom("notsup")).into());
}
