//! Finds the processes that have a small heap, but hold large binaries. A node's listing does not show those.
//!
//! That takes another call per process, so it only runs while the known holders do not explain the node's binaries.

use std::time::Duration;

use beamline_scripts::erlang;
use beamline_term::{Pid, Term, atom};
use tokio::time::Instant;

use crate::client::NodeClient;

/// Less unexplained memory is neither searched for nor reported.
const MIN_BYTES: u64 = 16 << 20;

/// The number of processes that one scan asks. The next scan continues with the others.
const PROCESSES_PER_SCAN: u64 = 100_000;

/// A search is repeated after this long, or as soon as another [`MIN_BYTES`] are unexplained.
const INTERVAL: Duration = Duration::from_secs(60);

/// The state of the search on one node, which each scan passes to the next.
#[derive(Clone, Default)]
pub(super) struct Binaries {
    /// The node's binary memory.
    total: u64,
    /// The part of it that the leading processes refer to.
    pub(super) held: u64,
    /// The position in the node's list of processes at which the search continues.
    next: u64,
    /// When the last search ended, and the least memory that has been unexplained since.
    searched: Option<(Instant, u64)>,
}

impl Binaries {
    /// Continues the search if it is due, and returns the holders that it found. Errors only leave memory unexplained.
    pub(super) async fn search(&mut self, client: &NodeClient<'_>) -> Vec<Pid> {
        let total = client.call("erlang", "memory", (atom("binary"),)).await;
        self.total = total.ok().and_then(|total| total.as_u64()).unwrap_or_default();
        let unexplained = self.total.saturating_sub(self.held);
        if let Some((at, least)) = &mut self.searched {
            *least = unexplained.min(*least);
            if at.elapsed() < INTERVAL && unexplained < *least + MIN_BYTES {
                return Vec::new();
            }
        }
        if unexplained < MIN_BYTES {
            return Vec::new();
        }
        let (is_last, holders) = self.ask(client).await.unwrap_or((true, Vec::new()));
        self.next = if is_last { 0 } else { self.next + PROCESSES_PER_SCAN };
        self.searched = is_last.then(|| (Instant::now(), unexplained));
        holders
    }

    async fn ask(&self, client: &NodeClient<'_>) -> Option<(bool, Vec<Pid>)> {
        let script = client.parse(&erlang::binaries()).await.ok()?;
        let variables = vec![("First", self.next.into()), ("Count", PROCESSES_PER_SCAN.into())];
        let reply = client.evaluate(&script, variables).await.ok()?;
        let [is_last, holders] = reply.as_tuple()? else { return None };
        let holders = holders.as_list()?.to_vec();
        Some((is_last.is_atom("true"), holders.iter().filter_map(Term::as_pid).cloned().collect()))
    }

    /// Returns the bytes that no leading process refers to, if they are worth a mention.
    pub(super) fn unexplained(&self) -> Option<u64> {
        Some(self.total.saturating_sub(self.held)).filter(|bytes| *bytes >= MIN_BYTES)
    }
}
