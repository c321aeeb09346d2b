//! Tracks which nodes are on a screen, so that only those are polled at the full rate.

use std::collections::HashMap;
use std::time::Duration;

use beamline_node::NodeName;
use tokio::time::Instant;

/// A viewer counts as active for this long after its last request. An open page refreshes every few seconds.
const VIEWER_TIMEOUT: Duration = Duration::from_secs(10);

/// The times at which viewers last requested the whole cluster and single nodes.
#[derive(Debug, Default)]
pub(super) struct Viewers {
    cluster: Option<Instant>,
    nodes: HashMap<NodeName, Instant>,
}

fn is_active(last_request: Instant, now: Instant) -> bool {
    now.duration_since(last_request) <= VIEWER_TIMEOUT
}

impl Viewers {
    /// Records a request for one node, or for all of them. Returns whether that raises a polling rate.
    pub(super) fn record(&mut self, node: Option<&NodeName>, now: Instant) -> bool {
        let Some(node) = node else { return self.cluster.replace(now).is_none_or(|last| !is_active(last, now)) };
        let was_viewed = self.is_viewed(node, now);
        self.nodes.retain(|_, last| is_active(*last, now));
        self.nodes.insert(node.clone(), now);
        !was_viewed
    }

    pub(super) fn is_viewed(&self, node: &NodeName, now: Instant) -> bool {
        self.cluster.iter().chain(self.nodes.get(node)).any(|last| is_active(*last, now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_page_raises_the_rate_for_one_node_of_fifty() {
        let names: Vec<NodeName> = (0..50).map(|number| format!("n{number}@host").parse().unwrap()).collect();
        let viewed = |viewers: &Viewers, now| names.iter().filter(|name| viewers.is_viewed(name, now)).count();
        let (mut viewers, start) = (Viewers::default(), Instant::now());
        assert!(viewers.record(Some(&names[7]), start));
        assert!(!viewers.record(Some(&names[7]), start));
        assert_eq!(viewed(&viewers, start), 1);

        assert!(viewers.record(None, start));
        assert!(!viewers.record(Some(&names[8]), start + VIEWER_TIMEOUT));
        assert_eq!(viewed(&viewers, start + VIEWER_TIMEOUT), 50);
        assert_eq!(viewed(&viewers, start + VIEWER_TIMEOUT * 2), 1);
        assert_eq!(viewed(&viewers, start + VIEWER_TIMEOUT * 3), 0);
    }
}
