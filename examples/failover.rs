//! What happens to my calls when a node crashes?
//!
//! ```text
//! hello from the first node
//! hello from the second node
//! ```

use beamline::node::NodeBuilder;
use beamline::prelude::*;
use beamline::testing::LocalCluster;

struct Greeter(&'static str);

#[beamline::service(name = "Elixir.Greeter")]
impl Greeter {
    #[idempotent] // a call that is lost with its replica goes to another
    pub async fn greet(&self) -> String {
        format!("hello from the {} node", self.0)
    }
}

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let cluster = LocalCluster::builder().nodes("node", 2, NodeBuilder::start).start().await?;
    cluster.wait_until_connected(Duration::from_secs(30)).await?;
    let first = cluster.node("node1")?;
    let second = cluster.node("node2")?;

    first.serve(Greeter("first").into()).await?;
    let greeter = GreeterClient::new(&second);
    println!("{}", greeter.greet().await?);

    second.serve(Greeter("second").into()).await?;
    cluster.kill("node1").await?;
    println!("{}", greeter.greet().await?);
    Ok(())
}
