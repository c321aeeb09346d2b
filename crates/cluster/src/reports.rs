//! The channel from a strategy to its reconciler.

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    fmt,
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use beamline_node::{ErrorChain, Node};
use beamline_proto::{Cookie, NodeName};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};
use tracing::trace;

use crate::reconciler::{SEARCH_INTERVAL, TopologyState};
use crate::status_report::{SkipKind, Skipped};
#[cfg(any(feature = "__http", feature = "kubernetes"))]
use crate::strategy::service::Listing;
use crate::{Topologies, Topology};

/// What the status says when one DNS query fails and others work.
const FAILED_QUERY: &str = "its DNS query fails; the node's log has the error";

/// The maximum number of queued reports.
const BACKLOG: usize = 256;

/// A complete node list from a strategy.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Answer {
    /// All nodes that belong to the cluster.
    pub(crate) nodes: BTreeSet<NodeName>,
    /// Nodes that are shutting down. They may have work to finish, so they are neither dialed nor disconnected.
    pub(crate) draining: BTreeSet<NodeName>,
    /// Whether another answer is certain to follow. If so, a missing node only counts as removed when that answer omits
    /// it too.
    pub(crate) is_polled: bool,
    /// Whether each node's host is only the address where it was found, so that the node may have another name.
    pub(crate) names_are_guessed: bool,
    /// The addresses where nodes were found, including nodes that are not members.
    pub(crate) addresses: BTreeMap<NodeName, IpAddr>,
    /// The nodes' ports, if the strategy lists whatever an epmd has, which can include nodes of other clusters.
    pub(crate) ports: BTreeMap<NodeName, u16>,
    /// What the strategy found but left out of `nodes`, by name, with the reason. The status and the doctor show these,
    /// and the reconciler logs them if no peer is left.
    pub(crate) skipped: BTreeMap<String, String>,
    /// The DNS queries that fail while others work.
    pub(crate) failed_queries: BTreeSet<String>,
}

impl Answer {
    /// Returns all that the answer has left out, for the status.
    pub(crate) fn omissions(&self) -> Vec<Skipped> {
        let mut all = Vec::new();
        for name in &self.failed_queries {
            all.push(Skipped { name: name.clone(), reason: FAILED_QUERY.to_owned(), kind: SkipKind::FailedQuery });
        }
        for (name, reason) in &self.skipped {
            all.push(Skipped { name: name.clone(), reason: reason.clone(), kind: SkipKind::Other });
        }
        all
    }

    #[cfg(any(feature = "__http", feature = "kubernetes"))]
    pub(crate) fn into_listing(self) -> Listing {
        Listing { skipped: self.omissions(), nodes: self.nodes.into_iter().collect() }
    }

    /// Adds a node that is neither dialed nor disconnected, with the reason.
    #[cfg(feature = "__http")]
    pub(crate) fn hold(&mut self, node: NodeName, reason: String) {
        self.skipped.insert(node.to_string(), reason);
        self.draining.insert(node);
    }

    #[cfg(feature = "__http")]
    pub(crate) fn is_empty(&self) -> bool {
        self.nodes.is_empty() && self.draining.is_empty()
    }
}

/// A message from a strategy to its reconciler.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Report {
    Answer(Answer),
    Announcement(NodeName, Option<IpAddr>),
    Failed(Arc<str>),
    Recovered,
    Foreign(Arc<str>),
    /// The strategy's future has completed. No more reports follow.
    Stopped,
}

/// The handle through which a strategy reports the nodes it finds. Connecting and disconnecting are left to the
/// [`reconciler`](crate::reconciler).
#[derive(Debug, Clone)]
pub struct Reports {
    own: NodeName,
    cookie: Option<Cookie>,
    epmd_port: u16,
    shared: Arc<TopologyState>,
    sender: mpsc::Sender<Report>,
    /// A weak handle, if the connector is a node.
    node: Option<Node>,
    topologies: Arc<[Topology]>,
}

impl Reports {
    pub(crate) fn new(
        own: NodeName,
        cookie: Option<Cookie>,
        epmd_port: u16,
        shared: Arc<TopologyState>,
    ) -> (Self, mpsc::Receiver<Report>) {
        let (sender, receiver) = mpsc::channel(BACKLOG);
        (Self { own, cookie, epmd_port, shared, sender, node: None, topologies: Arc::default() }, receiver)
    }

    /// Adds the local node and all topologies that it runs.
    pub(crate) fn in_cluster(self, node: Option<&Node>, topologies: &Topologies) -> Self {
        Self { node: node.map(Node::weak), topologies: topologies.iter().cloned().collect(), ..self }
    }

    /// Returns the node's default cookie, which can have changed since the start.
    pub(crate) fn current_cookie(&self) -> Option<Cookie> {
        self.node.as_ref().map(Node::default_cookie).or_else(|| self.cookie.clone())
    }

    pub(crate) fn is_connected(&self, peer: &NodeName) -> bool {
        self.node.as_ref().is_some_and(|node| node.is_connected(peer))
    }

    pub(crate) fn other_topologies(&self) -> impl Iterator<Item = &Topology> {
        self.topologies.iter().filter(|other| other.name() != self.topology())
    }

    /// Returns the local node's name.
    pub fn own_name(&self) -> &NodeName {
        &self.own
    }

    /// Returns the local node's cookie, if the [connector](crate::Connector::cookie) provides it.
    pub fn cookie(&self) -> Option<&Cookie> {
        self.cookie.as_ref()
    }

