//! Keeps the top N processes of a stream. Other processes are decoded only as far as their sort key.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::sync::Arc;

use beamline_term::codec::Decoder;
use beamline_term::{DecodeError, Pid, Term};
use bytes::Bytes;

use super::super::terms::{function, local, text};
use super::reductions::ReductionCounts;
use super::{Listing, MAX_ROWS, Query, Row, Sort};

/// This many extra rows are kept, to replace the probes that are removed at the end.
const SPARE_ROWS: usize = 16;

/// The receiver of a node's processes.
pub(crate) trait Collector: Send + 'static {
    fn offer(&mut self, process: RawProcess);

    /// Records that `count` more processes exist but were not queried.
    fn skip(&mut self, count: usize);

    /// Reads the next `{etop_proc_info, Pid, Memory, Reductions, NameOrMfa, Runtime, CurrentMfa, Queue}` from a
    /// message.
    fn read(&mut self, _message: &Bytes, decoder: &mut Decoder<'_>) -> Result<(), DecodeError> {
        self.offer(RawProcess::read(&decoder.skip()?)?);
        Ok(())
    }
}

/// The highest-ranked processes seen so far.
#[derive(Debug)]
pub(super) struct TopProcesses {
    sort: Sort,
    descending: bool,
    search: String,
    limit: usize,
    /// The lowest-ranked entry is at the top of the heap.
    kept: BinaryHeap<Ranked>,
    total: usize,
    matched: usize,
    unasked: usize,
    /// Reduction counts from the previous listing and from this one.
    previous: Option<Arc<ReductionCounts>>,
    counts: ReductionCounts,
}

#[derive(Debug, PartialEq, Eq)]
struct Ranked {
    key: SortKey,
    row: RawProcess,
    descending: bool,
}

/// The sort key of a process. The pid breaks ties, so that the order is stable between refreshes.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SortKey {
    number: u64,
    text: String,
    pid: (u32, u32),
}

/// A process with its names still encoded. They are only decoded when needed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RawProcess {
    pub(crate) pid: Pid,
    pub(crate) memory: u64,
    pub(crate) reductions: u64,
    pub(crate) queue: u64,
    /// The encoded terms of the name and the current function.
    pub(crate) name: Bytes,
    pub(crate) current: Bytes,
}

impl RawProcess {
    /// Copies the names, so that they do not keep the whole message alive.
    pub(crate) fn detach(&mut self) {
        self.name = Bytes::copy_from_slice(&self.name);
        self.current = Bytes::copy_from_slice(&self.current);
    }

    /// Returns whether the process only answers a monitoring query, or is a remote call that has not started yet.
    pub(crate) fn is_probe(&self) -> bool {
        const QUERIES: [&str; 6] = [
            "erpc:execute_call",
            "observer_backend:",
            "erlang:memory",
            "erlang:receive_emd",
            "erlang:statistics",
            "erts_internal:dist_spawn_init",
        ];
        let is_query = |function: &Bytes| {
            let function = display_name(function);
            QUERIES.iter().any(|query| function.starts_with(query))
        };
        let name = display_name(&self.name);
        // The pacer of a script waits for its worker.
        let is_pacer = is_query(&self.name) && display_name(&self.current).starts_with("prim_eval:");
        name.starts_with("observer_backend:")
            || name == "erl_eval:expr/3"
            || is_pacer
            || (is_query(&self.name) && is_query(&self.current))
    }

    /// Decodes an `etop_proc_info` record.
    fn read(record: &Bytes) -> Result<RawProcess, DecodeError> {
        let mut decoder = Decoder::new(record);
        decoder.tuple_header()?;
        decoder.discard()?;
        let pid = decoder.pid()?;
        let (memory, reductions) = (decoder.unsigned()?, decoder.unsigned()?);
        let name = decoder.skip()?;
        decoder.discard()?;
        let current = decoder.skip()?;
        Ok(RawProcess { pid, memory, reductions, queue: decoder.unsigned()?, name, current })
    }
}

impl Ord for Ranked {
    fn cmp(&self, other: &Ranked) -> Ordering {
        let order = (self.key.number, &self.key.text).cmp(&(other.key.number, &other.key.text));
        let order = if self.descending { order.reverse() } else { order };
        order.then_with(|| self.key.pid.cmp(&other.key.pid))
    }
}

