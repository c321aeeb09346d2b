//! Names, groups, topics and terms.

use beamline::node::{Listen, RegisterError, Resolve};
use beamline::prelude::*;
use beamline::proto::pg::Members;
use beamline::pubsub::{PubSub, Subscription};
use beamline::registry::{Choice, Event, Info, Rule};
use beamline::term::codec::Decoder;
use beamline::term::print::Erlang;
use beamline::term::serde::{from_term, to_term};
use beamline::term::{Inspect, Limits, Map, Reference, term};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, PartialEq, Debug)]
#[serde(rename = "%MyApp.User")]
struct User {
    name: String,
    admin: Option<bool>,
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    terms()?;
    let node = Node::builder("compat_n@127.0.0.1").cookie("secret").listen(Listen::Off).start().await?;
    let worker = node.spawn(|mut me| async move { while me.receive().await.is_some() {} });

    let global = node.global();
    let mut changes = global.changes();
    global.register("worker", &worker).await?;
    changes.next().await.expect("the node runs");
    let twice: Result<(), RegisterError> = global.register_with("worker", &worker, &Resolve::default()).await;
    assert!(twice.is_err() && global.whereis(&"worker".into()) == Some(worker.clone()));
    assert_eq!(global.trans("resource", async { 1 }).await?, 1);
    global.unregister("worker").await;

    let pg = node.pg("pg")?;
    let (members, mut watch): (Members, _) = pg.watch("workers");
    assert_eq!(members.iter().count(), 0);
    pg.join("workers", std::slice::from_ref(&worker)).await;
    assert_eq!(watch.next().await.expect("the node runs").joined, [worker]);

    let registry = NodeRegistry::new(&node).rule(Rule::AsGiven);
    registry.export();
    let mut names = registry.watch("service_");
    let mut entry = registry.register("service_1").await?;
    assert!(matches!(names.next().await, Some(Event::Added { .. })));
    assert_eq!(registry.choose("service_", Choice::Random).await.as_ref(), Some(node.name()));
    assert!(registry.info().is_some_and(|info: Info| info.to_term().as_map().is_some()));
    assert!(tokio::time::timeout(Duration::ZERO, entry.lost()).await.is_err());

    let pubsub = PubSub::new(&node, "Chat").await?;
    let mut room: Subscription = pubsub.subscribe("room");
    pubsub.broadcast("room", &("hello", 1)).await?;
    let message = room.next().await.expect("the node runs");
    assert_eq!((message.topic(), message.decode::<(String, i64)>()?), ("room", ("hello".to_owned(), 1)));
    assert_eq!(room.missed(), 0);
    node.stop().await;
    Ok(())
}

fn terms() -> beamline::Result<()> {
    let user = User { name: "Ada".into(), admin: None };
    let written: Term = to_term(&user)?;
    assert_eq!(written, term!(%MyApp.User{name: "Ada", admin: nil}));
    assert_eq!(from_term::<User>(&written)?, user);
    assert_eq!(Term::decode(&written.encode().into())?, written);
    assert_eq!(Inspect::new(&term!([1, 2, 3])).limit(1).to_string(), "[1, ...]");
    assert_eq!(Erlang::new(&term!({:ok, "x"})).to_string(), r#"{ok,<<"x">>}"#);
    let bytes = term!([[[:deep]]]).encode().into();
    let mut decoder = Decoder::with_limits(&bytes, Limits::default().with_depth(1));
    decoder.version()?;
    assert!(decoder.term().is_err());
    let map = Map::new([(Term::from(1), Term::from(2))]);
    assert_eq!(map.len(), 1);
    let reference: Reference = "#Reference<a@host/7.1.2.3>".parse()?;
    assert_eq!(reference.node().as_str(), "a@host");
    assert_eq!(Atom::new("ok")?, atom("ok"));
    Ok(())
}
