//! Tests with real nodes that discover each other through gossip or epmd, and then call each other.

use std::assert_matches;
use std::{future::pending, net::Ipv4Addr, sync::Arc, time::Duration};

use beamline_cluster::{
    Cluster, ClusterEvent, Gossip, LocalEpmd, MODULE, PeerState, PeerStatus, Reports, Running, StartFailure, Strategy,
    Topologies, Topology,
};
use beamline_node::{
    Limits, Listen, Node, NodeEvent,
    epmd::{Client, Epmd, Server, ServerOptions},
};
use beamline_term::Term;
use test_support::{speed_target, until, until_ok};

pub(crate) async fn epmd() -> Server {
    let mut options = ServerOptions::default();
    options.port = 0;
    options.addresses = Some(vec![]);
    Server::bind(options).await.unwrap()
}

pub(crate) async fn node(name: &str, epmd: &Server) -> Node {
    let epmd = Epmd::External(Client::local(epmd.port()).address());
    Node::builder(name).cookie("c").epmd(epmd).start().await.unwrap()
}

async fn start_six_nodes(epmd: &Server, topology: &Topology) -> Vec<(Node, Cluster)> {
    let mut started = Vec::new();
    for i in 1..=6 {
        let node = node(&format!("n{i}@127.0.0.1"), epmd).await;
        let topologies: Topologies = [topology.clone()].into_iter().collect();
        let cluster = Cluster::builder(&node, topologies).start().await.unwrap();
        started.push((node, cluster));
    }
    started
}

