//! `beamline bindings`: writes typed calls for a module on a running node.
//!
//! [`interface`] reads the module, and [`rust`] or [`elixir`] writes the code. Names and documentation from the node are
//! untrusted: they only reach the output as sanitised identifiers, escaped literals or one-line comments.

mod error;
mod interface;
mod specs;

use beamline_bindings::rust::Callee;
use beamline_bindings::{Interface, elixir, rust};
use beamline_service::internal::{ReplicaStatus, replicas_on};
use beamline_term::{Atom, AtomError};
use clap::{Args, ValueEnum};

use self::error::BindingsError;
use self::interface::Reader;
use crate::connection::ConnectArguments;
use crate::error::CliError;
use crate::exit::Exit;
use crate::guest::with_guest;
use crate::output::write;

const HELP: &str = "\
If the node serves the module as a service, the code calls any of its replicas.
Otherwise it calls one node.

Examples:
  beamline bindings rust shop Shop.Stock > src/stock.rs
  beamline bindings elixir pricing Pricing > lib/pricing.ex";

#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(super) struct BindingsArguments {
    /// Language to write
    language: Language,
    /// Node that has the module, as NAME@HOST or just NAME for a local node
    node: String,
    /// Module to call, such as Shop.Stock or :lists
    #[arg(value_parser = parse_module)]
    module: Atom,
    /// Call one node, even if the module is a service
    #[arg(long)]
    direct: bool,
    #[command(flatten)]
    connection: ConnectArguments,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Language {
    /// A Rust client for an Elixir, Erlang or Rust module
    Rust,
    /// An Elixir module that calls a Rust node or service
    Elixir,
}

fn parse_module(name: &str) -> Result<Atom, AtomError> {
    if name.starts_with(char::is_uppercase) && !name.starts_with("Elixir.") {
        return Atom::new(&format!("Elixir.{name}"));
    }
    Atom::new(name.strip_prefix(':').unwrap_or(name))
}

/// Reads the module and prints its bindings.
pub(super) async fn run(arguments: &BindingsArguments) -> Result<Exit, CliError> {
    let BindingsArguments { language, node, module, direct, connection } = arguments;
    with_guest(node, connection, async |node, peer| {
        let reader = Reader { node, peer, timeout: connection.timeout };
        let replicas = if *direct { Vec::new() } else { replicas_on(node, peer, connection.timeout).await? };
        let replica = replicas.iter().find(|replica| replica.service == *module);
        write(&generate(&reader, module, *language, replica).await?);
        Ok(Exit::Ok)
    })
    .await
}

async fn generate(
    reader: &Reader<'_>,
    module: &Atom,
    language: Language,
    replica: Option<&ReplicaStatus>,
) -> Result<String, BindingsError> {
    let mut interface = match (reader.is_rust_node().await?, language) {
        (true, _) => reader.rust_module(module).await?,
        (false, Language::Rust) => reader.beam_module(module).await?,
        (false, Language::Elixir) => return Err(BindingsError::NotRust(reader.peer.clone())),
    };
    if let Some(replica) = replica {
        interface.functions.retain(|function| {
            let arity = function.parameters.len();
            replica.functions.iter().any(|offered| function.name == *offered.name && offered.arity == arity)
        });
    }
    Ok(match (language, replica) {
        (Language::Rust, None) => rust_client(&interface, Callee::Node),
        (Language::Rust, Some(_)) => rust_client(&interface, Callee::Service),
        (Language::Elixir, None) => elixir::module(&interface, reader.peer.as_atom()),
        (Language::Elixir, Some(_)) => elixir::service_module(&interface),
    })
}

/// Writes the Rust client, and warns about the functions that it lacks.
fn rust_client(interface: &Interface, callee: Callee) -> String {
    for function in &interface.functions {
        let arity = function.parameters.len();
        if arity > rust::MAX_ARITY {
            let name = &function.name;
            eprintln!("warning: skipped {name:?}/{arity}, because it has more than {} arguments", rust::MAX_ARITY);
        }
    }
    rust::module(interface, callee)
}
