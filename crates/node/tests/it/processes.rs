//! Tests for processes on two nodes over real sockets: links, monitors, exits, aliases, names, spawns and limits.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::common::{DEADLINE, own_epmd, run, until};
use beamline_node::{
    AliasKind, CallError, Down, Exit, Listen, LocalRegisterError, Message, Module, MonitorOptions, Node, Process,
    Raise, Request,
};
use beamline_proto::NodeName;
use beamline_term::{Atom, Pid, Reference, Term, atom};
use tokio::sync::oneshot;
use tokio::time::timeout;

fn module() -> Module {
    Module::new("Elixir.Test")
        .function("hello", || async { Ok(atom("world")) })
        .function("exit", |reason: Term| async { Err::<(), _>(Raise::exit(reason)) })
        .function("sleep", || async {
            tokio::time::sleep(Duration::from_secs(600)).await;
            Ok(())
        })
}

async fn pair() -> (Node, Node) {
    let epmd = own_epmd();
    let start =
        |name: &str| Node::builder(format!("{name}@127.0.0.1")).cookie("secret").epmd(epmd.clone()).module(module());
    (start("a").start().await.unwrap(), start("b").start().await.unwrap())
}

async fn standalone_node() -> Node {
    Node::builder("a@127.0.0.1").cookie("secret").listen(Listen::Off).module(module()).start().await.unwrap()
}

/// Spawns a process that discards messages until it is killed.
fn idle(node: &Node) -> Pid {
    node.spawn(|mut me| async move { while me.receive().await.is_some() {} })
}

/// Spawns a process that forwards its messages to a channel.
fn listener(node: &Node, trap: bool) -> (Pid, tokio::sync::mpsc::UnboundedReceiver<Message>) {
    let (tx, rx) = tokio::sync::mpsc::unbounded_channel();
    let pid = node.spawn(move |mut me| async move {
        me.trap_exit(trap);
        // The first forwarded message shows the test that `trap_exit` is set.
        let _ = tx.send(me.receive().await.unwrap());
        while let Some(message) = me.receive().await {
            let _ = tx.send(message);
        }
    });
    (pid, rx)
}

async fn down_within(me: &mut Process, monitor: &Reference) -> Down {
    timeout(DEADLINE, me.receive_down(monitor)).await.expect("a DOWN").unwrap()
}

/// Links a process on `a` to one on `host`, then makes the second exit by running `exit_with`.
///
/// Returns `Ok(reason)` if the first process traps the exit, and `Err(reason)` if it exits too. If it is still running
/// after `time`, the reason is `lives`.
async fn linked_exit(
    a: &Node,
    host: &Node,
    trap: bool,
    exit_with: impl Fn(Process) + Send + 'static,
    time: Duration,
) -> Result<Term, Term> {
    let other = host.spawn(|mut me| async move {
        me.receive().await;
        exit_with(me);
        std::future::pending().await
    });
    run(a, move |mut me| async move {
        let (linked, monitor) = me.spawn_monitor({
            let other = other.clone();
            move |mut me| async move {
                me.trap_exit(trap);
                me.link(&other);
                me.send(&other, "go").await.unwrap();
                let exit = me.receive().await.and_then(|message| message.as_exit()).unwrap();
                assert_eq!(exit.from, other);
                me.exit(Term::from((atom("heard"), exit.reason))).await;
            }
        });
        let down = me.receive_matching_within(time, |message| message.as_down().is_some());
        match down.await.and_then(|message| message.as_down()).map(|down| down.reason) {
            Some(reason) => match reason.as_tuple() {
                Some([tag, received]) if tag.is_atom("heard") => Ok(received.clone()),
                _ => Err(reason),
            },
            None => {
                me.demonitor(&monitor);
                me.send_exit(&linked, atom("kill"));
                Err(atom("lives").into())
            }
        }
    })
    .await
}

