//! Tests the strategies on real loopback sockets, with fake nodes.

use std::assert_matches;
use std::{
    collections::BTreeSet,
    convert::Infallible,
    net::{IpAddr, Ipv4Addr, SocketAddrV4},
    sync::{Arc, Mutex},
    time::Duration,
};

use beamline_cluster::{
    Cluster, ClusterEvent, Connector, ErlangHosts, Gossip, LocalEpmd, Secret, Topologies, Topology,
    strategy::gossip::HeartbeatStream,
};
use beamline_node::ErrorChain;
use beamline_node::epmd::{Client, Epmd, Registrant, Registration, Server, ServerOptions, register};
use beamline_proto::{NodeName, gossip};
use socket2::{Domain, Socket, Type};
use test_support::{DEADLINE, until, wait_until};
use tokio::time::{Instant, sleep};

/// A connector whose dials always succeed.
#[derive(Clone)]
pub(crate) struct FakeNode {
    name: NodeName,
    dialed: Arc<Mutex<Vec<NodeName>>>,
    /// The address hints received from discovery.
    pub(crate) hints: Arc<Mutex<Vec<(String, IpAddr)>>>,
}

impl FakeNode {
    pub(crate) fn new(name: &str) -> Self {
        Self { name: name.parse().unwrap(), dialed: Arc::default(), hints: Arc::default() }
    }

    pub(crate) fn dialed(&self) -> BTreeSet<String> {
        self.dialed.lock().unwrap().iter().map(NodeName::to_string).collect()
    }
}

impl Connector for FakeNode {
    type Error = Infallible;

    fn name(&self) -> &NodeName {
        &self.name
    }

    fn is_connected(&self, node: &NodeName) -> bool {
        self.dialed.lock().unwrap().contains(node)
    }

    fn changes(&self) -> impl Future<Output = ()> + Send + 'static {
        std::future::pending()
    }

    async fn connect(&self, node: &NodeName) -> Result<(), Infallible> {
        self.dialed.lock().unwrap().push(node.clone());
        Ok(())
    }

    fn add_address_hint(&self, node: &NodeName, address: IpAddr) {
        self.hints.lock().unwrap().push((node.to_string(), address));
    }

    async fn disconnect(&self, _: &NodeName) -> Result<bool, Infallible> {
        Ok(false)
    }
}

pub(crate) fn free_udp_port() -> u16 {
    std::net::UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap().local_addr().unwrap().port()
}

/// Returns a gossip configuration whose heartbeats stay on this machine.
pub(crate) fn on_loopback(port: u16) -> Gossip {
    let mut gossip = Gossip::default();
    gossip.port = port;
    gossip.multicast_if = Some(Ipv4Addr::LOCALHOST);
    gossip.multicast_addr = Ipv4Addr::new(239, 255, 77, 1);
    gossip
}

async fn start(node: &FakeNode, topology: Topology) -> Cluster {
    Cluster::builder(node, Topologies::new()).topology(topology).start().await.unwrap()
}

/// Opens a socket that joins the group and shares the port like an Erlang node.
pub(crate) fn neighbour(config: &Gossip) -> std::net::UdpSocket {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, None).unwrap();
    socket.set_reuse_address(true).unwrap();
    #[cfg(target_vendor = "apple")]
    socket.set_reuse_port(true).unwrap();
    socket.bind(&SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, config.port).into()).unwrap();
    socket.join_multicast_v4(&config.multicast_addr, &Ipv4Addr::LOCALHOST).unwrap();
    socket.set_multicast_if_v4(&Ipv4Addr::LOCALHOST).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    socket.into()
}

#[tokio::test]
async fn node_bound_to_the_group_sends_from_another_loopback_socket() {
    let mut config = on_loopback(free_udp_port());
    config.if_addr = config.multicast_addr;
    config.multicast_ttl = 0;
    let topology = Topology::new("gossip", config.clone());
    let mut heartbeats = HeartbeatStream::open(&topology, &Topologies::new(), None).unwrap().unwrap();
    let _cluster = start(&FakeNode::new("me@here"), topology).await;
    let (from, node) = tokio::time::timeout(DEADLINE, heartbeats.next()).await.unwrap().unwrap();
    assert_eq!(node.unwrap().as_str(), "me@here");
    assert_eq!(from.ip(), Ipv4Addr::LOCALHOST);
    assert_ne!(from.port(), config.port);
}

