//! Tells the hosts of entities that discovery has not finished, so that they do not take themselves for the first.

use std::sync::Arc;

use crate::node::Node;

/// Each guard holds a reference.
#[derive(Default)]
struct Searches(Arc<()>);

/// Returns a guard that marks the node as still looking for its peers. From now on, the node expects address hints.
pub fn begin(node: &Node) -> impl Send + use<> {
    node.connections().hints().expect();
    Arc::clone(&node.extensions().get::<Searches>().0)
}

/// Returns whether the node is still looking for its peers.
pub fn is_running(node: &Node) -> bool {
    Arc::strong_count(&node.extensions().get::<Searches>().0) > 1
}
