//! Tests the `dns_cluster` strategy against a mock name server and mock epmds on loopback addresses.

use std::{
    net::IpAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use beamline_cluster::{Cluster, DnsCluster, PeerState, Topologies, Topology, strategy::dns_cluster::NodeSelection};
use beamline_node::Node;
use test_support::{until, until_ok};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    time::timeout,
};

use crate::{
    name_server::{A, AAAA, NXDOMAIN, NameServer, REFUSED, Reply, SRV},
    nodes::{epmd, node},
    strategies::FakeNode,
};

/// Mock epmds on several addresses, all using the same port.
struct MockEpmds {
    port: u16,
    names: Vec<Arc<Mutex<Option<String>>>>,
}

impl MockEpmds {
    async fn start(hosts: &[&str]) -> Self {
        for _ in 0..100 {
            let first = TcpListener::bind((hosts[0], 0)).await.unwrap();
            let port = first.local_addr().unwrap().port();
            let mut listeners = vec![first];
            for host in &hosts[1..] {
                listeners.extend(TcpListener::bind((*host, port)).await);
            }
            if listeners.len() == hosts.len() {
                return Self { port, names: listeners.into_iter().map(serve).collect() };
            }
        }
        panic!("cannot find a port that is free on all of {hosts:?}");
    }

    /// Sets the names that a host's epmd lists. With `None`, it closes the connection without replying.
    fn set(&self, host: usize, names: Option<&[&str]>) {
        let line = |name: &&str| format!("name {name} at port 9\n");
        *self.names[host].lock().unwrap() = names.map(|names| names.iter().map(line).collect());
    }
}

fn serve(listener: TcpListener) -> Arc<Mutex<Option<String>>> {
    let names: Arc<Mutex<Option<String>>> = Arc::default();
    let listed = names.clone();
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            // The request is always the same, so it is not parsed.
            let _ = stream.read(&mut [0; 64]).await;
            let answer = listed.lock().unwrap().as_ref().map(|names| [&[0; 4], names.as_bytes()].concat());
            if let Some(answer) = answer {
                let _ = stream.write_all(&answer).await;
            }
        }
    });
    names
}

fn config(query: &str, server: &NameServer, port: u16) -> DnsCluster {
    let mut config = DnsCluster::new(query);
    config.options = NameServer::options(&[server]);
    config.interval = Duration::from_millis(20);
    config.epmd_port = Some(port);
    config
}

async fn start(node: &FakeNode, config: DnsCluster) -> Cluster {
    Cluster::builder(node, Topologies::new()).topology(Topology::new("dns", config)).start().await.unwrap()
}

async fn wait_for(cluster: &Cluster, what: &str, condition: impl Fn(&[String], &str) -> bool) {
    until_ok(what, async || {
        let status = cluster.status().topologies.swap_remove(0);
        let nodes = status.last_answer.as_ref().map(|(nodes, _)| nodes.as_slice()).unwrap_or_default();
        let nodes: Vec<_> = nodes.iter().map(ToString::to_string).collect();
        let error = status.last_error.as_ref().map(|(reason, _)| reason.to_string()).unwrap_or_default();
        if condition(&nodes, &error) { Ok(()) } else { Err(status) }
    })
    .await;
}

async fn wait_for_nodes(cluster: &Cluster, expected: &[&str]) {
    wait_for(cluster, &format!("{expected:?}"), |nodes, _| nodes == expected).await;
}

