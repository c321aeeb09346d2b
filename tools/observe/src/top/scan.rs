//! Scans all processes of one node, and measures the leading ones in detail.

use std::collections::HashMap;
use std::sync::Arc;

use beamline_term::{Pid, Term};
use tokio::time::Instant;

use super::binaries::Binaries;
use super::trend::{Trend, WINDOW, per_second};
use super::{TopProcess, retain_leaders};
use crate::client::NodeClient;
use crate::error::QueryError;
use crate::identity::{Identity, Kind};
use crate::process::describe::{improve_names, process_info};
use crate::process::{Collector, RawProcess, collect, display_name};
use crate::terms::{Props, local};

/// The number of processes that are kept for each measure.
const LEADERS: usize = 50;

/// The candidates are reduced to the leaders whenever there are this many.
const MAX_CANDIDATES: usize = 5000;

/// The number of processes whose counters are kept for the next scan, which takes at most 13 MB.
const MAX_COUNTERS: usize = 250_000;

/// The reductions from which a BEAM process counts as active. Restarting a child takes more, and a query takes fewer.
const ACTIVE_REDUCTIONS: u64 = 100;

const GROWING_MIN_BYTES: u64 = 4 << 20;
const GROWING_MIN_BYTES_PER_MINUTE: u64 = 1 << 20;

/// Nodes are assumed to be 64-bit.
const WORD_BYTES: u64 = 8;

/// The leading processes of a node, and what the next scan needs to compute rates.
pub(crate) struct Scan {
    pub(crate) at: Instant,
    /// The number of consecutive scans of this node, including this one.
    pub(crate) number: usize,
    pub(crate) processes: Vec<TopProcess>,
    /// The processes that have done some work since the previous scan, with their memory.
    pub(crate) active: Vec<(Pid, u64)>,
    pub(super) total: usize,
    pub(super) binaries: Binaries,
    skipped: usize,
    creation: u32,
    /// The memory and reductions of every process.
    counters: HashMap<(u32, u32), (u64, u64)>,
    leaders: HashMap<(u32, u32), Leader>,
}

#[derive(Clone, Default)]
struct Leader {
    memory: u64,
    growth: u64,
    /// Allocated and used memory. A large heap is rarely resized, and the used part drops with each garbage
    /// collection, so a leak can hide in either one for a while.
    trends: [Trend; 2],
}

/// A scan in progress.
struct Scanner {
    scan: Scan,
    previous: Option<Arc<Scan>>,
    candidates: Vec<Candidate>,
    /// The processes that were just found to hold large binaries.
    holders: Vec<Pid>,
    is_rust: bool,
}

struct Candidate {
    process: RawProcess,
    growth: Option<u64>,
    reductions: Option<u64>,
}

fn key(pid: &Pid) -> (u32, u32) {
    (pid.id(), pid.serial())
}

impl Scan {
    pub(super) async fn run(
        client: &NodeClient<'_>,
        identity: &Identity,
        previous: Option<Arc<Scan>>,
    ) -> Result<Scan, QueryError> {
        let previous = previous.filter(|previous| previous.creation == identity.creation);
        let mut binaries = previous.as_ref().map(|previous| previous.binaries.clone()).unwrap_or_default();
        let holders = if identity.kind == Kind::Rust { Vec::new() } else { binaries.search(client).await };
        let mut scanner =
            collect(client, identity, || Scanner::new(identity, previous.clone(), holders.clone())).await?;
        // Measuring the leaders adds up their binaries again.
        binaries.held = 0;
        scanner.scan.binaries = binaries;
        scanner.keep_leaders();
        let mut leaders = std::mem::take(&mut scanner.candidates);
        leaders.retain(|leader| !leader.process.is_probe());
        let pids: Vec<Term> = leaders.iter().map(|leader| leader.process.pid.clone().into()).collect();
        let infos = match identity.kind {
            Kind::Rust => Vec::new(),
            _ => process_info(client, &pids, &["memory", "garbage_collection_info"]).await,
        };
        let mut infos = infos.into_iter();
        for leader in leaders {
            scanner.measure(client.peer().as_str(), &leader, &infos.next().unwrap_or_default());
        }
        let names = scanner.scan.processes.iter_mut().map(|process| (&process.pid, &mut process.name)).collect();
        improve_names(client, names).await;
        Ok(scanner.scan)
    }

    /// Returns why the scan did not cover all processes, if it did not.
    pub(crate) fn omission(&self) -> Option<String> {
        (self.skipped > 0).then(|| format!("{} processes were skipped, as observer_backend is missing", self.skipped))
    }

