//! How do I send news to LiveViews, and receive their broadcasts?
//!
//! ```text
//! {:shipped, 7}
//! ```

use beamline::prelude::*;
use beamline::pubsub::PubSub;

#[tokio::main]
async fn main() -> beamline::Result<()> {
    let node = beamline::testing::node().await?;
    let pubsub = PubSub::new(&node, "Shop.PubSub").await?; // {Phoenix.PubSub, name: Shop.PubSub}
    let mut orders = pubsub.subscribe("orders");

    // A LiveView that has subscribed on a connected node gets this in `handle_info`.
    pubsub.broadcast("orders", &(atom("shipped"), 7)).await?;
    if let Some(message) = orders.next().await {
        println!("{}", message.decode::<Term>()?);
    }
    Ok(())
}
