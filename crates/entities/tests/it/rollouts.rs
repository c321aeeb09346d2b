//! Releases whose states differ, in one cluster.

use beamline::methods::Json;
use beamline::prelude::*;
use beamline::stored::Store;
use beamline::{EntitySet, Outcome};
use beamline_entities::internal::unready_kinds;
use beamline_entities::status::{HostStatus, hosts_on};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::common::{Cluster, SECOND, eventually};

const IDS: u8 = 40;

#[derive(Default, Deserialize, Serialize)]
struct First {
    count: u64,
}

#[beamline::entity(kind = "tally", id = u8)]
impl First {
    pub async fn add(&mut self) -> u64 {
        self.count += 1;
        self.count
    }
}

/// A release that has changed a field's type, and has no migration.
#[derive(Default, Deserialize, Serialize)]
struct Careless {
    count: Vec<u64>,
}

#[beamline::entity(kind = "tally", id = u8)]
impl Careless {
    pub async fn add(&mut self) -> u64 {
        self.count.push(1);
        self.count.len() as u64
    }
}

#[derive(Default, Deserialize, Serialize)]
struct Second {
    total: u64,
}

#[beamline::entity(kind = "tally", id = u8, version = 2, migrate = rename)]
impl Second {
    pub async fn add(&mut self) -> u64 {
        self.total += 1;
        self.total
    }
}

fn rename(_version: u16, state: &mut Json) -> Outcome {
    state["total"] = state["count"].take();
    Ok(())
}

/// A release that cannot read its own state.
#[derive(Default, Deserialize, Serialize)]
struct Lopsided {
    #[serde(rename(serialize = "other"))]
    count: u64,
}

#[beamline::entity(kind = "tally", id = u8)]
impl Lopsided {
    pub async fn add(&mut self) -> u64 {
        self.count += 1;
        self.count
    }
}

#[derive(Default, Deserialize, Serialize)]
struct StoredFirst {
    count: u64,
}

#[beamline::entity(kind = "tally", id = u8, stored)]
impl StoredFirst {
    pub async fn add(&mut self) -> u64 {
        self.count += 1;
        self.count
    }
}

#[derive(Default, Deserialize, Serialize)]
struct StoredSecond {
    total: u64,
}

#[beamline::entity(kind = "tally", id = u8, stored, version = 2, migrate = rename)]
impl StoredSecond {
    pub async fn add(&mut self) -> u64 {
        self.total += 1;
        self.total
    }
}

type Tallies = EntitySet<FirstClient>;

async fn add_to_all(tallies: &Tallies, expected: u64) {
    for id in 0..IDS {
        assert_eq!(tallies.get(id).add().timeout(30 * SECOND).await.unwrap(), expected, "{id}");
    }
}

async fn status(node: &Node) -> HostStatus {
    hosts_on(node, node.name(), SECOND).await.unwrap().remove(0)
}

async fn wait_until_ready(node: &Node) {
    eventually("the host is ready", || unready_kinds(node).is_empty()).await;
}

/// Starts a client as node 0, and hosts of the first release from node 1 on. Each tally is then 1.
async fn start(hosts: u8) -> Outcome<(Cluster, Tallies)> {
    let mut cluster = Cluster::new();
    let tallies = cluster.add_node(0).await.entity_set()?;
    for number in 1..=hosts {
        cluster.add_node(number).await.host::<First>().shards(12).start().await?;
    }
    sleep(5 * SECOND).await;
    add_to_all(&tallies, 1).await;
    Ok((cluster, tallies))
}

