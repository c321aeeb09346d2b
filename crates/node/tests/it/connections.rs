//! Tests for connection setup: transports, resolvers, guests, cookies, limits and misbehaving peers.

use std::assert_matches;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use beamline_node::transport::{BoxFuture, Channel, Framing, Listener, Memory, Transport};
use beamline_node::{
    AutoConnect, CallError, Cause, DownReason, Epmd, ErrorChain, Family, Limits, Listen, Module, Node, NodeBuilder,
    NodeEvent, NodeName, NodeSet, Route, SendError, Side, StartError, Step,
};
use beamline_proto::Creation;
use beamline_proto::flags::Flags;
use beamline_proto::handshake::{Initiator, Local, Progress};
use beamline_term::{Atom, atom};
use test_support::until;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Resolves a node on the in-memory network to a port derived from its name.
async fn resolve_by_name(peer: NodeName) -> std::io::Result<Route> {
    let port = peer.alive().bytes().map(u16::from).sum();
    Ok(Route::port(Ipv4Addr::LOCALHOST.into(), port))
}

fn builder_on(network: impl Transport, name: &str) -> NodeBuilder {
    let port = name.bytes().map(u16::from).sum();
    Node::builder(format!("{name}@memory"))
        .cookie("secret")
        .epmd(Epmd::None)
        .transport(network)
        .resolver(resolve_by_name)
        .listen(Listen::Ports(port, port))
        .module(Module::new("Elixir.Test").function("hello", || async { Ok(atom("world")) }))
}

/// Starts a node on loopback without epmd, and returns it with its port.
async fn start_on_loopback(builder: NodeBuilder) -> (Node, u16) {
    let node = builder.cookie("secret").epmd(Epmd::None).start().await.unwrap();
    let port = node.port().unwrap();
    (node, port)
}

#[tokio::test]
async fn connects_over_the_memory_transport() {
    let network = Memory::new();
    let a = builder_on(network.clone(), "a").start().await.unwrap();
    let b = builder_on(network.clone(), "b").start().await.unwrap();
    let hello: Atom = a.call(b.name(), ("Elixir.Test", "hello"), ()).await.unwrap();
    assert_eq!((hello.as_str(), b.list()), ("world", vec![a.name().clone()]));
    let taken = builder_on(network.clone(), "b").start().await.unwrap_err();
    assert_matches!(taken, StartError::Listen { .. }, "{taken}");
    b.stop().await;
    until("b is down", || a.list().is_empty()).await;
    let refused = a.connect(&"b@memory".parse().unwrap()).await.unwrap_err();
    assert_matches!(refused.cause(), Cause::PortRefused { .. }, "{refused}");
}

/// A transport that uses four-byte length prefixes in the handshake, like TLS.
struct LongFrames(Memory);

impl Transport for LongFrames {
    fn framing(&self) -> Framing {
        Framing::Long
    }

    fn connect<'a>(
        &'a self,
        node: &'a NodeName,
        address: std::net::SocketAddr,
    ) -> BoxFuture<'a, std::io::Result<Channel>> {
        self.0.connect(node, address)
    }

    fn listen(&self, address: std::net::SocketAddr) -> BoxFuture<'_, std::io::Result<Box<dyn Listener>>> {
        self.0.listen(address)
    }
}

#[tokio::test]
async fn transport_chooses_the_handshake_framing() {
    let network = Memory::new();
    let a = builder_on(LongFrames(network.clone()), "a").start().await.unwrap();
    let b = builder_on(LongFrames(network.clone()), "b").start().await.unwrap();
    a.ping(b.name()).await.unwrap();
    let c = builder_on(network, "c").start().await.unwrap();
    let error = c.connect(b.name()).await.unwrap_err();
    assert_matches!(error.cause(), Cause::NotErlang { .. }, "{error}");
}

#[tokio::test]
async fn resolver_error_is_reported_as_the_cause() {
    let a = builder_on(Memory::new(), "a").resolver(async |_| Err(std::io::Error::other("not on the list")));
    let a = a.start().await.unwrap();
    let error = a.connect(&"b@memory".parse().unwrap()).await.unwrap_err();
    assert_matches!(error.cause(), Cause::NotResolvable { host, .. } if host == "memory", "{error}");
    assert_eq!(error.cause().code(), "BL201");
    assert!(ErrorChain(&error).to_string().contains("not on the list"), "{error}");
}

