//! Tests for connecting to many nodes at once, and for simultaneous connection attempts, both real and spoofed.

use std::assert_matches;
use std::future::pending;
use std::net::Ipv4Addr;
use std::time::Duration;

use beamline_node::transport::{Channel, Framing, Memory, ReadHalf, Transport, WriteHalf};
use beamline_node::{Cause, Epmd, Limits, Listen, Node, NodeEvent, NodeName, Process, Route};
use beamline_proto::Creation;
use beamline_proto::flags::Flags;
use beamline_proto::handshake::{Acceptor, Initiator, Local, Progress, Status};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};

/// Resolves `n7@memory` to port 7. A lookup of `gone7@memory` never completes.
async fn route(peer: NodeName) -> std::io::Result<Route> {
    match peer.alive().trim_start_matches('n').parse() {
        Ok(port) => Ok(Route::port(Ipv4Addr::LOCALHOST.into(), port)),
        Err(_) => pending().await,
    }
}

async fn node(network: &Memory, number: u16) -> Node {
    let builder = Node::builder(format!("n{number}@memory")).cookie("secret").epmd(Epmd::None);
    let builder = builder.transport(network.clone()).resolver(route).listen(Listen::Ports(number, number));
    builder.start().await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn unreachable_peers_do_not_delay_other_connections() {
    let network = Memory::new();
    let a = node(&network, 1).await;
    let b = node(&network, 2).await;
    for number in 0..40 {
        let a = a.clone();
        let gone = format!("gone{number}@memory").parse().unwrap();
        tokio::spawn(async move { a.connect(&gone).await });
    }
    tokio::task::yield_now().await;
    let started_at = Instant::now();
    a.connect(b.name()).await.unwrap();
    let took = started_at.elapsed();
    assert!(took < Duration::from_secs(1), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn simultaneous_connects_form_a_full_mesh() {
    const SIZE: u16 = 40;
    let network = Memory::new();
    let mut nodes = Vec::new();
    for number in 1..=SIZE {
        nodes.push(node(&network, number).await);
    }
    let names: Vec<NodeName> = nodes.iter().map(|node| node.name().clone()).collect();
    let mut dials = tokio::task::JoinSet::new();
    for node in &nodes {
        for peer in names.iter().filter(|peer| *peer != node.name()) {
            let node = node.clone();
            let peer = peer.clone();
            dials.spawn(async move { node.connect(&peer).await });
        }
    }
    // Every attempt succeeds, because one that collides with an incoming attempt shares its connection.
    timeout(Duration::from_secs(60), async {
        while let Some(dial) = dials.join_next().await {
            dial.unwrap().unwrap();
        }
    })
    .await
    .unwrap();
    assert!(nodes.iter().all(|node| node.list().len() == usize::from(SIZE) - 1));
}

#[tokio::test(start_paused = true)]
async fn slow_dial_breaks_up_no_cluster_that_is_still_growing() {
    let network = Memory::new();
    let lookups_work = Instant::now() + Duration::from_secs(25);
    let start = async |number: u16| {
        // `n1` and `n2` cannot find each other for more than twice the tick time.
        let slow_route = move |peer: NodeName| async move {
            if number <= 2 && ["n1", "n2"].contains(&peer.alive()) {
                tokio::time::sleep_until(lookups_work).await;
            }
            route(peer).await
        };
        let builder = Node::builder(format!("n{number}@memory")).cookie("secret").epmd(Epmd::None);
        let builder = builder.transport(network.clone()).resolver(slow_route).net_ticktime(Duration::from_secs(10));
        builder.listen(Listen::Ports(number, number)).start().await.unwrap()
    };
    let mut nodes = vec![start(1).await, start(2).await];
    let mut events = nodes[0].events();
    for number in 3..=16 {
        let new = start(number).await;
        for node in &nodes {
            new.connect(node.name()).await.unwrap();
        }
        nodes.push(new);
        sleep(Duration::from_secs(2)).await;
    }
    while let Ok(event) = timeout(Duration::from_secs(15), events.next()).await {
        assert_matches!(event, Some(NodeEvent::Up { .. }));
    }
    assert!(nodes[0].is_connected(nodes[1].name()));
}

/// Builds the first handshake packet, with the given flags and name.
fn hello(flags: Flags, name: &str) -> Vec<u8> {
    let mut body = vec![b'N'];
    body.extend_from_slice(&flags.bits().to_be_bytes());
    body.extend_from_slice(&[0, 0, 0, 9]);
    body.extend_from_slice(&(name.len() as u16).to_be_bytes());
    body.extend_from_slice(name.as_bytes());
    let mut out = Vec::new();
    Framing::Short.write(&body, &mut out);
    out
}

#[tokio::test(start_paused = true)]
async fn spoofed_hellos_do_not_block_the_real_peer() {
    let network = Memory::new();
    let a = node(&network, 1).await;
    let b = node(&network, 2).await;
    let address = ([127, 0, 0, 1], 1).into();
    let own = a.name().clone();
    let peer = b.name().to_string();
    let spoofer = tokio::spawn(async move {
        loop {
            let mut channel = network.connect(&own, address).await.unwrap();
            channel.write.write_all(&hello(Flags::OFFERED, &peer)).await.unwrap();
            tokio::spawn(async move {
                sleep(Duration::from_millis(50)).await;
                drop(channel);
            });
            sleep(Duration::from_millis(5)).await;
        }
    });
    sleep(Duration::from_millis(20)).await;
    timeout(Duration::from_secs(3), a.connect(b.name())).await.unwrap().unwrap();
    spoofer.abort();
}

#[tokio::test(start_paused = true)]
async fn connects_to_a_peer_whose_outgoing_attempt_hangs() {
    let network = Memory::new();
    let a = node(&network, 1).await;
    // Simulate a firewall that drops outgoing packets, so that the attempt takes seven seconds.
    let firewalled = Node::builder("n2@memory").cookie("secret").epmd(Epmd::None).transport(network.clone());
    let firewalled = firewalled.resolver(async |_| pending().await).listen(Listen::Ports(2, 2)).start().await.unwrap();
    let stuck_attempt = tokio::spawn({
        let firewalled = firewalled.clone();
        let peer = a.name().clone();
        async move { firewalled.connect(&peer).await }
    });
    sleep(Duration::from_millis(10)).await;
    let started_at = Instant::now();
    a.connect(firewalled.name()).await.unwrap();
    assert!(started_at.elapsed() < Duration::from_millis(100), "{:?}", started_at.elapsed());
    stuck_attempt.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_event_after_a_quick_reconnect_is_up() {
    let network = Memory::new();
    let a = node(&network, 1).await;
    let b = node(&network, 2).await;
    let remote = b.spawn(|mut me: Process| async move { while me.receive().await.is_some() {} });
    for _ in 0..10 {
        b.connect(a.name()).await.unwrap();
        // Many monitors make the disconnect slow to process.
        let (ready, mut all_ready) = tokio::sync::mpsc::channel::<()>(1);
        for _ in 0..500 {
            let remote = remote.clone();
            let ready = ready.clone();
            a.spawn(|mut me: Process| async move {
                me.monitor(&remote);
                drop(ready);
                me.receive().await;
            });
        }
        drop(ready);
        assert!(all_ready.recv().await.is_none());
        let mut events = a.events();
        b.disconnect(a.name());
        b.connect(a.name()).await.unwrap();
        let last = async {
            loop {
                if let NodeEvent::Up { .. } = events.next().await.unwrap() {
                    return timeout(Duration::from_millis(50), events.next()).await.ok();
                }
            }
        };
        let after_up = timeout(Duration::from_secs(10), last).await.unwrap();
        assert!(after_up.is_none(), "unexpected event after Up: {after_up:?}");
    }
    // `global` must have seen the events in order too, or it would wait for a node that is already connected.
    timeout(Duration::from_secs(10), b.global().register("it", &remote)).await.unwrap().unwrap();
}

/// Proxies one connection from port `from` to port `to`, delaying the client's first and second packets.
async fn delay_proxy(network: &Memory, from: u16, to: u16, delays: [Duration; 2]) {
    let mut listener = network.listen(([127, 0, 0, 1], from).into()).await.unwrap();
    let network = network.clone();
    tokio::spawn(async move {
        let mut client = listener.accept().await.unwrap().open.await.unwrap();
        let mut packet = vec![0; 1000];
        let count = client.read.read(&mut packet).await.unwrap();
        sleep(delays[0]).await;
        // If no node is listening, the client sees its connection close.
        let Ok(mut server) = network.connect(&"way@memory".parse().unwrap(), ([127, 0, 0, 1], to).into()).await else {
            return;
        };
        server.write.write_all(&packet[..count]).await.unwrap();
        let forward = async {
            let count = client.read.read(&mut packet).await.unwrap();
            sleep(delays[1]).await;
            server.write.write_all(&packet[..count]).await?;
            tokio::io::copy(&mut client.read, &mut server.write).await
        };
        tokio::select! {
            _ = forward => {}
            _ = tokio::io::copy(&mut server.read, &mut client.write) => {}
        }
    });
}

/// `n1` connects to `n2`, which gives up waiting and connects back. Then `n1`'s attempt gets through after all.
#[tokio::test(start_paused = true)]
async fn crossing_attempts_leave_one_stable_connection() {
    let [none, soon, never] = [0, 200, 3_600_000].map(Duration::from_millis);
    // The reverse attempt succeeds a little later, is closed, or hangs.
    for (to, delays, limit) in [(1, [none, soon], 2500), (99, [soon, soon], 2500), (1, [none, never], 5000)] {
        let network = Memory::new();
        let node = |number: u16| {
            let builder = Node::builder(format!("n{number}@memory")).cookie("secret").epmd(Epmd::None);
            let via_proxy = async |peer: NodeName| {
                let port = if peer.alive() == "n1" { 11 } else { 12 };
                Ok(Route::port(Ipv4Addr::LOCALHOST.into(), port))
            };
            builder.transport(network.clone()).resolver(via_proxy).listen(Listen::Ports(number, number)).start()
        };
        let a = node(1).await.unwrap();
        let b = node(2).await.unwrap();
        delay_proxy(&network, 12, 2, [none, Duration::from_millis(2100)]).await;
        delay_proxy(&network, 11, to, delays).await;
        let events = [a.events(), b.events()];
        let connect = |from: &Node, to: &Node| {
            let from = from.clone();
            let to = to.name().clone();
            tokio::spawn(async move { from.connect(&to).await })
        };
        let attempts = [connect(&a, &b), {
            sleep(Duration::from_millis(10)).await;
            connect(&b, &a)
        }];
        for mut events in events {
            let first = timeout(Duration::from_millis(limit), events.next()).await.expect("timed out");
            assert_matches!(first, Some(NodeEvent::Up { .. }));
            let next = timeout(Duration::from_secs(15), events.next()).await;
            assert!(next.is_err(), "{next:?}");
        }
        for connect in attempts {
            connect.await.unwrap().unwrap();
        }
    }
}

/// Passes each connection from port `from` on to port `to`. Everything takes `delay` in each direction.
async fn slow_link(network: &Memory, from: u16, to: u16, delay: Duration) {
    let carry = move |mut read: ReadHalf, mut write: WriteHalf| async move {
        let (line, mut arrivals) = tokio::sync::mpsc::unbounded_channel();
        tokio::spawn(async move {
            let mut packet = vec![0; 4096];
            while let Ok(count @ 1..) = read.read(&mut packet).await {
                let _ = line.send((Instant::now() + delay, packet[..count].to_vec()));
            }
            sleep(delay).await;
        });
        while let Some((due, packet)) = arrivals.recv().await {
            tokio::time::sleep_until(due).await;
            let _ = write.write_all(&packet).await;
        }
        let _ = write.shutdown().await;
    };
    let mut listener = network.listen(([127, 0, 0, 1], from).into()).await.unwrap();
    let network = network.clone();
    tokio::spawn(async move {
        loop {
            let client = listener.accept().await.unwrap().open.await.unwrap();
            let server = network.connect(&"way@memory".parse().unwrap(), ([127, 0, 0, 1], to).into()).await.unwrap();
            tokio::spawn(carry(client.read, server.write));
            tokio::spawn(carry(server.read, client.write));
        }
    });
}

/// Starts `n1` and `n2`, which reach each other over a slow link.
async fn slow_pair(delay: Duration, second_cookie: &str) -> [Node; 2] {
    let network = Memory::new();
    let start = async |number: u16, cookie: &str| {
        slow_link(&network, 10 + number, number, delay).await;
        let to_link = move |_| async move { Ok(Route::port(Ipv4Addr::LOCALHOST.into(), 13 - number)) };
        let builder = Node::builder(format!("n{number}@memory")).cookie(cookie).epmd(Epmd::None).resolver(to_link);
        builder.transport(network.clone()).listen(Listen::Ports(number, number)).start().await.unwrap()
    };
    [start(1, "secret").await, start(2, second_cookie).await]
}

#[tokio::test(start_paused = true)]
async fn slow_handshakes_that_cross_at_any_stage_make_one_connection() {
    for delay in [900, 1700, 3000].map(Duration::from_millis) {
        for step in 0..12 {
            for first in [0, 1] {
                let nodes = slow_pair(delay, "secret").await;
                let events = [nodes[0].events(), nodes[1].events()];
                let second = async {
                    sleep(delay * step / 4).await;
                    nodes[1 - first].connect(nodes[first].name()).await
                };
                let case = format!("{delay:?} a packet, and n{} dials {step} quarters of that earlier", first + 1);
                let results = tokio::join!(nodes[first].connect(nodes[1 - first].name()), second);
                assert_matches!(results, (Ok(()), Ok(())), "{results:?} with {case}");
                for mut events in events {
                    assert_matches!(events.next().await, Some(NodeEvent::Up { .. }), "{case}");
                    let next = timeout(Duration::from_secs(15), events.next()).await;
                    assert!(next.is_err(), "{next:?} with {case}");
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_prompt_close_is_blamed_on_the_cookie_alone() {
    let cause = async |delay| {
        let [a, b] = slow_pair(Duration::from_millis(delay), "another").await;
        a.connect(b.name()).await.unwrap_err().cause().clone()
    };
    assert_matches!(cause(300).await, Cause::Cookie { .. });
    let late = cause(2000).await.to_string();
    assert!(late.contains("waited too long") && late.contains("another cookie"), "{late}");
}

#[tokio::test(start_paused = true)]
async fn peer_that_dies_in_the_handshake_is_not_blamed_on_a_cookie_that_has_worked() {
    let [a, b] = slow_pair(Duration::from_millis(100), "secret").await;
    a.connect(b.name()).await.unwrap();
    a.disconnect(b.name());
    sleep(Duration::from_secs(1)).await;
    let peer = b.name().clone();

    a.set_cookie(&peer, "untried");
    let error = a.connect(&peer).await.unwrap_err();
    assert!(error.to_string().contains("the cookies differ"), "{error}");

    a.set_cookie(&peer, "secret");
    // The peer has sent its challenge, and our reply is on its way.
    let die = async {
        sleep(Duration::from_millis(250)).await;
        b.stop().await;
    };
    let error = tokio::join!(a.connect(&peer), die).0.unwrap_err();
    assert_matches!(error.cause(), Cause::Cookie { .. }, "{error}");
    assert!(error.to_string().contains("either it has stopped, or it now has another cookie"), "{error}");
}

/// Plays the part of `local` in a handshake with the node at `port`. Returns the channel and the challenge reply, which is not sent yet.
async fn begin_handshake(network: &Memory, local: &str, creation: u32, port: u16) -> (Channel, Vec<u8>) {
    let local =
        Local { name: local.parse().unwrap(), flags: Flags::OFFERED, creation: Creation::new(creation), instance: 1 };
    let peer: NodeName = format!("n{port}@memory").parse().unwrap();
    let (mut initiator, first) = Initiator::new(&local, peer.clone(), "secret".into(), 1);
    let mut channel = network.connect(&peer, ([127, 0, 0, 1], port).into()).await.unwrap();
    write_packet(&mut channel, &first).await;
    loop {
        if let Progress::Send(reply) = initiator.packet(&read_packet(&mut channel).await).unwrap() {
            return (channel, reply);
        }
    }
}

async fn write_packet(channel: &mut Channel, packet: &[u8]) {
    channel.write.write_u16(packet.len() as u16).await.unwrap();
    channel.write.write_all(packet).await.unwrap();
}

async fn read_packet(channel: &mut Channel) -> Vec<u8> {
    let mut packet = vec![0; channel.read.read_u16().await.unwrap().into()];
    channel.read.read_exact(&mut packet).await.unwrap();
    packet
}

#[tokio::test(start_paused = true)]
async fn late_handshake_of_a_dead_node_does_not_replace_its_successor() {
    for (own, other) in [(1, 2), (2, 1)] {
        for successor_dials in [true, false] {
            let network = Memory::new();
            let a = node(&network, own).await;
            let (mut late, reply) = begin_handshake(&network, &format!("n{other}@memory"), 9, own).await;
            let successor = node(&network, other).await;
            let (from, to) = if successor_dials { (&successor, &a) } else { (&a, &successor) };
            // The dead node has proved nothing so far, so a call must get past it.
            from.ping(to.name()).await.unwrap();
            let mut events = a.events();
            write_packet(&mut late, &reply).await;
            let event = timeout(Duration::from_secs(15), events.next()).await;
            assert!(event.is_err(), "{event:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn silent_client_fails_no_call_however_long_the_setup_time_is() {
    let network = Memory::new();
    let mut limits = Limits::default();
    limits.setup_time = Duration::from_secs(60);
    let builder = Node::builder("n2@memory").cookie("secret").epmd(Epmd::None).limits(limits);
    let z = builder.transport(network.clone()).resolver(route).listen(Listen::Ports(2, 2)).start().await.unwrap();
    let a = node(&network, 1).await;
    let _silent = begin_handshake(&network, "n1@memory", 9, 2).await;
    z.ping(a.name()).await.unwrap();
}

/// The test plays an OTP node `n1`, which drops its own attempt when the name of `n2` arrives. All delay is on its side.
#[tokio::test(start_paused = true)]
async fn slow_handshake_of_an_otp_node_gives_one_connection() {
    for round_trip in [3000, 4000, 6000].map(Duration::from_millis) {
        let network = Memory::new();
        let mut listener = network.listen(([127, 0, 0, 1], 1).into()).await.unwrap();
        let z = node(&network, 2).await;
        let mut events = z.events();
        let (mut own, reply) = begin_handshake(&network, "n1@memory", 9, 2).await;
        let reply_due = Instant::now() + round_trip;
        let otp = async {
            let mut other = listener.accept().await.unwrap().open.await.unwrap();
            let delayed_reply = async {
                tokio::time::sleep_until(reply_due).await;
                write_packet(&mut own, &reply).await;
            };
            let name = async { other.read.read_u16().await.ok().map(|length| (length, Instant::now())) };
            let ((), Some((length, sent))) = tokio::join!(delayed_reply, name) else { return (own, true) };
            tokio::time::sleep_until(sent + round_trip).await;
            drop(own);
            let mut name = vec![0; length.into()];
            other.read.read_exact(&mut name).await.unwrap();
            let local = Local {
                name: "n1@memory".parse().unwrap(),
                flags: Flags::OFFERED,
                creation: Creation::new(9),
                instance: 1,
            };
            let mut acceptor = Acceptor::new(local, 1);
            acceptor.packet(&name).unwrap();
            for packet in acceptor.answer(&Status::OkSimultaneous, &"secret".into()) {
                write_packet(&mut other, &packet).await;
            }
            let Ok(Progress::Done(_, Some(ack))) = acceptor.packet(&read_packet(&mut other).await) else {
                panic!("expected a challenge reply")
            };
            write_packet(&mut other, &ack).await;
            (other, false)
        };
        let peer = "n1@memory".parse().unwrap();
        let (connected, (_open, has_kept_own)) = tokio::join!(z.connect(&peer), otp);
        connected.unwrap();
        assert_eq!(has_kept_own, round_trip.as_secs() == 3, "{round_trip:?}");
        assert_matches!(events.next().await, Some(NodeEvent::Up { .. }));
        let next = timeout(Duration::from_secs(15), events.next()).await;
        assert!(next.is_err(), "{next:?} with {round_trip:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn dialer_that_has_given_up_is_not_announced() {
    let network = Memory::new();
    let a = node(&network, 1).await;
    let mut events = a.events();
    let (mut channel, reply) = begin_handshake(&network, "n2@memory", 9, 1).await;
    write_packet(&mut channel, &reply).await;
    drop(channel);
    let event = timeout(Duration::from_secs(15), events.next()).await;
    assert!(event.is_err(), "{event:?}");
}
