//! Uses items of commit 621c334 that have since moved to another crate, or are hidden from the documentation.

use std::fmt::Debug;
use std::panic::{RefUnwindSafe, UnwindSafe};

use beamline::cluster::config::{ConfigError, Problem, STRATEGY_VARIABLE, StrategyNotice};
use beamline::cluster::reconciler::{INITIAL_BACKOFF, MAX_BACKOFF, MAX_DIALS};
use beamline::cluster::{DEFAULT_RESTART_DELAY, Topologies};
use beamline::flags::{CookieError, ErlFlagError, ErlFlags, FlagError, NodeFlags, TopologyFlags, cookie, short_host};
use beamline::livemd::Notebook;
use beamline::node::{Listen, Module, Node};
use beamline::observe::client::NodeClient;
use beamline::observe::{ObservedNode, Sampler, unit};
use beamline::port::Sink;
use beamline::proto::control::{CallRequest, Envelope, Execute, Inbound};
use beamline::proto::frame::{AliasMessage, Reply};
use beamline::web::headless::Run;
use beamline::web::{ServeError, Web};

fn exists<T>() {}

fn flags() -> beamline::Result<()> {
    let flags = NodeFlags {
        name: None,
        sname: Some("a".to_owned()),
        cookie: Some("secret".into()),
        cookie_file: None,
        hidden: true,
        erl: Some("-kernel net_ticktime 15".parse::<ErlFlags>()?),
        epmd_port: Some(1),
        peer_port: None,
    };
    assert_eq!(flags.node_name()?.as_str(), format!("a@{}", short_host()));
    assert_eq!(flags.find_cookie()?, cookie::find(Some("secret"), None, |_| None)?);
    assert_eq!(flags.epmd_port(), 1);
    let _ = flags.builder()?;
    let _ = flags.guest(&"b@127.0.0.1".parse()?)?;
    let missing = TopologyFlags { config: Some("missing.toml".into()) };
    assert!(matches!(missing.read(&flags), Err(ConfigError::Read { .. })));
    assert!(matches!(
        NodeFlags { sname: Some("undefined".to_owned()), ..flags }.node_name(),
        Err(FlagError::Undefined)
    ));
    exists::<(CookieError, ErlFlagError)>();
    Ok(())
}

fn discovery() {
    let Err(ConfigError::Wrong { problems }) = Topologies::from_toml("[topologies.a]", "a.toml") else {
        panic!("a topology needs a strategy");
    };
    assert!(matches!(problems.first(), Some(Problem { line: 1, .. })));
    assert_eq!(STRATEGY_VARIABLE, "LIBCLUSTER_STRATEGY");
    let _ = (INITIAL_BACKOFF, MAX_BACKOFF, MAX_DIALS, DEFAULT_RESTART_DELAY);
    exists::<StrategyNotice>();
}

fn sinks() {
    fn has_traits<T: Clone + Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
    has_traits::<Sink>();
    let _ = Module::new("m")
        .function("a", async |sink: Sink| sink.send(1).await)
        .blocking("b", |sink: Sink| sink.blocking_send(1));
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    flags()?;
    discovery();
    sinks();
    exists::<(CallRequest, Envelope, Execute, Inbound, AliasMessage, Reply, ObservedNode)>();

    let node = Node::builder("paths@127.0.0.1").cookie("secret").listen(Listen::Off).start().await?;
    assert!(NodeClient::new(&node, node.name()).call("erlang", "node", ()).await?.is_atom("paths@127.0.0.1"));
    assert_eq!(unit::bytes(2048), "2.0 KiB");

    let web = Web::new(&node).sampler(Sampler::new(&node, Vec::new(), None)).runtime(node.name().clone());
    let _ = web.notebooks(".".as_ref(), "")?.router();
    let _ = |error: ServeError| matches!(error, ServeError::Unsaved(_));
    let notebook = Notebook::read("# Sum\n\n## One\n\n```elixir\n3 = 1 + 2\n```\n");
    assert!(Run::new(&node, notebook).run(|_| {}).await?.is_success());
    Ok(())
}
