//! A pricing service for an Elixir cluster. The pages in `docs/guide` explain its parts.

mod baskets;
mod forecast;
mod service;

use beamline::flags::{NodeFlags, TopologyFlags};
use beamline::names::GlobalName;
use beamline::node::{ErrorChain, Events};
use beamline::prelude::*;
use beamline::typed::Request;
use clap::Parser;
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
    /// Delay each quote and order by this many milliseconds, to see how callers treat a slow replica
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 0)]
    delay: u64,
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    tracing_subscriber::fmt().finish().with(beamline::logs::layer()).init();
    let Arguments { node: flags, topologies, stock, delay } = Arguments::parse();
    let node = flags.builder()?.start().await?;
    node.serve(service::module(Duration::from_millis(delay))).await?;
    node.export(beamline::logs::module(&node));
    if let Some(stock) = stock {
        tokio::spawn(log_stock(node.weak(), node.events(), stock));
    }
    let cluster = Cluster::builder(&node, topologies.read(&flags)?).start().await?;
    let nightly = ChildSpec::process("nightly", async |mut me| while me.receive().await.is_some() {});
    let servers = Supervisor::new(Strategy::OneForOne)
        .child(ChildSpec::named_server("Elixir.Pricing.Baskets", baskets::Baskets::default))
        .child(nightly.singleton(&node, GlobalName::string("pricing_nightly"), cluster.joined(Duration::from_secs(5))))
        .start(&node)
        .await?;
    let gave_up = async {
        let reason = servers.stopped().await;
        tracing::error!("the supervisor exited: {reason}");
    };
    node.drain_on_signal_or(Duration::from_secs(5), gave_up).await;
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