#[tokio::test]
async fn link_exits_follow_otp_rules_locally_and_remotely() {
    let (a, b) = pair().await;
    a.connect(b.name()).await.unwrap();
    let short_wait = Duration::from_millis(300);
    let exits = |reason: &'static str| move |me: Process| drop(tokio::spawn(me.exit(atom(reason))));
    for host in [&a, &b] {
        let received = |reason: &'static str| Ok(Term::from(atom(reason)));
        let dies = |reason: &'static str| Err(Term::from(atom(reason)));
        assert_eq!(linked_exit(&a, host, true, exits("oops"), DEADLINE).await, received("oops"));
        assert_eq!(linked_exit(&a, host, false, exits("oops"), DEADLINE).await, dies("oops"));
        assert_eq!(linked_exit(&a, host, true, exits("normal"), DEADLINE).await, received("normal"));
        assert_eq!(linked_exit(&a, host, false, exits("normal"), short_wait).await, dies("lives"));
        // Over a link, `kill` is an ordinary reason.
        assert_eq!(linked_exit(&a, host, true, exits("kill"), DEADLINE).await, received("kill"));
        let killed = |me: Process| me.send_exit(me.pid(), atom("kill"));
        assert_eq!(linked_exit(&a, host, true, killed, DEADLINE).await, received("killed"));
        assert_eq!(linked_exit(&a, host, false, killed, DEADLINE).await, dies("killed"));
        // A process exits if it sends `normal` to itself.
        let itself = |me: Process| me.send_exit(me.pid(), atom("normal"));
        assert_eq!(linked_exit(&a, host, true, itself, DEADLINE).await, received("normal"));
    }
}

#[tokio::test]
async fn exit_2_can_be_trapped_unless_the_reason_is_kill() {
    let (a, b) = pair().await;
    a.connect(b.name()).await.unwrap();
    for host in [&a, &b] {
        let (trapping, mut rx) = listener(host, true);
        a.send(&trapping, "ready").await.unwrap();
        rx.recv().await.unwrap();
        a.send_exit(&trapping, atom("normal"));
        let exit: Exit = rx.recv().await.unwrap().as_exit().unwrap();
        assert!(exit.reason.is_atom("normal"));
        a.send_exit(&trapping, atom("kill"));
        until("the process is killed", || !host.is_alive(&trapping)).await;

        let plain = idle(host);
        a.send_exit(&plain, atom("normal"));
        a.ping(host.name()).await.unwrap();
        assert!(host.is_alive(&plain), "`normal` from another process is ignored");
        a.send_exit(&plain, atom("enough"));
        until("the process exits", || !host.is_alive(&plain)).await;
    }
}

#[tokio::test]
async fn down_names_the_pid_or_name_that_was_monitored() {
    let (a, b) = pair().await;
    let peer = b.name().clone();
    for host in [&a, &b] {
        let pid = idle(host);
        let named = idle(host);
        host.register("named", &named).unwrap();
        let peer = peer.clone();
        let own = host.name().clone();
        let host_node = host.clone();
        run(&a, move |mut me| async move {
            let by_pid = me.monitor(&pid);
            let by_name = me.monitor((atom("named"), &own));
            let missing = me.monitor((atom("nobody"), &own));
            let down = down_within(&mut me, &missing).await;
            assert_eq!(down.object, (atom("nobody"), own.to_atom()).into());
            assert!(down.reason.is_atom("noproc"));
            // The monitor stays on the process even if it loses the name.
            if own != peer {
                host_node.unregister("named");
            }
            me.send_exit(&pid, atom("first"));
            me.send_exit(&named, atom("second"));
            let down = down_within(&mut me, &by_pid).await;
            assert_eq!((down.object, down.reason), (pid.clone().into(), atom("first").into()));
            let down = down_within(&mut me, &by_name).await;
            assert_eq!((down.object, down.reason), ((atom("named"), own.to_atom()).into(), atom("second").into()));
            let again = me.monitor(&pid);
            assert!(down_within(&mut me, &again).await.reason.is_atom("noproc"));
            let tagged = me.monitor_with(&pid, MonitorOptions::new().tag(atom("GONE")));
            let message = timeout(DEADLINE, me.receive()).await.unwrap().unwrap();
            let (tag, reference, _, object, _): (Atom, Reference, Atom, Pid, Atom) = message.decode().unwrap();
            assert_eq!((tag.as_str(), reference, object), ("GONE", tagged, pid));
        })
        .await;
    }
}

