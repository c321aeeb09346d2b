//! How do I keep state in memory through a deployment?
//!
//! ```text
//! ["tea", "jam"]
//! ```

use beamline::node::NodeBuilder;
use beamline::prelude::*;
use beamline::testing::LocalCluster;

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Cart(Vec<String>);

#[beamline::entity(kind = "cart")]
impl Cart {
    pub async fn add(&mut self, item: String) -> Vec<String> {
        self.0.push(item);
        self.0.clone()
    }
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let cluster = LocalCluster::builder().nodes("node", 2, NodeBuilder::start).start().await?;
    cluster.wait_until_connected(Duration::from_secs(30)).await?;
    let first = cluster.node("node1")?;
    let second = cluster.node("node2")?;

    // The first host has no other to wait for.
    let carts = first.host::<Cart>().join_timeout(Duration::ZERO).start().await?;
    carts.get("ada").add("tea".into()).await?;

    let carts = second.host::<Cart>().start().await?;
    cluster.drain("node1").await?; // as SIGTERM does
    println!("{:?}", carts.get("ada").add("jam".into()).await?);
    Ok(())
}
