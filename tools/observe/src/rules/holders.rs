//! Finds the kind of process or the table that explains an amount, or a rise. Nothing is blamed that is too small for it.

use std::time::Duration;

use super::Journal;
use super::cause::Cause;
use super::finding::{count, list};
use super::words::{group, verb};
use crate::evidence::names::{Process, kind_title};
use crate::evidence::scan::{KindSum, Leader, Scan, TableSum};
use crate::unit;

/// The scan reports this many kinds in each measure. One that it leaves out has at most as much as the last.
const LISTED_KINDS: usize = 40;

/// Above this number of rows, a table's binaries are an estimate.
const MAX_EXACT_ROWS: u64 = 1000;

/// What has less than this part of an amount does not explain it.
pub(super) const MIN_PART: u64 = 5;

/// Two scans must be this far apart to show a rise.
const MIN_SPAN: Duration = Duration::from_secs(4);

/// What is summed.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Measure {
    Heaps,
    Binaries,
    Ets,
    Processes,
    Files,
}

/// A process, a kind of process or a table.
#[derive(Clone)]
pub(crate) struct Holder {
    pub(super) cause: Cause,
    pub(crate) name: String,
    /// The name without the figures and pids of this node.
    pub(super) subject: String,
    /// The number of processes or tables, for the verb.
    number: u64,
    pub(super) pid: Option<String>,
    pub(crate) amount: u64,
    /// Whether that is only the most that it can have, because its binaries could not be counted.
    is_guess: bool,
}

impl Holder {
    fn process(process: &Process, amount: u64) -> Holder {
        let cause = Cause::Process(process.pid.clone());
        Holder {
            cause,
            name: process.label(),
            subject: process.title(),
            number: 1,
            pid: Some(process.pid.clone()),
            amount,
            is_guess: false,
        }
    }

    fn kind(sum: &KindSum, amount: u64) -> Holder {
        if sum.count <= 1 {
            return Holder::process(&sum.example, amount);
        }
        let subject = kind_title(&sum.example.kind);
        let cause = Cause::Kind(subject.clone());
        Holder {
            cause,
            subject,
            name: group(&sum.example, sum.count),
            number: sum.count,
            pid: None,
            amount,
            is_guess: false,
        }
    }

    fn table(table: &TableSum, amount: u64) -> Holder {
        let owner = table.owner.as_ref().map(|owner| match owner.title() {
            title if title.starts_with("mnesia_") => ", of Mnesia".to_owned(),
            title if table.count > 1 => format!(", owned by {title}"),
            _ => format!(", owned by {}", owner.label()),
        });
        let tables =
            if table.count == 1 { "the table".to_owned() } else { format!("{} tables named", count(table.count)) };
        Holder {
            cause: Cause::Table(table.name.clone()),
            name: format!("{tables} {} ({} rows{})", table.name, count(table.rows), owner.unwrap_or_default()),
            subject: table.name.clone(),
            number: table.count,
            pid: table.owner.as_ref().map(|owner| owner.pid.clone()),
            amount,
            is_guess: false,
        }
    }

    /// Returns a clause such as `200 processes of Shop.Cart hold 1.3 GiB`.
    pub(crate) fn holds(&self) -> String {
        if self.is_guess {
            return format!(
                "{} may hold up to {}; its binaries could not be counted",
                self.name,
                unit::bytes(self.amount)
            );
        }
        format!("{} {} {}", self.name, verb(self.number, "holds", "hold"), unit::bytes(self.amount))
    }

    pub(super) fn owns(&self) -> String {
        format!("{} {} {}", self.name, verb(self.number, "has", "have"), count(self.amount))
    }
}

fn heap(leader: &Leader) -> u64 {
    leader.memory - leader.binaries.min(leader.memory)
}

/// Returns what holds the most memory.
pub(crate) fn of_memory(journal: &Journal) -> Option<Holder> {
    let scan = journal.scan()?;
    // A shared binary counts for each holder, so a sum can exceed what the node has. Such a kind only gets what is left.
    let binaries = journal.counters.binaries.unwrap_or_default();
    let outside_tables = scan.tables.iter().filter_map(|it| it.binaries).fold(binaries, u64::saturating_sub);
    let is_shared = |sum: &KindSum| sum.binaries > outside_tables + outside_tables / 4;
    let left =
        scan.kinds.iter().filter(|it| !is_shared(it)).map(|it| it.binaries).fold(outside_tables, u64::saturating_sub);
    let mut holders = Vec::new();
    for sum in &scan.kinds {
        let amount = sum.memory.saturating_add(if is_shared(sum) { left } else { sum.binaries });
        let largest = scan.processes.iter().filter(|it| it.process.kind == sum.example.kind).max_by_key(|it| it.memory);
        holders.push(match largest.filter(|it| !is_shared(sum) && it.memory > amount / 4 * 3) {
            Some(leader) => Holder::process(&leader.process, leader.memory),
            None => Holder::kind(sum, amount),
        });
    }
    holders.extend(scan.tables.iter().map(|it| Holder::table(it, it.memory.saturating_add(it.binaries.unwrap_or(0)))));
    // What no process and no other table holds can be in a table that was not measured, or in persistent terms.
    let unexplained = if scan.kinds.iter().any(is_shared) || scan.skipped > 0 { 0 } else { left };
    let may_hold_them = |table: &&TableSum| table.binaries.is_none() && !table.is_system();
    let suspect = scan.tables.iter().filter(may_hold_them).max_by_key(|table| table.memory);
    if let Some(table) = suspect.filter(|table| unexplained > table.memory) {
        holders.push(Holder { is_guess: true, ..Holder::table(table, table.memory.saturating_add(unexplained)) });
    }
    holders.into_iter().max_by_key(|holder| holder.amount)
}

