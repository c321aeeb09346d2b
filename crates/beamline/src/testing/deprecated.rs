//! Deprecated names that forward to their replacements.

use std::time::Duration;

use beamline_node::Node;

use super::{Builder, LocalCluster};

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `NodeSelector`")]
pub use super::NodeSelector as Which;

impl Builder {
    /// A deprecated name for [`Self::timeout`].
    #[deprecated(since = "0.1.1", note = "use `timeout`")]
    pub fn patience(self, timeout: Duration) -> Builder {
        self.timeout(timeout)
    }
}

impl LocalCluster {
    /// A deprecated name for [`Self::client`].
    #[deprecated(since = "0.1.1", note = "use `client`")]
    pub fn outside(&self) -> &Node {
        self.client()
    }
}
