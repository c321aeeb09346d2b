//! Reaching an entity, and the ways in which a call fails.

use std::assert_matches;

use beamline::FailureKind;
use beamline::entities::SetupError;
use beamline::prelude::*;
use beamline::term::Binary;
use beamline::typed::Request;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::common::{Cluster, Command, KIND, SECOND, assert_start_failed, call, ids, settled};

#[derive(Request)]
#[request(reply = u64)]
struct Add(u64);

struct Sum(u64);

impl GenServer for Sum {
    type Call = Add;
    type Reply = u64;
    type Cast = ();
    type Info = ();

    async fn call(&mut self, Add(number): Add, _: Caller<u64>, _: &mut Process) -> Answer<u64> {
        self.0 += number;
        self.0.into()
    }
}

#[tokio::test(start_paused = true)]
async fn every_node_reaches_the_same_entity() {
    let mut cluster = Cluster::new();
    let handles = [cluster.add(1).await, cluster.add(2).await, cluster.add_client(3).await];
    for id in ids() {
        for (number, lists) in (0..).zip(&handles) {
            assert_eq!(call(lists, &id, Command::Push(number)).await.unwrap(), Vec::from_iter(0..=number));
        }
    }
    settled(&handles[2], &[1, 2]).await;
    assert!(handles.iter().all(|lists| lists.is_ready()));
    cluster.journal.assert_exclusive();
}

#[tokio::test(start_paused = true)]
async fn id_is_parsed_and_must_be_in_its_usual_form() {
    let mut cluster = Cluster::new();
    let node = cluster.add_node(1).await;
    let sums = node.entities("sum", async |id: u64, _| Sum(id)).start().await.unwrap();
    assert_eq!(sums.get(7).call(Add(1)).await.unwrap(), 8);
    assert_eq!(sums.get("7").call(Add(1)).await.unwrap(), 9);
    for id in ["007", "seven"] {
        assert_start_failed(&sums.get(id).call(Add(1)).await.unwrap_err());
    }
    assert_eq!(sums.get("7".repeat(1025)).call(Add(1)).await.unwrap_err().failure_kind(), FailureKind::InvalidRequest);
}

#[tokio::test(start_paused = true)]
async fn small_requests_do_not_overtake_a_large_one() {
    let mut cluster = Cluster::new();
    cluster.add(1).await;
    let list = cluster.add_client(2).await.get("a");
    let large = list.call_server::<Vec<u64>>(Command::Pad(Binary::from(vec![0; 1 << 20])));
    let (large, cast, last) = tokio::join!(biased; large, list.cast(1), list.call_server::<Vec<u64>>(Command::Push(2)));
    assert_eq!(large.unwrap(), [0]);
    cast.unwrap();
    assert_eq!(last.unwrap(), [0, 1, 2]);
}

#[tokio::test(start_paused = true)]
async fn errors_say_whether_the_request_ran() {
    let mut cluster = Cluster::new();
    let lists = cluster.add_client(2).await;
    let list = lists.get("a");
    assert!(!lists.is_ready());
    let started = Instant::now();
    let error = list.cast(1).timeout(Duration::from_millis(30)).await.unwrap_err();
    assert_eq!((error.failure_kind(), started.elapsed()), (FailureKind::Unavailable, Duration::from_millis(30)));
    assert!(error.is_safe_to_retry());

    cluster.add(1).await;
    let error = list.call_server::<Term>(atom("dance")).await.unwrap_err();
    assert_eq!(error.failure_kind(), FailureKind::NotUnderstood);
    assert!(error.to_string().contains("dance"), "{error}");
    assert_eq!(call(&lists, "a", Command::Get).await.unwrap(), [0; 0], "the cast that timed out ran");
    assert_eq!(list.call_server::<bool>(Command::Get).await.unwrap_err().failure_kind(), FailureKind::InvalidReply);
    assert_eq!(list.cast(f64::NAN).await.unwrap_err().failure_kind(), FailureKind::InvalidRequest);
    assert_eq!(call(&lists, "a", Command::Ignore).await.unwrap_err().failure_kind(), FailureKind::Fault);

    let error = call(&lists, "a", Command::Sleep(6000)).await.unwrap_err();
    assert_eq!((error.failure_kind(), error.is_safe_to_retry()), (FailureKind::Timeout, false));
    let (lost, ()) = tokio::join!(biased; call(&lists, "b", Command::Sleep(1000)), cluster.nodes[&1].clone().stop());
    assert_eq!(lost.unwrap_err().failure_kind(), FailureKind::NodeDown);
    cluster.nodes[&2].clone().stop().await;
    assert_eq!(list.cast(1).await.unwrap_err().failure_kind(), FailureKind::Unavailable);
}

