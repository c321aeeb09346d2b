//! `Outage.start/0`, with which the demo stages a blocked chain of processes when it has no Elixir node.

use std::time::Duration;

use beamline::prelude::*;
use tokio::time::sleep;

const LENGTH: Duration = Duration::from_secs(120);
const CALLERS: usize = 30;

/// Returns the module. Its callers wait for `cart`, which waits for `payments`, which takes no message.
pub fn outage(node: &Node) -> Module {
    let node = node.weak();
    Module::new("Elixir.Outage").function("start", move || {
        node.spawn(async |me| {
            if me.register("payments").is_ok() {
                sleep(LENGTH).await;
            }
        });
        node.spawn(async |mut me| {
            if me.register("cart").is_ok() && me.receive().await.is_some() {
                let _ = me.call_server::<()>(atom("payments"), atom("charge")).timeout(LENGTH).await;
            }
        });
        for _ in 0..CALLERS {
            node.spawn(async |me| {
                // The servers register first.
                sleep(Duration::from_millis(500)).await;
                let _ = me.call_server::<()>(atom("cart"), atom("checkout")).timeout(LENGTH).await;
            });
        }
        async { Ok(atom("blocked_for_two_minutes")) }
    })
}
