//! `erlang:system_info/1`: the node's version, platform and limits.

use beamline_term::{Atom, Term};

use super::badarg;
use crate::functions::Raise;
use crate::process::Processes;

/// The OTP release that we report. Tools expect a number, and this is the release whose behaviour we follow.
pub(super) const OTP_RELEASE: &str = "27";

pub(super) const BANNER: &str = concat!("Beamline ", env!("CARGO_PKG_VERSION"), " (a Rust node; not Erlang/OTP)");

/// The value reported for limits that do not apply. Tools divide by it.
pub(super) const NO_LIMIT: u64 = u32::MAX as u64;

/// Implements `system_info(Item)`.
pub(super) fn item(processes: &Processes, item: &Term) -> Result<Term, Raise> {
    let name = match (item, item.as_tuple()) {
        (Term::Atom(name), _) => name,
        (_, Some([Term::Atom(name), _])) if *name == "wordsize" => name,
        _ => return Err(badarg()),
    };
    lookup(processes, name).ok_or_else(badarg)
}

fn lookup(processes: &Processes, item: &Atom) -> Option<Term> {
    let processors = || std::thread::available_parallelism().map_or(1, |count| count.get() as u64);
    Some(match item.as_str() {
        "system_version" => Term::charlist(&format!("{BANNER}\n")),
        "otp_release" => Term::charlist(OTP_RELEASE),
        "version" => Term::charlist(env!("CARGO_PKG_VERSION")),
        "machine" => Term::charlist("BEAMLINE"),
        "beamline_visibility" => Term::Atom(Atom::new(&processes.context().settings().visibility.to_string()).ok()?),
        "beamline_draining" => processes.context().is_draining().into(),
        "beamline_hidden_members" => Term::list(processes.connections().hidden_members().iter().map(Term::from)),
        "beamline_resources" => super::resources::read(),
        "system_architecture" => Term::charlist(std::env::consts::ARCH),
        "wordsize" => size_of::<usize>().into(),
        "process_count" => processes.table().count().into(),
        "port_count" => processes.connections().all().len().into(),
        "process_limit" | "port_limit" | "ets_limit" | "atom_limit" => NO_LIMIT.into(),
        // Runtime workers correspond to BEAM schedulers.
        "schedulers" | "schedulers_online" => processes.context().runtime().metrics().num_workers().into(),
        "logical_processors" | "logical_processors_online" | "logical_processors_available" => processors().into(),
        "dirty_cpu_schedulers" | "dirty_io_schedulers" | "thread_pool_size" | "ets_count" | "atom_count" => 0.into(),
        "kernel_poll" | "smp_support" | "threads" => true.into(),
        "multi_scheduling" => Term::atom("enabled"),
        "creation" => processes.context().ids().origin().creation().get().into(),
        "dist_buf_busy_limit" => processes.context().limits().queue_bytes.into(),
        "start_time" => 0.into(),
        _ => return None,
    })
}
