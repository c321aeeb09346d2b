//! The names of version 0.1, which forward to the current ones.

use std::time::Duration;

use beamline_node::NodeName;

use crate::application::Branch;
use crate::client::NodeClient;
use crate::diagnosis::DoctorRunner;
use crate::error::QueryError;
use crate::identity::Identity;
use crate::observed_node::ObservedNode;
use crate::process::ReductionHistory;
use crate::query_cache::{CachePolicy, Cached, Fetch};
use crate::sampler::{Cluster, Sampler};
use crate::selection::{Selection, Selector};
use crate::snapshot::{ProcessSnapshot, ProcessSummary, SnapshotStore};

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `Sampler`")]
pub type Sources = Sampler;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `ObservedNode`")]
pub type Subject<'a> = ObservedNode<'a>;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `client`")]
pub mod ask {
    pub use crate::client::optional;
    #[deprecated(since = "0.1.1", note = "use `client::NodeClient`")]
    pub type Ask<'a> = crate::client::NodeClient<'a>;
    #[deprecated(since = "0.1.1", note = "use `client::DEFAULT_TIMEOUT`")]
    pub const PATIENCE: std::time::Duration = crate::client::DEFAULT_TIMEOUT;
}

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `diagnosis`")]
pub mod clinic {
    #[deprecated(since = "0.1.1", note = "use `diagnosis::DoctorRunner`")]
    pub type Clinic = crate::diagnosis::DoctorRunner;
    #[deprecated(since = "0.1.1", note = "use `diagnosis::Diagnosis`")]
    pub type Examined = crate::diagnosis::Diagnosis;
    #[deprecated(since = "0.1.1", note = "use `diagnosis::CheckResult`")]
    pub type Step = crate::diagnosis::CheckResult;
    #[deprecated(since = "0.1.1", note = "use `diagnosis::FindingSummary`")]
    pub type Found = crate::diagnosis::FindingSummary;
    #[deprecated(since = "0.1.1", note = "use `diagnosis::CACHE_TTL`")]
    pub const WORTH: std::time::Duration = crate::diagnosis::CACHE_TTL;
}

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `metrics`")]
pub mod figures {
    pub use crate::metrics::{Memory, Sample};
    #[deprecated(since = "0.1.1", note = "use `metrics::Metrics`")]
    pub type Figures = crate::metrics::Metrics;
}

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `query_cache`")]
pub mod memo {
    #[deprecated(since = "0.1.1", note = "use `query_cache::CachePolicy`")]
    pub use crate::query_cache::CachePolicy as Terms;
    #[deprecated(since = "0.1.1", note = "use `query_cache::Cached`")]
    pub type Looked<T> = crate::query_cache::Cached<T>;
    #[deprecated(since = "0.1.1", note = "use `query_cache::Fetch`")]
    pub use crate::query_cache::Fetch as AsyncAsk;
}

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `selection`")]
pub mod pick {
    #[deprecated(since = "0.1.1", note = "use `selection::Selection`")]
    pub type Picked<T> = crate::selection::Selection<T>;
    #[deprecated(since = "0.1.1", note = "use `selection::Selector`")]
    pub type Wanted<F, O> = crate::selection::Selector<F, O>;
}

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `snapshot`")]
pub mod seen {
    #[deprecated(since = "0.1.1", note = "use `snapshot::SnapshotStore`")]
    pub type Seen = crate::snapshot::SnapshotStore;
    #[deprecated(since = "0.1.1", note = "use `snapshot::ProcessSnapshot`")]
    pub type Sight = crate::snapshot::ProcessSnapshot;
    #[deprecated(since = "0.1.1", note = "use `snapshot::ProcessSummary`")]
    pub type Glimpse = crate::snapshot::ProcessSummary;
}

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `error`")]
pub mod trouble {
    #[deprecated(since = "0.1.1", note = "use `error::QueryError`")]
    pub use crate::error::QueryError as Trouble;
}

impl<'a> NodeClient<'a> {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `with_timeout`")]
    pub fn within(self, timeout: Duration) -> NodeClient<'a> {
        self.with_timeout(timeout)
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `unexpected_reply`")]
    pub fn strange(&self, question: &str) -> QueryError {
        self.unexpected_reply(question)
    }
}

impl Branch {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `omitted`")]
    pub fn left_out(&self) -> usize {
        self.omitted()
    }
}

impl Identity {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `backend_advice`")]
    pub fn without_observer(&self) -> Option<&'static str> {
        self.backend_advice()
    }
}

impl<F, O> Selector<F, O> {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `select`")]
    pub fn pick<T>(&self, all: impl Iterator<Item = T>, on_match: impl FnMut(&T)) -> Selection<T>
    where
        F: Fn(&T) -> bool,
        O: Fn(&mut Vec<T>),
    {
        self.select(all, on_match)
    }
}

impl SnapshotStore {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `record`")]
    pub fn note(&self, snapshot: ProcessSnapshot) {
        self.record(snapshot);
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `for_node`")]
    pub fn of(&self, node: &NodeName) -> Vec<ProcessSummary> {
        self.for_node(node)
    }
}

impl Sampler {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `mark_viewed`")]
    pub fn look(&self) {
        self.mark_viewed();
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `peek_cluster`")]
    pub async fn known(&self) -> Cluster {
        self.peek_cluster().await
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `query`")]
    pub async fn once<T: Send + Sync + 'static>(
        &self,
        policy: CachePolicy<'_>,
        key: String,
        fetch: impl Fetch<T>,
    ) -> Result<Cached<T>, QueryError> {
        self.query(policy, key, fetch).await
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `snapshots`")]
    pub fn seen(&self) -> &SnapshotStore {
        self.snapshots()
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `reduction_history`")]
    pub fn work(&self) -> &ReductionHistory {
        self.reduction_history()
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `doctor`")]
    pub fn clinic(&self) -> Option<&DoctorRunner> {
        self.doctor()
    }
}

impl<'a> ObservedNode<'a> {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `client`")]
    pub fn ask(&self) -> NodeClient<'a> {
        self.client()
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `query`")]
    pub async fn once<T: Send + Sync + 'static>(
        &self,
        key: &str,
        fetch: impl Fetch<T>,
    ) -> Result<Cached<T>, QueryError> {
        self.query(key, fetch).await
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `scan`")]
    pub async fn once_in_turn<T: Send + Sync + 'static>(
        &self,
        key: &str,
        fetch: impl Fetch<T>,
    ) -> Result<Cached<T>, QueryError> {
        self.scan(key, fetch).await
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `scan_or_default`")]
    pub async fn once_if_told<T: Clone + Default + Send + Sync + 'static>(
        &self,
        key: &str,
        fetch: impl Fetch<T>,
    ) -> Result<(T, Option<&'static str>), QueryError> {
        self.scan_or_default(key, fetch).await
    }
}
