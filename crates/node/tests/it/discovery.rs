//! Tests for the node features that discovery relies on: reconnecting only to nodes that have not restarted, detecting
//! a connection to itself, and using address hints.

use std::assert_matches;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use crate::common::{DEADLINE, until};
use beamline_node::internal::discovery;
use beamline_node::transport::{BoxFuture, Memory};
use beamline_node::{Cause, Creation, Epmd, Limits, Listen, Node, NodeName, Resolver, Route};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

/// Resolves a node to the port number in its name, ignoring the host.
async fn by_number(peer: NodeName) -> io::Result<Route> {
    let port = peer.alive().trim_start_matches('n').parse().map_err(io::Error::other)?;
    Ok(Route::port(Ipv4Addr::LOCALHOST.into(), port))
}

async fn node(network: &Memory, number: u16) -> Node {
    let builder = Node::builder(format!("n{number}@memory")).cookie("secret").epmd(Epmd::None);
    let builder = builder.transport(network.clone()).resolver(by_number).listen(Listen::Ports(number, number));
    builder.start().await.unwrap()
}

fn new_creation(result: Result<(), beamline_node::ConnectError>) -> Creation {
    match result.unwrap_err().cause() {
        Cause::Restarted { creation } => *creation,
        cause => panic!("{cause}"),
    }
}

#[tokio::test]
async fn reconnect_accepts_the_same_incarnation_but_not_a_restarted_node() {
    let network = Memory::new();
    let a = node(&network, 1).await;
    let b = node(&network, 2).await;
    let peer = b.name().clone();
    a.reconnect(&peer, None).await.unwrap();
    a.disconnect(&peer);
    until("both nodes see the disconnect", || a.list().is_empty() && b.list().is_empty()).await;
    a.reconnect(&peer, None).await.unwrap();
    b.stop().await;
    until("b is down", || a.list().is_empty()).await;

    let b = node(&network, 2).await;
    let mut events = b.events();
    let creation = new_creation(a.reconnect(&peer, None).await);
    assert_eq!(creation, b.creation());
    assert_eq!(new_creation(a.reconnect(&peer, Some(Creation::new(1))).await), creation);
    // This is the first connection that the restarted node sees.
    a.reconnect(&peer, Some(creation)).await.unwrap();
    let up = timeout(DEADLINE, events.next()).await.unwrap();
    assert_matches!(up, Some(beamline_node::NodeEvent::Up { .. }));
    assert_eq!(a.list(), [peer]);
}

#[tokio::test]
async fn restarted_node_can_connect_and_be_connected_explicitly() {
    let network = Memory::new();
    let a = node(&network, 1).await;
    let b = node(&network, 2).await;
    let peer = b.name().clone();
    a.connect(&peer).await.unwrap();
    b.stop().await;
    until("b is down", || a.list().is_empty()).await;
    let b = node(&network, 2).await;
    // An explicit connect succeeds, even during a reconnect attempt that rejects the new incarnation.
    let (restored, requested) = tokio::join!(a.reconnect(&peer, None), a.connect(&peer));
    new_creation(restored);
    requested.unwrap();
    b.stop().await;
    until("b is down", || a.list().is_empty()).await;
    let b = node(&network, 2).await;
    b.connect(a.name()).await.unwrap();
    a.disconnect(&peer);
    until("both nodes see the disconnect", || a.list().is_empty() && b.list().is_empty()).await;
    a.reconnect(&peer, None).await.unwrap();
}

#[tokio::test]
async fn detects_itself_under_another_name() {
    let node = node(&Memory::new(), 1).await;
    let error = node.connect(&"n1@10.0.0.1".parse().unwrap()).await.unwrap_err();
    assert_matches!(error.cause(), Cause::Itself, "{error}");
}

/// A host resolver that fails `failures` times and then returns `address`.
#[derive(Clone)]
struct Dns {
    failures: u32,
    address: IpAddr,
    lookups: Arc<AtomicU32>,
}