#[tokio::test]
async fn no_signal_arrives_after_demonitor_and_unlink() {
    let (a, b) = pair().await;
    for host in [a.clone(), b] {
        let pid = idle(&host);
        let host_node = host.clone();
        run(&a, move |mut me| async move {
            let monitor = me.monitor(&pid);
            me.demonitor(&monitor);
            me.link(&pid);
            me.unlink(&pid);
            me.send_exit(&pid, atom("oops"));
            until("the process exits", || !host_node.is_alive(&pid)).await;
            let last = me.monitor(&pid);
            down_within(&mut me, &last).await;
            assert!(me.receive_within(Duration::ZERO).await.is_none(), "no earlier DOWN or EXIT arrived");
        })
        .await;
    }
}

#[tokio::test]
async fn signals_to_a_node_that_is_not_connected_keep_their_order() {
    let (a, b) = pair().await;
    let (pid, mut rx) = listener(&b, true);
    b.send(&pid, "ready").await.unwrap();
    rx.recv().await.unwrap();
    let watched = pid.clone();
    let sender = a.spawn(|mut me| async move {
        me.monitor(&watched);
        me.send_exit(&watched, Term::from(1));
        me.send_exit(&watched, Term::from(2));
        me.send(&watched, &3).await.unwrap();
        while me.receive().await.is_some_and(|message| message.as_down().is_none()) {}
    });
    for number in 1..=2 {
        assert_eq!(rx.recv().await.unwrap().as_exit().unwrap().reason, number.into());
    }
    assert_eq!(rx.recv().await.unwrap().decode::<i64>().unwrap(), 3);
    b.send_exit(&pid, atom("kill"));
    until("the monitor, which was set first, has fired", || !a.is_alive(&sender)).await;
}

#[tokio::test]
async fn link_delivers_an_exit_that_happens_while_connecting() {
    let (a, b) = pair().await;
    let (pid, mut rx) = listener(&b, true);
    b.send(&pid, "ready").await.unwrap();
    rx.recv().await.unwrap();
    let linked = a.spawn(move |me| async move {
        me.monitor(&pid);
        me.link(&pid);
        me.exit("oops").await;
    });
    let exit = timeout(DEADLINE, rx.recv()).await.unwrap().unwrap().as_exit().unwrap();
    assert_eq!(exit, Exit::new(linked, "oops"));
}

#[tokio::test]
async fn unreachable_node_gives_noconnection() {
    let (a, b) = pair().await;
    let missing: NodeName = "nobody@127.0.0.1".parse().unwrap();
    let gone = b.spawn(|_| async {});
    let gone = Pid::new(missing.to_atom(), gone.id(), gone.serial(), gone.creation());
    run(&a, move |mut me| async move {
        me.trap_exit(true);
        let by_pid = me.monitor(&gone);
        let by_name = me.monitor((atom("x"), &missing));
        let removed = me.monitor(&gone);
        me.link(&gone);
        // Linking twice creates a single link.
        me.link(&gone);
        me.demonitor(&removed);
        let down = down_within(&mut me, &by_pid).await;
        assert_eq!((down.object, down.reason), (gone.clone().into(), atom("noconnection").into()));
        let down = down_within(&mut me, &by_name).await;
        assert_eq!((down.object, down.reason), ((atom("x"), missing.to_atom()).into(), atom("noconnection").into()));
        let exit = timeout(DEADLINE, me.receive()).await.unwrap().unwrap().as_exit().unwrap();
        assert_eq!((exit.from, exit.reason), (gone.clone(), atom("noconnection").into()));
        assert!(me.receive_within(Duration::from_millis(50)).await.is_none(), "no other message arrives");
        assert!(me.send(&gone, &1).await.is_err());
    })
    .await;
}

