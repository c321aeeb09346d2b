//! Command-line flags, the remote shell, the dashboard and a test cluster.

use beamline::console::Shell;
use beamline::flags::{ErlFlags, NodeFlags, TopologyFlags};
use beamline::prelude::*;
use beamline::remsh::Remsh;
use beamline::testing::{Error, LocalCluster};
use beamline::web::{Password, Web};
use clap::Parser;

#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    node: NodeFlags,
    #[command(flatten)]
    topologies: TopologyFlags,
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let line = ["tools", "--name", "compat_t@127.0.0.1", "--cookie", "secret", "--peer-port", "4370"];
    let Arguments { node: flags, topologies } = Arguments::parse_from(line);
    assert!(topologies.config.is_none() && flags.node_name()?.alive() == "compat_t");
    let ErlFlags { cookie, .. } = "-setcookie secret".parse()?;
    assert!(cookie.is_some());
    let node: Node = flags.builder()?.hidden(true).start().await?;
    Remsh::new().sessions(2).serve(&node);
    let _ = Shell::new().timeout(Duration::from_secs(1)).history(None);
    let password = Password::new("a long password")?;
    let site = Web::new(&node).at("/ops").readonly().password(password).allow_host("ops.example.com")?;
    assert!(site.entry("http://localhost:4000").starts_with("http://localhost:4000/ops"));
    let _router = site.router();
    node.stop().await;
    cluster().await?;
    Ok(())
}

async fn cluster() -> Result<(), Error> {
    let cluster = LocalCluster::start("compat_c", 2).await?;
    cluster.wait_until_connected(Duration::from_secs(20)).await?;
    cluster.kill("compat_c2").await?;
    cluster.start_again("compat_c2").await?;
    cluster.wait_until_lists("compat_c1", ["compat_c2"], Duration::from_secs(20)).await
}
