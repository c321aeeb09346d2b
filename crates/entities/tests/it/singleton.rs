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

    async fn terminate(&mut self, _: &Term, _: &mut Process) {
        sleep(SECOND / 10).await;
        tracing::info!("poller {} has saved", self.node);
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

/// Starts the singleton on node 1, cuts that node off, and waits until node 2 has taken over.
async fn moves_when_cut_off(cluster: &mut Cluster, singleton: ChildSpec, running: &Running) {
    let _one = Supervisor::new(Strategy::OneForOne).child(singleton).start(&cluster.nodes[&1]).await.unwrap();
    moves_to(1, running).await;
    let _two = add(cluster, 2, running).await;
    cluster.store.state().unreachable_from.insert(1);
    cluster.partition(&[1]);
    moves_to(2, running).await;
}

#[tokio::test(start_paused = true)]
async fn busy_worker_deep_in_a_singleton_does_not_outlive_the_lease() {
    let mut cluster = Cluster::new();
    let running = Running::default();
    let node = cluster.add_node(1).await;
    let for_worker = Arc::clone(&running);
    let tree = move |token| {
        let running = Arc::clone(&for_worker);
        let worker = ChildSpec::process("worker", move |me| {
            me.trap_exit(true);
            let poller = Poller::new(1, token, &running);
            async move {
                let _busy = (me, poller);
                sleep(Duration::MAX).await;
            }
        });
        let supervise = |child| Supervisor::new(Strategy::OneForOne).child(child).as_child("tree");
        supervise(supervise(worker.shutdown(beamline::supervisors::Shutdown::Infinity)))
    };
    let singleton = cluster.leases(1).singleton(&node, GlobalName::atom("poller"), tree);
    moves_when_cut_off(&mut cluster, singleton, &running).await;
}

#[tokio::test(start_paused = true)]
async fn drain_runs_terminate_of_supervised_servers_and_both_kinds_of_singleton() {
    let mut cluster = Cluster::new();
    let running = Running::default();
    let _leased = add(&mut cluster, 1, &running).await;
    let node = &cluster.nodes[&1];
    let server = |number: u8| {
        let running = Arc::clone(&running);
        ChildSpec::server(number.to_string(), move || Poller::new(number, 0, &running))
    };
    let global = server(3).singleton(node, GlobalName::atom("global"), async {});
    let _others = Supervisor::new(Strategy::OneForOne).child(server(2)).child(global).start(node).await.unwrap();
    eventually("all three run", || lock(&running).len() == 3).await;
    cluster.drain(1).await;
    assert_eq!(cluster.log().matches("has saved").count(), 3);
}

#[tokio::test(start_paused = true)]
async fn worker_whose_parent_has_exited_does_not_outlive_the_lease() {
    let mut cluster = Cluster::new();
    let running = Running::default();
    let node = cluster.add_node(1).await;
    let for_worker = Arc::clone(&running);
    let child = move |token| {
        let running = Arc::clone(&for_worker);
        ChildSpec::process("root", move |mut root| {
            let poller = Poller::new(1, token, &running);
            root.spawn_link(async move |parent| {
                parent.spawn_link(async move |worker| {
                    let _busy = (worker, poller);
                    sleep(Duration::MAX).await;
                });
            });
            async move { drop(root.receive().await) }
        })
    };
    let singleton = cluster.leases(1).singleton(&node, GlobalName::atom("poller"), child);
    moves_when_cut_off(&mut cluster, singleton, &running).await;
}
