//! Tests presences among in-process nodes, connected over real sockets.

use std::assert_matches;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::common::{DEADLINE, own_epmd, until};
use beamline_groups::presence::{Diff, Diffs, Entry, Presence, PresenceError};
use beamline_groups::pubsub::PubSub;
use beamline_node::{Epmd, Node, Visibility};
use beamline_term::{Term, atom, term};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Status {
    unread: u32,
}

const IDLE: Status = Status { unread: 0 };

struct Member {
    node: Node,
    pubsub: PubSub,
    presence: Presence,
}

/// Starts a member that never counts another as down, and whose regular heartbeats are too rare to help a test.
async fn start(name: &str, epmd: &Epmd, visibility: Visibility) -> Member {
    let builder = Node::builder(format!("{name}@127.0.0.1")).cookie("secret").epmd(epmd.clone());
    let node = builder.visibility(visibility).start().await.unwrap();
    let pubsub = PubSub::new(&node, "App.PubSub").await.unwrap();
    let builder = Presence::builder(&pubsub, "App.Presence").pool_size(3).broadcast_period(Duration::from_millis(20));
    let presence = builder.down_period(10 * DEADLINE).start().unwrap();
    Member { node, pubsub, presence }
}

async fn pair() -> (Member, Member) {
    let epmd = own_epmd();
    let a = start("a", &epmd, Visibility::Visible).await;
    let b = start("b", &epmd, Visibility::Hidden).await;
    b.node.connect(a.node.name()).await.unwrap();
    (a, b)
}

fn unread(entries: &[Entry]) -> Vec<u32> {
    entries.iter().map(|entry| entry.meta::<Status>().unwrap().unread).collect()
}

