//! Old names that forward to the current ones.

use beamline_term::Atom;
use serde::Serialize;

use crate::{PubSub, PubSubBuilder, PubSubError};

/// The old name of [`PubSubBuilder`].
#[deprecated(since = "0.1.1", note = "use `PubSubBuilder`")]
pub type Builder = PubSubBuilder;

impl PubSub {
    /// The old name of [`broadcast_with_dispatcher`](PubSub::broadcast_with_dispatcher).
    #[deprecated(since = "0.1.1", note = "use `broadcast_with_dispatcher`")]
    pub async fn broadcast_by(
        &self,
        topic: &str,
        message: &impl Serialize,
        dispatcher: &Atom,
    ) -> Result<(), PubSubError> {
        self.broadcast_with_dispatcher(topic, message, dispatcher).await
    }

    /// The old name of [`topic_count`](PubSub::topic_count).
    #[deprecated(since = "0.1.1", note = "use `topic_count`")]
    pub fn topics(&self) -> usize {
        self.topic_count()
    }
}