#[tokio::test]
async fn connection_attempt_continues_when_its_first_caller_stops_polling() {
    let network = Memory::new();
    let go = std::sync::Arc::new(tokio::sync::Semaphore::new(0));
    let gate = std::sync::Arc::clone(&go);
    let a = builder_on(network.clone(), "a").resolver(move |peer| {
        let gate = std::sync::Arc::clone(&gate);
        async move {
            let _ = gate.acquire().await;
            resolve_by_name(peer).await
        }
    });
    let a = a.start().await.unwrap();
    let b = builder_on(network, "b").start().await.unwrap();
    let mut first = Box::pin(a.connect(b.name()));
    assert!(timeout(Duration::from_millis(10), &mut first).await.is_err());
    let second = tokio::spawn({
        let a = a.clone();
        let peer = b.name().clone();
        async move { a.connect(&peer).await }
    });
    go.add_permits(1);
    timeout(TIMEOUT, second).await.unwrap().unwrap().unwrap();
    drop(first);
}

#[test]
fn connects_from_another_runtime() {
    let network = Memory::new();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let (a, b) = runtime.block_on(async {
        (builder_on(network.clone(), "a").start().await.unwrap(), builder_on(network, "b").start().await.unwrap())
    });
    let other = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    other.block_on(async { timeout(TIMEOUT, a.connect(b.name())).await.unwrap().unwrap() });
    drop(other);
    runtime.block_on(async { timeout(TIMEOUT, a.ping(b.name())).await.unwrap().unwrap() });
}

#[tokio::test]
async fn hanging_resolver_times_out() {
    let mut limits = Limits::default();
    limits.setup_time = Duration::from_millis(50);
    let a = builder_on(Memory::new(), "a").limits(limits).resolver(async |_| std::future::pending().await);
    let a = a.start().await.unwrap();
    let b = "b@memory".parse().unwrap();
    let error = a.connect(&b).await.unwrap_err();
    assert_matches!(error.cause(), Cause::TimedOut { step: Step::Resolving, .. }, "{error}");
    let late = a.call::<Atom>(&b, ("erlang", "node"), ()).timeout(Duration::from_millis(10)).await.unwrap_err();
    assert_matches!(late, CallError::NotSent { step: Step::Resolving, .. }, "{late}");
}

#[tokio::test]
async fn guest_gets_a_name_and_stops_when_its_host_disconnects() {
    let network = Memory::new();
    let b = builder_on(network.clone(), "b").start().await.unwrap();
    let c = builder_on(network.clone(), "c").start().await.unwrap();
    let guest_builder = || Node::guest(b.name()).cookie("secret").transport(network.clone()).resolver(resolve_by_name);
    let guest = guest_builder().start().await.unwrap();
    assert!(guest.port().is_none() && guest.name().host() == "memory", "{guest:?}");
    let hello: Atom = guest.call(b.name(), ("Elixir.Test", "hello"), ()).await.unwrap();
    assert_eq!(hello, "world");
    assert_eq!(b.nodes(NodeSet::Hidden), [guest.name().clone()]);
    assert_eq!(b.call::<Atom>(guest.name(), ("erlang", "node"), ()).await.unwrap(), *guest.name().as_atom());
    guest.ping(c.name()).await.unwrap();

    let second = guest_builder().start().await.unwrap();
    assert_ne!(second.name(), guest.name());
    assert!(b.disconnect(guest.name()));
    timeout(TIMEOUT, guest.stopped()).await.unwrap();
    until("c sees the guest disconnect", || c.nodes(NodeSet::Connected).is_empty()).await;
    let error = guest.connect(c.name()).await.unwrap_err();
    assert_matches!(error.cause(), Cause::Stopped, "{error}");
    let third = guest_builder().start().await.unwrap();
    assert_eq!((third.name(), third.creation().get()), (guest.name(), guest.creation().get().wrapping_add(1)));

    let rejected = guest_builder().cookie("other").start().await.unwrap_err();
    assert_matches!(&rejected, StartError::Guest(error) if matches!(error.cause(), Cause::Cookie { side: Side::Theirs }),
        "{rejected}");
}

