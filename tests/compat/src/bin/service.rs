//! Two nodes discover each other, make calls and receive cluster events.

use beamline::cluster::{
    ClusterEvent, ConfigError, Epmd, Gossip, PeerState, Reports, Running, StartFailure, Strategy, Topology,
};
use beamline::node::epmd;
use beamline::node::{Access, ConnectError, Listen, Origin, StopReason};
use beamline::prelude::{
    Atom, CallError, Cluster, Duration, Module, Node, NodeEvent, NodeName, NodeRegistry, NodeSet, Raise, Term,
    Topologies, atom,
};

#[derive(Debug)]
struct Fixed(Vec<NodeName>);

impl Strategy for Fixed {
    fn name(&self) -> &str {
        "Fixed"
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        let names = self.0.clone();
        Ok(Box::pin(async move {
            reports.answer(names).await;
            std::future::pending().await
        }))
    }
}

fn functions() -> Module {
    Module::new("Elixir.AppA")
        .function("hello", || async { Ok(atom("world")) })
        .function("half", |number: i64| async move {
            if number % 2 == 0 { Ok(number / 2) } else { Err(Raise::error(atom("odd"))) }
        })
        .doc("Halves even numbers.")
        .function_from("caller", 0, |origin: Origin, _: Vec<Term>| async move { Ok(origin.node.into()) })
        .access(Access::Everybody)
}

async fn start(name: &str, epmd: &epmd::Server) -> beamline::Result<Node> {
    let builder = Node::builder(name).cookie("secret").net_ticktime(Duration::from_secs(15)).module(functions());
    Ok(builder.epmd(epmd::Epmd::on_port(epmd.port())).listen(Listen::Any).start().await?)
}

fn topologies() -> Result<Topologies, ConfigError> {
    let text = "[topologies.lan]\nstrategy = \"Cluster.Strategy.Gossip\"\nconfig.port = 45892\n";
    Topologies::from_toml(text, "beamline.toml")
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let read = topologies()?;
    assert_eq!(read.iter().map(Topology::name).collect::<Vec<_>>(), ["lan"]);
    let _ = (Gossip::default(), Epmd::new(["a@127.0.0.1".parse::<NodeName>()?]));

    let mut options = epmd::ServerOptions::default();
    (options.port, options.addresses) = (0, Some(vec![]));
    let epmd = epmd::Server::bind(options).await?;
    let (a, b) = (start("compat_a@127.0.0.1", &epmd).await?, start("compat_b@127.0.0.1", &epmd).await?);
    let mut nodes = a.events();
    let topology = Topology::new("ours", Fixed(vec![b.name().clone()])).prune(true).grace(Duration::ZERO);
    let builder = Cluster::of(&a, Topologies::new()).topology(topology);
    let mut changes = builder.events();
    let cluster = builder.start().await?;
    while !matches!(changes.recv().await, Some(ClusterEvent::Connected { .. })) {}
    let Some(NodeEvent::Up { node, hidden: false }) = nodes.recv().await else { panic!("the other node is up") };
    assert_eq!(&node, b.name());
    assert_eq!(cluster.status().topologies[0].peers[0].state, PeerState::Connected);
    assert_eq!((a.list(), a.nodes(NodeSet::Hidden)), (vec![node.clone()], vec![]));

    let reply: Atom = a.call(&node, ("Elixir.AppA", "hello"), ()).await?;
    assert_eq!(reply, "world");
    let half: i64 = a.call(&node, ("Elixir.AppA", "half"), (84,)).timeout(Duration::from_secs(5)).await?;
    assert_eq!(half, 42);
    match a.call::<i64>(&node, ("Elixir.AppA", "half"), (1,)).await {
        Err(CallError::Raised { node, reason, .. }) => assert!(&node == b.name() && reason.is_atom("odd")),
        other => panic!("{other:?}"),
    }
    let none: Result<Term, CallError> = a.server_call(atom("nobody"), &node, 1).await;
    assert!(matches!(none, Err(CallError::Exited { .. })));

    let registry = NodeRegistry::new(&a);
    let entry = registry.register("first_1").await?;
    assert_eq!(registry.node_with_name("first_1").as_ref(), Some(a.name()));
    drop(entry);

    a.ping(&node).await?;
    let lost: Result<(), ConnectError> = a.connect(&"nobody@127.0.0.1".parse()?).await;
    println!("expected failure: {}", lost.unwrap_err());
    drop(cluster);
    assert!(a.part(&node).await && !a.is_connected(&node));
    let handle = b.weak();
    b.stop().await;
    assert_eq!(handle.stopped().await, StopReason::Asked);
    a.stop().await;
    Ok(())
}
