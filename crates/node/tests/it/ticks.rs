//! Tests for the tick interval, the tick timeout, and spreading ticks across connections. The clock is paused, so the
//! results do not depend on the machine's speed.

use std::net::Ipv4Addr;
use std::time::Duration;

use beamline_node::transport::Memory;
use beamline_node::{DownReason, Epmd, Events, Listen, Node, NodeEvent, NodeName, Route, TickTime, TickTimeChange};
use beamline_term::{Atom, Term};
use tokio::time::{Instant, sleep, sleep_until};

const TICK_TIME: Duration = Duration::from_secs(60);
/// A node with this tick time never sends a tick.
const NEVER: Duration = Duration::MAX;

/// Starts a node named after its port. It is hidden, so it sends no traffic other than the test's.
async fn node(network: &Memory, port: u16, tick_time: Duration, intensity: u32) -> Node {
    let builder = Node::builder(format!("{port}@memory"))
        .cookie("secret")
        .hidden(true)
        .epmd(Epmd::None)
        .transport(network.clone())
        .resolver(async |peer: NodeName| Ok(Route::port(Ipv4Addr::LOCALHOST.into(), peer.alive().parse().unwrap())));
    let builder = builder.listen(Listen::Ports(port, port)).net_ticktime(tick_time).net_tickintensity(intensity);
    builder.start().await.unwrap()
}

/// Returns the number of ticks sent to each peer.
async fn ticks(node: &Node) -> Vec<u64> {
    type Infos = Vec<(Atom, Vec<(Atom, Term)>)>;
    let (_, infos): (Atom, Infos) = node.call(node.name(), ("net_kernel", "nodes_info"), ()).await.unwrap();
    let count = |info: Vec<(Atom, Term)>| info.into_iter().find(|(item, _)| *item == "out_ticks").unwrap().1.as_u64();
    infos.into_iter().map(|(_, info)| count(info).unwrap()).collect()
}

#[tokio::test(start_paused = true)]
async fn silent_peer_is_down_after_the_tick_time() {
    for intensity in [4, 100] {
        let network = Memory::new();
        let interval = TICK_TIME / intensity;
        let a = node(&network, 1, TICK_TIME, intensity).await;
        let mut events = a.events();
        // Each connection ticks with a different phase.
        for port in 2..32 {
            let peer = node(&network, port, NEVER, 4).await;
            a.connect(peer.name()).await.unwrap();
            // Any traffic restarts the timeout.
            sleep(Duration::from_secs(20)).await;
            peer.ping(a.name()).await.unwrap();
            let last_received = Instant::now();
            let silent = next_down(&mut events, peer.name()).await - last_received;
            let min = TICK_TIME - interval;
            let max = TICK_TIME + interval;
            assert!(silent >= min && silent <= max + Duration::from_millis(10), "{intensity}: {silent:?}");
        }
    }
}

async fn next_down(events: &mut Events, peer: &NodeName) -> Instant {
    loop {
        if let NodeEvent::Down { node, reason, .. } = events.next().await.unwrap() {
            assert_eq!((&node, reason), (peer, DownReason::NetTickTimeout));
            return Instant::now();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn idle_connection_ticks_once_per_interval_and_stays_open() {
    for intensity in [4, 100] {
        let network = Memory::new();
        let a = node(&network, 1, TICK_TIME, intensity).await;
        let b = node(&network, 2, TICK_TIME, intensity).await;
        a.connect(b.name()).await.unwrap();
        let mut events = a.events();
        let start = Instant::now();
        sleep(10 * TICK_TIME).await;
        assert_eq!(start.elapsed().as_secs(), 600, "the clock advanced only by the sleep");
        let expected = u64::from(10 * intensity);
        for sent in [ticks(&a).await, ticks(&b).await].concat() {
            // The first interval includes the handshake.
            assert!((expected - 2..=expected + 1).contains(&sent), "{sent} ticks in {expected} intervals");
        }
        assert!(tokio::time::timeout(Duration::ZERO, events.next()).await.is_err(), "they stay connected");
    }
}

#[tokio::test(start_paused = true)]
async fn busy_connection_does_not_tick() {
    let network = Memory::new();
    let a = node(&network, 1, TICK_TIME, 4).await;
    let b = node(&network, 2, NEVER, 4).await;
    a.connect(b.name()).await.unwrap();
    for _ in 0..100 {
        a.ping(b.name()).await.unwrap();
        sleep(TICK_TIME / 8).await;
    }
    assert_eq!(ticks(&a).await, [0]);
    assert!(a.is_connected(b.name()));
}

#[tokio::test(start_paused = true)]
async fn ticks_of_many_connections_are_spread_out() {
    const PEERS: u16 = 200;
    let network = Memory::new();
    let hub = node(&network, 1, TICK_TIME, 4).await;
    let start = Instant::now();
    let mut peers = Vec::new();
    for port in 2..PEERS + 2 {
        let peer = node(&network, port, NEVER, 4).await;
        hub.connect(peer.name()).await.unwrap();
        peers.push(peer);
    }
    assert!(start.elapsed() < Duration::from_millis(100), "all connect at once");
    // Over one interval, each connection ticks once, and each quarter of the interval gets a fair share of the ticks.
    let interval = TICK_TIME / 4;
    sleep_until(start + 2 * interval).await;
    let mut before: u64 = ticks(&hub).await.iter().sum();
    let mut sent = Vec::new();
    for quarter in 1..=4 {
        sleep_until(start + 2 * interval + interval / 4 * quarter).await;
        let now = ticks(&hub).await.iter().sum();
        sent.push(now - before);
        before = now;
    }
    let total: u64 = sent.iter().sum();
    assert!(total.abs_diff(u64::from(PEERS)) <= 2, "{total} ticks in one interval");
    assert!(sent.iter().all(|count| (20..=80).contains(count)), "{sent:?} ticks in each quarter");
}

#[tokio::test(start_paused = true)]
async fn nodes_stay_connected_while_they_change_the_tick_time_in_turn() {
    let transition = 30 * TICK_TIME;
    for time in [TICK_TIME / 10, TICK_TIME * 10] {
        let network = Memory::new();
        let a = node(&network, 1, TICK_TIME, 4).await;
        let b = node(&network, 2, TICK_TIME, 4).await;
        assert_eq!(a.set_net_ticktime(TICK_TIME, transition), TickTimeChange::Unchanged);
        a.connect(b.name()).await.unwrap();
        for node in [&a, &b] {
            assert_eq!(node.set_net_ticktime(time, transition), TickTimeChange::Initiated);
            sleep(transition / 2).await;
            assert_eq!(node.set_net_ticktime(NEVER, NEVER), TickTimeChange::Ongoing(time));
            assert_eq!(node.net_ticktime(), TickTime::ChangingTo(time));
        }
        sleep(2 * transition).await;
        assert_eq!(a.net_ticktime(), TickTime::Stable(time));
        // Silence is now measured against the new time.
        assert_eq!(b.set_net_ticktime(NEVER, Duration::ZERO), TickTimeChange::Initiated);
        sleep(time / 3).await;
        assert!(a.is_connected(b.name()));
        sleep(time).await;
        assert!(!a.is_connected(b.name()));
        assert_eq!(a.set_net_ticktime(NEVER, NEVER), TickTimeChange::Initiated);
    }
}
