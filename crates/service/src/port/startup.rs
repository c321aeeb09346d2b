//! The program's two modes: writing its Elixir modules for `mix compile`, and serving a VM.

use std::mem::ManuallyDrop;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::Services;
use crate::bindings::docs::Docs;
use crate::bindings::{Interface, elixir};
use crate::level::{LEVEL_NAMED, Level};
use crate::packing::NEWEST_VERSION;
use crate::resource::Holder;
use beamline_node::dispatcher::Dispatcher;
use beamline_node::{Module, Node};
use beamline_term::serde::from_bytes;
use beamline_term::{Atom, Pid, atom};
use serde::{Deserialize, Serialize};
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

use crate::port::abandoned::{AbandonedCalls, POOL_THREADS};
use crate::port::join::{NodeSettings, join};
use crate::port::logger::Logger;
use crate::port::{BoxError, callbacks, calls, frame, pipes};

/// The first frame from the VM. Unlike arguments and variables, it is hidden from `ps` and from child processes.
#[derive(Deserialize)]
struct Settings {
    /// One of the program's modules.
    name: Atom,
    log_level: String,
    node: Option<NodeSettings>,
    #[serde(default = "Level::unnamed")]
    level: Level,
    #[serde(default)]
    protocol: u32,
    server: Option<Pid>,
    /// Whether the program decides when abandoned calls need a restart.
    #[serde(default)]
    reports_stuck: bool,
}

impl Settings {
    fn is_outdated(&self) -> bool {
        self.level.is_outdated() || (self.level < LEVEL_NAMED && self.protocol < frame::PROTOCOL)
    }
}

#[derive(Serialize)]
struct Ready {
    level: Level,
    protocol: u32,
    newest_packing: u32,
    modules: Vec<Atom>,
}

pub(crate) fn run(
    modules: Vec<Module>,
    init: impl AsyncFnOnce(Option<Node>) -> Result<(), BoxError>,
) -> Result<(), BoxError> {
    match &std::env::args_os().skip(1).collect::<Vec<_>>()[..] {
        [mode] if mode == "--beamline-port" => serve(modules, init),
        [mode, file] if mode == "--beamline-bindings" => write_bindings(&dispatchers(&modules)?, file.as_ref()),
        _ => Err("cannot run without Elixir; add {Beamline, name: .., crate: ..} to a supervisor".into()),
    }
}

fn dispatchers(modules: &[Module]) -> Result<Vec<Dispatcher>, BoxError> {
    let mut dispatchers: Vec<Dispatcher> = Vec::new();
    for dispatcher in modules.iter().cloned().map(Dispatcher::new) {
        if dispatchers.iter().any(|other| other.module() == dispatcher.module()) {
            return Err(format!("the program has two modules named {:?}", dispatcher.module()).into());
        }
        dispatchers.push(dispatcher);
    }
    if dispatchers.is_empty() { Err("the program has no module".into()) } else { Ok(dispatchers) }
}

fn write_bindings(dispatchers: &[Dispatcher], file: &Path) -> Result<(), BoxError> {
    let mut sources = Vec::new();
    for dispatcher in dispatchers {
        let docs = dispatcher.docs().and_then(|docs| Docs::parse(&(atom("ok"), docs).into()));
        let interface = Interface::from_docs(dispatcher.module(), docs.ok_or("cannot describe the module")?);
        sources.push(elixir::port_module(&interface));
    }
    Ok(std::fs::write(file, sources.join("\n"))?)
}

fn serve(modules: Vec<Module>, init: impl AsyncFnOnce(Option<Node>) -> Result<(), BoxError>) -> Result<(), BoxError> {
    let mut input = pipes::open()?;
    let first = input.read()?;
    // The decoder's error is left out, because it could quote the cookie.
    let (frame::START, Ok(settings)) = (first.kind, from_bytes::<Settings>(&first.payload)) else {
        return Err("cannot read the settings; use the same Beamline version in mix.exs and Cargo.toml".into());
    };
    if settings.is_outdated() {
        return Err("the Mix package is too old; use the same Beamline version in mix.exs and Cargo.toml".into());
    }
    let mut dispatchers = dispatchers(&modules)?;
    let names: Vec<Atom> = dispatchers.iter().map(Dispatcher::module).collect();
    let Some(position) = names.iter().position(|name| *name == settings.name) else {
        let advice = "use that as the child's :name, or as its :module if it has another name";
        return Err(format!("the program exports {:?}; {advice}", names[0]).into());
    };
    dispatchers.swap(0, position);
    // This fails if the program has chosen another subscriber.
    let _ = tracing::subscriber::set_global_default(Logger(settings.log_level.parse()?));

    // Dropping the runtime would wait for functions that may never return.
    let runtime =
        ManuallyDrop::new(Builder::new_multi_thread().enable_all().max_blocking_threads(POOL_THREADS).build()?);
    let _context = runtime.enter();
    // systemd signals every process of a service at once. A handler stays installed, and child processes do not inherit it.
    for kind in [SignalKind::terminate(), SignalKind::interrupt(), SignalKind::hangup()] {
        drop(signal(kind)?);
    }
    let node = settings.node.map(|settings| runtime.block_on(join(settings, &modules))).transpose()?;
    runtime.block_on(callbacks::IN_INIT.scope((), init(node.clone())))?;
    if let Some(node) = &node {
        for module in modules {
            runtime.block_on(node.serve(module))?;
        }
    }
    let ready =
        Ready { level: Level::CURRENT, protocol: frame::PROTOCOL, newest_packing: NEWEST_VERSION, modules: names };
    pipes::send(frame::READY, 0, &ready).map_err(|raise| raise.reason.to_string())?;
    let holder = settings.server.map(|server| Holder::new(server, None));
    let abandoned = AbandonedCalls::new(settings.reports_stuck);
    let (drain_time, calls) = calls::serve(&mut input, &dispatchers, settings.level, holder, abandoned)?;
    let stopped_at = Instant::now();
    let has_running_calls = calls.abandon_all();
    if let Some(node) = node {
        runtime.block_on(node.drain(drain_time));
    }
    // The workers may be stuck, so this uses none of the runtime's timers.
    while has_running_calls() && stopped_at.elapsed() < drain_time {
        std::thread::sleep(Duration::from_millis(5));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use beamline_term::term;

    use super::*;

    #[test]
    fn vm_is_outdated_unless_it_names_a_level_or_has_the_protocol_of_0_1_7() {
        for (start, level) in [
            (term!(%{name: :m, log_level: "info", protocol: 6}), Some(1)),
            (term!(%{name: :m, log_level: "info", protocol: 6, level: 2}), Some(2)),
            (term!(%{name: :m, log_level: "info", level: 99}), Some(99)),
            (term!(%{name: :m, log_level: "info"}), None),
            (term!(%{name: :m, log_level: "info", protocol: 5}), None),
            (term!(%{name: :m, log_level: "info", protocol: 6, level: 0}), None),
        ] {
            let settings: Settings = from_bytes(&start.encode().into()).unwrap();
            assert_eq!((!settings.is_outdated()).then_some(settings.level), level.map(Level), "{start}");
        }
    }
}