#[tokio::test]
async fn guest_uses_a_per_node_cookie_for_its_host() {
    let network = Memory::new();
    let b = builder_on(network.clone(), "b").start().await.unwrap();
    let guest_builder = Node::guest(b.name()).cookie("other").cookie_for(b.name(), "secret");
    drop(guest_builder.transport(network).resolver(resolve_by_name).start().await.unwrap());
}

#[tokio::test]
async fn per_node_cookie_overrides_the_default() {
    let network = Memory::new();
    let b = "b@memory".parse().unwrap();
    let a = builder_on(network.clone(), "a").cookie_for(&b, "ours").start().await.unwrap();
    let b = builder_on(network.clone(), "b").start().await.unwrap();
    let rejected = |error: &beamline_node::ConnectError, by| match error.cause() {
        Cause::Cookie { side } => *side == by,
        _ => false,
    };
    assert!(rejected(&a.connect(b.name()).await.unwrap_err(), Side::Theirs));
    assert!(rejected(&b.connect(a.name()).await.unwrap_err(), Side::Theirs));
    b.set_cookie(a.name(), "ours");
    a.ping(b.name()).await.unwrap();
    a.disconnect(b.name());
    until("b sees the disconnect", || b.list().is_empty()).await;
    b.ping(a.name()).await.unwrap();

    let c = builder_on(network, "c").cookie("new").start().await.unwrap();
    assert!(rejected(&c.connect(a.name()).await.unwrap_err(), Side::Theirs));
    c.set_cookie(c.name(), "secret");
    c.ping(a.name()).await.unwrap();
}

#[tokio::test]
async fn disabled_auto_connect_requires_an_explicit_connect() {
    let network = Memory::new();
    let a = builder_on(network.clone(), "a").auto_connect(false).start().await.unwrap();
    let b = builder_on(network, "b").start().await.unwrap();
    let not_connected = |error: &beamline_node::ConnectError| matches!(error.cause(), Cause::NotConnected);
    let error = a.call::<Atom>(b.name(), ("Elixir.Test", "hello"), ()).await.unwrap_err();
    assert_matches!(&error, CallError::Connect(error) if not_connected(error), "{error}");
    let error = a.send(("echo", b.name()), &1).await.unwrap_err();
    assert_matches!(&error, SendError::Connect(error) if not_connected(error), "{error}");
    let (tx, rx) = tokio::sync::oneshot::channel();
    let remote = b.spawn(|mut me| async move { while me.receive().await.is_some() {} });
    let watched = remote.clone();
    a.spawn(|mut me| async move {
        me.monitor(&watched);
        let _ = tx.send(me.receive().await.unwrap().term().unwrap().to_string());
    });
    assert!(timeout(TIMEOUT, rx).await.unwrap().unwrap().ends_with(":noconnection}"));
    assert!(!a.is_connected(b.name()));
    a.connect(b.name()).await.unwrap();
    assert_eq!(a.call::<Atom>(b.name(), ("Elixir.Test", "hello"), ()).await.unwrap(), "world");
}