#[tokio::test]
async fn finds_nodes_with_any_name_through_all_record_types() {
    if !test_support::has_loopback_range() {
        return;
    }
    let epmds = MockEpmds::start(&["127.0.10.1", "127.0.10.2", "::1"]).await;
    epmds.set(0, Some(&["shop-01", "rpc-1f3a-shop-01"]));
    epmds.set(1, Some(&["billing", "worker"]));
    epmds.set(2, Some(&["shop-01"]));
    let server = NameServer::start(|question| match (&*question.name, question.record_type) {
        ("app.internal.", A | AAAA) => Reply::addresses(&["127.0.10.1", "::1"]),
        ("app.internal.", SRV) => Reply::Targets(vec!["two.internal".to_owned()]),
        ("two.internal.", A) => Reply::addresses(&["127.0.10.2"]),
        _ => Reply::Error(NXDOMAIN),
    });
    let node = FakeNode::new("prices@127.0.10.9");
    let cluster = start(&node, config("app.internal", &server.await, epmds.port)).await;
    let both = ["billing@127.0.10.2", "shop-01@127.0.10.1", "shop-01@::1", "worker@127.0.10.2"];
    wait_for_nodes(&cluster, &both).await;

    // A deployment changes the node names.
    epmds.set(0, Some(&["shop-02"]));
    epmds.set(2, Some(&[]));
    wait_for_nodes(&cluster, &["billing@127.0.10.2", "shop-02@127.0.10.1", "worker@127.0.10.2"]).await;
    until("the new node is dialed", || node.dialed().contains("shop-02@127.0.10.1")).await;
    assert!(both.iter().all(|name| node.dialed().contains(*name)), "{:?}", node.dialed());
}

#[tokio::test]
async fn keeps_nodes_when_an_epmd_or_query_fails() {
    if !test_support::has_loopback_range() {
        return;
    }
    let epmds = MockEpmds::start(&["127.0.11.1", "127.0.11.2"]).await;
    epmds.set(0, Some(&["a"]));
    epmds.set(1, Some(&["b"]));
    let is_failing = Arc::new(Mutex::new(false));
    let state = is_failing.clone();
    let server = NameServer::start(move |question| match (&*question.name, *state.lock().unwrap()) {
        ("one.internal.", _) => Reply::addresses(&["127.0.11.1"]),
        (_, false) => Reply::addresses(&["127.0.11.2"]),
        (_, true) => Reply::Error(REFUSED),
    });
    let mut config = config("one.internal", &server.await, epmds.port);
    config.queries.push("two.internal".to_owned());
    let cluster = start(&FakeNode::new("c@127.0.11.3"), config).await;
    wait_for_nodes(&cluster, &["a@127.0.11.1", "b@127.0.11.2"]).await;
    *is_failing.lock().unwrap() = true;
    epmds.set(1, None);
    epmds.set(0, Some(&["a", "a2"]));
    wait_for_nodes(&cluster, &["a2@127.0.11.1", "a@127.0.11.1", "b@127.0.11.2"]).await;
    // The poll only fails when no epmd responds.
    epmds.set(0, None);
    let text = format!("cannot reach epmd on port {} of 127.0.11.1, 127.0.11.2;", epmds.port);
    wait_for(&cluster, &text, |nodes, error| nodes.len() == 3 && error.starts_with(&text)).await;
}

#[tokio::test]
async fn only_the_selected_nodes_are_found() {
    if !test_support::has_loopback_range() {
        return;
    }
    let epmds = MockEpmds::start(&["127.0.12.1"]).await;
    epmds.set(0, Some(&["shop-web", "shop-job", "billing-web"]));
    let server = NameServer::start(|_| Reply::addresses(&["127.0.12.1"])).await;
    for (selection, expected) in [
        (NodeSelection::Prefix("shop-".to_owned()), &["shop-job@127.0.12.1", "shop-web@127.0.12.1"][..]),
        (NodeSelection::Pattern("*-web".to_owned()), &["billing-web@127.0.12.1", "shop-web@127.0.12.1"]),
    ] {
        let mut config = config("app.internal", &server, epmds.port);
        config.nodes = selection;
        wait_for_nodes(&start(&FakeNode::new("a@127.0.12.2"), config).await, expected).await;
    }
}