impl Dns {
    fn new(failures: u32, address: [u8; 4]) -> Dns {
        Dns { failures, address: address.into(), lookups: Arc::default() }
    }
}

impl Resolver for Dns {
    fn resolve<'a>(&'a self, _: &'a NodeName) -> BoxFuture<'a, io::Result<Route>> {
        let is_known = self.lookups.fetch_add(1, Ordering::Relaxed) >= self.failures;
        let result = if is_known { Ok(Route::host([self.address])) } else { Err(io::ErrorKind::NotFound.into()) };
        Box::pin(std::future::ready(result))
    }

    fn resolves_hosts(&self) -> bool {
        true
    }
}

#[tokio::test]
async fn tries_the_address_hint_then_falls_back_to_the_resolver() {
    if !test_support::has_loopback_range() {
        return;
    }
    let start = |name: &str| Node::builder(name).cookie("secret").epmd(Epmd::None);
    // This node only listens on 127.0.0.1.
    let b = start("b@localhost").start().await.unwrap();
    let dial = async |resolver: Dns, hint: Option<[u8; 4]>| {
        let a = start("a@localhost").resolver(resolver).peer_port(b.port().unwrap()).start().await.unwrap();
        if let Some(hint) = hint {
            a.add_address_hint(b.name(), hint.into());
        }
        a.connect(b.name()).await.map_err(|error| error.cause().code())
    };
    assert_eq!(dial(Dns::new(u32::MAX, [127, 0, 0, 1]), None).await, Err("BL201"));
    assert_eq!(dial(Dns::new(u32::MAX, [127, 0, 0, 1]), Some([127, 0, 0, 1])).await, Ok(()));
    assert_eq!(dial(Dns::new(0, [127, 0, 0, 1]), Some([127, 0, 0, 9])).await, Ok(()));
    assert_eq!(dial(Dns::new(0, [127, 0, 0, 9]), Some([127, 0, 0, 9])).await, Err("BL401"));
}

/// A host resolver that hands out a guard for each lookup, and fails when that is dropped.
struct StalledDns(mpsc::UnboundedSender<oneshot::Sender<()>>);

impl Resolver for StalledDns {
    fn resolve<'a>(&'a self, _: &'a NodeName) -> BoxFuture<'a, io::Result<Route>> {
        let (guard, dropped) = oneshot::channel();
        let _ = self.0.send(guard);
        Box::pin(async {
            let _ = dropped.await;
            Err(io::ErrorKind::NotFound.into())
        })
    }

    fn resolves_hosts(&self) -> bool {
        true
    }
}

/// Dials a node on 127.0.0.1, and reports the next of these addresses during each lookup.
async fn dial_while_hints_change(hints: &[[u8; 4]]) -> Result<(), &'static str> {
    let start = |name: &str| Node::builder(name).cookie("secret").epmd(Epmd::None);
    let (sender, mut lookups) = mpsc::unbounded_channel();
    let b = start("b@localhost").start().await.unwrap();
    let a = start("a@localhost").resolver(StalledDns(sender)).peer_port(b.port().unwrap()).start().await.unwrap();
    let discovery = async {
        for hint in hints.iter().cycle() {
            let _lookup = lookups.recv().await.unwrap();
            a.add_address_hint(b.name(), (*hint).into());
        }
    };
    tokio::select! {
        result = timeout(DEADLINE, a.connect(b.name())) => result.unwrap().map_err(|error| error.cause().code()),
        () = discovery => panic!("there are no hints"),
    }
}

#[tokio::test]
async fn tries_hints_that_arrive_during_the_attempt() {
    assert_eq!(dial_while_hints_change(&[[127, 0, 0, 1]]).await, Ok(()));
    assert_eq!(dial_while_hints_change(&[[127, 0, 0, 9], [127, 0, 0, 1]]).await, Ok(()));
}

