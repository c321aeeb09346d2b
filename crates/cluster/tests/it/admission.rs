//! Tests with real nodes for what `/readyz` and `/readyz?joined` ask.

use std::time::Duration;

use beamline_cluster::{
    Cluster, Reports, Running, StartFailure, Strategy, Topologies, Topology,
    internal::{is_admitted, is_shut_out},
};
use beamline_node::{
    Listen, Node, NodeName, Visibility,
    epmd::{Client, Epmd, Server},
};
use test_support::until;
use tokio::{sync::watch, time::sleep};

use crate::nodes::epmd;

/// A strategy that reports each list of the test, or announces its nodes. It is silent before the first one.
#[derive(Clone, Debug, Default)]
struct Script {
    nodes: watch::Sender<Option<Vec<NodeName>>>,
    announces: bool,
}

impl Script {
    fn list(&self, names: &[&str]) {
        self.nodes.send_replace(Some(names.iter().map(|name| name.parse().unwrap()).collect()));
    }

    async fn run_on(&self, node: &Node) -> Cluster {
        let topology = Topology::new("script", self.clone()).prune(false);
        Cluster::builder(node, Topologies::from_iter([topology])).start().await.unwrap()
    }
}

impl Strategy for Script {
    fn name(&self) -> &str {
        "Script"
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        let mut lists = self.nodes.subscribe();
        let announces = self.announces;
        lists.mark_changed();
        Ok(Box::pin(async move {
            while lists.changed().await.is_ok() {
                let Some(nodes) = lists.borrow_and_update().clone() else { continue };
                if !announces {
                    reports.answer(nodes).await;
                    continue;
                }
                for node in nodes {
                    reports.announce(node);
                }
            }
        }))
    }
}

async fn start(name: &str, cookie: &str, epmd: &Server, visibility: Visibility) -> Node {
    let epmd = Epmd::External(Client::local(epmd.port()).address());
    Node::builder(name).cookie(cookie).epmd(epmd).visibility(visibility).start().await.unwrap()
}

async fn visible(name: &str, cookie: &str, epmd: &Server) -> Node {
    start(name, cookie, epmd, Visibility::Visible).await
}

async fn wait_for_rejection(cluster: &Cluster, peer: &Node) {
    let is_rejected = || {
        let status = cluster.status();
        let found = status.topologies[0].peers.iter().find(|found| found.node == *peer.name());
        found.and_then(|found| found.last_failure.as_ref()).is_some_and(|failure| failure.contains("BL501"))
    };
    until("the peer rejects the cookie", is_rejected).await;
}

#[tokio::test(start_paused = true)]
async fn silent_directory_holds_a_node_back_for_15_seconds() {
    let node = Node::builder("web@127.0.0.1").cookie("c").epmd(Epmd::None).listen(Listen::Off).start().await.unwrap();
    assert!(is_admitted(&node), "a node without discovery is the first");
    let _cluster = Script::default().run_on(&node).await;
    let started = tokio::time::Instant::now();
    assert!(!is_shut_out(&node).await);
    assert!(started.elapsed() < Duration::from_secs(1), "a plain probe would time out");
    tokio::time::sleep_until(started + Duration::from_millis(14_900)).await;
    assert!(!is_admitted(&node));
    sleep(Duration::from_millis(200)).await;
    assert!(is_admitted(&node));
}

#[tokio::test]
async fn wrong_cookie_is_never_admitted_while_a_listed_peer_runs() {
    let epmd = epmd().await;
    let old = visible("old@127.0.0.1", "right", &epmd).await;
    let new = visible("new@127.0.0.1", "wrong", &epmd).await;
    let script = Script::default();
    script.list(&["old@127.0.0.1", "down@127.0.0.1"]);
    let cluster = script.run_on(&new).await;
    let never_admitted = async {
        while !is_admitted(&new) {
            sleep(Duration::from_millis(1)).await;
        }
    };
    let changes = async {
        wait_for_rejection(&cluster, &old).await;
        sleep(Duration::from_millis(100)).await;
        let successor = visible("successor@127.0.0.1", "right", &epmd).await;
        script.list(&["successor@127.0.0.1"]);
        wait_for_rejection(&cluster, &successor).await;
        successor
    };
    let successor = tokio::select! {
        () = never_admitted => panic!("the node was admitted"),
        successor = changes => successor,
    };
    successor.stop().await;
    until("the node is the first", || is_admitted(&new)).await;
}

#[tokio::test]
async fn node_that_has_joined_stays_admitted_when_its_peers_leave_and_others_reject_it() {
    for visibility in [Visibility::Visible, Visibility::RustOnly, Visibility::Hidden] {
        let epmd = epmd().await;
        let friend = visible("friend@127.0.0.1", "right", &epmd).await;
        let node = start("web@127.0.0.1", "right", &epmd, visibility).await;
        let script = Script::default();
        script.list(&["friend@127.0.0.1"]);
        let cluster = script.run_on(&node).await;
        until("the node joins", || is_admitted(&node)).await;
        friend.stop().await;
        let stranger = visible("stranger@127.0.0.1", "wrong", &epmd).await;
        script.list(&["stranger@127.0.0.1"]);
        wait_for_rejection(&cluster, &stranger).await;
        assert!(is_admitted(&node), "{visibility}");
    }
}

