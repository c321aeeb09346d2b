//! Which replica gets a call.

use beamline::service::{Client, ErrorKind};
use tokio::task::JoinSet;

use crate::common::{Cluster, SECOND, get};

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
    assert_eq!(cluster.client.call::<u8>("new", ()).all().await.expect_err("no replica").kind(), ErrorKind::NoReplica);
    let old = cluster.add(1).await;
    let new = cluster.add_with(2, 1, |module| module.function("new", async || Ok(2))).await;
    let results = cluster.client.call::<u8>("new", ()).all().await?;
    let results: Vec<_> =
        results.into_iter().map(|(node, result)| (node, result.map_err(|error| error.kind()))).collect();
    assert_eq!(results, [(old.node.name().clone(), Err(ErrorKind::NotUnderstood)), (new.node.name().clone(), Ok(2))]);
    Ok(())
}
