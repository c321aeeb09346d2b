//! `beamline bindings`: writes typed calls for a module on a running node.
//!
//! [`interface`] reads the module, and [`rust`] or [`elixir`] writes the code. Names and documentation from the node are
//! untrusted: they only reach the output as sanitised identifiers, escaped literals or one-line comments.

mod error;
mod interface;
mod specs;

use beamline_bindings::{Interface, elixir, rust};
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
    #[command(flatten)]
    connection: ConnectArguments,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Language {
    /// A Rust client for an Elixir, Erlang or Rust module
    Rust,
    /// An Elixir module that calls a Rust node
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
    let BindingsArguments { language, node, module, connection } = arguments;
    with_guest(node, connection, async |node, peer| {
        let reader = Reader { node, peer, timeout: connection.timeout };
        write(&generate(&reader, module, *language).await?);
        Ok(Exit::Ok)
    })
    .await
}

async fn generate(reader: &Reader<'_>, module: &Atom, language: Language) -> Result<String, BindingsError> {
    match (language, reader.is_rust_node().await?) {
        (Language::Rust, false) => Ok(rust_client(&reader.beam_module(module).await?)),
        (Language::Rust, true) => Ok(rust_client(&reader.rust_module(module).await?)),
        (Language::Elixir, true) => Ok(elixir::module(&reader.rust_module(module).await?, reader.peer.as_atom())),
        (Language::Elixir, false) => Err(BindingsError::NotRust(reader.peer.clone())),
    }
}

/// Writes the Rust client, and warns about the functions that it lacks.
fn rust_client(interface: &Interface) -> String {
    for function in &interface.functions {
        let arity = function.parameters.len();
        if arity > rust::MAX_ARITY {
            let name = &function.name;
            eprintln!("warning: skipped {name:?}/{arity}, because it has more than {} arguments", rust::MAX_ARITY);
        }
    }
    rust::module(interface)
}
