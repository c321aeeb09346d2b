//! Tests for process groups, with in-process nodes connected over real sockets.

use std::assert_matches;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Wake, Waker};

use crate::common::{own_epmd, until};
use beamline_node::{Change, Epmd, Node, NodeBuilder, PgError};
use beamline_term::Pid;

fn builder(name: &str, epmd: &Epmd) -> NodeBuilder {
    Node::builder(format!("{name}@127.0.0.1")).cookie("secret").epmd(epmd.clone())
}

fn idle(node: &Node) -> Pid {
    node.spawn(|mut me| async move { while me.receive().await.is_some() {} })
}

#[tokio::test(flavor = "multi_thread")]
async fn members_are_replicated_and_leave_with_their_process_or_node() {
    let epmd = own_epmd();
    let a = builder("a", &epmd).start().await.unwrap();
    let b = builder("b", &epmd).start().await.unwrap();
    let pg_a = a.pg("pg").unwrap();
    let pg_b = b.pg("pg").unwrap();
    let early = idle(&a);
    pg_a.join("g", std::slice::from_ref(&early)).await;
    a.connect(b.name()).await.unwrap();
    until("b sees the existing member", || pg_b.members(&"g".into()).remote() == [early.clone()]).await;

    let (before, mut watch) = pg_b.watch("g");
    assert_eq!(before.iter().collect::<Vec<_>>(), [&early]);
    let late = idle(&b);
    pg_b.join("g", &[late.clone(), late.clone()]).await;
    assert_eq!(watch.next().await.unwrap(), Change { joined: vec![late.clone(), late.clone()], left: vec![] });
    until("a sees both joins", || pg_a.members(&"g".into()).iter().count() == 3).await;
    assert_eq!(pg_a.local_groups(), ["g".into()]);
    assert!(pg_b.leave("g", std::slice::from_ref(&late)).await);
    assert!(!pg_b.leave("other", std::slice::from_ref(&late)).await);
    until("one membership remains", || pg_a.members(&"g".into()).remote() == [late.clone()]).await;

    a.send_exit(&early, beamline_term::atom("kill"));
    until("the killed process leaves", || pg_b.members(&"g".into()).remote().is_empty()).await;
    b.stop().await;
    until("b's members left", || pg_a.groups().is_empty()).await;
    assert!(watch.next().await.is_some_and(|change| change.left.contains(&early)), "unread changes are merged");
    assert_eq!(watch.next().await, None, "the node has stopped");
}

#[tokio::test(flavor = "multi_thread")]
async fn hidden_node_shares_groups() {
    let epmd = own_epmd();
    let a = builder("a", &epmd).start().await.unwrap();
    let h = builder("h", &epmd).hidden(true).start().await.unwrap();
    let pg_a = a.pg("news").unwrap();
    let pg_h = h.pg("news").unwrap();
    h.connect(a.name()).await.unwrap();
    let one = idle(&a);
    let two = idle(&h);
    pg_a.join(1, std::slice::from_ref(&one)).await;
    pg_h.join(1, std::slice::from_ref(&two)).await;
    until("the visible node sees the remote member", || pg_a.members(&1.into()).remote() == [two.clone()]).await;
    until("the hidden node sees the remote member", || pg_h.members(&1.into()).remote() == [one.clone()]).await;
    // A scope that starts after connecting also finds the others.
    let b = builder("b", &epmd).start().await.unwrap();
    b.connect(a.name()).await.unwrap();
    let pg_b = b.pg("news").unwrap();
    until("b sees a's member", || pg_b.members(&1.into()).remote() == [one.clone()]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn scope_fails_to_start_if_its_name_is_taken() {
    let node = builder("a", &own_epmd()).start().await.unwrap();
    let pid = idle(&node);
    node.register("busy", &pid).unwrap();
    assert_matches!(node.pg("busy"), Err(PgError::Taken { pid: taken, .. }) if taken == pid);
    assert!(node.pg("pg").is_ok() && node.pg("pg").is_ok());
}

#[derive(Default)]
struct WakeCount(AtomicUsize);

impl Wake for WakeCount {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[tokio::test]
async fn change_only_wakes_the_watchers_of_its_group() {
    let node = builder("a", &own_epmd()).start().await.unwrap();
    let pg = node.pg("pg").unwrap();
    let pids = [idle(&node)];
    let (_, mut watch) = pg.watch("quiet");
    drop(pg.watch("quiet"));
    let wakes = Arc::new(WakeCount::default());
    let waker = Waker::from(Arc::clone(&wakes));
    let mut next = pin!(tokio::task::coop::unconstrained(watch.next()));
    assert!(next.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
    pg.join("busy", &pids).await;
    assert_eq!(wakes.0.load(Ordering::Relaxed), 0);
    pg.join("quiet", &pids).await;
    assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
    assert_eq!(next.await, Some(Change { joined: pids.to_vec(), left: vec![] }));
}

#[tokio::test]
async fn watcher_of_a_large_group_is_not_told_of_members_that_only_moved() {
    let node = builder("a", &own_epmd()).start().await.unwrap();
    let pg = node.pg("pg").unwrap();
    let pids: Vec<Pid> = (0..600).map(|_| idle(&node)).collect();
    pg.join("g", &pids).await;
    let (_, mut watch) = pg.watch("g");
    assert!(pg.leave("g", &pids[3..5]).await);
    pg.join("g", &[pids[4].clone(), pids[300].clone()]).await;
    assert_eq!(watch.next().await, Some(Change { joined: vec![pids[300].clone()], left: vec![pids[3].clone()] }));
}