async fn next(diffs: &mut Diffs) -> Diff {
    timeout(DEADLINE, diffs.next()).await.unwrap().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn other_node_follows_a_guard() {
    let (a, b) = pair().await;
    let mut diffs = a.presence.subscribe("room");
    let ada = b.presence.track("room", "ada", &IDLE).unwrap();
    let joined = next(&mut diffs).await.joins.remove(0);
    assert_eq!((joined.key(), joined.pid()), (&term!("ada"), ada.pid()));

    ada.update(&Status { unread: 1 }).unwrap();
    let updated = next(&mut diffs).await;
    assert_eq!((unread(&updated.leaves), unread(&updated.joins)), (vec![0], vec![1]));
    let field = |entry: &Entry, name: &str| entry.meta::<BTreeMap<String, Term>>().unwrap()[name].clone();
    assert_eq!(field(&updated.joins[0], "phx_ref_prev"), field(&joined, "phx_ref"));
    assert_ne!(field(&updated.joins[0], "phx_ref"), field(&joined, "phx_ref"));

    let pid = ada.pid().clone();
    drop(ada);
    assert!(b.presence.list("room").is_empty());
    assert_eq!(unread(&next(&mut diffs).await.leaves), [1]);
    until("the entry's process has exited", || !b.node.is_alive(&pid)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn entry_lives_as_long_as_its_process() {
    let (a, b) = pair().await;
    let pid = a.node.spawn(|_| std::future::pending());
    a.presence.track_process(&pid, "room", "7", &IDLE).unwrap();
    assert_matches!(a.presence.track_process(&pid, "room", "7", &IDLE), Err(PresenceError::AlreadyTracked));
    assert_matches!(b.presence.track_process(&pid, "room", "7", &IDLE), Err(PresenceError::Invalid { .. }));
    a.presence.untrack(&pid, "room", "7");
    assert_matches!(a.presence.update(&pid, "room", "7", &IDLE), Err(PresenceError::NotTracked));
    a.presence.track_process(&pid, "room", "7", &IDLE).unwrap();
    a.presence.update(&pid, "room", "7", &Status { unread: 2 }).unwrap();
    until("b lists the entry", || unread(&b.presence.list("room")) == [2]).await;

    a.node.send_exit(&pid, atom("kill"));
    until("the entry has left", || b.presence.list("room").is_empty()).await;
    a.presence.track_process(&pid, "room", "7", &IDLE).unwrap();
    until("a dead process's entry has left", || a.presence.list("room").is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_node_gets_the_existing_entries() {
    let epmd = own_epmd();
    let a = start("a", &epmd, Visibility::Visible).await;
    let b = start("b", &epmd, Visibility::Visible).await;
    let topics: Vec<String> = (0..10).map(|number| format!("room:{number}")).collect();
    let _entries: Vec<_> = topics.iter().map(|topic| a.presence.track(topic, "ada", &IDLE).unwrap()).collect();
    // The deltas go out while nobody can receive them.
    tokio::time::sleep(Duration::from_millis(100)).await;
    b.node.connect(a.node.name()).await.unwrap();
    until("b lists every topic", || topics.iter().all(|topic| b.presence.list(topic).len() == 1)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_removes_the_entries_and_ends_the_diffs() {
    let (a, b) = pair().await;
    let mut diffs = a.presence.subscribe("room");
    let ada = a.presence.track("room", "ada", &IDLE).unwrap();
    assert_eq!(next(&mut diffs).await.joins.len(), 1);
    until("b lists the entry", || b.presence.list("room").len() == 1).await;
    assert!(a.node.drain(DEADLINE).await);
    until("the entry has left", || b.presence.list("room").is_empty()).await;
    assert_matches!(ada.update(&IDLE), Err(PresenceError::Stopped));
    assert_matches!(a.presence.track("room", "bob", &IDLE), Err(PresenceError::Stopped));
    assert_eq!(next(&mut diffs).await.leaves.len(), 1);
    assert!(timeout(DEADLINE, diffs.next()).await.unwrap().is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn dropping_the_last_handle_removes_the_entries_and_frees_the_name() {
    let (a, b) = pair().await;
    let pid = a.node.spawn(|_| std::future::pending());
    a.presence.track_process(&pid, "room", "ada", &IDLE).unwrap();
    until("b lists the entry", || b.presence.list("room").len() == 1).await;
    assert_matches!(Presence::new(&a.pubsub, "Elixir.App.Presence"), Err(PresenceError::AlreadyRunning { .. }));
    drop(a.presence);
    until("the entry has left", || b.presence.list("room").is_empty()).await;
    assert!(Presence::new(&a.pubsub, "App.Presence").is_ok());
}

#[tokio::test]
async fn slow_reader_gets_the_net_change() {
    let a = start("a", &own_epmd(), Visibility::Visible).await;
    let ada = a.presence.track("room", "ada", &IDLE).unwrap();
    let mut diffs = a.presence.subscribe("room");
    assert_eq!(unread(&next(&mut diffs).await.joins), [0]);
    for unread in 1..=2000 {
        ada.update(&Status { unread }).unwrap();
        drop(a.presence.track("room", "bob", &IDLE).unwrap());
    }
    let diff = next(&mut diffs).await;
    assert_eq!((unread(&diff.leaves), unread(&diff.joins)), (vec![0], vec![2000]));
}

#[tokio::test]
async fn rejects_what_phoenix_could_not_encode() {
    let a = start("a", &own_epmd(), Visibility::Visible).await;
    let pair = BTreeMap::from([("at", (1, 2))]);
    let error = a.presence.track("room", "ada", &pair).unwrap_err().to_string();
    assert!(error.starts_with(r#"cannot track the entry: "at" holds a tuple"#), "{error}");
    assert!(a.presence.track("room", "ada", &"text").is_err());
    assert!(a.presence.track("room", (1, 2), &IDLE).is_err());
    assert!(a.presence.track("room", Term::binary(vec![0xff_u8]), &IDLE).is_err());
    assert!(a.presence.track("room", "ada", &IDLE).unwrap().update(&pair).is_err());
    assert!(a.presence.list("room").is_empty());

    let tracker = Presence::builder(&a.pubsub, "tracker").allow_any_term().start().unwrap();
    assert!(tracker.track("room", (1, 2), &pair).is_ok());
    assert!(tracker.track("room", 1, &[1, 2]).is_err());
}

#[tokio::test]
async fn key_that_is_no_string_is_an_error_with_advice() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let _log = test_support::subscribe(tracing_subscriber::fmt().with_writer(file.reopen().unwrap()).finish());
    let a = start("a", &own_epmd(), Visibility::Visible).await;
    let pid = a.node.spawn(|_| std::future::pending());
    a.presence.track_process(&pid, "room", "42", &IDLE).unwrap();
    let keys = [term!(42), u64::MAX.into(), term!(:ada), term!(~c"42")];
    for key in &keys {
        for result in [
            a.presence.track("room", key.clone(), &IDLE).map(drop),
            a.presence.track_process(&pid, "room", key.clone(), &IDLE),
            a.presence.update(&pid, "room", key.clone(), &IDLE),
        ] {
            assert_matches!(result, Err(PresenceError::Invalid { reason, .. }) if reason.contains("`key.to_string()`"));
        }
        a.presence.untrack(&pid, "room", key.clone());
    }
    assert_eq!(a.presence.list("room").len(), 1);
    let log = std::fs::read_to_string(&file).unwrap();
    assert_eq!(log.matches("cannot untrack the entry: the key is not a string").count(), keys.len(), "{log}");

    let tracker = Presence::builder(&a.pubsub, "tracker").allow_any_term().start().unwrap();
    tracker.track_process(&pid, "room", 42, &IDLE).unwrap();
    tracker.update(&pid, "room", 42, &Status { unread: 1 }).unwrap();
    assert_eq!(tracker.list("room")[0].key(), &term!(42));
    tracker.untrack(&pid, "room", 42);
    assert!(tracker.list("room").is_empty());
}

#[tokio::test]
async fn messages_in_an_unknown_form_are_reported_once() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let _log = test_support::subscribe(tracing_subscriber::fmt().with_writer(file.reopen().unwrap()).finish());
    let a = start("a", &own_epmd(), Visibility::Visible).await;
    let presences = ["new_message", "new_entry"].map(|name| Presence::new(&a.pubsub, name).unwrap());
    let pid = a.node.spawn(|_| std::future::pending());
    let replica = || term!({:"b@host", 1});
    let reply = |counter: i64, entry: Term| {
        let context = Term::map([(replica(), counter.into())]);
        let values = Term::map([((replica(), counter).into(), entry)]);
        term!({:pub, :transfer_ack, nil, (replica()), {%{context: context}, values}})
    };
    let worker = atom("Elixir.App.PubSub.Adapter");
    let forward = |name: &str, message: Term| term!({:forward_to_local, (format!("phx_presence:{name}_shard0")), message, Elixir.Phoenix.PubSub});
    for _ in 0..2 {
        for message in [
            term!({:forward_to_local, "room", :message, Elixir.Phoenix.PubSub, []}),
            forward("new_message", term!({:pub, :heartbeat, (replica())})),
            forward("new_entry", reply(1, term!(%{topic: "room"}))),
        ] {
            a.node.send((worker.clone(), a.node.name()), &message).await.unwrap();
        }
    }
    for name in ["new_message", "new_entry"] {
        let message = forward(name, reply(2, term!({(pid.clone()), "room", "ada", %{}})));
        a.node.send((worker.clone(), a.node.name()), &message).await.unwrap();
    }
    until("the last messages have arrived", || presences.iter().all(|it| it.list("room").len() == 1)).await;
    let log = std::fs::read_to_string(&file).unwrap();
    assert_eq!(log.matches("cannot read as a broadcast").count(), 1, "{log}");
    assert_eq!(log.matches("cannot read a tracker's message").count(), 2, "{log}");
}

#[tokio::test]
async fn rejects_options_that_cannot_work() {
    let a = start("a", &own_epmd(), Visibility::Visible).await;
    let builder = || Presence::builder(&a.pubsub, "Other");
    assert_matches!(builder().pool_size(0).start(), Err(PresenceError::PoolSize { .. }));
    for period in [Duration::ZERO, Duration::MAX] {
        assert_matches!(builder().broadcast_period(period).start(), Err(PresenceError::Periods { .. }));
    }
    assert_matches!(builder().down_period(Duration::from_secs(2)).start(), Err(PresenceError::Periods { .. }));
    assert!(builder().down_period(Duration::MAX).start().is_ok());
}
