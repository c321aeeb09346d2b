//! Decides when a session sends a sign of life that its client has not asked for.
//!
//! On a full link, the client's probe waits behind other data, in the node's queue and in the kernel's. Only the receiving
//! end can tell that this data is being read. It must stay quiet once nothing arrives, or it would hide a broken link.
//!
//! A service's client counts only its own session's batches, since a replica can be stuck on a node that is alive. A
//! replica therefore counts as frozen if its node's other traffic delays them for the whole freeze time. Elixir
//! replicas, and Rust replicas older than the second release of 0.1.2, send no heartbeats.

use std::time::Duration;

use beamline_node::Node;
use beamline_node::internal::hosting::InputMeter;
use beamline_term::Pid;
use tokio::time::{Interval, MissedTickBehavior, interval};

/// This is below the shortest freeze time, and a quarter of the silence that an entity's router tolerates.
const PERIOD: Duration = Duration::from_millis(250);

/// With fewer bytes in a period, the link is not full, and probes get through.
const MIN_INPUT: u64 = 1 << 10;

pub(super) struct Heartbeat<'a> {
    node: &'a Node,
    periods: Interval,
    input: InputMeter,
}

impl<'a> Heartbeat<'a> {
    pub(super) fn new(node: &'a Node, client: &Pid) -> Heartbeat<'a> {
        let mut periods = interval(PERIOD);
        periods.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Heartbeat { node, periods, input: InputMeter::new(node, client.node()) }
    }

    /// Waits for the end of a period in which the client's node has kept the link busy. This is cancel safe.
    pub(super) async fn due(&mut self) {
        loop {
            self.periods.tick().await;
            if self.input.take(self.node) >= MIN_INPUT {
                return;
            }
        }
    }
}