#[tokio::test]
async fn heartbeats_of_nodes_without_distribution_are_ignored() {
    let config = on_loopback(free_udp_port());
    let node = FakeNode::new("me@here");
    let _cluster = start(&node, Topology::new("gossip", config.clone())).await;
    let socket = neighbour(&config);
    let group = SocketAddrV4::new(config.multicast_addr, config.port);
    for name in ["nonode@nohost", "last@here"] {
        socket.send_to(&gossip::encode(&name.parse().unwrap()), group).unwrap();
    }
    until("the last heartbeat", || node.dialed().contains("last@here")).await;
    assert_eq!(node.dialed(), BTreeSet::from(["last@here".to_owned()]));
    // The heartbeat's source address is passed on as a hint.
    assert_eq!(*node.hints.lock().unwrap(), [("last@here".to_owned(), Ipv4Addr::LOCALHOST.into())]);
}

#[tokio::test(start_paused = true)]
async fn six_nodes_find_each_other_with_first_heartbeats() {
    let config = on_loopback(free_udp_port());
    let nodes: Vec<_> = (1..=6).map(|i| FakeNode::new(&format!("n{i}@127.0.0.1"))).collect();
    let mut clusters = Vec::new();
    for node in &nodes {
        clusters.push(start(node, Topology::new("gossip", config.clone())).await);
    }
    let begin = Instant::now();
    // The paused clock stands still while a blocking task runs, so no node sends a second heartbeat.
    let every_pair = tokio::task::spawn_blocking(move || {
        wait_until("every pair", DEADLINE, || {
            // One dial per pair is enough to connect both nodes.
            let dials: usize = nodes.iter().map(|node| node.dialed().len()).sum();
            if dials >= 15 { Ok(()) } else { Err(dials) }
        })
    });
    every_pair.await.unwrap();
    assert_eq!(begin.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn shares_port_and_sends_first_heartbeat_immediately() {
    let config = on_loopback(free_udp_port());
    let neighbour = neighbour(&config);
    let node = FakeNode::new("me@127.0.0.1");
    let begin = Instant::now();
    let cluster = start(&node, Topology::new("gossip", config.clone())).await;
    let mut events = cluster.events();
    let received = tokio::task::spawn_blocking({
        let neighbour = neighbour.try_clone().unwrap();
        move || {
            let mut packet = [0; 100];
            let length = neighbour.recv(&mut packet).unwrap();
            packet[..length].to_vec()
        }
    });
    assert_eq!(received.await.unwrap(), gossip::encode(&node.name));
    assert_eq!(begin.elapsed(), Duration::ZERO);
    tokio::time::resume();

    let group = SocketAddrV4::new(config.multicast_addr, config.port);
    neighbour.send_to(b"heartbeat::\x83t\0\0\0\x01d\0\x04noded\0\x05a@b.c", group).unwrap();
    let node_name = "a@b.c".parse().unwrap();
    let topology: Arc<str> = "gossip".into();
    let discovered = ClusterEvent::Discovered { topology: topology.clone(), node: node_name };
    assert_eq!(events.next().await, Some(discovered));
    let connected = ClusterEvent::Connected { topology, node: "a@b.c".parse().unwrap() };
    assert_eq!(events.next().await, Some(connected));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn survives_a_hundred_thousand_junk_datagrams() {
    let config = on_loopback(free_udp_port());
    let neighbour = neighbour(&config);
    let node = FakeNode::new("me@127.0.0.1");
    let _cluster = start(&node, Topology::new("gossip", config.clone())).await;
    let group = SocketAddrV4::new(config.multicast_addr, config.port);
    let flood = neighbour.try_clone().unwrap();
    tokio::task::spawn_blocking(move || {
        for i in 0..100_000_u32 {
            let noise = i.wrapping_mul(2_654_435_761).to_be_bytes();
            let packet = match i % 4 {
                0 => noise.to_vec(),
                1 => [b"heartbeat::".as_slice(), &noise].concat(),
                2 => [b"heartbeat::\x83t\0\0\0\x01w\x04node".as_slice(), &noise].concat(),
                _ => [b"heartbeat::\x83l\xff\xff\xff\xff".as_slice(), &noise.repeat(300)].concat(),
            };
            let _ = flood.send_to(&packet, group);
        }
    })
    .await
    .unwrap();
    until("the real heartbeat", || {
        neighbour.send_to(&gossip::encode(&"real@127.0.0.1".parse().unwrap()), group).unwrap();
        node.dialed().contains("real@127.0.0.1")
    })
    .await;
    assert_eq!(node.dialed().len(), 1);
}

#[tokio::test]
async fn dropping_the_cluster_closes_its_socket() {
    let config = on_loopback(free_udp_port());
    let node = FakeNode::new("me@127.0.0.1");
    let cluster = start(&node, Topology::new("gossip", config.clone())).await;
    drop(cluster);
    // An exclusive bind only succeeds once the gossip socket is closed.
    let mut free = false;
    let deadline = Instant::now() + Duration::from_secs(5);
    while !free && Instant::now() < deadline {
        free = std::net::UdpSocket::bind((Ipv4Addr::UNSPECIFIED, config.port)).is_ok();
        sleep(Duration::from_millis(5)).await;
    }
    assert!(free);
}

async fn registered(port: u16, alive: &str) -> Registration {
    let name = format!("{alive}@127.0.0.1").parse().unwrap();
    register(&Epmd::External(Client::local(port).address()), &Registrant::new(name, 1)).await.unwrap()
}

#[tokio::test]
async fn local_epmd_finds_existing_and_later_nodes() {
    let mut options = ServerOptions::default();
    options.port = 0;
    options.addresses = Some(vec![]);
    let server = Server::bind(options).await.unwrap();
    let port = server.port();
    let _me = registered(port, "me").await;
    let _early = registered(port, "early").await;
    let node = FakeNode::new("me@127.0.0.1");
    let mut local_epmd = LocalEpmd::default();
    local_epmd.port = Some(port);
    local_epmd.polling_interval = Duration::from_millis(20);
    let _cluster = start(&node, Topology::new("local_epmd", local_epmd)).await;
    until("the early node", || node.dialed() == BTreeSet::from(["early@127.0.0.1".to_owned()])).await;
    let _late = registered(port, "late").await;
    until("the late node", || node.dialed().contains("late@127.0.0.1")).await;
    assert!(!node.dialed().contains("me@127.0.0.1"));
}

#[tokio::test]
async fn local_epmd_waits_for_epmd_to_start() {
    let port = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap().local_addr().unwrap().port();
    let node = FakeNode::new("me@127.0.0.1");
    let mut local_epmd = LocalEpmd::default();
    local_epmd.port = Some(port);
    local_epmd.polling_interval = Duration::from_millis(20);
    let _cluster = start(&node, Topology::new("local_epmd", local_epmd)).await;
    let mut options = ServerOptions::default();
    options.port = port;
    options.addresses = Some(vec![]);
    let _server = Server::bind(options).await.unwrap();
    let _later = registered(port, "later").await;
    until("the later node", || node.dialed().contains("later@127.0.0.1")).await;
}

#[tokio::test]
async fn accepts_only_heartbeats_with_the_same_secret() {
    let config = on_loopback(free_udp_port());
    let mut secret = config.clone();
    secret.secret = Some(Secret::new(b"somepassword"));
    let neighbour = neighbour(&config);
    let node = FakeNode::new("me@here");
    let builder = Cluster::builder(&node, Topologies::new()).topology(Topology::new("gossip", secret));
    let mut events = builder.events();
    let _cluster = builder.start().await.unwrap();
    let group = SocketAddrV4::new(config.multicast_addr, config.port);
    let outsider: NodeName = "stranger@there".parse().unwrap();
    for vector in 0..20 {
        neighbour.send_to(&gossip::encode(&outsider), group).unwrap();
        neighbour.send_to(&Secret::new(b"another").encode(&outsider, [vector; 16]), group).unwrap();
    }
    let member: NodeName = "friend@there".parse().unwrap();
    neighbour.send_to(&Secret::new(b"somepassword").encode(&member, [7; 16]), group).unwrap();
    let mut reasons = Vec::new();
    loop {
        match events.next().await.unwrap() {
            ClusterEvent::Foreign { what, .. } => reasons.push(what),
            ClusterEvent::Connected { node, .. } => {
                assert_eq!(node, member);
                break;
            }
            other => assert_matches!(other, ClusterEvent::Discovered { .. }),
        }
    }
    reasons.sort();
    assert_eq!(reasons.len(), 2, "{reasons:?}");
    assert!(
        reasons[0].starts_with("decryption failed") && reasons[1].starts_with("heartbeats without encryption"),
        "{reasons:?}"
    );
    assert_eq!(node.dialed(), BTreeSet::from(["friend@there".to_owned()]));
}

#[tokio::test]
async fn nodes_with_a_secret_and_broadcast_find_each_other() {
    if !test_support::has_loopback_range() {
        return;
    }
    let mut config = on_loopback(free_udp_port());
    config.secret = Some(Secret::new(b"somepassword"));
    config.broadcast_only = true;
    config.multicast_if = None;
    // The broadcast address of loopback's network.
    config.multicast_addr = Ipv4Addr::new(127, 255, 255, 255);
    let a = FakeNode::new("a@h");
    let b = FakeNode::new("b@h");
    let _a = start(&a, Topology::new("gossip", config.clone())).await;
    let _b = start(&b, Topology::new("gossip", config)).await;
    until("either node to dial the other", || a.dialed().contains("b@h") || b.dialed().contains("a@h")).await;
}

#[tokio::test]
async fn non_local_multicast_interface_is_an_error() {
    let mut config = on_loopback(free_udp_port());
    config.multicast_if = Some(Ipv4Addr::new(192, 0, 2, 1));
    let node = FakeNode::new("me@127.0.0.1");
    let topology = Topology::new("lan", config);
    let error = Cluster::builder(&node, Topologies::new()).topology(topology).start().await.unwrap_err();
    let error = ErrorChain(&error).to_string();
    let expected =
        "[libcluster:lan] cannot start the strategy: cannot join the multicast group 239.255.77.1 on 192.0.2.1";
    assert!(error.starts_with(expected), "{error}");
}

#[tokio::test]
async fn erlang_hosts_rereads_its_file() {
    let mut options = ServerOptions::default();
    options.port = 0;
    options.addresses = Some(vec![]);
    let server = Server::bind(options).await.unwrap();
    let port = server.port();
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join(".hosts.erlang");
    let node = FakeNode::new("me@127.0.0.1");
    let mut config = ErlangHosts::default();
    config.timeout = Duration::from_millis(20);
    config.path = Some(path.clone());
    let topologies = Topologies::from_iter([Topology::new("hosts", config)]).with_epmd_port(port);
    let builder = Cluster::builder(&node, topologies);
    let mut events = builder.events();
    let cluster = builder.start().await.unwrap();
    let topology: Arc<str> = "hosts".into();
    let reason = "couldn't find .hosts.erlang file - not joining cluster".into();
    assert_eq!(events.next().await, Some(ClusterEvent::AnswerKept { topology, reason }));
    let _a = registered(port, "a").await;
    std::fs::write(&path, "'127.0.0.1'.\n'nowhere.invalid'.\n").unwrap();
    until("a dial to node a", || node.dialed().contains("a@127.0.0.1")).await;
    assert!(cluster.status().topologies[0].last_error.is_none());
}