#[tokio::test(start_paused = true)]
async fn release_that_cannot_read_the_states_stays_out_until_no_other_host_is_left() -> Outcome {
    let (mut cluster, tallies) = start(2).await?;
    let new = cluster.add_node(3).await;
    new.host::<Careless>().shards(12).start().await?;
    let assert_stays_out = async || {
        for _ in 0..500 {
            assert_eq!(unready_kinds(&new), ["tally"]);
            sleep(SECOND / 50).await;
        }
        let status = status(&new).await;
        assert_eq!((status.status.as_str(), status.shards, status.moves_in), ("standby", 0, 0));
        let trouble = status.trouble.unwrap();
        assert!(trouble.contains("would lose data that n") && trouble.contains("count"), "{trouble}");
    };
    assert_stays_out().await;
    add_to_all(&tallies, 2).await;
    cluster.drain(1).await;
    assert_stays_out().await;
    add_to_all(&tallies, 3).await;
    let log = cluster.log();
    let line = log.lines().find(|line| line.contains("cannot read a state")).unwrap();
    assert!(line.contains("ERROR") && line.contains("tally"), "{line}");

    cluster.drain(2).await;
    wait_until_ready(&new).await;
    add_to_all(&tallies, 1).await;
    assert_eq!(status(&new).await.trouble, None);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn states_that_rest_are_tried_too_and_a_crash_ends_the_wait() -> Outcome {
    let (mut cluster, tallies) = start(1).await?;
    sleep(400 * SECOND).await;
    let new = cluster.add_node(2).await;
    new.host::<Careless>().shards(12).start().await?;
    sleep(10 * SECOND).await;
    assert_eq!(unready_kinds(&new), ["tally"]);
    cluster.crash(1).await;
    // That is the grace period, which any host would wait for.
    assert!(eventually("the host goes on", || unready_kinds(&new).is_empty()).await < 4 * SECOND);
    add_to_all(&tallies, 1).await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn host_with_a_lease_gets_no_states_while_it_stays_out() -> Outcome {
    let mut cluster = Cluster::new();
    let tallies = cluster.add_node(0).await.entity_set()?;
    for number in 1..=2 {
        let leases = cluster.leases(number);
        cluster.add_node(number).await.host::<First>().hand_over().leases(leases).start().await?;
    }
    add_to_all(&tallies, 1).await;
    let new = cluster.add_node(3).await;
    new.host::<Careless>().hand_over().leases(cluster.leases(3)).start().await?;
    sleep(SECOND).await;
    cluster.store.state().unreachable_from.extend([2, 3]);
    sleep(7 * SECOND).await;
    cluster.store.state().unreachable_from.clear();
    sleep(20 * SECOND).await;
    cluster.drain(1).await;
    add_to_all(&tallies, 2).await;
    assert_eq!(status(&new).await.moves_in, 0);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn host_that_has_been_ready_stays_ready() -> Outcome {
    let mut cluster = Cluster::new();
    let old = cluster.add_node(1).await;
    old.host::<First>().shards(12).start().await?;
    let new = cluster.add_node(2).await;
    new.host::<Careless>().shards(12).start().await?;
    sleep(5 * SECOND).await;
    add_to_all(&old.entity_set()?, 1).await;
    cluster.partition(&[2]);
    sleep(SECOND).await;
    cluster.heal().await;
    for _ in 0..100 {
        sleep(SECOND / 10).await;
        assert_eq!([unready_kinds(&old), unready_kinds(&new)], [[""; 0]; 2]);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn state_that_its_own_release_cannot_read_stops_no_rollout() -> Outcome {
    let mut cluster = Cluster::new();
    let old = cluster.add_node(1).await;
    old.host::<Lopsided>().start().await?;
    add_to_all(&old.entity_set()?, 1).await;
    let new = cluster.add_node(2).await;
    new.host::<First>().start().await?;
    wait_until_ready(&new).await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn migration_keeps_every_state_and_a_rollback_is_not_held_up() -> Outcome {
    let (mut cluster, tallies) = start(2).await?;
    for (old, count) in [(1, 2), (2, 3)] {
        let new = cluster.add_node(old + 2).await;
        new.host::<Second>().shards(12).start().await?;
        wait_until_ready(&new).await;
        tokio::join!(cluster.drain(old), add_to_all(&tallies, count));
    }
    let back = cluster.add_node(5).await;
    back.host::<First>().shards(12).start().await?;
    wait_until_ready(&back).await;
    cluster.drain(3).await;
    sleep(5 * SECOND).await;
    assert_eq!(status(&back).await.shards, 0);
    add_to_all(&tallies, 4).await;
    assert!(!cluster.log().contains("ERROR"));

    cluster.drain(4).await;
    add_to_all(&tallies, 1).await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn migrated_stored_entities_stay_with_their_version() -> Outcome {
    let mut cluster = Cluster::new();
    let store = Store::memory();
    let tallies = cluster.add_node(0).await.entity_set()?;
    cluster.add_node(1).await.host::<StoredFirst>().store(store.clone()).start().await?;
    add_to_all(&tallies, 1).await;
    for number in 2..=4 {
        cluster.add_node(number).await.host::<StoredSecond>().store(store.clone()).start().await?;
    }
    sleep(10 * SECOND).await;
    add_to_all(&tallies, 2).await;
    cluster.drain(2).await;
    add_to_all(&tallies, 3).await;
    cluster.crash(3).await;
    sleep(15 * SECOND).await;
    add_to_all(&tallies, 4).await;
    assert_eq!(status(&cluster.nodes[&1]).await.shards, 64);
    Ok(())
}