    /// Returns whether rates can still be computed from this scan.
    pub(super) fn is_recent(&self) -> bool {
        self.at.elapsed() < 2 * WINDOW
    }
}

impl Scanner {
    fn new(identity: &Identity, previous: Option<Arc<Scan>>, holders: Vec<Pid>) -> Scanner {
        let scan = Scan {
            at: Instant::now(),
            number: previous.as_ref().map_or(1, |previous| previous.number + 1),
            processes: Vec::new(),
            active: Vec::new(),
            total: 0,
            binaries: Binaries::default(),
            skipped: 0,
            creation: identity.creation,
            counters: HashMap::new(),
            leaders: HashMap::new(),
        };
        Scanner { scan, previous, candidates: Vec::new(), holders, is_rust: identity.kind == Kind::Rust }
    }

    /// Also keeps the previous leaders, because their binaries and trends are not in the node's listing.
    fn keep_leaders(&mut self) {
        retain_leaders(&mut self.candidates, LEADERS, |Candidate { process, growth, reductions }| {
            let before = self.previous.as_ref().and_then(|previous| previous.leaders.get(&key(&process.pid)));
            let (had, grew) = before.map_or((0, 0), |before| (before.memory, before.growth));
            let reductions = reductions.unwrap_or(process.reductions);
            let is_holder = u64::from(self.holders.contains(&process.pid));
            [process.memory, growth.unwrap_or_default(), process.queue, reductions, had, grew, is_holder]
        });
    }

    fn measure(&mut self, node: &str, candidate: &Candidate, info: &Props) {
        let process = &candidate.process;
        let heap = info.props("garbage_collection_info");
        let bytes = |keys: [&str; 2]| {
            keys.iter().filter_map(|key| heap.number(key)).fold(0, u64::saturating_add).saturating_mul(WORD_BYTES)
        };
        let binaries = bytes(["bin_vheap_size", "bin_old_vheap_size"]);
        let free =
            bytes(["heap_block_size", "old_heap_block_size"]).saturating_sub(bytes(["heap_size", "old_heap_size"]));
        let memory = info.number("memory").unwrap_or(process.memory).saturating_add(binaries);
        self.scan.binaries.held = self.scan.binaries.held.saturating_add(binaries);

        let before = self.previous.as_ref().and_then(|previous| previous.leaders.get(&key(&process.pid)));
        let mut trends = before.map(|before| before.trends.clone()).unwrap_or_default();
        trends[0].add(self.scan.at, memory);
        trends[1].add(self.scan.at, memory.saturating_sub(free));
        // A heap is resized in large steps, so the used memory gives the better rate if it rises steadily.
        let [allocated, used] = trends.each_ref().map(Trend::per_minute);
        let growth = if trends[1].is_steady() { used } else { used.max(allocated).or(candidate.growth) };
        let is_growing = memory >= GROWING_MIN_BYTES
            && trends.iter().any(|trend| trend.is_steady() && trend.per_minute() >= Some(GROWING_MIN_BYTES_PER_MINUTE));

        self.scan.leaders.insert(key(&process.pid), Leader { memory, growth: growth.unwrap_or_default(), trends });
        self.scan.processes.push(TopProcess {
            node: node.to_owned(),
            pid: local(&process.pid),
            name: display_name(&process.name),
            memory,
            growth,
            is_growing,
            queue: process.queue,
            reductions: candidate.reductions,
            current: display_name(&process.current),
        });
    }
}

impl Collector for Scanner {
    fn offer(&mut self, mut process: RawProcess) {
        let key = key(&process.pid);
        self.scan.total += 1;
        if self.scan.counters.len() < MAX_COUNTERS {
            self.scan.counters.insert(key, (process.memory, process.reductions));
        }
        let mut growth = None;
        let mut reductions = None;
        if let Some(previous) = &self.previous
            && let Some((memory, earlier_reductions)) = previous.counters.get(&key)
        {
            let time = self.scan.at - previous.at;
            let work = process.reductions.saturating_sub(*earlier_reductions);
            growth = Some(per_second(process.memory.saturating_sub(*memory).saturating_mul(60), time));
            reductions = Some(per_second(work, time));
            // A Rust process counts messages instead of reductions.
            if work >= if self.is_rust { 1 } else { ACTIVE_REDUCTIONS } {
                self.scan.active.push((process.pid.clone(), process.memory));
            }
        }
        process.detach();
        self.candidates.push(Candidate { process, growth, reductions });
        if self.candidates.len() >= MAX_CANDIDATES {
            self.keep_leaders();
        }
    }

    fn skip(&mut self, count: usize) {
        self.scan.skipped += count;
    }
}
