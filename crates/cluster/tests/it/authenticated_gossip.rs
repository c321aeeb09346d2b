//! Tests authenticated gossip on loopback, and what each kind of gossip says about heartbeats that it rejects.

use std::collections::BTreeSet;
use std::net::UdpSocket;
use std::time::{Duration, SystemTime};

use beamline_cluster::{AuthenticatedGossip, Cluster, Connector, Gossip, Secret, Topologies, Topology};
use beamline_node::ErrorChain;
use beamline_proto::gossip::{self, authenticated::Heartbeat};
use test_support::until;

use crate::nodes::{epmd, node};
use crate::strategies::{FakeNode, free_udp_port, neighbour, on_loopback};

/// A multicast group on loopback, and a socket that sends to it.
struct Lan {
    settings: Gossip,
    socket: UdpSocket,
}

impl Lan {
    fn new() -> Lan {
        let settings = on_loopback(free_udp_port());
        Lan { socket: neighbour(&settings), settings }
    }

    fn gossip(&self, secret: Option<&str>) -> Topology {
        let mut config = self.settings.clone();
        config.secret = secret.map(|secret| Secret::new(secret.as_bytes()));
        Topology::new("plain", config)
    }

    fn authenticated(&self, secret: Option<&str>) -> Topology {
        let mut config = AuthenticatedGossip::default();
        config.port = self.settings.port;
        config.multicast_addr = self.settings.multicast_addr;
        config.multicast_if = self.settings.multicast_if;
        config.secret = secret.map(|secret| Secret::new(secret.as_bytes()));
        Topology::new(format!("authenticated {secret:?}"), config)
    }

    fn send(&self, packet: &[u8]) {
        self.socket.send_to(packet, (self.settings.multicast_addr, self.settings.port)).unwrap();
    }

    /// Sends each packet three times and then `last`, which must be a heartbeat of `last@h` that the topology accepts.
    /// Returns what the topology has reported.
    async fn reports(&self, topology: Topology, packets: &[Vec<u8>], last: &[u8]) -> Vec<String> {
        let node = FakeNode::new("me@h");
        let cluster = start(&node, [topology]).await;
        for packet in packets.iter().cycle().take(3 * packets.len()) {
            self.send(packet);
        }
        self.send(last);
        until("the last heartbeat", || node.dialed().contains("last@h")).await;
        assert_eq!(node.dialed().len(), 1, "{:?}", node.dialed());
        rejected(&cluster)
    }
}

async fn start(node: &impl Connector, topologies: impl IntoIterator<Item = Topology>) -> Cluster {
    Cluster::builder(node, Topologies::from_iter(topologies)).start().await.unwrap()
}

fn rejected(cluster: &Cluster) -> Vec<String> {
    let all = cluster.status().topologies.into_iter().flat_map(|topology| topology.rejected);
    all.map(|(reason, _)| reason.to_string()).collect()
}

/// Returns a heartbeat from a node whose clock is `seconds` ahead.
fn sealed(secret: &str, name: &str, seconds: i64) -> Vec<u8> {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    let heartbeat = Heartbeat { node: name.parse().unwrap(), time: now.saturating_add_signed(seconds * 1000) };
    Secret::new(secret.as_bytes()).authenticated_key().seal(&heartbeat, [7; 12])
}

fn encrypted(secret: &str, name: &str) -> Vec<u8> {
    Secret::new(secret.as_bytes()).encode(&name.parse().unwrap(), [7; 16])
}

fn plain(name: &str) -> Vec<u8> {
    gossip::encode(&name.parse().unwrap())
}

#[track_caller]
fn assert_one_report(reports: &[String], expected: &str) {
    assert_eq!(reports.len(), 1, "{reports:?}");
    assert!(reports[0].contains(expected), "{reports:?}");
}

#[tokio::test]
async fn says_once_why_it_rejects_heartbeats() {
    for (packets, expected) in [
        (vec![plain("a@h")], "looks like Cluster.Strategy.Gossip"),
        (vec![encrypted("s", "a@h")], "looks like Cluster.Strategy.Gossip"),
        (vec![sealed("other", "a@h", 0)], "has a different `secret`, or none"),
        (vec![sealed("s", "a@h", 3600), sealed("s", "b@h", 3600)], "ms ahead of this machine's clock"),
        (vec![sealed("s", "a@h", -3600)], "ms behind this machine's clock"),
    ] {
        let lan = Lan::new();
        let reports = lan.reports(lan.authenticated(Some("s")), &packets, &sealed("s", "last@h", 0)).await;
        assert_one_report(&reports, expected);
    }
}

