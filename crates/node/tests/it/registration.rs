//! Checks that a node stays registered whether epmd is already running, is missing, or stops.

use std::assert_matches;
use std::{net::Ipv4Addr, time::Duration};

use crate::common::daemons::{embedded_epmd, has_erlang, names, node, on_loopback, real_epmd};
use crate::common::free_port;
use beamline_node::epmd::{
    Auto, Client, Daemon, Directory, Epmd, EpmdError, Registrant, Registration, Server, register,
};
use beamline_node::{ErrorChain, Node};
use beamline_proto::epmd::Name;
use test_support::until_async;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

#[tokio::test]
async fn registers_again_after_otp_epmd_restarts() {
    if !has_erlang() {
        return;
    }
    let port = free_port();
    let epmd = real_epmd(port, &[]).await;
    let registration = register(&Epmd::External(Client::local(port).address()), &node("a", 1)).await.unwrap();
    let creation = registration.creation();
    drop(epmd);
    until_async("the loss is noticed", async || !registration.is_registered()).await;
    let _epmd = real_epmd(port, &[]).await;
    until_async("the node registers again", async || registration.is_registered()).await;
    assert_eq!(names(port).await, ["a"]);
    assert_eq!(registration.creation(), creation);
}

#[tokio::test]
async fn auto_starts_the_system_epmd() {
    if !has_erlang() {
        return;
    }
    let port = free_port();
    let mut auto = Auto::on_port(port);
    auto.daemon = Daemon::OnPath;
    let registration = register(&Epmd::Auto(auto), &node("a", 1)).await.unwrap();
    assert!(!registration.is_serving());
    assert_eq!(names(port).await, ["a"]);
    registration.unregister().await;
    until_async("no nodes are registered", async || names(port).await.is_empty()).await;
    Client::local(port).kill().await.unwrap();
}

#[tokio::test]
async fn auto_serves_epmd_if_the_program_is_missing() {
    let port = free_port();
    let mut auto = Auto::on_port(port);
    auto.daemon = Daemon::Program("/nonexistent/epmd".into());
    let registration = register(&Epmd::Auto(auto), &node("a", 1)).await.unwrap();
    assert!(registration.is_serving() && registration.is_registered());
    assert_eq!(names(port).await, ["a"]);
    registration.unregister().await;
    until_async("epmd has stopped", async || names(port).await.is_empty()).await;
}

#[tokio::test]
async fn another_node_takes_over_serving_epmd() {
    let port = free_port();
    let epmd = embedded_epmd(port);
    let mut nodes: Vec<Registration> = Vec::new();
    for (i, alive) in ["a", "b", "c", "d", "e"].into_iter().enumerate() {
        nodes.push(register(&epmd, &node(alive, i as u16 + 1)).await.unwrap());
    }
    assert!(nodes[0].is_serving());
    for left in (2..5).rev() {
        let serving = nodes.iter().position(Registration::is_serving).unwrap();
        drop(nodes.remove(serving));
        until_async("all are registered with a new daemon", async || {
            nodes.iter().all(Registration::is_registered)
                && nodes.iter().filter(|node| node.is_serving()).count() == 1
                && names(port).await.len() == left
        })
        .await;
    }
}

#[tokio::test]
async fn concurrent_starts_elect_one_epmd_server() {
    let port = free_port();
    let starts: Vec<_> = (1..=20)
        .map(|i| {
            let epmd = embedded_epmd(port);
            tokio::spawn(async move { register(&epmd, &node(&format!("n{i}"), i)).await })
        })
        .collect();
    let mut nodes = Vec::new();
    for start in starts {
        nodes.push(start.await.unwrap().unwrap());
    }
    assert_eq!(nodes.iter().filter(|node| node.is_serving()).count(), 1);
    assert_eq!(names(port).await.len(), 20);
}

/// Otherwise its start would fail, and end the epmd with which the winner has registered.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn node_that_serves_epmd_wins_a_contested_name() {
    for _ in 0..40 {
        let port = free_port();
        let mut starts = tokio::task::JoinSet::new();
        for node_port in 1..=8 {
            starts.spawn(async move { register(&embedded_epmd(port), &node("same", node_port)).await });
        }
        let results = starts.join_all().await;
        let winners = Vec::from_iter(results.iter().flatten().map(Registration::is_serving));
        assert_eq!(winners, [true]);
    }
}

#[tokio::test]
async fn optional_registration_succeeds_without_epmd() {
    let port = free_port();
    let registration = register(&Epmd::IfRunning { port }, &node("a", 1)).await.unwrap();
    assert_eq!((registration.is_registered(), registration.creation()), (false, None));
    let _server = Server::bind(on_loopback(port)).await.unwrap();
    let registration = register(&Epmd::IfRunning { port }, &node("a", 1)).await.unwrap();
    assert!(registration.is_registered());
    assert!(!register(&Epmd::None, &node("b", 1)).await.unwrap().is_registered());
}

