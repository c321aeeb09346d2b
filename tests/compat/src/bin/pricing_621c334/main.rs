//! A pricing service for an Elixir cluster. This is `apps/pricing` as of commit 621c334.

mod service;

use beamline::flags::{NodeFlags, TopologyFlags};
use beamline::node::{ErrorChain, Events};
use beamline::prelude::*;
use beamline::typed::Request;
use clap::Parser;
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::prelude::*;

/// Prices for the cluster
#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    node: NodeFlags,
    #[command(flatten)]
    topologies: TopologyFlags,
    /// The node that has the stock
    #[arg(long)]
    stock: Option<NodeName>,
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    tracing_subscriber::fmt().finish().with(beamline::logs::layer()).init();
    let mut terminated = signal(SignalKind::terminate())?;
    let Arguments { node: flags, topologies, stock } = Arguments::parse();
    let node = flags.builder()?.module(service::module()).start().await?;
    node.export(beamline::logs::module(&node));
    if let Some(stock) = stock {
        tokio::spawn(log_stock(node.weak(), node.events(), stock));
    }
    let cluster = Cluster::builder(&node, topologies.read(&flags)?).start().await?;
    let nightly = ChildSpec::process("nightly", async |mut me| while me.receive().await.is_some() {});
    let servers = Supervisor::new(Strategy::OneForOne)
        .child(ChildSpec::named_server("Elixir.Pricing.Baskets", service::Baskets::default))
        .child(nightly.singleton(&node, "pricing_nightly", cluster.joined(Duration::from_secs(5))))
        .start(&node)
        .await?;
    tokio::select! {
        _ = terminated.recv() => {}
        reason = servers.stopped() => tracing::error!("the supervisor exited: {reason}"),
    }
    node.drain(Duration::from_secs(5)).await;
    Ok(())
}

#[derive(Request)]
#[request(reply = Result<u64, Atom>)]
struct Left(String);

/// Queries the `Stock` server each time its node connects.
async fn log_stock(node: Node, mut events: Events, peer: NodeName) {
    let stock = node.client::<Left>(("Elixir.Stock", &peer));
    while let Some(event) = events.next().await {
        if matches!(event, NodeEvent::Up { node, .. } if node == peer) {
            for sku in ["a", "zzz"] {
                tokio::time::sleep(Duration::from_millis(300)).await; // the server starts after its node
                match stock.call(Left(sku.into())).await {
                    Ok(left) => tracing::info!("stock of {sku}: {left:?}"),
                    Err(error) => tracing::error!("{}", ErrorChain(&error)),
                }
            }
        }
    }
}
