//! In-process test nodes: the closure that starts one, and its result.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;

use beamline_node::{Node, NodeBuilder};

use super::error::BoxError;

/// A started node, together with values to keep alive while it runs, such as registry entries or servers.
///
/// Both a [`Node`] and a pair `(node, values)` convert into this type.
pub struct Started {
    pub(super) node: Node,
    pub(super) kept: Box<dyn Any + Send>,
}

impl std::fmt::Debug for Started {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Started").field("node", &self.node).finish_non_exhaustive()
    }
}

impl From<Node> for Started {
    fn from(node: Node) -> Started {
        Started { node, kept: Box::new(()) }
    }
}

impl<K: Send + 'static> From<(Node, K)> for Started {
    fn from((node, kept): (Node, K)) -> Started {
        Started { node, kept: Box::new(kept) }
    }
}

type StartFuture = Pin<Box<dyn Future<Output = Result<Started, BoxError>> + Send>>;

/// A reusable closure that starts an in-process node.
#[derive(Clone)]
pub(super) struct StartFn(Arc<dyn Fn(NodeBuilder) -> StartFuture + Send + Sync>);

impl StartFn {
    pub(super) fn new<F, Fut, S, E>(start: F) -> StartFn
    where
        F: Fn(NodeBuilder) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<S, E>> + Send + 'static,
        S: Into<Started>,
        E: Into<BoxError>,
    {
        StartFn(Arc::new(move |builder| {
            let starting = start(builder);
            Box::pin(async move { starting.await.map(Into::into).map_err(Into::into) })
        }))
    }

    pub(super) async fn run(&self, builder: NodeBuilder) -> Result<Started, BoxError> {
        (self.0)(builder).await
    }
}