#[tokio::test]
async fn auto_connect_once_requires_an_explicit_reconnect() {
    let network = Memory::new();
    let a = builder_on(network.clone(), "a").auto_connect(AutoConnect::Once).start().await.unwrap();
    let b = builder_on(network.clone(), "b").start().await.unwrap();
    let hello = async || a.call::<Atom>(b.name(), ("Elixir.Test", "hello"), ()).await;
    let barred = async || match hello().await {
        Err(CallError::Connect(error)) => matches!(error.cause(), Cause::Barred),
        _ => false,
    };
    let disconnected = async || {
        until("both nodes see the disconnect", || !a.is_connected(b.name()) && !b.is_connected(a.name())).await;
    };
    hello().await.expect("the first connection is automatic");
    // It does not matter which node disconnects.
    b.disconnect(a.name());
    disconnected().await;
    assert!(barred().await);
    let error = a.send(("echo", b.name()), &1).await.unwrap_err();
    assert_matches!(&error, SendError::Connect(error) if error.cause().code() == "BL604", "{error}");
    assert!(ErrorChain(&error).to_string().contains("call `connect`"), "{error}");
    let (tx, rx) = tokio::sync::oneshot::channel();
    let remote = b.spawn(|mut me| async move { while me.receive().await.is_some() {} });
    a.spawn(|mut me| async move {
        me.monitor(&remote);
        let _ = tx.send(me.receive().await.unwrap().term().unwrap().to_string());
    });
    assert!(timeout(TIMEOUT, rx).await.unwrap().unwrap().ends_with(":noconnection}"));
    assert!(!a.is_connected(b.name()));
    a.connect(b.name()).await.unwrap();
    hello().await.expect("works after an explicit connect");

    a.disconnect(b.name());
    disconnected().await;
    assert!(barred().await);
    b.ping(a.name()).await.expect("incoming connections are allowed");
    hello().await.expect("works over the incoming connection");

    // An explicit connect re-enables automatic connection, even if it fails.
    b.disconnect(a.name());
    disconnected().await;
    assert!(barred().await);
    let name = b.name().clone();
    b.stop().await;
    a.connect(&name).await.unwrap_err();
    let _b = builder_on(network, "b").start().await.unwrap();
    a.ping(&name).await.expect("automatic connection works again");
}

#[tokio::test]
async fn connects_over_ipv6() {
    let (a, port) = start_on_loopback(Node::builder("a@::1")).await;
    let (b, _) = start_on_loopback(Node::builder("b@::1").peer_port(port)).await;
    b.ping(a.name()).await.unwrap();
    let (c, port) = start_on_loopback(Node::builder("c@localhost").family(Family::V6)).await;
    let at = move |address: IpAddr| async move { Ok(Route::port(address, port)) };
    let (v4, _) = start_on_loopback(Node::builder("d@::1").resolver(move |_| at(Family::V4.loopback()))).await;
    let error = v4.connect(c.name()).await.unwrap_err();
    assert_matches!(error.cause(), Cause::PortRefused { .. }, "{error}");
    let (v6, _) = start_on_loopback(Node::builder("e@::1").resolver(move |_| at(Family::V6.loopback()))).await;
    v6.ping(c.name()).await.unwrap();
}

/// Writes one handshake packet to a raw socket.
async fn write_packet(socket: &mut TcpStream, body: &[u8]) {
    let mut bytes = Vec::new();
    Framing::Short.write(body, &mut bytes);
    socket.write_all(&bytes).await.unwrap();
}

/// Reads one handshake packet. Returns an empty packet if the node closes the connection.
async fn read_packet(socket: &mut TcpStream) -> Vec<u8> {
    let Ok(length) = timeout(TIMEOUT, socket.read_u16()).await.unwrap() else { return Vec::new() };
    let mut body = vec![0; length.into()];
    socket.read_exact(&mut body).await.unwrap();
    body
}

#[tokio::test]
async fn accepts_the_old_hello_of_otp_23() {
    let builder = Node::builder("a@127.0.0.1").visibility(beamline_node::Visibility::Visible);
    let (node, port) = start_on_loopback(builder).await;
    let mut socket = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let flags = Flags::OFFERED | Flags::PUBLISHED;
    write_packet(&mut socket, &[b"n\0\x05", &(flags.bits() as u32).to_be_bytes()[..], b"old@127.0.0.1"].concat()).await;
    assert_eq!(read_packet(&mut socket).await, b"sok");
    let challenge = read_packet(&mut socket).await;
    write_packet(&mut socket, &[b"c", &((flags.bits() >> 32) as u32).to_be_bytes()[..], &[0, 0, 0, 9]].concat()).await;
    // The remaining steps are the same as in the new handshake, so `Initiator` can perform them.
    let local = Local { name: "old@127.0.0.1".parse().unwrap(), flags, creation: Creation::new(9), instance: 1 };
    let (mut old, _) = Initiator::new(&local, node.name().clone(), "secret".into(), 1);
    old.packet(b"sok").unwrap();
    let Progress::Send(proof) = old.packet(&challenge).unwrap() else { panic!("expected the challenge reply") };
    write_packet(&mut socket, &proof).await;
    assert_matches!(old.packet(&read_packet(&mut socket).await), Ok(Progress::Done(..)));
    until("the peer is connected", || node.list() == [local.name.clone()]).await;
}

