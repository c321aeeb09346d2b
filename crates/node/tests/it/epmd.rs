//! Tests for epmd over real sockets, combining Beamline's client and server with each other and with OTP's.

use std::assert_matches;
use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use crate::common::daemons::{ChildGuard, has_erlang, name, names, node, on_loopback, real_epmd, skip};
use crate::common::{DEADLINE, free_port};
use beamline_node::epmd::{Client, Directory, Epmd, EpmdError, Name, NodeInfo, NodeType, Registrant, Server, register};
use beamline_proto::epmd::Request;
use test_support::until_async;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket, TcpStream},
    time::timeout,
};

fn epmd_tool(port: u16, argument: &str) -> (String, Option<i32>) {
    let output = Command::new("epmd").args(["-port", &port.to_string(), argument]).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    (text.into_owned(), output.status.code())
}

async fn exercise_client(port: u16) {
    let client = Client::local(port);
    let epmd = Epmd::External(client.address());
    let visible = register(&epmd, &node("visible", 1111)).await.unwrap();
    let hidden = register(&epmd, &Registrant { hidden: true, ..node("hidden", 2222) }).await.unwrap();
    assert!(visible.is_registered() && !visible.is_serving());
    assert!(visible.creation() >= Some(4));

    let info = client.lookup(&name("hidden")).await.unwrap();
    assert_eq!((info.port, info.node_type, info.highest, info.lowest), (2222, NodeType::Hidden, 6, 5));
    let nowhere = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
    let directory = Directory::default();
    let found = directory.port(&[nowhere, client.address()], &name("visible"), DEADLINE).await.unwrap();
    assert_eq!(found, 1111);

    match client.lookup(&name("nobody")).await {
        Err(EpmdError::NotRegistered { registered, .. }) => {
            assert_eq!(registered, [name("hidden"), name("visible")])
        }
        other => panic!("{other:?}"),
    }
    match register(&epmd, &node("visible", 3333)).await {
        Err(EpmdError::NameTaken { port, .. }) => assert_eq!(port, Some(1111)),
        other => panic!("{other:?}"),
    }
    assert!(client.dump().await.unwrap().contains("active name     <visible> at port 1111, fd = "));
    assert_matches!(client.kill().await, Err(EpmdError::KillRefused { .. }));
    assert_matches!(client.stop(&name("visible")).await, Err(EpmdError::Closed { .. }));

    let creation = visible.creation().unwrap();
    visible.unregister().await;
    until_async("the name is free", async || names(port).await == ["hidden"]).await;
    let again = register(&epmd, &node("visible", 1111)).await.unwrap();
    assert_eq!(again.creation(), Some(creation + 1));
    drop((again, hidden));
    until_async("all names are free", async || names(port).await.is_empty()).await;
    client.kill().await.unwrap();
    until_async("epmd has stopped", async || TcpStream::connect(client.address()).await.is_err()).await;
}

#[tokio::test]
async fn client_works_with_otp_epmd() {
    if has_erlang() {
        let port = free_port();
        let _epmd = real_epmd(port, &[]).await;
        exercise_client(port).await;
    }
}

#[tokio::test]
async fn client_works_with_our_server() {
    let mut server = Server::bind(on_loopback(0)).await.unwrap();
    exercise_client(server.port()).await;
    server.killed().await;
}

#[tokio::test]
async fn stop_unregisters_a_node_in_relaxed_mode() {
    let mut options = on_loopback(0);
    options.relaxed = true;
    let server = Server::bind(options).await.unwrap();
    let mut ports = vec![server.port()];
    let mut real = None;
    if has_erlang() {
        ports.push(free_port());
        real = Some(real_epmd(ports[1], &["-relaxed_command_check"]).await);
    }
    for port in ports {
        let client = Client::local(port);
        let registration = register(&Epmd::External(client.address()), &node("victim", 1)).await.unwrap();
        assert!(!client.stop(&name("nobody")).await.unwrap());
        assert!(client.stop(&name("victim")).await.unwrap());
        until_async("the node registers again", async || {
            registration.is_registered() && names(port).await == ["victim"]
        })
        .await;
        client.kill().await.unwrap();
    }
    drop(real);
}

