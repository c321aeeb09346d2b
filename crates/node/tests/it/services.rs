//! Checks that a killed built-in service either restarts or stops the node with a reason.

use std::time::Duration;

use crate::common::gates::node;
use crate::common::{DEADLINE, own_epmd, run, until};
use beamline_node::{Listen, Node, StopReason};
use beamline_term::{Pid, Term, atom};
use tokio::time::{Instant, sleep, timeout};

async fn pair() -> (Node, Node) {
    let epmd = own_epmd();
    let a = node("a", &epmd).start().await.unwrap();
    let b = node("b", &epmd).start().await.unwrap();
    a.connect(b.name()).await.unwrap();
    (a, b)
}

/// Kills a service from another node, and returns the pid that it had.
async fn kill(from: &Node, node: &Node, service: &str) -> Pid {
    let pid = node.whereis(service).unwrap();
    let killed = pid.clone();
    let peer = node.name().clone();
    let service = service.to_owned();
    run(from, |mut me| async move {
        let monitor = me.monitor(&killed);
        me.send_exit(&killed, atom("kill"));
        let down = timeout(DEADLINE, me.receive_down(&monitor)).await.unwrap().unwrap();
        // A node that stops as a result may disconnect before it sends the DOWN.
        let is_gone = service == "global_name_server" && down.reason.is_atom("noconnection");
        assert!(down.reason.is_atom("killed") || is_gone, "{service} of {peer}: {}", down.reason);
    })
    .await;
    pid
}

#[tokio::test]
async fn stateless_services_restart() {
    let (a, b) = pair().await;
    for service in ["rex", "net_kernel", "logger_proxy", "user", "rex"] {
        let before = kill(&a, &b, service).await;
        until("the service restarts", || b.whereis(service).is_some()).await;
        // `user` keeps its pid, because functions that we call on other nodes use it as their group leader.
        assert_eq!(b.whereis(service) == Some(before), service == "user");
    }
    a.ping(b.name()).await.unwrap();
    let call = (atom("call"), atom("Elixir.Test"), atom("echo"), vec![1_000_000], atom("user"));
    assert_eq!(a.call_server::<i64>((atom("rex"), b.name()), call).await.unwrap(), 1_000_000);
    let peer = b.name().clone();
    let printed = run(&a, |mut me| async move {
        let request = (atom("put_chars"), atom("unicode"), "text");
        me.send(("user", &peer), &(atom("io_request"), me.pid(), 1, request)).await.unwrap();
        me.receive_within(DEADLINE).await.unwrap().decode::<(Term, i64, Term)>().unwrap()
    });
    assert_eq!(printed.await, (atom("io_reply").into(), 1, atom("ok").into()));
}

#[tokio::test]
async fn pg_scope_keeps_its_members_after_a_restart() {
    let (a, b) = pair().await;
    let group = Term::from("workers");
    let pg_a = a.pg("pg").unwrap();
    let pg_b = b.pg("pg").unwrap();
    let idle = |node: &Node| node.spawn(|mut me| async move { while me.receive().await.is_some() {} });
    let on_a = idle(&a);
    let on_b = idle(&b);
    pg_a.join("workers", std::slice::from_ref(&on_a)).await;
    pg_b.join("workers", &[on_b.clone(), on_b.clone()]).await;
    let is_synced = || [&pg_a, &pg_b].iter().all(|pg| pg.members(&group).iter().count() == 3);
    until("both nodes see all members", is_synced).await;
    let before = kill(&a, &b, "pg").await;
    until("the service restarts", || b.whereis("pg").is_some_and(|pid| pid != before)).await;
    until("both nodes see all members again", is_synced).await;
    assert!(pg_b.leave("workers", std::slice::from_ref(&on_b)).await, "the restarted scope handles requests");
    b.send_exit(&on_b, atom("kill"));
    until("the killed member leaves", || [&pg_a, &pg_b].iter().all(|pg| pg.members(&group).iter().eq([&on_a]))).await;
}

#[tokio::test]
async fn node_stops_when_global_is_killed() {
    let (a, b) = pair().await;
    kill(&a, &b, "global_name_server").await;
    let reason = timeout(DEADLINE, b.stopped()).await.expect("the node stops");
    let killed = Term::atom("killed");
    assert_eq!(reason, StopReason::ServiceLost { service: "global_name_server", reason: killed });
    until("a sees b go down", || a.list().is_empty()).await;
    let name = a.name().clone();
    a.clone().stop().await;
    assert_eq!(timeout(DEADLINE, a.stopped()).await.unwrap(), StopReason::Asked, "{name}");
}

#[tokio::test(start_paused = true)]
async fn repeated_service_restarts_back_off() {
    let node = Node::builder("a@127.0.0.1").cookie("secret").listen(Listen::Off).start().await.unwrap();
    node.pg("pg").unwrap();
    for service in ["rex", "pg"] {
        let started_at = Instant::now();
        let mut kills = 0;
        while started_at.elapsed() < Duration::from_secs(30) {
            if let Some(pid) = node.whereis(service) {
                node.send_exit(&pid, atom("kill"));
                kills += 1;
            }
            sleep(Duration::from_millis(1)).await;
        }
        assert!((30..60).contains(&kills), "{service} was killed {kills} times");
        until("the service restarts", || node.whereis(service).is_some()).await;
        sleep(Duration::from_secs(60)).await;
        node.send_exit(&node.whereis(service).unwrap(), atom("kill"));
        sleep(Duration::from_millis(5)).await;
        assert!(node.whereis(service).is_some(), "{service} restarts immediately after a quiet period");
    }
}