#[tokio::test]
async fn attempt_ends_although_hints_keep_changing() {
    assert_eq!(dial_while_hints_change(&[[127, 0, 0, 8], [127, 0, 0, 9]]).await, Err("BL201"));
}

#[tokio::test]
async fn unresolvable_member_is_connected_once_a_hint_arrives() {
    let another = "another@localhost".parse().unwrap();
    connects_member_at_a_late_hint(|node| node.add_address_hint(&another, Ipv4Addr::LOCALHOST.into())).await;
}

/// A new pod can learn of a member before it has heard any heartbeat.
#[tokio::test]
async fn unresolvable_member_is_connected_at_the_first_hint_of_all() {
    connects_member_at_a_late_hint(|node| drop(discovery::begin(node))).await;
}

/// A restarted pod has a new address, which gossip reports before DNS does.
async fn connects_member_at_a_late_hint(start_discovery: impl Fn(&Node)) {
    let start = |name: &str| Node::builder(name).cookie("secret").epmd(Epmd::None);
    let dns = Dns::new(u32::MAX, [127, 0, 0, 1]);
    let restarted = start("restarted@localhost").resolver(Dns::new(u32::MAX, [127, 0, 0, 1])).start().await.unwrap();
    let member = start("member@localhost").resolver(dns.clone()).peer_port(restarted.port().unwrap());
    let member = member.start().await.unwrap();
    start_discovery(&member);
    start_discovery(&restarted);
    let ports = [&restarted, &member].map(|node| (node.name().clone(), node.port().unwrap()));
    let first = start("first@localhost").resolver(move |peer: NodeName| {
        let port = ports.iter().find(|(name, _)| *name == peer).map(|(_, port)| *port);
        async move { Ok(Route::port(Ipv4Addr::LOCALHOST.into(), port.ok_or(io::ErrorKind::NotFound)?)) }
    });
    let first = first.start().await.unwrap();
    first.connect(member.name()).await.unwrap();
    first.connect(restarted.name()).await.unwrap();
    until("the member has tried to connect", || dns.lookups.load(Ordering::Relaxed) > 0).await;
    member.add_address_hint(restarted.name(), Ipv4Addr::LOCALHOST.into());
    until("the member is connected", || member.is_connected(restarted.name())).await;
    assert_eq!(first.list().len(), 2, "no node was disconnected");
}

#[tokio::test]
async fn waits_until_its_own_name_resolves_to_this_machine() {
    let start = |name: &str, resolver: &Dns, limit: Duration| {
        let mut limits = Limits::default();
        limits.own_name = limit;
        Node::builder(name).cookie("secret").epmd(Epmd::None).resolver(resolver.clone()).limits(limits).start()
    };
    let late = Dns::new(2, [127, 0, 0, 1]);
    let node = start("a@pod.example", &late, Duration::MAX).await.unwrap();
    timeout(DEADLINE, node.wait_until_resolvable()).await.expect("the third lookup succeeds");
    assert_eq!(late.lookups.load(Ordering::Relaxed), 3);
    node.wait_until_resolvable().await;
    assert_eq!(late.lookups.load(Ordering::Relaxed), 3, "the result is cached");

    // This address is reserved for documentation, so no machine has it.
    let other = Dns::new(0, [192, 0, 2, 1]);
    let node = start("a@pod.example", &other, Duration::from_millis(300)).await.unwrap();
    timeout(DEADLINE, node.wait_until_resolvable()).await.expect("the wait is limited");
    assert!(other.lookups.load(Ordering::Relaxed) > 0);

    let unused = Dns::new(u32::MAX, [127, 0, 0, 1]);
    let node = start("a@127.0.0.1", &unused, Duration::MAX).await.unwrap();
    node.wait_until_resolvable().await;
    assert_eq!(unused.lookups.load(Ordering::Relaxed), 0, "an IP address needs no lookup");
}