impl PartialOrd for Ranked {
    fn partial_cmp(&self, other: &Ranked) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl TopProcesses {
    pub(super) fn new(query: &Query, previous: Option<Arc<ReductionCounts>>) -> TopProcesses {
        TopProcesses {
            sort: query.sort,
            descending: query.descending,
            search: query.search.to_lowercase(),
            limit: query.limit.clamp(1, MAX_ROWS) + SPARE_ROWS,
            kept: BinaryHeap::new(),
            total: 0,
            matched: 0,
            unasked: 0,
            previous,
            counts: ReductionCounts::new(query.sort == Sort::Reductions),
        }
    }

    /// Returns whether a process ranks below all kept ones. Equal values are common, so the pid is compared too.
    fn ranks_below_kept(&self, number: u64, pid: &Pid) -> bool {
        let Some(last) = self.kept.peek().filter(|_| self.kept.len() >= self.limit) else { return false };
        let order = number.cmp(&last.key.number);
        let order = if self.descending { order.reverse() } else { order };
        order.then_with(|| (pid.serial(), pid.id()).cmp(&last.key.pid)).is_gt()
    }

    /// Returns reductions per second since the previous listing, or the total if this is the first listing.
    fn reduction_rate(&self, pid: &Pid, reductions: u64) -> u64 {
        match &self.previous {
            Some(previous) => previous.rate(pid, reductions, &self.counts).unwrap_or_default(),
            None => reductions,
        }
    }

    fn matches_search(&self, row: &RawProcess) -> bool {
        let has = |text: String| text.to_lowercase().contains(&self.search);
        has(local(&row.pid)) || has(display_name(&row.name)) || has(display_name(&row.current))
    }

    /// Returns the sorted listing and the reduction counts for the next one.
    pub(super) fn finish(self, note: Option<&'static str>) -> (Listing, ReductionCounts) {
        let TopProcesses { mut kept, previous, mut counts, total, matched, unasked, limit, .. } = self;
        let with_probes = kept.len();
        kept.retain(|kept| !kept.row.is_probe());
        let probes = with_probes - kept.len();
        let (total, matched) = (total - probes, matched - probes);
        kept.iter().for_each(|kept| counts.record(&kept.row.pid, kept.row.reductions));
        let rate = |row: &RawProcess| previous.as_ref()?.rate(&row.pid, row.reductions, &counts);
        let rows = kept.into_sorted_vec().into_iter().take(limit - SPARE_ROWS).map(|kept| kept.row).map(|row| Row {
            reductions_per_second: rate(&row),
            pid: local(&row.pid),
            name: display_name(&row.name),
            memory: row.memory,
            reductions: row.reductions,
            queue: row.queue,
            current: display_name(&row.current),
        });
        (Listing { rows: rows.collect(), total, matched, unasked, note }, counts)
    }
}

impl Collector for TopProcesses {
    fn read(&mut self, message: &Bytes, decoder: &mut Decoder<'_>) -> Result<(), DecodeError> {
        let start = decoder.position();
        let arity = decoder.tuple_header()?;
        if arity != 8 {
            return (0..arity).try_for_each(|_| decoder.discard());
        }
        decoder.discard()?;
        let pid = decoder.pid()?;
        let (memory, reductions) = (decoder.unsigned()?, decoder.unsigned()?);
        (0..3).try_for_each(|_| decoder.discard())?;
        let queue = decoder.unsigned()?;
        let number = match self.sort {
            Sort::Memory => Some(memory),
            Sort::Reductions => Some(self.reduction_rate(&pid, reductions)),
            Sort::Total => Some(reductions),
            Sort::Queue => Some(queue),
            _ => None,
        };
        // Most processes rank too low to be kept and need no further decoding.
        if self.search.is_empty() && number.is_some_and(|number| self.ranks_below_kept(number, &pid)) {
            self.total += 1;
            self.matched += 1;
            if self.counts.covers_all {
                self.counts.record(&pid, reductions);
            }
            return Ok(());
        }
        self.offer(RawProcess::read(&message.slice(start..decoder.position()))?);
        Ok(())
    }

    fn offer(&mut self, row: RawProcess) {
        self.total += 1;
        if self.counts.covers_all {
            self.counts.record(&row.pid, row.reductions);
        }
        if !self.search.is_empty() && !self.matches_search(&row) {
            return;
        }
        self.matched += 1;
        let number = match self.sort {
            Sort::Memory => row.memory,
            Sort::Reductions => self.reduction_rate(&row.pid, row.reductions),
            Sort::Total => row.reductions,
            Sort::Queue => row.queue,
            Sort::Pid => (u64::from(row.pid.serial()) << 32) | u64::from(row.pid.id()),
            Sort::Name | Sort::Current => 0,
        };
        let text = match self.sort {
            Sort::Name => display_name(&row.name).to_lowercase(),
            Sort::Current => display_name(&row.current).to_lowercase(),
            _ => String::new(),
        };
        let key = SortKey { number, text, pid: (row.pid.serial(), row.pid.id()) };
        let mut new = Ranked { key, row, descending: self.descending };
        if self.kept.len() >= self.limit && self.kept.peek().is_some_and(|last| new > *last) {
            return;
        }
        new.row.detach();
        self.kept.push(new);
        if self.kept.len() > self.limit {
            self.kept.pop();
        }
    }