/// Returns the kind with the most processes, or what has the most open files.
pub(super) fn of_count(journal: &Journal, measure: Measure) -> Option<Holder> {
    let scan = journal.scan()?;
    let sum = scan.kinds.iter().max_by_key(|sum| measure.of_kind(sum))?;
    let amount = measure.of_kind(sum);
    let mut owners = scan.owners.iter().flatten().filter(|_| measure == Measure::Files);
    Some(match owners.find(|(_, files)| *files > amount / 4 * 3) {
        Some((owner, files)) => Holder::process(owner, *files),
        None => Holder::kind(sum, amount),
    })
}

/// Finds up to three holders that explain at least half of a rise of `rate` per minute. Returns the first, and all names.
pub(super) fn of_rise(journal: &Journal, measure: Measure, rate: u64) -> Option<(Holder, String)> {
    let is_usable = |scan: &&Scan| scan.skipped == 0 && (measure != Measure::Files || scan.owners.is_some());
    let now = journal.scan().filter(is_usable)?;
    let before = journal.scans.iter().map(|scan| &**scan).find(is_usable).filter(|it| now.at - it.at >= MIN_SPAN)?;
    let expected = (rate as f64 * (now.at - before.at).as_secs_f64() / 60.0).max(1.0);
    let mut holders = measure.rises(before, now);
    let share = |holder: &Holder| holder.amount as f64 / expected;
    holders.retain(|holder| share(holder) >= 0.15);
    // Processes that only gain references to the same binaries seem to explain far too much, so the closest comes first.
    let distance = |holder: &Holder| (share(holder) < 0.5, (share(holder).ln().abs() * 1000.0) as u64);
    holders.sort_by_key(distance);
    holders.truncate(if share(holders.first()?) >= 0.5 { 1 } else { 3 });
    let names = list(holders.iter().map(|holder| &holder.name));
    (holders.iter().map(share).sum::<f64>() >= 0.5).then(|| (holders.swap_remove(0), names))
}

impl Measure {
    fn of_kind(self, sum: &KindSum) -> u64 {
        match self {
            Measure::Heaps => sum.memory,
            Measure::Binaries => sum.binaries,
            Measure::Ets => 0,
            Measure::Processes => sum.count,
            Measure::Files => sum.files,
        }
    }

    /// Returns the single processes that the scan has this measure of.
    fn of_processes(self, scan: &Scan) -> Vec<(&Process, u64)> {
        match self {
            Measure::Heaps => scan.processes.iter().map(|it| (&it.process, heap(it))).collect(),
            Measure::Binaries => scan.processes.iter().map(|it| (&it.process, it.binaries)).collect(),
            Measure::Files => scan.owners.iter().flatten().map(|(process, files)| (process, *files)).collect(),
            Measure::Ets | Measure::Processes => Vec::new(),
        }
    }

    fn rises(self, before: &Scan, now: &Scan) -> Vec<Holder> {
        let mut amounts: Vec<u64> = before.kinds.iter().map(|sum| self.of_kind(sum)).collect();
        amounts.sort_unstable_by(|a, b| b.cmp(a));
        let unlisted = amounts.get(LISTED_KINDS - 1).copied().unwrap_or_default();
        let earlier_processes = self.of_processes(before);
        let mut holders = Vec::new();
        for sum in &now.kinds {
            let earlier = before.kinds.iter().find(|it| it.example.kind == sum.example.kind);
            let rise = self.of_kind(sum).saturating_sub(earlier.map_or(unlisted, |it| self.of_kind(it)));
            holders.push((&sum.example.kind, Holder::kind(sum, rise)));
        }
        for (process, amount) in self.of_processes(now) {
            let earlier = earlier_processes.iter().find(|(it, _)| it.pid == process.pid);
            // The list of owners has no threshold, so a process that is new there had next to none.
            let Some(earlier) = earlier.map(|it| it.1).or((self == Measure::Files).then_some(0)) else { continue };
            let rise = amount.saturating_sub(earlier);
            if let Some((_, holder)) =
                holders.iter_mut().find(|(kind, it)| **kind == process.kind && rise > it.amount / 2)
            {
                *holder = Holder::process(process, rise.min(holder.amount));
            }
        }
        let mut holders: Vec<Holder> = holders.into_iter().map(|(_, holder)| holder).collect();
        for table in &now.tables {
            let unlisted =
                TableSum { memory: before.tables.iter().map(|it| it.memory).min().unwrap_or(0), ..TableSum::default() };
            let earlier = before.tables.iter().find(|it| it.name == table.name).unwrap_or(&unlisted);
            let new_rows = table.rows.saturating_sub(earlier.rows);
            let rise = match (self, table.binaries, earlier.binaries) {
                (Measure::Ets, ..) => table.memory.saturating_sub(earlier.memory),
                (Measure::Binaries, Some(now), Some(before @ 1..)) if table.rows <= MAX_EXACT_ROWS => {
                    now.saturating_sub(before)
                }
                (Measure::Binaries, Some(now), _) => (now / table.rows.max(1)).saturating_mul(new_rows),
                _ => continue,
            };
            holders.push(Holder::table(table, rise));
        }
        holders
    }
}