#[tokio::test]
async fn reply_removes_a_monitor_that_is_waiting_for_a_connection() {
    let gone = Pid::new(atom("nobody@127.0.0.1"), 7, 0, beamline_term::Creation::new(9));
    run(&standalone_node().await, move |mut me| async move {
        let answered = me.monitor_with(&gone, MonitorOptions::new().alias_until_reply());
        let last = me.monitor(&gone);
        me.send(&answered, &1).await.unwrap();
        assert_eq!(me.receive().await.unwrap().decode::<i64>().unwrap(), 1);
        let down = timeout(DEADLINE, me.receive()).await.unwrap().unwrap().as_down().unwrap();
        assert_eq!(down.reference, last, "the first monitor must not fire");
    })
    .await;
}

#[tokio::test]
async fn lost_connection_fires_each_link_and_monitor_once() {
    let (a, b) = pair().await;
    let pid = idle(&b);
    let other = idle(&b);
    let node = a.clone();
    let peer = b.name().clone();
    let linked = pid.clone();
    let watched = other.clone();
    let mine = run(&a, move |mut me| async move {
        me.trap_exit(true);
        me.link(&linked);
        let monitor = me.monitor(&watched);
        let alias = me.monitor_with(&watched, MonitorOptions::new().alias_until_down());
        node.ping(&peer).await.unwrap();
        assert_eq!(node.process_info(me.pid()).unwrap().ties, 4, "a link, two monitors, an alias");
        node.disconnect(&peer);
        for monitor in [&monitor, &alias] {
            assert!(down_within(&mut me, monitor).await.reason.is_atom("noconnection"));
        }
        let exit = timeout(DEADLINE, me.receive()).await.unwrap().unwrap().as_exit().unwrap();
        assert_eq!((exit.from, exit.reason), (linked, atom("noconnection").into()));
        assert!(me.receive_within(Duration::from_millis(50)).await.is_none(), "no duplicates");
        assert_eq!(node.process_info(me.pid()).unwrap().ties, 0);
        me.pid().clone()
    })
    .await;
    until("the linked process on b exits", || !b.is_alive(&pid)).await;
    assert_eq!(b.process_info(&other).unwrap().ties, 0, "the monitors are removed");
    // The old links and monitors do not fire again on a new connection.
    a.connect(b.name()).await.unwrap();
    assert!(!a.is_alive(&mine));
    b.send_exit(&other, atom("kill"));
    a.ping(b.name()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_remote_link_and_unlink_leave_no_state() {
    let (a, b) = pair().await;
    a.connect(b.name()).await.unwrap();
    let (tx, rx) = oneshot::channel::<Pid>();
    let done = Arc::new(AtomicUsize::new(0));

    let churn = |me: &Process, peer: &Pid, seed: u32| {
        let mut state = seed;
        for _ in 0..300 {
            state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            if state >> 31 == 0 { me.link(peer) } else { me.unlink(peer) }
        }
    };
    let one_done = Arc::clone(&done);
    let one = a.spawn(move |mut me| async move {
        let peer = rx.await.unwrap();
        churn(&me, &peer, 1);
        me.unlink(&peer);
        one_done.fetch_add(1, Ordering::SeqCst);
        while me.receive().await.is_some() {}
    });
    let peer = one.clone();
    let two_done = Arc::clone(&done);
    let two = b.spawn(move |mut me| async move {
        let _ = tx.send(me.pid().clone());
        churn(&me, &peer, 2);
        me.unlink(&peer);
        two_done.fetch_add(1, Ordering::SeqCst);
        while me.receive().await.is_some() {}
    });
    let ties = |node: &Node, pid: &Pid| node.process_info(pid).unwrap().ties;
    until("both are done", || done.load(Ordering::SeqCst) == 2).await;
    until("no links remain", || ties(&a, &one) == 0 && ties(&b, &two) == 0).await;
    // The exit of one process no longer affects the other.
    a.send_exit(&one, atom("oops"));
    until("the process exits", || !a.is_alive(&one)).await;
    a.ping(b.name()).await.unwrap();
    assert!(b.is_alive(&two));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_link_and_unlink_update_both_ends_together() {
    let node = standalone_node().await;
    for _ in 0..20 {
        let one = idle(&node);
        let two = idle(&node);
        let churn = |peer: Pid, own: Pid| {
            let node = node.clone();
            let done = oneshot::channel();
            node.spawn(move |mut me| async move {
                me.trap_exit(true);
                for _ in 0..200 {
                    me.link(&peer);
                    me.unlink(&peer);
                    me.link(&own);
                }
                me.unlink(&peer);
                me.unlink(&own);
                assert!(me.receive_within(Duration::ZERO).await.is_none());
                let _ = done.0.send(());
            });
            done.1
        };
        let first = churn(one.clone(), two.clone());
        let second = churn(two.clone(), one.clone());
        first.await.unwrap();
        second.await.unwrap();
        for pid in [&one, &two] {
            assert_eq!(node.process_info(pid).unwrap().ties, 0);
            node.send_exit(pid, atom("kill"));
        }
    }
}

#[tokio::test]
async fn panic_message_becomes_the_exit_reason() {
    let node = standalone_node().await;
    run(&node, |mut me| async move {
        let (_, monitor) = me.spawn_monitor(|me| async move { panic!("no more of {}", me.node_name()) });
        assert_eq!(down_within(&mut me, &monitor).await.reason.to_string(), "{:panic, \"no more of a@127.0.0.1\"}");
        let at_once = |_: Process| -> std::future::Ready<()> { panic!("at once") };
        let (_, monitor) = me.spawn_monitor(at_once);
        let reason = down_within(&mut me, &monitor).await.reason;
        assert!(["{:panic, \"at once\"}", ":noproc"].contains(&reason.to_string().as_str()), "{reason}");
    })
    .await;
}

#[tokio::test]
async fn kill_interrupts_a_process_with_queued_messages() {
    const MESSAGES: usize = 20_000;
    let node = standalone_node().await;
    let handled = Arc::new(AtomicUsize::new(0));
    let busy = node.spawn({
        let handled = Arc::clone(&handled);
        // This process always has a message ready, so it never has to wait.
        move |mut me| async move {
            while me.receive().await.is_some() {
                handled.fetch_add(1, Ordering::Relaxed);
            }
        }
    });
    let killed = Arc::clone(&handled);
    run(&node, move |mut me| async move {
        let monitor = me.monitor(&busy);
        for number in 0..MESSAGES {
            me.send(&busy, &number).await.unwrap();
        }
        while killed.load(Ordering::Relaxed) == 0 {
            tokio::task::yield_now().await;
        }
        me.send_exit(&busy, atom("kill"));
        assert!(down_within(&mut me, &monitor).await.reason.is_atom("killed"));
    })
    .await;
    let handled = handled.load(Ordering::Relaxed);
    assert!((1..MESSAGES).contains(&handled), "{handled} of {MESSAGES}");
}

#[tokio::test]
async fn kill_interrupts_a_process_that_polls_its_mailbox() {
    let node = standalone_node().await;
    let polling = node.spawn(|mut me| async move { while me.receive_within(Duration::ZERO).await.is_none() {} });
    run(&node, move |mut me| async move {
        let monitor = me.monitor(&polling);
        me.send_exit(&polling, atom("kill"));
        assert!(down_within(&mut me, &monitor).await.reason.is_atom("killed"));
    })
    .await;
}

#[tokio::test]
async fn tagged_monitor_can_be_awaited_and_flushed() {
    let node = standalone_node().await;
    let gone = node.spawn(|_| async {});
    run(&node, move |mut me| async move {
        let tagged = || MonitorOptions::new().tag(atom("GONE"));
        let awaited = me.monitor_with(&gone, tagged());
        assert_eq!(down_within(&mut me, &awaited).await.reference, awaited);
        let flushed = me.monitor_with(&gone, tagged());
        me.demonitor_flush(&flushed).await;
        assert!(me.receive_within(Duration::from_millis(20)).await.is_none());
    })
    .await;
}

#[tokio::test]
async fn panic_in_a_local_function_does_not_kill_the_caller() {
    let node = standalone_node().await;
    node.export(Module::new("Elixir.Bad").function("panics", || async {
        assert!(std::hint::black_box(false), "on purpose");
        Ok(())
    }));
    let error = node.call::<Term>(node.name(), ("Elixir.Bad", "panics"), ()).await.unwrap_err();
    assert_matches!(&error, CallError::Exited { reason, .. } if reason.to_string().contains("on purpose"), "{error}");
}

#[tokio::test]
async fn mailbox_overflow_exits_the_process_and_notifies_links_and_monitors() {
    let (a, b) = pair().await;
    for host in [a.clone(), b.clone()] {
        let slow = host.spawn(|me| async move {
            me.set_mailbox_limit(10_000);
            std::future::pending::<()>().await;
            drop(me);
        });
        run(&a, move |mut me| async move {
            me.trap_exit(true);
            let monitor = me.monitor(&slow);
            me.link(&slow);
            for _ in 0..20 {
                me.send(&slow, "x".repeat(1000).as_str()).await.unwrap();
            }
            let down = down_within(&mut me, &monitor).await;
            assert!(down.reason.is_atom("message_queue_limit"), "{down:?}");
            let exit = timeout(DEADLINE, me.receive()).await.unwrap().unwrap().as_exit().unwrap();
            assert!(exit.reason.is_atom("message_queue_limit"));
        })
        .await;
    }
}

#[tokio::test]
async fn aliases_deliver_until_they_are_deactivated() {
    let (a, b) = pair().await;
    let sender = b.spawn(|mut me| async move {
        while let Some(message) = me.receive().await {
            let (alias, count, requester): (Reference, i64, Pid) = message.decode().unwrap();
            for number in 0..count {
                me.send(&alias, &number).await.unwrap();
            }
            me.send(&requester, "all").await.unwrap();
        }
    });
    run(&a, move |mut me| async move {
        let request = async |me: &mut Process, alias: &Reference, count: i64| {
            me.send(&sender, &(alias.clone(), count, me.pid().clone())).await.unwrap();
            let mut received = 0;
            while timeout(DEADLINE, me.receive()).await.unwrap().unwrap().decode::<i64>().is_ok() {
                received += 1;
            }
            received
        };
        let explicit = me.alias(AliasKind::Explicit);
        assert_eq!(request(&mut me, &explicit, 3).await, 3);
        assert!(me.unalias(&explicit) && !me.unalias(&explicit));
        assert_eq!(request(&mut me, &explicit, 3).await, 0);
        let once = me.alias(AliasKind::Reply);
        assert_eq!(request(&mut me, &once, 3).await, 1);
        let watched = me.monitor_with(&sender, MonitorOptions::new().alias_until_reply());
        assert_eq!(request(&mut me, &watched, 3).await, 1);
        let until_down = me.monitor_with(&sender, MonitorOptions::new().alias_until_down());
        assert_eq!(request(&mut me, &until_down, 2).await, 2);
        me.send_exit(&sender, atom("kill"));
        down_within(&mut me, &until_down).await;
        assert!(me.receive_within(Duration::ZERO).await.is_none(), "the reply removed its monitor");
    })
    .await;
}

#[tokio::test]
async fn process_has_at_most_one_name_until_it_exits() {
    let node = standalone_node().await;
    let pid = idle(&node);
    let other = idle(&node);
    node.register("name", &pid).unwrap();
    assert_eq!(node.whereis("name"), Some(pid.clone()));
    assert_matches!(node.register("name", &other), Err(LocalRegisterError::Taken { pid: taken, .. }) if taken == pid);
    assert_matches!(node.register("second", &pid), Err(LocalRegisterError::HasName { name, .. }) if name == "name");
    assert_eq!(node.whereis("second"), None);
    assert!(node.unregister("name") && !node.unregister("name"));
    node.register("second", &pid).unwrap();
    node.send_exit(&pid, atom("kill"));
    until("the name is gone", || node.whereis("second").is_none()).await;
    assert_matches!(node.register("x", &pid), Err(LocalRegisterError::NoProcess { .. }));
    node.register("second", &other).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn name_is_free_immediately_after_an_exit() {
    let node = standalone_node().await;
    for _ in 0..500 {
        let first = idle(&node);
        let second = idle(&node);
        node.register("name", &first).unwrap();
        node.send_exit(&first, atom("kill"));
        // The process's task might not have been dropped yet.
        assert_eq!(node.process_info(&first), None);
        assert_eq!(node.whereis("name"), None);
        node.register("name", &second).unwrap();
        node.send_exit(&second, atom("kill"));
    }
}

#[tokio::test]
async fn spawn_on_supports_links_and_monitors() {
    let (a, b) = pair().await;
    for peer in [b.name().clone(), a.name().clone()] {
        run(&a, move |mut me| async move {
            me.trap_exit(true);
            let oops = (atom("oops"),);
            let spawned = me.spawn_monitor_on(&peer, ("Elixir.Test", "exit"), &oops).await.unwrap();
            let down = down_within(&mut me, &spawned.monitor.unwrap()).await;
            assert_eq!((down.object, down.reason), (spawned.pid.into(), atom("oops").into()));
            let spawned = me.spawn_link_on(&peer, ("Elixir.Test", "exit"), &oops).await.unwrap();
            let exit = timeout(DEADLINE, me.receive()).await.unwrap().unwrap().as_exit().unwrap();
            assert_eq!((exit.from, exit.reason), (spawned.pid, atom("oops").into()));
            let spawned = me.spawn_link_on(&peer, ("Elixir.Test", "sleep"), ()).await.unwrap();
            me.send_exit(&spawned.pid, atom("kill"));
            let exit = timeout(DEADLINE, me.receive()).await.unwrap().unwrap().as_exit().unwrap();
            assert!(exit.from == spawned.pid && exit.reason.is_atom("killed"));
            let spawned = me.spawn_monitor_on(&peer, ("Elixir.Test", "nothing"), (1,)).await.unwrap();
            let down = down_within(&mut me, &spawned.monitor.unwrap()).await;
            assert_eq!(down.reason.to_string(), "{:undef, [{Test, :nothing, [1], []}]}");
        })
        .await;
    }
    let missing: NodeName = "nobody@127.0.0.1".parse().unwrap();
    let error = a.spawn_on(&missing, ("m", "f"), ()).await.unwrap_err();
    assert_matches!(error, CallError::Connect(_), "{error}");
}

#[tokio::test]
async fn group_leaders_are_inherited_and_set() {
    let (a, b) = pair().await;
    let leader = idle(&a);
    let host_node = b.clone();
    run(&a, move |me| async move {
        me.set_group_leader(&leader, me.pid());
        let spawned = me.spawn_on(host_node.name(), ("Elixir.Test", "sleep"), ()).await.unwrap().pid;
        assert_eq!(host_node.process_info(&spawned).unwrap().group_leader, leader);
        let (tx, rx) = oneshot::channel();
        me.spawn(|me| async move { drop(tx.send(me.group_leader())) });
        assert_eq!(rx.await.unwrap(), leader);
        let other = me.pid().clone();
        me.set_group_leader(&other, &spawned);
        until("the group leader changes", || host_node.process_info(&spawned).unwrap().group_leader == other).await;
    })
    .await;
}

#[tokio::test]
async fn calls_from_a_process_carry_its_pid() {
    let (a, b) = pair().await;
    let server = b.spawn(|mut me| async move {
        while let Some(message) = me.receive().await {
            match Request::from_term(message.term().unwrap()) {
                Ok(request) => me.reply(&request, request.from.clone()),
                Err(_) => continue,
            }
        }
    });
    b.register("server", &server).unwrap();
    let own = a.name().clone();
    let peer = b.name().clone();
    let local = a.spawn(|mut me| async move {
        while let Some(message) = me.receive().await {
            if let Ok(request) = Request::from_term(message.term().unwrap()) {
                me.reply(&request, request.from.clone());
            }
        }
    });
    a.register("local", &local).unwrap();
    let node = a.clone();
    run(&a, move |mut me| async move {
        assert_eq!(me.call_server::<Pid>(&server, atom("who")).await.unwrap(), *me.pid());
        assert_eq!(me.call_server::<Pid>((atom("server"), &peer), atom("who")).await.unwrap(), *me.pid());
        assert_eq!(me.call_server::<Pid>("local", atom("who")).await.unwrap(), *me.pid());
        assert_eq!(node.call_server::<Pid>((atom("local"), &own), atom("who")).await.unwrap().node(), own.as_atom());
        assert_eq!(me.call::<Atom>(&peer, ("Elixir.Test", "hello"), ()).await.unwrap(), "world");
        let missing = me.call_server::<Term>("nobody", 1).await.unwrap_err();
        assert_matches!(&missing, CallError::Exited { reason, .. } if reason.is_atom("noproc"), "{missing}");
        let late = me.call_server::<Term>("user", 1).timeout(Duration::from_millis(20)).await.unwrap_err();
        assert_matches!(late, CallError::Timeout { .. }, "{late}");
        assert!(me.receive_within(Duration::ZERO).await.is_none(), "replies bypass the mailbox");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn long_calls_over_the_limit_are_rejected() {
    let (a, b) = pair().await;
    a.connect(b.name()).await.unwrap();
    let mut running = 0;
    let mut rejected = 0;
    while rejected == 0 && running < 101_000 {
        let mut spawns = tokio::task::JoinSet::new();
        for _ in 0..2000 {
            spawns.spawn(a.spawn_on(b.name(), ("Elixir.Test", "sleep"), ()).timeout(DEADLINE).into_future());
        }
        for outcome in spawns.join_all().await {
            match outcome {
                Ok(_) => running += 1,
                Err(CallError::Rejected { reason, .. }) if reason == "system_limit" => rejected += 1,
                Err(error) => panic!("{error}"),
            }
        }
    }
    assert_eq!(running, 100_000);
    let error = a.call::<Term>(b.name(), ("Elixir.Test", "hello"), ()).await.unwrap_err();
    assert_matches!(&error, CallError::Rejected { reason, .. } if *reason == "system_limit", "{error}");
    b.ping(a.name()).await.unwrap();
}

#[tokio::test]
async fn processes_exit_when_their_node_stops() {
    struct DropGuard(Option<oneshot::Sender<()>>);
    impl Drop for DropGuard {
        fn drop(&mut self) {
            let _ = self.0.take().unwrap().send(());
        }
    }
    let node = standalone_node().await;
    let (tx, rx) = oneshot::channel();
    let guard = DropGuard(Some(tx));
    node.spawn(|_| async move {
        let _guard = guard;
        std::future::pending::<()>().await;
    });
    drop(node);
    timeout(DEADLINE, rx).await.unwrap().unwrap();
}