#[tokio::test]
async fn peer_without_mandatory_flags_gets_not_allowed() {
    let (_node, port) = start_on_loopback(Node::builder("a@127.0.0.1")).await;
    let flags = Flags::OFFERED.without(Flags::V4_NC).bits().to_be_bytes();
    let mut socket = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    write_packet(&mut socket, &[b"N", &flags[..], &[0, 0, 0, 9, 0, 3], b"b@h"].concat()).await;
    assert_eq!(read_packet(&mut socket).await, b"snot_allowed");
    assert_eq!(read_packet(&mut socket).await, b"");
}

#[tokio::test]
async fn silent_connections_do_not_block_other_peers() {
    let mut limits = Limits::default();
    limits.half_open = 4;
    limits.setup_time = Duration::from_millis(300);
    let (a, port) = start_on_loopback(Node::builder("a@127.0.0.1").limits(limits)).await;
    let mut silent = Vec::new();
    for _ in 0..8 {
        silent.push(TcpStream::connect(("127.0.0.1", port)).await.unwrap());
        // Let the node accept them in order, so that it evicts the oldest.
        tokio::task::yield_now().await;
    }
    let (b, _) = start_on_loopback(Node::builder("b@127.0.0.1").peer_port(port)).await;
    b.ping(a.name()).await.unwrap();
    // The first sockets are evicted to make room, and the last ones time out.
    for mut socket in silent {
        assert_eq!(
            timeout(TIMEOUT, socket.read_u8()).await.unwrap().unwrap_err().kind(),
            std::io::ErrorKind::UnexpectedEof
        );
    }
}

#[tokio::test]
async fn reconnecting_peer_replaces_its_old_connection() {
    let (node, port) = start_on_loopback(Node::builder("a@127.0.0.1")).await;
    let mut events = node.events();
    let peer: NodeName = "b@127.0.0.1".parse().unwrap();
    let mut sockets = Vec::new();
    for (round, status) in [b"sok".as_slice(), b"salive", b"salive"].into_iter().enumerate() {
        let mut socket = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        let local =
            Local { name: peer.clone(), flags: Flags::OFFERED, creation: Creation::new(9 + round as u32), instance: 1 };
        let (mut initiator, hello) = Initiator::new(&local, node.name().clone(), "secret".into(), 1);
        write_packet(&mut socket, &hello).await;
        let reply = read_packet(&mut socket).await;
        assert_eq!(reply, status);
        if let Progress::Alive = initiator.packet(&reply).unwrap() {
            // The third attempt chooses to keep the existing connection, which ends its handshake.
            write_packet(&mut socket, &initiator.answer_alive(round == 1)).await;
        }
        if round < 2 {
            let Progress::Send(proof) = initiator.packet(&read_packet(&mut socket).await).unwrap() else {
                panic!("expected the challenge reply")
            };
            write_packet(&mut socket, &proof).await;
            assert_matches!(initiator.packet(&read_packet(&mut socket).await), Ok(Progress::Done(..)));
        } else {
            assert_eq!(read_packet(&mut socket).await, b"");
        }
        sockets.push(socket);
    }
    let up = || NodeEvent::Up { node: peer.clone(), hidden: true };
    assert_eq!(events.next().await, Some(up()));
    let down = NodeEvent::Down { node: peer.clone(), hidden: true, reason: DownReason::WaitPending };
    assert_eq!(events.next().await, Some(down));
    assert_eq!(events.next().await, Some(up()));
    assert!(node.is_connected(&peer));
    // The node closed the first socket after sending its remaining data.
    let mut rest = Vec::new();
    timeout(TIMEOUT, sockets[0].read_to_end(&mut rest)).await.unwrap().unwrap();
}