#[tokio::test(start_paused = true)]
async fn buffer_for_shards_without_an_owner_is_bounded() {
    let mut cluster = Cluster::new();
    let lists = cluster.add_client(2).await;
    let mut casts = JoinSet::new();
    for number in 0..10_001 {
        casts.spawn(lists.get("a").cast(number).timeout(10 * SECOND));
    }
    assert_eq!(casts.join_next().await.unwrap().unwrap().unwrap_err().failure_kind(), FailureKind::Overloaded);
    cluster.add(1).await;
    assert!(casts.join_all().await.iter().all(Result::is_ok));
    assert_eq!(call(&lists, "a", Command::Get).await.unwrap(), Vec::from_iter(0..10_000));
}

#[tokio::test(start_paused = true)]
async fn queue_of_a_busy_entity_is_bounded() {
    let mut cluster = Cluster::new();
    let lists = cluster.add(1).await;
    call(&lists, "a", Command::Get).await.unwrap();
    let mut calls = JoinSet::new();
    calls.spawn(lists.get("a").call_server::<Term>(Command::Sleep(1000)));
    for _ in 0..3 {
        calls.spawn(lists.get("a").call_server(Command::Pad(Binary::from(vec![0; 33 << 20]))));
    }
    let errors: Vec<FailureKind> =
        calls.join_all().await.into_iter().filter_map(|reply| Some(reply.err()?.failure_kind())).collect();
    assert_eq!(errors, [FailureKind::Overloaded]);
}

#[tokio::test(start_paused = true)]
async fn service_passes_requests_on_to_the_owner() {
    let mut cluster = Cluster::new();
    let lists = cluster.add(1).await;
    cluster.add(2).await;
    let service = cluster.add_node(3).await.service(KIND);
    for id in ids().take(10) {
        assert_eq!(service.call::<Atom>("cast", (&id, 1)).key(&id).await.unwrap(), "ok");
        assert_eq!(service.call::<Vec<u64>>("call", (&id, Command::Push(2))).key(&id).await.unwrap(), [1, 2]);
        assert_eq!(call(&lists, &id, Command::Get).await.unwrap(), [1, 2]);
    }
    let error = service.call::<Term>("call", ("broken", Command::Get)).await.unwrap_err();
    assert!(error.raised().unwrap().reason.to_string().starts_with("{:entity, :start_failed, "), "{error}");
}

#[tokio::test(start_paused = true)]
async fn invalid_settings_stop_the_start() {
    let mut cluster = Cluster::new();
    cluster.add(1).await;
    let sums = |kind| cluster.nodes[&1].entities(kind, async |id: u64, _| Sum(id));
    for kind in [KIND, "erlang"] {
        assert_matches!(sums(kind).start().await, Err(SetupError::NameTaken { .. }));
    }
    for shards in [0, 4097] {
        assert_matches!(sums("sum").shards(shards).start().await, Err(SetupError::Shards { .. }));
    }
    assert_eq!(sums("sum").shards(4096).start().await.unwrap().get(1).call(Add(1)).await.unwrap(), 2);
}

#[tokio::test(start_paused = true)]
async fn retry_loop_on_a_stopped_node_lets_other_tasks_run() {
    let mut cluster = Cluster::new();
    let lists = cluster.add(1).await;
    cluster.drain(1).await;
    tokio::time::sleep(SECOND).await;
    let other = tokio::spawn(async {});
    for _ in 0..1000 {
        call(&lists, "a", Command::Push(2)).await.expect_err("stopped");
    }
    assert!(other.is_finished());
}
