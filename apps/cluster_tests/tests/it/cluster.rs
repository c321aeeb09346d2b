//! The test from the article: six nodes list each other and share a registry. Further tests kill, pause and partition
//! nodes, and check that the cluster recovers.

use std::collections::BTreeMap;

use beamline::node::ErrorChain;
use beamline::prelude::*;
use beamline::testing::{Error, LocalCluster};
use cluster_tests::{DEADLINE, articles_cluster};

/// Waits until the registry on each of `nodes` contains exactly the nodes in `registered`.
async fn wait_for_registry(cluster: &LocalCluster, nodes: &[&str], registered: &[&str]) -> Result<(), Error> {
    let expected: BTreeMap<String, Atom> = registered
        .iter()
        .map(|node| {
            let (app, number) = node.split_at(node.len() - 1);
            Ok((format!("{app}_{number}"), cluster.name(*node)?.to_atom()))
        })
        .collect::<Result<_, Error>>()?;
    for node in nodes {
        let check = async || {
            let all: BTreeMap<String, Atom> = cluster
                .call(*node, ("Elixir.NodeRegistry", "all"), ())
                .await
                .map_err(|error| ErrorChain(&error).to_string())?;
            if all == expected { Ok(()) } else { Err(format!("{all:?}")) }
        };
        cluster.wait_for(&format!("{node} has all names in its registry"), DEADLINE, check).await?;
    }
    Ok(())
}

const ALL: [&str; 6] = ["app_a1", "app_a2", "app_a3", "app_b1", "app_b2", "app_b3"];

fn without(excluded: &str) -> Vec<&'static str> {
    ALL.into_iter().filter(|node| *node != excluded).collect()
}

#[tokio::test]
async fn six_nodes_list_each_other_and_share_a_registry() -> Result<(), Error> {
    let cluster = articles_cluster(&[]).await?;
    for node in ALL {
        let mut listed: Vec<Atom> = cluster.call(node, ("Elixir.Node", "list"), ()).await?;
        listed.sort();
        let others: Result<Vec<Atom>, Error> =
            without(node).into_iter().map(|other| Ok(cluster.name(other)?.to_atom())).collect();
        assert_eq!(listed, others?, "{node}");
    }
    wait_for_registry(&cluster, &ALL, &ALL).await?;
    let a: Atom = cluster.call("app_a1", ("Elixir.AppA", "hello"), ()).await?;
    let b: Atom = cluster.call("app_b1@127.0.0.1", ("Elixir.AppB", "hello"), ()).await?;
    assert_eq!((a.as_str(), b.as_str()), ("world", "world"));
    for index in 0..ALL.len() {
        cluster.stop(index).await?;
    }
    Ok(())
}

#[tokio::test]
async fn killed_node_leaves_and_rejoins() -> Result<(), Error> {
    let cluster = articles_cluster(&[]).await?;
    cluster.kill("app_a2").await?;
    cluster.wait_until_connected(DEADLINE).await?;
    let left = without("app_a2");
    wait_for_registry(&cluster, &left, &left).await?;
    cluster.start_again("app_a2").await?;
    cluster.wait_until_connected(DEADLINE).await?;
    wait_for_registry(&cluster, &ALL, &ALL).await
}

#[tokio::test]
async fn paused_node_times_out_and_rejoins() -> Result<(), Error> {
    // By default, it takes a minute to detect an unresponsive node.
    let cluster = articles_cluster(&["--erl", "-kernel net_ticktime 2"]).await?;
    cluster.pause("app_b3")?;
    // The other five nodes now list only each other.
    cluster.wait_until_connected(DEADLINE).await?;
    let left = without("app_b3");
    wait_for_registry(&cluster, &left, &left).await?;
    cluster.resume("app_b3")?;
    cluster.wait_until_connected(DEADLINE).await?;
    wait_for_registry(&cluster, &ALL, &ALL).await
}

#[tokio::test]
async fn partitioned_cluster_splits_and_heals() -> Result<(), Error> {
    let cluster = articles_cluster(&[]).await?;
    let (one, other) = (["app_a1", "app_b1"], ["app_a2", "app_a3", "app_b2", "app_b3"]);
    cluster.partition(one, other)?;
    for side in [&one[..], &other[..]] {
        for node in side {
            let rest = side.iter().filter(|peer| *peer != node).copied();
            cluster.wait_until_lists(*node, rest, DEADLINE).await?;
        }
        wait_for_registry(&cluster, side, side).await?;
    }
    cluster.heal(one, other)?;
    cluster.wait_until_connected(DEADLINE).await?;
    wait_for_registry(&cluster, &ALL, &ALL).await
}

#[tokio::test]
async fn panicking_test_leaves_no_processes() -> Result<(), Error> {
    let cluster = LocalCluster::programs("app_b", 2).await?;
    let cookie = cluster.cookie().to_owned();
    assert_eq!(processes_with(&cookie), 2);
    cluster.pause(1)?;
    assert!(cluster.output(0)?.contains("topologies: "), "{:?}", cluster.output(0)?);
    let test = tokio::spawn(async move {
        let _cluster = cluster;
        panic!("simulated test failure");
    });
    assert!(test.await.is_err_and(|error| error.is_panic()));
    assert_eq!(processes_with(&cookie), 0);
    Ok(())
}

/// Counts the OS processes that have `argument` on their command line.
fn processes_with(argument: &str) -> usize {
    test_support::processes_with(argument).len()
}
