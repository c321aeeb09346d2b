//! A pricing service for an Elixir cluster. The pages in `docs/guide` explain its parts.

mod baskets;
mod forecast;
mod service;

use beamline::App;
use beamline::names::GlobalName;
use beamline::node::ErrorChain;
use beamline::prelude::*;
use beamline::typed::Request;
use clap::Parser;

/// Prices for the cluster
#[derive(Parser)]
struct Arguments {
    /// The node that has the stock
    #[arg(long)]
    stock: Option<NodeName>,
    /// Delay each quote and order by this many milliseconds, to see how callers treat a slow replica
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 0)]
    delay: u64,
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let (app, Arguments { stock, delay }) = App::start_with().await?;
    app.serve(service::Pricing::new(Duration::from_millis(delay)).into()).await?;
    if let Some(stock) = stock {
        tokio::spawn(log_stock(app.weak(), stock));
    }
    let joined = app.cluster().joined(Duration::from_secs(5));
    let nightly = ChildSpec::process("nightly", async |mut me| while me.receive().await.is_some() {});
    let servers = Supervisor::new(Strategy::OneForOne)
        .child(ChildSpec::named_server("Elixir.Pricing.Baskets", baskets::Baskets::default))
        .child(nightly.singleton(&app, GlobalName::string("pricing_nightly"), joined))
        .start(&app)
        .await?;
    let gave_up = async {
        let reason = servers.stopped().await;
        tracing::error!("the supervisor exited: {reason}");
    };
    Ok(app.run_until(gave_up).await?)
}

#[derive(Request)]
#[request(reply = Result<u64, Atom>)]
struct Left(String);

/// Queries the `Stock` server each time its node connects.
async fn log_stock(node: Node, peer: NodeName) {
    let stock = node.client::<Left>(("Elixir.Stock", &peer));
    let mut events = node.events();
    let mut has_connected = node.nodes(NodeSet::Connected).contains(&peer);
    loop {
        if has_connected {
            for sku in ["a", "zzz"] {
                tokio::time::sleep(Duration::from_millis(300)).await; // the server starts after its node
                match stock.call(Left(sku.into())).await {
                    Ok(left) => tracing::info!("stock of {sku}: {left:?}"),
                    Err(error) => tracing::error!("{}", ErrorChain(&error)),
                }
            }
        }
        let Some(event) = events.next().await else { return };
        has_connected = matches!(event, NodeEvent::Up { node, .. } if node == peer);
    }
}
