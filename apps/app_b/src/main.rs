//! The example application `app_b` from `docs/start/walkthrough.md`: a node that exports `AppB.hello/0` and serves a web page.
//!
//! ```sh
//! LIBCLUSTER_STRATEGY=gossip START_SERVER=true app_b --name app_b@127.0.0.1 --cookie secret
//! curl http://localhost:5001/
//! ```
//!
//! Environment: `LIBCLUSTER_STRATEGY` (authenticated_gossip, gossip, local_epmd, kubernetes, kubernetes.dns),
//! `START_SERVER=true`, `PORT` (default 5001), `POSTFIX` (the suffix of the registered name).

use beamline::console::Shell;
use beamline::flags::{NodeFlags, TopologyFlags};
use beamline::node::Visibility;
use beamline::prelude::*;
use beamline::remsh::Remsh;
use clap::Parser;
use tracing::info;

/// An example node whose AppB.hello() returns :world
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
    let module = Module::new("Elixir.AppB").function("hello", hello).doc("Returns :world to show that the node is up.");
    // Like the Elixir original, it appears in the `Node.list()` and NodeRegistry of BEAM nodes.
    let node = flags.builder()?.default_visibility(Visibility::Visible).module(module).observer(true).start().await?;
    node.export(beamline::logs::module(&node));
    let _page = article::serve("AppB", 5001, &node).await?;
    let _cluster = Cluster::builder(&node, topologies).start().await?;
    let registry = NodeRegistry::new(&node);
    registry.export();
    let mut entry = registry.register(format!("app_b_{}", article::postfix())).await?;

    Remsh::new().serve(&node);

    if shell {
        Shell::new().run(&node).await?;
    } else {
        article::run(&node, &mut entry).await?;
    }
    node.stop().await;
    Ok(())
}
