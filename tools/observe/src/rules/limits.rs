//! Which real limit is near? The container's memory, open files, and the VM's tables of processes, ports and atoms.

use super::Journal;
use super::finding::{Finding, count};
use super::holders::{self, Measure};
use crate::evidence::resources::{Resources, Usage};
use crate::unit::{self, Fullness};

/// Containers are often sized closely, so their memory has higher thresholds than the other limits.
const MEMORY_WARNING: f64 = 0.8;
const MEMORY_ERROR: f64 = 0.95;

/// What has less than this part of an amount does not explain it.
const MIN_PART: u64 = 5;

pub(super) fn findings(journal: &Journal) -> Vec<Finding> {
    let Some(resources) = journal.resources.back() else { return Vec::new() };
    let mut findings = Vec::from_iter(memory(journal, resources));
    if resources.is_out_of_files && resources.files.is_none() {
        findings.push(out_of_files(&journal.node));
    }
    for (key, noun, usage, measure) in [
        ("files", "open files", resources.files, Some(Measure::Files)),
        ("processes", "processes", resources.processes, Some(Measure::Processes)),
        ("ports", "ports", resources.ports, Some(Measure::Files)),
        ("atoms", "atoms", resources.atoms, None),
    ] {
        let Some(usage) = usage.filter(|usage| Fullness::of(usage.share()) != Fullness::Fine) else { continue };
        let Usage { used, limit } = usage;
        let mut what = format!("uses {} of {} {noun} ({})", count(used), count(limit), unit::percent(usage.share()));
        let holder = measure.and_then(|measure| holders::of_count(journal, measure));
        let holder = holder.filter(|holder| holder.amount >= used / MIN_PART);
        match &holder {
            Some(holder) if measure == Some(Measure::Processes) => what += &format!("; most are {}", holder.name),
            Some(holder) => what += &format!("; {}", holder.owns()),
            None => {}
        }
        let advice = match key {
            "files" => "close them, or raise the limit with `ulimit -n` or LimitNOFILE",
            _ => "find what creates them before the node hits the limit",
        };
        let finding =
            Finding { pid: holder.and_then(|it| it.pid), ..Finding::warning(&journal.node, key, what, advice) };
        findings.push(finding.error_if(Fullness::of(usage.share()) == Fullness::Full));
    }
    findings
}

/// Returns the finding for a node whose limit could not be read.
pub(crate) fn out_of_files(node: &str) -> Finding {
    let what =
        "has reached its limit of open files, so it can neither accept a connection nor load a module".to_owned();
    Finding::warning(node, "files", what, "close them, or raise the limit with `ulimit -n` or LimitNOFILE")
        .error_if(true)
}

fn memory(journal: &Journal, resources: &Resources) -> Option<Finding> {
    let usage = resources.container.filter(|usage| usage.share() >= MEMORY_WARNING)?;
    let mut what = format!("uses {} of its container's {}", unit::bytes(usage.used), unit::bytes(usage.limit));
    let resident = resources.resident.unwrap_or(usage.used);
    let counted = journal.counters.total;
    let holder = holders::of_memory(journal).filter(|holder| holder.amount >= usage.used / MIN_PART);
    if resident < usage.used / 2 {
        what = format!(
            "its container uses {} of {}, but the node only {}; the rest is in other programs, the kernel or files in memory",
            unit::bytes(usage.used),
            unit::bytes(usage.limit),
            unit::bytes(resident)
        );
    } else if !journal.is_rust && counted > 0 && counted < resident / 2 {
        what += &format!("; the VM counts only {}, so the rest is fragmentation or native code", unit::bytes(counted));
    }
    if let Some(holder) = &holder {
        what += &format!("; {}", holder.holds());
    }
    let is_table = holder.as_ref().is_some_and(|holder| holder.key.starts_with("table "));
    let advice = if is_table { journal.view("tables") } else { journal.top("memory") };
    let finding =
        Finding { pid: holder.and_then(|it| it.pid), ..Finding::warning(&journal.node, "memory", what, advice) };
    Some(finding.error_if(usage.share() >= MEMORY_ERROR))
}
