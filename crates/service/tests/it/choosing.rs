//! Which replica gets a call.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use beamline::FailureKind;
use beamline::prelude::*;
use beamline::service::Client;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::common::{Cluster, SECOND, SERVICE, get};

async fn call_in_turn(client: Client, calls: usize) {
    for _ in 0..calls {
        client.call::<u8>("sleep", 2).await.expect("the call succeeds");
    }
}

#[tokio::test(start_paused = true)]
async fn equal_replicas_share_the_calls() {
    let cluster = Cluster::start().await;
    let replicas = cluster.add_three().await;
    call_in_turn(cluster.client.clone(), 600).await;
    for replica in replicas {
        assert!((130..270).contains(&get(&replica.counts.started)));
    }
}

#[tokio::test(start_paused = true)]
async fn slow_replica_gets_few_calls_but_is_tried_again() {
    for (callers, calls) in [(1, 2000), (64, 50)] {
        let cluster = Cluster::start().await;
        let _fast = [cluster.add(1).await, cluster.add(2).await];
        let slow = cluster.add_with(3, 20, |module| module).await;
        JoinSet::from_iter((0..callers).map(|_| call_in_turn(cluster.client.clone(), calls))).join_all().await;
        let share = get(&slow.counts.started);
        assert!(share < callers * calls / 20, "{share} calls of {callers} callers");
        assert!(share > 3, "only {share} calls of {callers} callers");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_keys_of_a_leaving_replica_move() -> beamline::Result<()> {
    let cluster = Cluster::start().await;
    let replicas = cluster.add_three().await;
    let owners = async || {
        let mut owners = Vec::new();
        for key in 0..60 {
            owners.push(cluster.client.call::<u8>("sleep", 0).key(key).await.expect("the call succeeds"));
        }
        owners
    };
    let before = owners().await;
    assert_eq!(owners().await, before);
    assert!([1, 2, 3].iter().all(|number| before.contains(number)));
    assert!(replicas[2].node.drain(5 * SECOND).await);
    for (before, after) in before.into_iter().zip(owners().await) {
        assert!(after == before || before == 3);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn all_calls_each_replica_once() -> beamline::Result<()> {
    let cluster = Cluster::start().await;
    assert_eq!(
        cluster.client.call::<u8>("new", ()).all().await.expect_err("no replica").failure_kind(),
        FailureKind::Unavailable
    );
    let old = cluster.add(1).await;
    let new = cluster.add_with(2, 1, |module| module.function("new", async || Ok(2))).await;
    let results = cluster.client.call::<u8>("new", ()).all().await?;
    let results: Vec<_> =
        results.into_iter().map(|(node, result)| (node, result.map_err(|error| error.failure_kind()))).collect();
    assert_eq!(results, [(old.node.name().clone(), Err(FailureKind::NotUnderstood)), (new.node.name().clone(), Ok(2))]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn all_sorts_quick_slow_and_large_results_by_node() -> beamline::Result<()> {
    let cluster = Cluster::start().await;
    let mut replicas = Vec::new();
    let mut expected = Vec::new();
    for (number, delay, size) in [(1, 2 * SECOND, 10), (2, Duration::ZERO, 100_000), (3, Duration::ZERO, 20)] {
        let text = move || async move {
            sleep(delay).await;
            Ok("x".repeat(size))
        };
        let replica = cluster.add_with(number, 1, |module| module.function("text", text)).await;
        expected.push((replica.node.name().clone(), size));
        replicas.push(replica);
    }
    let mut sizes = Vec::new();
    for (node, text) in cluster.client.call::<String>("text", ()).all().await? {
        sizes.push((node, text?.len()));
    }
    assert_eq!(sizes, expected);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn all_reaches_connected_replicas_that_the_client_has_not_found_yet() -> beamline::Result<()> {
    let cluster = Cluster::start().await;
    let _known = cluster.add(1).await;
    let mut nodes = Vec::new();
    for (number, millis) in [(2, 20), (3, 100), (4, 400)] {
        let node = cluster.start_far_node(number, Duration::from_millis(millis)).await;
        // The other node has no scope, so it must not be waited for.
        if number != 3 {
            node.serve(Module::new(SERVICE).function("sleep", move |_: u64| async move { Ok(number) })).await?;
        }
        node.connect(cluster.caller.name()).await?;
        nodes.push(node);
    }
    for limit in [2 * SECOND, SECOND / 2] {
        let started = tokio::time::Instant::now();
        let results = cluster.client.call::<u8>("sleep", 0).all().await?;
        let numbers: Result<Vec<u8>, _> = results.into_iter().map(|(_, result)| result).collect();
        assert_eq!(numbers?, [1, 2, 4]);
        assert!(started.elapsed() < limit, "{:?}", started.elapsed());
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn slow_peer_delays_only_the_first_all_and_none_of_its_calls() -> beamline::Result<()> {
    let cluster = Cluster::start().await;
    let _replica = cluster.add(1).await;
    let slow = cluster.start_far_node(2, 2 * SECOND).await;
    slow.connect(cluster.caller.name()).await?;
    for (timeout, expected) in [(SECOND, 1), (9 * SECOND, 1), (9 * SECOND, 0)] {
        let started = tokio::time::Instant::now();
        let results = cluster.client.call::<u8>("sleep", 0).timeout(timeout).all().await?;
        assert_matches!(results[..], [(_, Ok(1))]);
        assert_eq!(started.elapsed().as_secs_f32().round() as u64, expected);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn failing_replica_gets_few_calls_until_it_recovers() {
    for failure in [Err(Raise::runtime_error("no database")), Ok(Err(atom("no_database")))] {
        let cluster = Cluster::start().await;
        let is_broken = Arc::new(AtomicBool::new(true));
        let flag = Arc::clone(&is_broken);
        let left = move || std::future::ready(if flag.load(Ordering::SeqCst) { failure.clone() } else { Ok(Ok(1)) });
        let _broken = cluster.add_with(1, 1, |module| module.function("left", left)).await;
        let left = async || {
            sleep(SECOND / 50).await;
            Ok(Ok::<u8, Atom>(2))
        };
        let _sound = cluster.add_with(2, 1, |module| module.function("left", left)).await;
        let share_of_first = async || {
            let mut calls = JoinSet::new();
            for _ in 0..600 {
                calls.spawn(cluster.client.call::<Result<u8, Atom>>("left", ()));
                sleep(SECOND / 100).await;
            }
            calls.join_all().await.iter().filter(|result| !matches!(result, Ok(Ok(2)))).count()
        };
        assert_eq!(share_of_first().await, 7, "five failures, and trials after 1 s and 2 s");
        is_broken.store(false, Ordering::SeqCst);
        assert!(share_of_first().await > 300);
    }
}

#[tokio::test(start_paused = true)]
async fn bad_input_shuns_no_replica_even_while_another_crashes() {
    let cluster = Cluster::start().await;
    let mut replicas = Vec::new();
    for number in 1..=3 {
        let parse = async |text: String| Ok(text.parse::<u8>()?);
        replicas.push(cluster.add_with(number, 1, |module| module.function("parse", parse)).await);
    }
    for round in 0..400 {
        if round == 100 {
            replicas.remove(0).node.stop().await;
        }
        for _ in 0..3 {
            cluster.client.call::<u8>("parse", "x").await.expect_err("it is no number");
        }
        call_in_turn(cluster.client.clone(), 1).await;
    }
    for replica in replicas {
        assert!(get(&replica.counts.started) > 100);
    }
}
