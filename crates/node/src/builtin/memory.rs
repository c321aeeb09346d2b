//! `erlang:memory/0,1`: the program's memory use, in the categories that BEAM tools show.
//!
//! The total is the resident size reported by the OS or, if that is unavailable, the memory that the node tracks.
//! Everything except processes counts as `system`, including the program's code and the send queues (`binary`). `atom`
//! and `ets` are 0, because atoms are stored inside terms and the node has no ETS tables.

use beamline_term::{Atom, Term, atom};

use super::badarg;
use crate::functions::Raise;
use crate::process::Processes;

/// Memory use, in bytes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Memory {
    pub(super) total: u64,
    pub(super) processes: u64,
    pub(super) binary: u64,
    pub(super) code: u64,
}

impl Memory {
    pub(super) fn measure(processes: &Processes) -> Memory {
        let binary = processes.connections().all().iter().map(|connection| connection.queued() as u64).sum();
        let processes = processes.table().memory() as u64;
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let size = |name| parse_size(&status, name);
        let resident = size("VmRSS:");
        // Only count code that is resident.
        let code = size("VmExe:").unwrap_or(0).min(size("RssFile:").unwrap_or(0));
        let known = processes + binary;
        Memory { total: resident.unwrap_or(0).max(known), processes, binary, code }
    }

    fn classes(self) -> [(&'static str, u64); 9] {
        let Memory { total, processes, binary, code } = self;
        [
            ("total", total),
            ("processes", processes),
            ("processes_used", processes),
            ("system", total.saturating_sub(processes)),
            ("atom", 0),
            ("atom_used", 0),
            ("binary", binary),
            ("code", code),
            ("ets", 0),
        ]
    }

    fn class(self, name: &Atom) -> Option<u64> {
        self.classes().into_iter().find(|(class, _)| *name == **class).map(|(_, bytes)| bytes)
    }

    /// Returns `[{Class, Bytes}]`.
    pub(super) fn to_list(self) -> Vec<Term> {
        self.classes().into_iter().map(|(class, bytes)| (atom(class), bytes).into()).collect()
    }
}

/// Parses a line such as `VmRSS: 5120 kB` into bytes.
fn parse_size(status: &str, name: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok().map(|kib| kib * 1024)
}

/// Implements `memory()`.
pub(super) fn all(processes: &Processes) -> Term {
    Term::list(Memory::measure(processes).to_list())
}

/// Implements `memory(Class | Classes)`.
pub(super) fn item(processes: &Processes, item: &Term) -> Result<Term, Raise> {
    let memory = Memory::measure(processes);
    let one =
        |item: &Term| item.as_atom().and_then(|name| Some((name.clone(), memory.class(name)?))).ok_or_else(badarg);
    match item.as_list() {
        Some(items) => {
            let classes = items.iter().map(|item| one(&item).map(Term::from)).collect::<Result<Vec<_>, _>>();
            classes.map(Term::list)
        }
        None => one(item).map(|(_, bytes)| bytes.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_proc_status() {
        let status = "Name:\tapp\nVmRSS:\t    5120 kB\nVmExe:\t     bad kB\n";
        assert_eq!(parse_size(status, "VmRSS:"), Some(5120 * 1024));
        assert_eq!((parse_size(status, "VmExe:"), parse_size(status, "VmLib:")), (None, None));
    }

    #[test]
    fn processes_and_system_add_up_to_total() {
        let memory = Memory { total: 100, processes: 30, binary: 20, code: 10 };
        assert_eq!(memory.class(&atom("system")), Some(70));
        assert_eq!(memory.class(&atom("binaries")), None);
        assert_eq!(memory.to_list().len(), 9);
    }
}
