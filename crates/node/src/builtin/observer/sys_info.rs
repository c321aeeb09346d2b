//! `observer_backend:sys_info/0`: the System, Memory Allocators and Load tabs.

use beamline_term::{Term, atom, term};

use super::super::memory::Memory;
use super::super::{statistics, system_info};
use crate::process::Processes;

/// Returns all items, in the same order as OTP.
pub(super) fn all(processes: &Processes) -> Term {
    let memory = Memory::measure(processes);
    let (input, output) = statistics::io_bytes(processes);
    let lookup = |items: &[&'static str]| -> Vec<Term> {
        let value = |item| system_info::item(processes, &Term::atom(item)).unwrap_or_else(|_| Term::atom("undefined"));
        items.iter().map(|item| (atom(item), value(item)).into()).collect()
    };
    let mut info: Vec<Term> = vec![
        (atom("uptime"), statistics::uptime(processes).as_millis() as u64).into(),
        (atom("run_queue"), statistics::run_queue(processes)).into(),
        (atom("io_input"), input).into(),
        (atom("io_output"), output).into(),
    ];
    info.extend(lookup(&["logical_processors", "logical_processors_online", "logical_processors_available"]));
    info.extend(lookup(&["schedulers", "schedulers_online"]));
    info.push((atom("schedulers_available"), processes.context().runtime().metrics().num_workers()).into());
    info.extend(lookup(&["otp_release", "version", "system_architecture", "kernel_poll", "smp_support", "threads"]));
    info.extend(lookup(&["thread_pool_size"]));
    info.extend(["wordsize_internal", "wordsize_external"].map(|item| (atom(item), size_of::<usize>()).into()));
    info.push((atom("alloc_info"), allocators(&memory)).into());
    info.extend(lookup(&["process_count", "atom_limit", "atom_count", "process_limit", "process_count"]));
    info.extend(lookup(&["port_limit", "port_count", "ets_limit", "ets_count", "dist_buf_busy_limit"]));
    info.extend(memory.to_list());
    Term::list(info)
}

/// Presents the program's memory as two BEAM allocators, one for processes and one for the rest. Sizes are never zero,
/// because observer divides by them.
fn allocators(memory: &Memory) -> Term {
    let allocator = |name: &'static str, bytes: u64| {
        let bytes = bytes.max(1);
        let name = || Term::atom(name);
        term!({name(), [{:instance, 0, [
            {:mbcs, [{:blocks, [{name(), [{:size, bytes, bytes, bytes}]}]}, {:carriers_size, bytes, bytes, bytes}]},
            {:sbcs, [{:blocks, []}, {:carriers_size, 0, 0, 0}]},
        ]}]})
    };
    let rest = memory.total.saturating_sub(memory.processes);
    Term::list([allocator("eheap_alloc", memory.processes), allocator("sys_alloc", rest)])
}

/// Implements `observer_backend:socket_info/0`. It counts sockets of the `socket` module, so all counts are zero.
pub(super) fn sockets() -> Term {
    const COUNTS: [&str; 13] = [
        "num_monitors",
        "num_cnt_bits",
        "num_dinet",
        "num_dinet6",
        "num_dlocal",
        "num_pip",
        "num_psctp",
        "num_ptcp",
        "num_pudp",
        "num_sockets",
        "num_tdgrams",
        "num_tseqpkgs",
        "num_tstreams",
    ];
    let iov_max: Term = (atom("iov_max"), 1024).into();
    Term::list([iov_max].into_iter().chain(COUNTS.map(|count| (atom(count), 0).into())))
}