#[tokio::test]
async fn rust_only_node_without_connect_all_joins_a_visible_peer() {
    let server = epmd().await;
    let _friend = visible("friend@127.0.0.1", "right", &server).await;
    let epmd = Epmd::External(Client::local(server.port()).address());
    let builder = Node::builder("web@127.0.0.1").cookie("right").epmd(epmd).visibility(Visibility::RustOnly);
    let node = builder.connect_all(false).start().await.unwrap();
    let script = Script::default();
    script.list(&["friend@127.0.0.1"]);
    let cluster = script.run_on(&node).await;
    assert!(cluster.joined(Duration::from_secs(30)).await);
}

#[tokio::test]
async fn lone_replica_outlasts_a_newer_one_with_another_cookie() {
    let new_epmd = epmd().await;
    // Each replica has an epmd of its own, so that they can share the name before the `@`.
    let new = visible("web@localhost.", "wrong", &new_epmd).await;
    let shop = visible("shop@127.0.0.1", "wrong", &new_epmd).await;
    let third_epmd = epmd().await;
    let third = visible("web@127.0.0.1", "wrong", &third_epmd).await;
    let ports = [&new, &shop, &third].map(|node| (node.name().clone(), node.port().unwrap()));
    let resolver = move |name: NodeName| {
        let (_, port) = ports.iter().find(|(peer, _)| *peer == name).unwrap();
        std::future::ready(Ok(beamline_node::Route::port([127, 0, 0, 1].into(), *port)))
    };
    let old = Node::builder("web@old.test").cookie("right").epmd(Epmd::None).listen(Listen::Off).resolver(resolver);
    let old = old.start().await.unwrap();
    let script = Script::default();
    script.list(&[]);
    let cluster = script.run_on(&old).await;
    until("the first node is admitted", || is_admitted(&old)).await;
    script.list(&["web@localhost."]);
    wait_for_rejection(&cluster, &new).await;
    assert!(is_admitted(&old));
    assert!(!is_shut_out(&old).await);
    script.list(&["web@localhost.", "web@127.0.0.1"]);
    wait_for_rejection(&cluster, &third).await;
    assert!(!is_admitted(&old));
    script.list(&["shop@127.0.0.1"]);
    wait_for_rejection(&cluster, &shop).await;
    assert!(!is_admitted(&old));
}

#[tokio::test]
async fn announced_stranger_does_not_count() {
    let epmd = epmd().await;
    let stranger = visible("stranger@127.0.0.1", "wrong", &epmd).await;
    let node = visible("web@127.0.0.1", "right", &epmd).await;
    let script = Script { announces: true, ..Script::default() };
    script.list(&["stranger@127.0.0.1"]);
    let cluster = script.run_on(&node).await;
    wait_for_rejection(&cluster, &stranger).await;
    until("the node is admitted", || is_admitted(&node)).await;
}

#[tokio::test]
async fn replica_that_was_rejected_never_counts_as_the_older_one() {
    let other_epmd = epmd().await;
    let other = visible("web@localhost.", "right", &other_epmd).await;
    let route = beamline_node::Route::port([127, 0, 0, 1].into(), other.port().unwrap());
    let resolver = move |_: NodeName| std::future::ready(Ok(route.clone()));
    let node = Node::builder("web@127.0.0.1").cookie("wrong").epmd(Epmd::None).listen(Listen::Off).resolver(resolver);
    let node = node.start().await.unwrap();
    let script = Script::default();
    script.list(&["web@localhost."]);
    let cluster = script.run_on(&node).await;
    for _ in 0..2 {
        script.list(&["web@localhost."]);
        wait_for_rejection(&cluster, &other).await;
        sleep(Duration::from_millis(100)).await;
        assert!(!is_admitted(&node));
        script.list(&[]);
        until("the node is alone", || is_admitted(&node)).await;
    }
}

/// Starts `web@127.0.0.1`, which finds `peer` under any name.
async fn replica_next_to(peer: &Node, cookie: &str) -> Node {
    let route = beamline_node::Route::port([127, 0, 0, 1].into(), peer.port().unwrap());
    let resolver = move |_: NodeName| std::future::ready(Ok(route.clone()));
    let node = Node::builder("web@127.0.0.1").cookie(cookie).epmd(Epmd::None).listen(Listen::Off).resolver(resolver);
    node.start().await.unwrap()
}

#[tokio::test]
async fn only_a_peer_with_the_same_base_name_shuts_a_node_out() {
    for (name, expected) in [("web@localhost.", true), ("shop@localhost.", false)] {
        let epmd = epmd().await;
        let peer = visible(name, "right", &epmd).await;
        let node = replica_next_to(&peer, "wrong").await;
        let script = Script::default();
        script.list(&[name]);
        let cluster = script.run_on(&node).await;
        wait_for_rejection(&cluster, &peer).await;
        assert_eq!(is_shut_out(&node).await, expected, "{name}");
        script.list(&[]);
        until("the node is alone", || is_admitted(&node)).await;
        assert!(!is_shut_out(&node).await, "{name}");
    }
}

#[tokio::test]
async fn lone_replica_that_only_had_plain_probes_outlasts_a_newer_one() {
    let epmd = epmd().await;
    let new = visible("web@localhost.", "wrong", &epmd).await;
    let old = replica_next_to(&new, "right").await;
    let script = Script::default();
    script.list(&[]);
    let cluster = script.run_on(&old).await;
    for _ in 0..3 {
        assert!(!is_shut_out(&old).await);
    }
    script.list(&["web@localhost."]);
    wait_for_rejection(&cluster, &new).await;
    assert!(!is_shut_out(&old).await);
}