#[tokio::test]
async fn otp_tools_and_nodes_work_with_our_server() {
    if !has_erlang() {
        return;
    }
    let mut server = Server::bind(on_loopback(0)).await.unwrap();
    let port = server.port();
    let client = Client::local(port);
    let (text, _) = on_another_thread(move || epmd_tool(port, "-names")).await;
    assert_eq!(text, format!("epmd: up and running on port {port} with data:\n"));

    let erl = |alive: &str| {
        let name = format!("{alive}@127.0.0.1");
        let erl = Command::new("erl")
            .args(["-noinput", "-start_epmd", "false", "-setcookie", "c", "-name", &name])
            .env("ERL_EPMD_PORT", port.to_string())
            .stdout(Stdio::null())
            .spawn();
        ChildGuard(erl.unwrap())
    };
    let first = erl("first");
    until_async("the first node registers", async || names(port).await == ["first"]).await;
    let second = erl("second");
    until_async("the second node registers", async || names(port).await == ["first", "second"]).await;
    let at = client.lookup(&name("second")).await.unwrap().port;
    let (text, _) = on_another_thread(move || epmd_tool(port, "-names")).await;
    let lines: Vec<_> = text.lines().collect();
    assert_eq!(lines[1], format!("name second at port {at}"));
    assert_eq!(lines.len(), 3);

    // One OTP node finds another through our server.
    let mut ping = Command::new("erl");
    ping.args(["-noinput", "-start_epmd", "false", "-setcookie", "c"])
        .args(["-name", "third@127.0.0.1", "-eval"])
        .arg("io:format(\"~p\", [net_adm:ping('first@127.0.0.1')]), halt().")
        .env("ERL_EPMD_PORT", port.to_string());
    let text = on_another_thread(move || ping.output().unwrap()).await.stdout;
    assert_eq!(String::from_utf8_lossy(&text), "pong");

    let (text, code) = on_another_thread(move || epmd_tool(port, "-kill")).await;
    assert_eq!((text.trim(), code), ("Killing not allowed - living nodes in database.", Some(1)));
    drop((first, second));
    until_async("no nodes are registered", async || names(port).await.is_empty()).await;
    let (text, code) = on_another_thread(move || epmd_tool(port, "-kill")).await;
    assert_eq!((text.trim(), code), ("Killed", Some(0)));
    server.killed().await;
}

/// Runs blocking work without stalling the test's tasks.
async fn on_another_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.unwrap()
}