    /// Returns the topology's name, for log lines of the form `[libcluster:NAME] text`.
    pub fn topology(&self) -> &str {
        self.shared.topology.name()
    }

    /// Returns the epmd port that this program's nodes use.
    pub fn epmd_port(&self) -> u16 {
        self.epmd_port
    }

    /// Reports the complete list of nodes in the cluster. The list may include the local node. A node that was in an
    /// earlier answer but is missing from this one has left.
    pub async fn answer(&self, nodes: impl IntoIterator<Item = NodeName>) {
        self.answer_with(Answer { nodes: nodes.into_iter().collect(), ..Answer::default() }).await;
    }

    /// Reports the complete list like [`answer`](Reports::answer), with the address where each node was found.
    ///
    /// The address is tried before resolving the node's host name, whose DNS record may be stale or missing. It is only
    /// a hint: the handshake still checks the name and the cookie.
    pub async fn answer_at(&self, nodes: impl IntoIterator<Item = (NodeName, IpAddr)>) {
        let addresses: BTreeMap<_, _> = nodes.into_iter().collect();
        self.answer_with(Answer { nodes: addresses.keys().cloned().collect(), addresses, ..Answer::default() }).await;
    }

    /// Reports an answer from a polling strategy, whose removals must be confirmed by the next answer.
    pub(crate) async fn answer_polled(&self, nodes: Vec<NodeName>) {
        self.answer_with(Answer { nodes: nodes.into_iter().collect(), is_polled: true, ..Answer::default() }).await;
    }

    pub(crate) async fn answer_with(&self, answer: Answer) {
        self.send(Report::Answer(answer)).await;
    }

    /// Reports that a node has announced itself, without affecting other nodes.
    ///
    /// Use this for announcements that repeat, because it drops the report if the queue is full. It also allows
    /// connecting to a restarted node, so do not call it for nodes that may still be starting.
    pub fn announce(&self, node: NodeName) {
        self.try_announce(node, None);
    }

    /// Reports an announcement like [`announce`](Reports::announce), with the address it came from. See
    /// [`answer_at`](Reports::answer_at) for how the address is used.
    pub fn announce_at(&self, node: NodeName, address: IpAddr) {
        self.try_announce(node, Some(address));
    }

    fn try_announce(&self, node: NodeName, address: Option<IpAddr>) {
        if self.sender.try_send(Report::Announcement(node, address)).is_err() {
            trace!("[libcluster:{}] dropped an announcement: the queue is full", self.topology());
        }
    }

    /// Reports that the strategy's future has completed.
    pub(crate) async fn stopped(&self) {
        self.send(Report::Stopped).await;
    }

    /// Reports that the nodes could not be listed. The last answer stays in effect. Consecutive failures with the same
    /// reason are logged once.
    ///
    /// To include the causes of an error, format it with [`ErrorChain`] and pass the string.
    pub async fn failed(&self, reason: impl fmt::Display) {
        self.send(Report::Failed(reason.to_string().into())).await;
    }

    /// Reports that the last failure is over. Only strategies that never report a complete list need this.
    ///
    /// Also call it once such a strategy listens. A new node's entities wait up to 30 s for its first report.
    pub async fn recovered(&self) {
        self.send(Report::Recovered).await;
    }

    /// Reports a failure, with `error` and its causes as the reason.
    pub(crate) async fn failed_with(&self, error: &(dyn Error + Sync)) {
        let reason = ErrorChain(error).to_string();
        self.failed(reason).await;
    }

    /// Reports traffic from a node that does not share our secret. Call this once for each kind of mismatch.
    pub async fn foreign(&self, what: impl fmt::Display) {
        self.send(Report::Foreign(what.to_string().into())).await;
    }

    /// Waits until a dial fails. A strategy can then announce the local node, because the peer may be able to dial us
    /// instead.
    pub async fn unreachable(&self) {
        self.shared.unreachable.notified().await;
    }

    /// Calls `query` in an endless loop, reports each result, and sleeps for `interval` in between. A node only counts
    /// as removed when two answers in a row omit it.
    pub async fn poll<E, F>(&self, interval: Duration, mut query: impl FnMut() -> F)
    where
        E: fmt::Display,
        F: Future<Output = Result<Vec<NodeName>, E>>,
    {
        loop {
            match query().await {
                Ok(nodes) => self.answer_polled(nodes).await,
                Err(error) => self.failed(error).await,
            }
            sleep(clamp_interval(interval)).await;
        }
    }

    /// Waits for the next poll, which comes early while a hidden peer is missing. Only use it where polls cost nothing.
    pub(crate) async fn pause(&self, time: Duration) {
        let started = Instant::now();
        loop {
            sleep(time.saturating_sub(started.elapsed()).min(SEARCH_INTERVAL)).await;
            if started.elapsed() >= self.shared.search_interval().unwrap_or(time).min(time) {
                return;
            }
        }
    }

    async fn send(&self, report: Report) {
        // Sending only fails when the cluster is shutting down.
        let _ = self.sender.send(report).await;
    }
}

/// Clamps a configured polling interval. Zero would cause a busy loop, and a huge value would overflow the clock.
pub(crate) fn clamp_interval(interval: Duration) -> Duration {
    interval.clamp(Duration::from_millis(1), Duration::from_secs(365 * 24 * 3600))
}
