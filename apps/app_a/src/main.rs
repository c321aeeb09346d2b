//! The example application `app_a` from `docs/start/walkthrough.md`: a node that exports `AppA.hello/0` and serves a web page.
//!
//! ```sh
//! LIBCLUSTER_STRATEGY=gossip START_SERVER=true app_a --name app_a@127.0.0.1 --cookie secret
//! curl http://localhost:4001/
//! ```
//!
//! Environment: `LIBCLUSTER_STRATEGY` (authenticated_gossip, gossip, local_epmd, kubernetes, kubernetes.dns),
//! `START_SERVER=true`, `PORT` (default 4001), `POSTFIX` (the suffix of the registered name).

use beamline::console::Shell;
use beamline::flags::{NodeFlags, TopologyFlags};
use beamline::node::Visibility;
use beamline::prelude::*;
use beamline::remsh::Remsh;
use clap::Parser;
use tracing::info;

/// An example node whose AppA.hello() returns :world
#[derive(Parser)]
#[command(version, after_help = article::ENVIRONMENT)]
struct Arguments {
    #[command(flatten)]
    node: NodeFlags,
    #[command(flatten)]
    topologies: TopologyFlags,
    /// Open a shell on this node; Ctrl-D closes the shell and stops the node
    #[arg(long)]
    shell: bool,
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let Arguments { node: flags, topologies, shell } = Arguments::parse();
    // Info logs would interrupt typing in the shell.
    article::log(if shell { "warn" } else { "info" });
    let topologies = topologies.read(&flags)?;
    info!("topologies: {topologies}");

    let hello = || async { Ok(atom("world")) };
    let module = Module::new("Elixir.AppA").function("hello", hello).doc("Returns :world to show that the node is up.");
    // Like the Elixir original, it appears in the `Node.list()` and NodeRegistry of BEAM nodes.
    let node = flags.builder()?.default_visibility(Visibility::Visible).module(module).observer(true).start().await?;
    node.export(beamline::logs::module(&node));
    node.export(article::outage(&node));
    let _page = article::serve("AppA", 4001, &node).await?;
    let _cluster = Cluster::builder(&node, topologies).start().await?;
    let registry = NodeRegistry::new(&node);
    registry.export();
    let mut entry = registry.register(format!("app_a_{}", article::postfix())).await?;

    Remsh::new().serve(&node);

    if shell {
        Shell::new().run(&node).await?;
    } else {
        article::run(&node, &mut entry).await?;
    }
    node.stop().await;
    Ok(())
}