#[tokio::test]
async fn failed_lookup_does_not_list_the_name_that_it_missed() {
    let epmd = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let client = Client::local(epmd.local_addr().unwrap().port());
    // The node registers between the lookup and the request for the list.
    let replies: [&[u8]; 2] = [&[119, 1], b"\0\0\x11\x11name late at port 1\nname web at port 2\n"];
    tokio::spawn(async move {
        for reply in replies {
            let mut stream = epmd.accept().await.unwrap().0;
            let mut request = vec![0; stream.read_u16().await.unwrap().into()];
            stream.read_exact(&mut request).await.unwrap();
            stream.write_all(reply).await.unwrap();
        }
    });
    match client.lookup(&name("late")).await {
        Err(EpmdError::NotRegistered { registered, .. }) => assert_eq!(registered, [name("web")]),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn concurrent_lookups_share_few_requests() {
    let server = Server::bind(on_loopback(0)).await.unwrap();
    let server_port = server.port();
    let port = server.port();
    let nodes: Vec<_> = (0..100_u16).map(|number| node(&format!("n{number}"), 2000 + number)).collect();
    let mut registered = Vec::new();
    for node in &nodes {
        registered.push(register(&Epmd::External(Client::local(port).address()), node).await.unwrap());
    }
    let proxy = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = proxy.local_addr().unwrap();
    let requests = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&requests);
    tokio::spawn(async move {
        loop {
            let mut client = proxy.accept().await.unwrap().0;
            counter.fetch_add(1, Ordering::Relaxed);
            tokio::spawn(async move {
                let mut upstream = TcpStream::connect((Ipv4Addr::LOCALHOST, server_port)).await.unwrap();
                tokio::io::copy_bidirectional(&mut client, &mut upstream).await
            });
        }
    });
    let directory = Arc::new(Directory::default());
    let look_up = |name| {
        let directory = Arc::clone(&directory);
        tokio::spawn(async move { directory.port(&[address], &name, DEADLINE).await })
    };
    let found: Vec<_> = nodes.iter().map(|node| look_up(Name::from(&node.name))).collect();
    let missing = look_up(name("nobody"));
    for (number, port) in found.into_iter().enumerate() {
        assert_eq!(port.await.unwrap().unwrap(), 2000 + number as u16);
    }
    let error = missing.await.unwrap().unwrap_err();
    assert_matches!(&error, EpmdError::NotRegistered { registered, .. } if registered.len() == 100, "{error}");
    assert!(requests.load(Ordering::Relaxed) <= 3, "{requests:?}");
    // A lookup never returns a result that was fetched before it started.
    drop(registered.pop());
    until_async("the node is unregistered", async || Client::local(port).names().await.unwrap().len() == 99).await;
    assert!(look_up(name("n99")).await.unwrap().is_err());
}

#[tokio::test]
async fn missing_epmd_is_reported_as_unreachable() {
    let port = free_port();
    let error = Client::local(port).lookup(&name("a")).await.unwrap_err();
    assert_matches!(error, EpmdError::Unreachable { .. }, "{error}");
    let error = register(&Epmd::External(Client::local(port).address()), &node("a", 1)).await.unwrap_err();
    assert_matches!(error, EpmdError::Unreachable { .. }, "{error}");
}

#[tokio::test]
async fn idle_and_invalid_connections_do_not_block_registration() {
    let mut options = on_loopback(0);
    options.max_pending = 50;
    let server = Server::bind(options).await.unwrap();
    let port = server.port();
    let registration = register(&Epmd::External(Client::local(port).address()), &node("a", 1)).await.unwrap();
    let mut open = Vec::new();
    for i in 0..1000_u32 {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.unwrap();
        match i % 4 {
            0 => {}
            1 => stream.write_all(b"\0").await.unwrap(),
            2 => stream.write_all(b"\0\x20\x78half a request").await.unwrap(),
            _ => drop(stream.write_all(&i.wrapping_mul(2_654_435_761).to_be_bytes()).await),
        }
        open.push(stream);
    }
    assert_eq!(names(port).await, ["a"]);
    let other = register(&Epmd::External(Client::local(port).address()), &node("b", 1)).await.unwrap();
    assert!(registration.is_registered() && other.is_registered());
    // The oldest idle connections were closed to make room.
    assert_eq!(open[0].read(&mut [0; 1]).await.unwrap_or(0), 0);
}

/// Sends a request as if from another host, using a source address that is neither loopback nor the server's.
async fn send_as_remote_host(own: IpAddr, port: u16, request: &Request) -> Vec<u8> {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((own, 0).into()).unwrap();
    let mut stream = socket.connect((Ipv4Addr::LOCALHOST, port).into()).await.unwrap();
    stream.write_all(&request.encode()).await.unwrap();
    let mut reply = Vec::new();
    // A reset also counts as no reply. A connection that stayed open would be a registration.
    let _ = timeout(DEADLINE, stream.read_to_end(&mut reply)).await.expect("the connection closes");
    reply
}

#[tokio::test]
async fn remote_hosts_can_only_look_up_nodes() {
    let outward = std::net::UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
    // Connecting a UDP socket sends nothing. It only makes the OS choose a source address.
    let own = outward.connect((Ipv4Addr::new(192, 0, 2, 1), 9)).and_then(|()| outward.local_addr());
    let Ok(own) = own.map(|address| address.ip()) else { return skip("network (a non-loopback address)") };
    let mut options = on_loopback(0);
    options.relaxed = true;
    let server = Server::bind(options).await.unwrap();
    let port = server.port();
    let _registration = register(&Epmd::External(Client::local(port).address()), &node("a", 1)).await.unwrap();
    let intruder = NodeInfo::new(name("b"), 2, false);
    for request in [Request::Alive2(intruder), Request::Stop(name("a")), Request::Dump, Request::Kill] {
        assert_eq!(send_as_remote_host(own, port, &request).await, b"", "{request:?}");
    }
    assert_eq!(names(port).await, ["a"]);
    assert!(!send_as_remote_host(own, port, &Request::Names).await.is_empty());
    assert!(!send_as_remote_host(own, port, &Request::PortPlease2(name("a"))).await.is_empty());
}

#[tokio::test]
async fn incomplete_request_times_out() {
    let mut options = on_loopback(0);
    options.idle = Duration::from_millis(50);
    let server = Server::bind(options).await.unwrap();
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, server.port())).await.unwrap();
    stream.write_all(b"\0\x05n").await.unwrap();
    assert_eq!(stream.read(&mut [0; 1]).await.unwrap(), 0);
}

#[tokio::test]
async fn loopback_is_always_served() {
    if !test_support::has_loopback_range() {
        return;
    }
    let mut options = on_loopback(0);
    options.addresses = Some(vec!["127.0.0.2".parse().unwrap()]);
    let server = Server::bind(options).await.unwrap();
    let ips: Vec<_> = server.addresses().iter().map(|address| address.ip().to_string()).collect();
    assert!(ips.contains(&"127.0.0.1".to_owned()) && ips.contains(&"127.0.0.2".to_owned()), "{ips:?}");
    for ip in ips {
        let address = SocketAddr::new(ip.parse().unwrap(), server.port());
        assert!(Client::new(address).names().await.unwrap().is_empty());
    }
    let error = Server::bind(on_loopback(server.port())).await.unwrap_err();
    assert_matches!(error, EpmdError::Bind { .. }, "{error}");
}
