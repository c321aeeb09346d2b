//! Tests for children that run on one node of the cluster.

use std::assert_matches;
use std::sync::{Arc, Mutex};

use beamline::cluster::{self, Topology};
use beamline::prelude::*;
use beamline_node::{Epmd, SupervisorHandle};
use tokio::time::{sleep, timeout};

use crate::common::{DEADLINE, own_epmd, until};

/// The starts and clean stops of a job, such as `+a` and `-a`.
type History = Arc<Mutex<Vec<String>>>;

struct Job(History);

impl GenServer for Job {
    type Call = bool;
    type Reply = NodeName;
    type Cast = ();
    type Info = ();

    async fn init(&mut self, me: &mut Process) -> Next {
        me.trap_exit(true);
        self.0.lock().unwrap().push(format!("+{}", me.node_name().alive()));
        Next::Wait
    }

    async fn call(&mut self, crash: bool, _: Caller<NodeName>, me: &mut Process) -> Answer<NodeName> {
        if crash { Answer::later().then(Next::Stop("boom".into())) } else { me.node_name().clone().into() }
    }

    async fn terminate(&mut self, _: &Term, me: &mut Process) {
        sleep(Duration::from_millis(30)).await;
        self.0.lock().unwrap().push(format!("-{}", me.node_name().alive()));
    }
}

struct Fixture {
    epmd: Epmd,
    history: History,
}

impl Fixture {
    fn new() -> Fixture {
        Fixture { epmd: own_epmd(), history: History::default() }
    }

    async fn node(&self, name: &str) -> Node {
        Node::builder(format!("{name}@127.0.0.1")).cookie("secret").epmd(self.epmd.clone()).start().await.unwrap()
    }

    async fn supervise(&self, node: &Node, restarts: usize, joined: impl Future + Send + 'static) -> SupervisorHandle {
        let history = Arc::clone(&self.history);
        let job = ChildSpec::server("job", move || Job(Arc::clone(&history))).singleton(node, "job", joined);
        Supervisor::new(Strategy::OneForOne).intensity(restarts, DEADLINE).child(job).start(node).await.unwrap()
    }

    async fn expect(&self, events: &str) {
        until(events, || self.history.lock().unwrap().len() >= events.split(' ').count()).await;
        assert_eq!(self.history.lock().unwrap().join(" "), events);
    }
}

async fn call_job(node: &Node, crash: bool) -> Result<NodeName, CallError> {
    node.global().sync().await;
    node.call_server(node.global().whereis(&"job".into()).unwrap(), crash).await
}

#[tokio::test]
async fn older_holder_wins_regardless_of_node_names() {
    for (old, new) in [("a", "z"), ("z", "a")] {
        let fixture = Fixture::new();
        let joiner = fixture.node(new).await;
        let holder = fixture.node(old).await;
        fixture.supervise(&holder, 0, async {}).await;
        fixture.expect(&format!("+{old}")).await;
        sleep(Duration::from_millis(500)).await;
        let loser = fixture.supervise(&joiner, 0, async {}).await;
        fixture.expect(&format!("+{old} +{new}")).await;

        joiner.connect(holder.name()).await.unwrap();
        fixture.expect(&format!("+{old} +{new} -{new}")).await;
        assert_eq!(call_job(&joiner, false).await.unwrap(), *holder.name());

        holder.stop().await;
        fixture.expect(&format!("+{old} +{new} -{new} +{new}")).await;
        assert!(loser.is_alive(), "a lost election is not a crash");
    }
}

#[tokio::test]
async fn joiner_stands_by_until_draining_holder_has_stopped() {
    let fixture = Fixture::new();
    let joiner = fixture.node("a").await;
    let holder = fixture.node("z").await;
    let alone = Cluster::builder(&holder, Topologies::new()).start().await.unwrap();
    assert!(!alone.joined(Duration::from_millis(30)).await);
    fixture.supervise(&holder, 0, async {}).await;
    fixture.expect("+z").await;

    let topology =
        Topology::new("test", cluster::Epmd::new([holder.name().clone(), "gone@127.0.0.1".parse().unwrap()]));
    let cluster = Cluster::builder(&joiner, Topologies::new()).topology(topology).start().await.unwrap();
    fixture.supervise(&joiner, 0, cluster.joined(DEADLINE)).await;
    for cluster in [&cluster, &alone] {
        assert_eq!(timeout(DEADLINE, cluster.joined(Duration::MAX)).await, Ok(true));
    }
    assert!(holder.drain(DEADLINE).await);
    fixture.expect("+z -z +a").await;
}

#[tokio::test]
async fn crash_counts_as_a_restart_but_lost_name_does_not() {
    let fixture = Fixture::new();
    let node = fixture.node("a").await;
    let supervisor = fixture.supervise(&node, 1, async {}).await;
    fixture.expect("+a").await;
    node.global().unregister("job").await;
    fixture.expect("+a -a +a").await;
    let crashed = call_job(&node, true).await;
    assert_matches!(&crashed, Err(CallError::Exited { reason, .. }) if reason.is_atom("boom"));
    fixture.expect("+a -a +a -a +a").await;
    call_job(&node, true).await.unwrap_err();
    until("the supervisor gives up", || !supervisor.is_alive() && node.global().names().is_empty()).await;
}

#[tokio::test]
async fn waiting_singleton_does_not_delay_a_drain() {
    let fixture = Fixture::new();
    let node = fixture.node("a").await;
    fixture.supervise(&node, 0, std::future::pending::<()>()).await;
    assert!(node.drain(Duration::from_secs(5)).await);
    assert!(fixture.history.lock().unwrap().is_empty());
}