#[tokio::test]
async fn basename_needs_no_epmd() {
    let addresses = ["127.0.13.1", "fdaa:0:1::2", "::10.0.0.1"].map(|address| address.parse::<IpAddr>().unwrap());
    let server = NameServer::start(move |_| Reply::Addresses(addresses.to_vec())).await;
    let mut config = config("app.internal", &server, 1);
    config.nodes = NodeSelection::Basename("shop".to_owned());
    let cluster = start(&FakeNode::new("a@127.0.13.2"), config).await;
    // Addresses use Erlang's formatting.
    wait_for_nodes(&cluster, &["shop@127.0.13.1", "shop@::10.0.0.1", "shop@fdaa:0:1::2"]).await;
}

#[tokio::test]
async fn pair_joins_one_name_at_the_addresses_of_its_query() {
    if !test_support::has_loopback_range() {
        return;
    }
    let epmds = MockEpmds::start(&["127.0.14.1", "127.0.14.2"]).await;
    epmds.set(0, Some(&["shop-01"]));
    epmds.set(1, Some(&["billing", "other"]));
    let server = NameServer::start(|question| match &*question.name {
        "shop.internal." => Reply::addresses(&["127.0.14.1"]),
        _ => Reply::addresses(&["127.0.14.2"]),
    });
    let server = server.await;
    for (query, expected) in [
        (r#"["shop.internal", ["billing", "b.internal"]]"#, &["billing@127.0.14.2", "shop-01@127.0.14.1"][..]),
        (r#"[["no_epmd", "b.internal"]]"#, &["no_epmd@127.0.14.2"]),
    ] {
        let text = format!(
            "[topologies.dns]\nstrategy = 'dns_cluster'\n\
             config = {{ query = {query}, log = 'info', epmd_port = {}, nameserver = '{}' }}",
            epmds.port,
            NameServer::options(&[&server]).nameservers[0],
        );
        let topologies = Topologies::from_toml(&text, "b.toml").unwrap();
        let cluster = Cluster::builder(&FakeNode::new("a@127.0.14.3"), topologies).start().await.unwrap();
        wait_for_nodes(&cluster, expected).await;
    }
}

/// Starts discovery of the nodes at 127.0.0.1, and waits until `peer` is the topology's only peer and is connected.
async fn discover_only(node: &Node, epmd_port: u16, server: &NameServer, peer: &Node) -> Cluster {
    let topology = Topology::new("dns", config("app.internal", server, epmd_port));
    let cluster = Cluster::builder(node, Topologies::new()).topology(topology).start().await.unwrap();
    until_ok("the only peer is connected", async || match &cluster.status().topologies[0].peers[..] {
        [only] if only.node == *peer.name() && only.state == PeerState::Connected => Ok(()),
        peers => Err(peers.to_vec()),
    })
    .await;
    cluster
}

#[tokio::test]
async fn follows_a_node_that_is_named_by_host() {
    let epmd = epmd().await;
    let server = NameServer::start(|_| Reply::addresses(&["127.0.0.1"])).await;
    let shop = node("shop@shop.invalid", &epmd).await;
    let prices = node("prices@127.0.0.1", &epmd).await;
    let _cluster = discover_only(&prices, epmd.port(), &server, &shop).await;
    assert_eq!(shop.list(), [prices.name().clone()]);
}

#[tokio::test]
async fn keeps_the_connection_of_a_node_that_is_named_by_host() {
    let epmd = epmd().await;
    let server = NameServer::start(|_| Reply::addresses(&["127.0.0.1"])).await;
    let shop = node("shop@shop.invalid", &epmd).await;
    let prices = node("prices@127.0.0.1", &epmd).await;
    shop.ping(prices.name()).await.unwrap();
    let mut events = shop.events();
    let (_cluster, event) = tokio::join!(
        discover_only(&prices, epmd.port(), &server, &shop),
        timeout(Duration::from_millis(500), events.next())
    );
    assert!(event.is_err(), "{event:?}");
}