#[tokio::test]
async fn reports_another_program_on_the_epmd_port() {
    let other_program = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = other_program.local_addr().unwrap().port();
    let registrant = Registrant { deadline: Duration::from_millis(200), ..node("a", 1) };
    for reply in ["HTTP/1.1 400 Bad Request\r\n\r\n", "", "silence"] {
        let serve = async {
            loop {
                let (mut stream, _) = other_program.accept().await.unwrap();
                let _ = match reply {
                    "silence" => stream.read_to_end(&mut Vec::new()).await.map(drop),
                    reply => stream.write_all(reply.as_bytes()).await,
                };
            }
        };
        let epmd = embedded_epmd(port);
        let registered = tokio::select! {
            registered = register(&epmd, &registrant) => registered,
            () = serve => unreachable!("the server loops forever"),
        };
        let error = registered.unwrap_err();
        match reply {
            "" => assert!(matches!(error, EpmdError::Closed { .. }), "{error}"),
            "silence" => assert!(matches!(error, EpmdError::TimedOut { .. }), "{error}"),
            _ => {
                assert_matches!(error, EpmdError::NotEpmd { .. }, "{error}");
                let text = ErrorChain(&error).to_string();
                assert!(text.contains(&format!("port {port} on 127.0.0.1 is used by")), "{text}");
                assert!(text.contains("ERL_EPMD_PORT"), "{text}");
            }
        }
    }
}

#[tokio::test]
async fn start_waits_for_an_epmd_that_answers_late() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let epmd = Epmd::External(listener.local_addr().unwrap());
    let registrant = Registrant { deadline: Duration::from_millis(500), ..node("a", 1) };
    let answer_late = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        tokio::time::sleep(registrant.deadline * 2).await;
        stream.write_all(&[118, 0, 0, 0, 0, 7]).await.unwrap();
        stream
    };
    let (registered, _stream) = tokio::join!(register(&epmd, &registrant), answer_late);
    assert_eq!(registered.unwrap().creation(), Some(7));
}

#[tokio::test]
async fn start_succeeds_if_epmd_notices_the_exit_of_its_predecessor_late() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let epmd = Epmd::External(listener.local_addr().unwrap());
    let registrant = node("a", 1);
    let answer = async {
        let mut streams = Vec::new();
        // The name is taken, but has no holder. Then the registration succeeds.
        for reply in [&[118, 1, 0, 0, 0, 0][..], &[119, 1], &[0, 0, 0, 1], &[118, 0, 0, 0, 0, 7]] {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = vec![0; stream.read_u16().await.unwrap().into()];
            stream.read_exact(&mut request).await.unwrap();
            stream.write_all(reply).await.unwrap();
            streams.extend(reply.ends_with(&[7]).then_some(stream));
        }
        streams
    };
    let (registered, _streams) = tokio::join!(async { register(&epmd, &registrant).await.unwrap() }, answer);
    assert_eq!(registered.creation(), Some(7));
}

#[tokio::test]
async fn lookups_share_one_request_to_a_slow_epmd_but_notice_a_lost_one() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = [listener.local_addr().unwrap()];
    let directory = Directory::default();
    let name = Name::from(&"a@h".parse::<beamline_node::NodeName>().unwrap());
    let look_up = || directory.port(&address, &name, Duration::from_millis(200));
    let burst = async || tokio::join!(look_up(), look_up(), look_up());
    for _ in 0..5 {
        assert!(burst().await.2.is_err());
    }
    // The requests so far are never answered.
    let mut lost = Vec::new();
    let mut lists = 0;
    while let Ok(accepted) = tokio::time::timeout(Duration::from_millis(50), listener.accept()).await {
        let (mut stream, _) = accepted.unwrap();
        let mut head = [0; 3];
        // A request is only written while a lookup waits for it.
        let _ = tokio::time::timeout(Duration::from_millis(50), stream.read_exact(&mut head)).await;
        lists += usize::from(head[2] == b'n');
        lost.push(stream);
    }
    assert_eq!(lists, 1);
    let serve = async {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = [0; 64];
            let is_list = stream.read(&mut request).await.is_ok() && request[2] == b'n';
            let _ = stream.write_all(if is_list { b"\0\0\0\x01name a at port 7\n" } else { &[119, 1] }).await;
        }
    };
    let recover = async { while !matches!(burst().await.2, Ok(7)) {} };
    tokio::select! {
        () = serve => unreachable!("the server loops forever"),
        recovered = tokio::time::timeout(Duration::from_secs(30), recover) => recovered.expect("the lost request is given up"),
    }
}

#[tokio::test]
async fn replaces_an_epmd_that_stops_during_registration() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let epmd = embedded_epmd(listener.local_addr().unwrap().port());
    let registrant = node("a", 1);
    let stop = async move {
        let (connection, _) = listener.accept().await.unwrap();
        drop(listener);
        drop(connection);
    };
    let (registered, ()) = tokio::join!(register(&epmd, &registrant), stop);
    assert!(registered.unwrap().is_serving());
}

/// Starts and stops a node `times` times, and returns its creations.
async fn restart(times: usize, epmd: &Epmd) -> Vec<u32> {
    let mut creations = Vec::new();
    for _ in 0..times {
        let node = Node::builder("a@127.0.0.1").cookie("secret").epmd(epmd.clone()).start().await.unwrap();
        creations.push(node.creation().get());
        node.stop().await;
    }
    creations
}

#[tokio::test(flavor = "multi_thread")]
async fn name_is_free_once_its_node_has_stopped() {
    let server = Server::bind(on_loopback(0)).await.unwrap();
    restart(50, &Epmd::External(Client::local(server.port()).address())).await;
    if has_erlang() {
        let port = free_port();
        let _epmd = real_epmd(port, &[]).await;
        restart(50, &Epmd::External(Client::local(port).address())).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_restarted_with_its_embedded_epmd_gets_a_new_creation() {
    let mut creations = restart(5, &embedded_epmd(free_port())).await;
    creations.sort_unstable();
    creations.dedup();
    assert_eq!(creations.len(), 5, "{creations:?}");
}