#[tokio::test]
async fn junk_and_copies_of_its_own_heartbeats_are_no_mismatch() {
    let lan = Lan::new();
    let packets = [b"LCAG".to_vec(), vec![1; 50], sealed("s", "me@h", -3600), sealed("s", "nonode@nohost", 0)];
    assert_eq!(lan.reports(lan.authenticated(Some("s")), &packets, &sealed("s", "last@h", 0)).await, [""; 0]);
}

#[tokio::test]
async fn gossip_names_the_other_kind_and_not_the_secret() {
    // This packet has 48 bytes, like an encrypted heartbeat.
    let packets = [sealed("s", "shop@h1", 0)];
    assert_eq!(packets[0].len(), 48);
    for (secret, last) in [(None, plain("last@h")), (Some("s"), encrypted("s", "last@h"))] {
        let lan = Lan::new();
        let reports = lan.reports(lan.gossip(secret), &packets, &last).await;
        assert_one_report(&reports, "use the strategy `authenticated_gossip`");
    }
}

#[tokio::test]
async fn source_address_is_not_trusted() {
    let lan = Lan::new();
    let node = FakeNode::new("me@h");
    let _cluster = start(&node, [lan.authenticated(Some("s"))]).await;
    lan.send(&sealed("s", "a@h", 0));
    until("the dial", || node.dialed().contains("a@h")).await;
    assert_eq!(*node.hints.lock().unwrap(), []);
}

#[tokio::test]
async fn topologies_of_one_node_share_a_port_without_complaints() {
    let lan = Lan::new();
    let node = FakeNode::new("me@h");
    let topologies = [lan.gossip(Some("s")), lan.authenticated(Some("old")), lan.authenticated(Some("new"))];
    let cluster = start(&node, topologies).await;
    // Each topology has read the others' heartbeats by the time that it accepts its own of the second round.
    for round in 1..=2 {
        lan.send(&encrypted("s", &format!("a{round}@h")));
        lan.send(&sealed("old", &format!("b{round}@h"), 0));
        lan.send(&sealed("new", &format!("c{round}@h"), 0));
    }
    until("all dials", || node.dialed().len() == 6).await;
    assert_eq!(rejected(&cluster), [""; 0]);
}

#[tokio::test]
async fn key_follows_the_cookie() {
    let lan = Lan::new();
    let epmd = epmd().await;
    let a = node("a@127.0.0.1", &epmd).await;
    let b = node("b@127.0.0.1", &epmd).await;
    b.set_cookie(b.name(), "another");
    let cluster = start(&a, [lan.authenticated(None)]).await;
    let _other = start(&b, [lan.authenticated(None)]).await;
    until("the report", || !rejected(&cluster).is_empty()).await;
    assert_one_report(&rejected(&cluster), "has a different cookie");
    b.set_cookie(b.name(), "c");
    assert!(cluster.joined(Duration::from_secs(60)).await);
}

#[tokio::test]
async fn does_not_start_without_a_key() {
    let lan = Lan::new();
    for (secret, expected) in [(None, "there is no cookie"), (Some(""), "the secret is empty")] {
        let topologies = Topologies::from_iter([lan.authenticated(secret)]);
        let error = Cluster::builder(&FakeNode::new("me@h"), topologies).start().await.unwrap_err();
        let error = ErrorChain(&error).to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn gossip_accepts_only_max_new_node_names() {
    let lan = Lan::new();
    let mut config = lan.settings.clone();
    config.max_new_node_names = Some(2);
    let node = FakeNode::new("me@h");
    let cluster = start(&node, [Topology::new("lan", config)]).await;
    for name in ["a@h", "a@h", "me@h", "b@h", "c@h", "d@h", "a@h"] {
        lan.send(&plain(name));
    }
    // Each accepted heartbeat leaves a hint.
    until("the last heartbeat", || node.hints.lock().unwrap().len() == 4 && node.dialed().len() >= 2).await;
    assert_eq!(node.dialed(), BTreeSet::from(["a@h".to_owned(), "b@h".to_owned()]));
    assert_one_report(&rejected(&cluster), "`max_new_node_names` is used up, so c@h");
}
