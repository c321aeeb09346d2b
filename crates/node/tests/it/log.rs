//! Tests for what a node logs at the level `INFO` about its peers, its epmd and its stop.

use std::net::Ipv4Addr;

use beamline_node::epmd::{Client, Server, register};
use beamline_node::transport::Memory;
use beamline_node::{Epmd, Listen, Node, NodeName, Route};
use test_support::until;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::common::daemons::{node, on_loopback};
use crate::common::free_port;
use crate::functions::capture_log;

async fn start(network: &Memory, name: &str, listen: Listen) -> Node {
    let resolver = async |_: NodeName| Ok(Route::port(Ipv4Addr::LOCALHOST.into(), 1));
    let builder = Node::builder(name).cookie("secret").epmd(Epmd::None).transport(network.clone());
    builder.listen(listen).resolver(resolver).start().await.unwrap()
}

#[tokio::test]
async fn members_get_two_lines_shells_one_and_other_tools_none() {
    let log = capture_log();
    let network = Memory::new();
    let shop = start(&network, "shop@m", Listen::Ports(1, 1)).await;
    for (name, listen, ups, downs) in [
        ("cart@m", Listen::Ports(2, 2), 1, 1),
        ("client@m", Listen::Off, 1, 1),
        ("rem-top-7@m", Listen::Ports(3, 3), 1, 1),
        ("rem-shell-7@m", Listen::Off, 1, 0),
        ("rem-rpc-7@m", Listen::Off, 0, 0),
    ] {
        let peer = start(&network, name, listen).await;
        peer.ping(shop.name()).await.unwrap();
        assert!(shop.disconnect(peer.name()));
        peer.stop().await;
        assert_eq!(log().matches(&format!("node up node={name}")).count(), ups, "{name}\n{}", log());
        assert_eq!(log().matches(&format!("node down node={name}")).count(), downs, "{name}\n{}", log());
    }
}

#[tokio::test]
async fn stop_is_logged_once() {
    let log = capture_log();
    let network = Memory::new();
    let shop = start(&network, "shop@m", Listen::Ports(1, 1)).await;
    shop.clone().stop().await;
    shop.clone().stop().await;
    drop(shop);
    drop(start(&network, "cart@m", Listen::Ports(2, 2)).await);
    assert_eq!(log().matches("node stopped node=shop@m").count(), 1, "{}", log());
    assert_eq!(log().matches("node stopped").count(), 2, "{}", log());
}

#[tokio::test]
async fn lost_epmd_is_a_warning_only_if_it_stays_away() {
    let log = capture_log();
    let port = free_port();
    let epmd = Server::bind(on_loopback(port)).await.unwrap();
    let registration = register(&Epmd::External(Client::local(port).address()), &node("a", 1)).await.unwrap();
    drop(epmd);
    until("the loss is noticed", || !registration.is_registered()).await;
    assert!(!log().contains("WARN"), "{}", log());
    until("the node warns", || log().contains("lost the connection to epmd")).await;
    let _epmd = Server::bind(on_loopback(port)).await.unwrap();
    until("the node registers again", || log().contains("registered with epmd again")).await;
    assert_eq!(log().matches("WARN").count(), 1, "{}", log());
}

#[tokio::test]
async fn node_that_has_just_registered_does_so_again_without_a_pause() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let epmd = Epmd::External(listener.local_addr().unwrap());
    let accept = async || {
        let (mut stream, _) = listener.accept().await.unwrap();
        let length = stream.read_u16().await.unwrap();
        stream.read_exact(&mut vec![0; length.into()]).await.unwrap();
        stream.write_all(&[118, 0, 0, 0, 0, 7]).await.unwrap();
        stream
    };
    let node = node("a", 1);
    let (_registration, first) = tokio::join!(register(&epmd, &node), accept());
    // A paused clock stands still while a blocking task runs, so no pause can end before that task gives up.
    tokio::time::pause();
    let (_done, finished) = std::sync::mpsc::channel::<()>();
    let limit = tokio::task::spawn_blocking(move || finished.recv_timeout(crate::common::DEADLINE));
    drop(first);
    tokio::select! {
        biased;
        _ = limit => panic!("the node waits for a timer"),
        _ = accept() => {}
    }
}

#[tokio::test]
async fn epmd_that_drops_each_registration_is_a_warning() {
    let log = capture_log();
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let epmd = Epmd::External(listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let length = stream.read_u16().await.unwrap();
            stream.read_exact(&mut vec![0; length.into()]).await.unwrap();
            // `ALIVE2_X_RESP` with success and the creation 7.
            stream.write_all(&[118, 0, 0, 0, 0, 7]).await.unwrap();
        }
    });
    let _registration = register(&epmd, &node("a", 1)).await.unwrap();
    until("the node warns", || log().contains("which keeps closing it")).await;
    assert_eq!(log().matches("WARN").count(), 1, "{}", log());
}