async fn wait_for_full_mesh(nodes: &[(Node, Cluster)], within: Duration) {
    let took = until("a full mesh", || nodes.iter().all(|(node, _)| node.list().len() == nodes.len() - 1)).await;
    speed_target("forming a full mesh", took, within);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn six_nodes_connect_through_gossip() {
    let mut gossip = Gossip::default();
    gossip.port = std::net::UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap().local_addr().unwrap().port();
    gossip.multicast_if = Some(Ipv4Addr::LOCALHOST);
    gossip.multicast_addr = Ipv4Addr::new(239, 255, 77, 2);
    let epmd = epmd().await;
    let nodes = start_six_nodes(&epmd, &Topology::new("gossip", gossip)).await;
    wait_for_full_mesh(&nodes, Duration::from_millis(500)).await;
    let peer = nodes[5].0.name().clone();
    nodes[0].0.ping(&peer).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn six_nodes_connect_by_epmd() {
    let epmd = epmd().await;
    let mut local_epmd = LocalEpmd::default();
    local_epmd.port = Some(epmd.port());
    let nodes = start_six_nodes(&epmd, &Topology::new("local_epmd", local_epmd)).await;
    wait_for_full_mesh(&nodes, Duration::from_secs(5)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reconnects_and_rejects_wrong_cookie() {
    let mut gossip = Gossip::default();
    gossip.port = std::net::UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap().local_addr().unwrap().port();
    gossip.multicast_if = Some(Ipv4Addr::LOCALHOST);
    gossip.multicast_addr = Ipv4Addr::new(239, 255, 77, 4);
    let epmd = epmd().await;
    let topology = Topology::new("gossip", gossip);
    let nodes = start_six_nodes(&epmd, &topology).await;
    wait_for_full_mesh(&nodes, Duration::from_secs(5)).await;
    for round in 0..3 {
        let peer = nodes[round + 1].0.name().clone();
        let events = &mut nodes[0].0.events();
        assert!(nodes[0].0.disconnect(&peer));
        while !matches!(events.next().await, Some(NodeEvent::Down { .. })) {}
        wait_for_full_mesh(&nodes, Duration::from_secs(1)).await;
    }
    let address = Epmd::External(Client::local(epmd.port()).address());
    let outsider = Node::builder("stranger@127.0.0.1").cookie("another").epmd(address).start().await.unwrap();
    let builder = Cluster::builder(&outsider, [topology].into_iter().collect());
    let mut events = builder.events();
    let _cluster = builder.start().await.unwrap();
    let code = loop {
        if let Some(ClusterEvent::Unreachable { code, .. }) = events.next().await {
            break code;
        }
    };
    assert_eq!(code, "BL501");
    assert!(outsider.list().is_empty());
    // Every node exports its cluster status.
    let status: Vec<Term> = nodes[0].0.call(nodes[1].0.name(), (MODULE, "status"), ()).await.unwrap();
    let peers = status[0].as_map().and_then(|status| status.get_atom("peers")).and_then(Term::as_list).unwrap();
    assert!(peers.iter().count() >= 5, "{status:?}");
}

/// Waits until the topology's peers satisfy `condition`.
async fn wait_for_peers(cluster: &Cluster, what: &str, condition: impl Fn(&[PeerStatus]) -> bool) {
    until_ok(what, async || {
        let peers = cluster.status().topologies[0].peers.clone();
        if condition(&peers) { Ok(()) } else { Err(peers) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_node_is_connected_after_delay_or_when_it_dials() {
    let epmd = epmd().await;
    let is_connected = |peers: &[PeerStatus]| peers.iter().any(|peer| peer.state == PeerState::Connected);
    for delay in [Duration::from_millis(300), Duration::MAX] {
        let ours = node("ours@127.0.0.1", &epmd).await;
        let theirs = node("theirs@127.0.0.1", &epmd).await;
        let peer = theirs.name().clone();
        let topology = Topology::new("fixed", beamline_cluster::Epmd::new([peer.clone()])).restart_delay(delay);
        let cluster = Cluster::builder(&ours, [topology].into_iter().collect()).start().await.unwrap();
        wait_for_peers(&cluster, "the peer is connected", is_connected).await;
        theirs.stop().await;
        wait_for_peers(&cluster, "the peer is lost", |peers| !is_connected(peers)).await;
        let theirs = node("theirs@127.0.0.1", &epmd).await;
        let has_restarted =
            |peer: &PeerStatus| peer.last_failure.as_ref().is_some_and(|reason| reason.contains("BL605"));
        if delay == Duration::MAX {
            wait_for_peers(&cluster, "the restart is detected", |peers| peers.iter().any(has_restarted)).await;
            assert!(theirs.list().is_empty());
            theirs.connect(ours.name()).await.unwrap();
        }
        wait_for_peers(&cluster, "the peer is reconnected", is_connected).await;
        until("the peer has finished the handshake", || !theirs.list().is_empty()).await;
        assert_eq!(theirs.list(), [ours.name().clone()]);
        ours.stop().await;
        theirs.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_listed_by_its_own_address_reports_no_failure() {
    let epmd = epmd().await;
    let mut limits = Limits::default();
    // Avoid a DNS lookup of this host.
    limits.own_name = Duration::ZERO;
    let address = Epmd::External(Client::local(epmd.port()).address());
    let node = Node::builder("app@pod.example").cookie("c").epmd(address).limits(limits).start().await.unwrap();
    let listed = beamline_cluster::Epmd::new(["app@127.0.0.1".parse().unwrap()]);
    let builder = Cluster::builder(&node, [Topology::new("fixed", listed)].into_iter().collect());
    let mut events = builder.events();
    let cluster = builder.start().await.unwrap();
    assert_matches!(events.next().await, Some(ClusterEvent::Discovered { .. }));
    wait_for_peers(&cluster, "the alias is recognised", <[PeerStatus]>::is_empty).await;
    drop(cluster);
    assert_eq!(events.next().await, None, "no dial was reported as failed");
}

/// A strategy that holds a clone of its `Arc` while it runs.
#[derive(Debug)]
struct Holding(Arc<()>);

impl Strategy for Holding {
    fn name(&self) -> &str {
        "Holding"
    }

    fn start(&self, _: Reports) -> Result<Running, StartFailure> {
        let held = Arc::clone(&self.0);
        Ok(Box::pin(async move {
            pending::<()>().await;
            drop(held);
        }))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topologies_stop_when_their_node_drains() {
    let epmd = epmd().await;
    let node = node("a@127.0.0.1", &epmd).await;
    let held = Arc::new(());
    let topology = Topology::new("ours", Holding(Arc::clone(&held)));
    let before = Arc::strong_count(&held);
    let cluster = Cluster::builder(&node, [topology].into_iter().collect()).start().await.unwrap();
    assert_eq!(Arc::strong_count(&held), before + 1);
    // A busy process keeps the drain from finishing.
    let busy = node.spawn(|mut me| async move {
        me.receive().await;
        pending::<()>().await;
    });
    node.send(&busy, &"work").await.unwrap();
    let draining = node.clone();
    let drained = tokio::spawn(async move { draining.drain(Duration::from_secs(600)).await });
    until("the strategy has stopped", || Arc::strong_count(&held) <= before).await;
    assert!(!drained.is_finished());
    node.stop().await;
    assert!(!drained.await.unwrap());
    drop(cluster);
}

/// With the usual delay or the next regular poll, the connection would take an hour.
#[tokio::test]
async fn rust_only_node_finds_its_restarted_peer_without_a_delay() {
    #[derive(Debug)]
    struct Patient(LocalEpmd);

    impl Strategy for Patient {
        fn name(&self) -> &str {
            "patient"
        }

        fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
            self.0.start(reports)
        }

        fn restart_delay(&self) -> Duration {
            HOUR
        }
    }

    const HOUR: Duration = Duration::from_secs(3600);
    let epmd = epmd().await;
    let start_shop = async |name: &str| {
        let address = Epmd::External(Client::local(epmd.port()).address());
        let builder = Node::builder(name).cookie("c").epmd(address);
        builder.visibility(beamline_node::Visibility::Visible).start().await.unwrap()
    };
    let mut shop = start_shop("shop@127.0.0.1").await;
    let prices = node("prices@127.0.0.1", &epmd).await;
    let mut strategy = LocalEpmd::default();
    strategy.port = Some(epmd.port());
    strategy.polling_interval = HOUR;
    let topologies = [Topology::new("local", Patient(strategy))].into_iter().collect();
    let cluster = Cluster::builder(&prices, topologies).start().await.unwrap();
    wait_for_peers(&cluster, "it is connected", |peers| {
        peers.iter().any(|peer| peer.state == PeerState::ConnectedHidden)
    })
    .await;
    for name in ["shop@127.0.0.1", "shop-v2@127.0.0.1"] {
        shop.stop().await;
        wait_for_peers(&cluster, "it is no longer listed", <[PeerStatus]>::is_empty).await;
        shop = start_shop(name).await;
        let took = until("it is connected again", || prices.is_connected(shop.name())).await;
        speed_target("finding a restarted peer", took, Duration::from_secs(1));
    }
}

#[tokio::test]
async fn status_names_the_member_that_keeps_an_unlisted_node() {
    /// Lists two nodes, and then drops the second once it has connected.
    #[derive(Debug)]
    struct Shrinking(Node, Node);

    impl Strategy for Shrinking {
        fn name(&self) -> &str {
            "Shrinking"
        }

        fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
            let names = [self.0.name().clone(), self.1.name().clone()];
            let dropped = self.1.clone();
            let query = move || {
                let count = if dropped.list().len() == 2 { 1 } else { 2 };
                std::future::ready(Ok::<_, String>(names.iter().take(count).cloned().collect()))
            };
            Ok(Box::pin(async move { reports.poll(Duration::from_millis(100), query).await }))
        }
    }

    let epmd = epmd().await;
    let ours = node("ours@127.0.0.1", &epmd).await;
    let strategy = Shrinking(node("keeper@127.0.0.1", &epmd).await, node("unlisted@127.0.0.1", &epmd).await);
    let topology = Topology::new("shrinking", strategy).grace(Duration::from_millis(500));
    let _cluster = Cluster::builder(&ours, [topology].into_iter().collect()).start().await.unwrap();
    let expected = beamline_term::term!(%{
        node: :"unlisted@127.0.0.1", state: :leaving, kept_for: :"keeper@127.0.0.1", next: nil, last_failure: nil
    });
    until_ok("the status names the keeper", async || {
        let status: Vec<Term> = ours.call(ours.name(), (MODULE, "status"), ()).await.unwrap();
        let peers = status[0].as_map().and_then(|status| status.get_atom("peers")).and_then(Term::as_list).unwrap();
        if peers.to_vec().contains(&expected) { Ok(()) } else { Err(status) }
    })
    .await;
}

#[tokio::test]
async fn node_with_a_corrected_cookie_on_the_same_port_does_not_wait_for_the_backoff() {
    let epmd = epmd().await;
    let ours = node("ours@127.0.0.1", &epmd).await;
    let builder = || Node::builder("theirs@127.0.0.1").epmd(Epmd::External(Client::local(epmd.port()).address()));
    let theirs = builder().cookie("wrong").start().await.unwrap();
    let port = theirs.port().unwrap();
    let mut strategy = LocalEpmd::default();
    strategy.port = Some(epmd.port());
    // No poll may see that the node is gone.
    strategy.polling_interval = Duration::from_secs(3600);
    let topologies = [Topology::new("here", strategy)].into_iter().collect();
    let cluster = Cluster::builder(&ours, topologies).start().await.unwrap();
    let backoff = || match cluster.status().topologies[0].peers.first().map(|peer| peer.state) {
        Some(PeerState::Waiting { retry_in }) => retry_in,
        _ => Duration::ZERO,
    };
    until("the long backoff", || backoff() > Duration::from_secs(10)).await;
    let next_dial = tokio::time::Instant::now() + backoff();

    theirs.stop().await;
    let theirs =
        until_ok("the restart", async || builder().cookie("c").listen(Listen::Ports(port, port)).start().await).await;
    until("the connection", || ours.is_connected(theirs.name())).await;
    assert!(tokio::time::Instant::now() < next_dial, "only the scheduled dial connected the node");
}
