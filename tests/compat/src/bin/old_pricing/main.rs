//! The pricing service as it was written against commit 12b1cd0. `apps/pricing` is its current form.

mod pricing;

use beamline::flags::{NodeFlags, TopologyFlags};
use beamline::prelude::*;
use clap::Parser;
use tokio::signal::unix::{SignalKind, signal};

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
    tracing_subscriber::fmt::init();
    let Arguments { node: flags, topologies, stock } = Arguments::parse();
    let topologies = topologies.read(&flags)?;
    let node = flags.builder()?.module(pricing::module()).start().await?;
    let _cluster = Cluster::of(&node, topologies).start().await?;
    let servers = Supervisor::new(Strategy::OneForOne)
        .child(ChildSpec::named_server("Elixir.Pricing.Baskets", pricing::Baskets::default))
        .child(pricing::singleton(&node))
        .start(&node)
        .await?;

    if let Some(stock) = stock {
        tokio::spawn(ask_for_stock(node.weak(), stock));
    }

    let mut terminated = signal(SignalKind::terminate())?;
    tokio::select! {
        _ = terminated.recv() => {}
        reason = servers.ended() => tracing::error!("the supervisor gave up: {reason}"),
        reason = node.stopped() => tracing::error!("the node has stopped: {reason}"),
    }
    servers.stop().await;
    node.stop().await;
    Ok(())
}

/// Asks the `Stock` server of that node each time that it comes.
async fn ask_for_stock(node: Node, stock: NodeName) {
    let mut events = node.events();
    while let Some(event) = events.recv().await {
        if !matches!(event, NodeEvent::Up { node, .. } if node == stock) {
            continue;
        }
        for sku in ["a", "zzz"] {
            tokio::time::sleep(Duration::from_millis(300)).await; // its server starts after its node
            let left = node.server_call(atom("Elixir.Stock"), &stock, (atom("left"), sku)).await;
            match left {
                Ok(Ok::<u64, Atom>(left)) => tracing::info!("{left} of {sku} left"),
                Ok(Err(reason)) => tracing::warn!("no {sku}: {reason}"),
                Err(error) => tracing::error!("{error}"),
            }
        }
    }
}
