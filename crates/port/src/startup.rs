//! The program's two modes: writing its Elixir module for `mix compile`, and serving a VM.

use std::mem::ManuallyDrop;
use std::path::Path;

use beamline_bindings::docs::Docs;
use beamline_bindings::{Interface, elixir};
use beamline_node::dispatcher::Dispatcher;
use beamline_node::internal::{parse_visibility, visibility_from_env};
use beamline_node::{Epmd, ErlFlags, Module, Node};
use beamline_service::Services;
use beamline_term::serde::from_bytes;
use beamline_term::{Atom, atom};
use serde::Deserialize;
use tokio::runtime::Runtime;

use crate::logger::Logger;
use crate::{BoxError, calls, frame, pipes};

/// The first frame from the VM. Unlike arguments and variables, it is hidden from `ps` and from child processes.
#[derive(Deserialize)]
struct Settings {
    name: Atom,
    log_level: String,
    node: Option<NodeSettings>,
}

#[derive(Deserialize)]
struct NodeSettings {
    /// The VM uses the second key if it sets a visibility, so that a program that would ignore that does not start.
    #[serde(alias = "node")]
    name: String,
    visibility: Option<String>,
    cookie: String,
    parent: String,
    flags: String,
}

pub(crate) fn run(
    module: Module,
    init: impl AsyncFnOnce(Option<Node>) -> Result<(), BoxError>,
) -> Result<(), BoxError> {
    match &std::env::args_os().skip(1).collect::<Vec<_>>()[..] {
        [mode] if mode == "--beamline-port" => serve(module, init),
        [mode, file] if mode == "--beamline-bindings" => write_bindings(&Dispatcher::new(module), file.as_ref()),
        _ => Err("cannot run without Elixir; add {Beamline, name: .., crate: ..} to a supervisor".into()),
    }
}

fn write_bindings(dispatcher: &Dispatcher, file: &Path) -> Result<(), BoxError> {
    let docs = dispatcher.docs().and_then(|docs| Docs::parse(&(atom("ok"), docs).into()));
    let interface = Interface::from_docs(dispatcher.module(), docs.ok_or("cannot describe the module")?);
    Ok(std::fs::write(file, elixir::port_module(&interface))?)
}

fn serve(module: Module, init: impl AsyncFnOnce(Option<Node>) -> Result<(), BoxError>) -> Result<(), BoxError> {
    let mut input = pipes::open()?;
    let first = input.read()?;
    // The decoder's error is left out, because it could quote the cookie.
    let (frame::START, Ok(Settings { name, log_level, node })) = (first.kind, from_bytes(&first.payload)) else {
        return Err("cannot read the settings; use the same Beamline version in mix.exs and Cargo.toml".into());
    };
    let dispatcher = Dispatcher::new(module.clone());
    if name != dispatcher.module() {
        return Err(format!("the program exports {:?}; use that as the child's :name", dispatcher.module()).into());
    }
    // This fails if the program has chosen another subscriber.
    let _ = tracing::subscriber::set_global_default(Logger(log_level.parse()?));

    // Dropping the runtime would wait for functions that may never return.
    let runtime = ManuallyDrop::new(Runtime::new()?);
    let _context = runtime.enter();
    let node = node.map(|settings| runtime.block_on(join(settings, module.clone()))).transpose()?;
    runtime.block_on(init(node.clone()))?;
    if let Some(node) = &node {
        runtime.block_on(node.serve(module))?;
    }
    pipes::send(frame::READY, 0, &()).map_err(|raise| raise.reason.to_string())?;
    calls::serve(&mut input, &dispatcher)?;
    if let Some(node) = node {
        runtime.block_on(node.stop());
    }
    Ok(())
}

async fn join(settings: NodeSettings, module: Module) -> Result<Node, BoxError> {
    let NodeSettings { name, visibility, cookie, parent, flags } = settings;
    let visibility = match visibility {
        Some(name) => Some(parse_visibility(&name).ok_or_else(|| format!("unknown visibility {name}"))?),
        None => None,
    };
    let mut flags: ErlFlags = flags.parse()?;
    flags.visibility = if visibility.is_some() || flags.hidden { visibility } else { visibility_from_env()? };
    let builder = Node::builder(name).cookie(cookie.as_str()).epmd(Epmd::from_env()).erl_flags(flags);
    let node = builder.module(module).start().await?;
    node.connect(&parent.parse()?).await?;
    Ok(node)
}
