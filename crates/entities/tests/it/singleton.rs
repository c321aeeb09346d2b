//! Singletons with a lease.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use beamline::names::GlobalName;
use beamline::prelude::*;
use beamline::supervisors::SupervisorHandle;
use tokio::time::sleep;

use crate::common::{Cluster, LEASE_TIME, SECOND, eventually, lock};

/// The token of the singleton on each node where it runs.
type Running = Arc<Mutex<BTreeMap<u8, u64>>>;

struct Poller {
    node: u8,
    running: Running,
}

impl Poller {
    fn new(node: u8, token: u64, running: &Running) -> Poller {
        lock(running).insert(node, token);
        Poller { node, running: Arc::clone(running) }
    }
}

impl GenServer for Poller {
    type Call = ();
    type Reply = u8;
    type Cast = ();
    type Info = ();

    async fn call(&mut self, (): (), _: Caller<u8>, _: &mut Process) -> Answer<u8> {
        self.node.into()
    }
}

impl Drop for Poller {
    fn drop(&mut self) {
        lock(&self.running).remove(&self.node);
    }
}

async fn add(cluster: &mut Cluster, number: u8, running: &Running) -> SupervisorHandle {
    let node = cluster.add_node(number).await;
    let running = Arc::clone(running);
    let child = move |token| {
        let running = Arc::clone(&running);
        ChildSpec::server("poller", move || Poller::new(number, token, &running))
    };
    let poller = cluster.leases(number).singleton(&node, GlobalName::atom("poller"), child);
    Supervisor::new(Strategy::OneForOne).child(poller).start(&node).await.expect("the supervisor starts")
}

/// Waits until the singleton runs on this node, and checks that it never runs twice. Returns the wait and the token.
async fn moves_to(number: u8, running: &Running) -> (Duration, u64) {
    let has_moved = || {
        let running = lock(running);
        assert!(running.len() <= 1, "{running:?}");
        running.contains_key(&number)
    };
    (eventually("the singleton has moved", has_moved).await, lock(running)[&number])
}

#[tokio::test(start_paused = true)]
async fn runs_once_through_a_partition_a_lost_store_and_a_drain() {
    let mut cluster = Cluster::new();
    let running = Running::default();
    let _one = add(&mut cluster, 1, &running).await;
    let (_, first) = moves_to(1, &running).await;
    let _two = add(&mut cluster, 2, &running).await;
    cluster.partition(&[2]);
    sleep(3 * LEASE_TIME).await;
    assert_eq!(*lock(&running), [(1, first)].into());
    assert_eq!(cluster.nodes[&1].call_server::<u8>(GlobalName::atom("poller"), ()).await.unwrap(), 1);

    cluster.store.state().unreachable_from.insert(1);
    let (outage, second) = moves_to(2, &running).await;
    assert!(outage < LEASE_TIME + 2 * SECOND, "{outage:?}");
    assert!(second > first);

    cluster.store.state().unreachable_from.clear();
    sleep(LEASE_TIME).await;
    cluster.drain(2).await;
    let (outage, third) = moves_to(1, &running).await;
    assert!(outage < 2 * SECOND, "{outage:?}");
    assert!(third > second);
}