    fn skip(&mut self, count: usize) {
        self.total += count;
        self.unasked += count;
        self.counts.skipped_some |= count > 0;
    }
}

/// Formats an encoded name, label or function.
pub(crate) fn display_name(encoded: &Bytes) -> String {
    match Decoder::new(encoded).term() {
        Ok(Term::List(list)) if list.is_empty() => String::new(),
        Ok(term) => function(&term).unwrap_or_else(|| text(&term)),
        Err(_) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use beamline_term::codec::encode;
    use beamline_term::{Creation, Origin, atom, term};
    use proptest::prelude::*;

    use super::*;

    fn encoded(term: &Term) -> Bytes {
        let mut out = Vec::new();
        encode::term(&mut out, term);
        out.into()
    }

    fn raw(id: u32, memory: u64, name: &str) -> RawProcess {
        let pid = Pid::at(&Origin::new(atom("a@b"), Creation::new(1)), id, 0);
        let current = encoded(&term!({:gen_server, :loop, 7}));
        RawProcess {
            pid,
            memory,
            reductions: memory / 2,
            queue: 0,
            name: encoded(&Term::binary(name.to_owned().into_bytes())),
            current,
        }
    }

    fn query(sort: Sort, descending: bool, search: &str, limit: usize) -> Query {
        Query { sort, descending, search: search.to_owned(), limit }
    }

    #[test]
    fn searches_and_sorts_by_name() {
        let mut top = TopProcesses::new(&query(Sort::Name, false, "WORK", 2), None);
        for (id, name) in [(1, "Worker c"), (2, "other"), (3, "worker a"), (4, "worker b")] {
            top.offer(raw(id, 1, name));
        }
        let listing = top.finish(None).0;
        let names: Vec<_> = listing.rows.iter().map(|row| row.name.as_str()).collect();
        assert_eq!((names, listing.total, listing.matched), (vec!["worker a", "worker b"], 4, 3));
        assert_eq!(listing.rows[0].current, "gen_server:loop/7");
    }

    #[test]
    fn decodes_etop_record() {
        let pid = Pid::at(&Origin::new(atom("a@b"), Creation::new(1)), 9, 0);
        let record: Term = Term::tuple([
            atom("etop_proc_info").into(),
            pid.into(),
            2640.into(),
            u64::MAX.into(),
            term!({:"Elixir.AppB", :init, 1}),
            0.into(),
            term!({:gen_server, :loop, 7}),
            3.into(),
        ]);
        let bytes = encoded(&record);
        let mut top = TopProcesses::new(&query(Sort::Queue, true, "", 10), None);
        top.read(&bytes, &mut Decoder::new(&bytes)).unwrap();
        let row = top.finish(None).0.rows.remove(0);
        assert_eq!((row.pid.as_str(), row.name.as_str()), ("<0.9.0>", "AppB.init/1"));
        assert_eq!((row.memory, row.reductions, row.queue), (2640, u64::MAX, 3));
    }

    proptest! {
        #[test]
        fn matches_sorting_all_processes(
            sizes in prop::collection::vec(0..50_u64, 0..200),
            descending in any::<bool>(),
            limit in 1..40_usize,
        ) {
            let mut top = TopProcesses::new(&query(Sort::Memory, descending, "", limit), None);
            let mut all: Vec<(u64, usize)> = sizes.iter().copied().zip(0..).collect();
            for (size, id) in &all {
                top.offer(raw(*id as u32, *size, "x"));
            }
            all.sort_by(|a, b| {
                let order = if descending { b.0.cmp(&a.0) } else { a.0.cmp(&b.0) };
                order.then(a.1.cmp(&b.1))
            });
            let expected: Vec<_> = all.iter().take(limit).map(|(size, id)| (*size, format!("<0.{id}.0>"))).collect();
            let listing = top.finish(None).0;
            let found: Vec<_> = listing.rows.into_iter().map(|row| (row.memory, row.pid)).collect();
            prop_assert_eq!(found, expected);
        }
    }
}
