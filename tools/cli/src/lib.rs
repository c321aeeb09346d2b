//! The `beamline` program. Results go to stdout and diagnostics go to stderr.
//!
//! `commands` has one module per command. All other modules are shared, and never import a command. A command returns
//! its error, and [`main`] prints it. This crate is not part of Beamline's public API.

#[cfg(feature = "full")]
mod client;
mod commands;
mod connection;
#[cfg(feature = "full")]
mod display;
mod doctor_options;
mod error;
mod exit;
mod guest;
#[cfg(feature = "full")]
mod monitor;
mod new_file;
mod output;
mod reach;
#[cfg(feature = "full")]
mod recording;
#[cfg(feature = "full")]
mod selection;
mod selector;
#[cfg(feature = "full")]
mod session;
#[cfg(feature = "full")]
mod site;
mod start;
mod targets;

use std::io::IsTerminal;
use std::process::ExitCode;

use beamline_flags::internal::ignore_empty_variables;
use beamline_logs::internal::StderrLog;
use clap::error::ErrorKind;
use clap::{Arg, ArgMatches, CommandFactory, FromArgMatches};

use commands::{Arguments, Command};

/// Parses the command line and runs the command.
#[tokio::main]
pub async fn main() -> ExitCode {
    let matches = parse_command_line();
    let Arguments { command } = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    start_logging(&command);
    match command.run().await {
        Ok(exit) => exit.into(),
        Err(error) => {
            eprintln!("{}", reach::complete_advice(&error.to_string()));
            error.exit().into()
        }
    }
}

/// With `--k8s`, `--ssh` or `--docker`, a command line that is one argument short lacks its NODE.
fn parse_command_line() -> ArgMatches {
    let is_way = |word: &str| matches!(word.split('=').next(), Some("--k8s" | "--ssh" | "--docker"));
    let has_way = std::env::args_os().take_while(|word| word != "--").any(|word| word.to_str().is_some_and(is_way));
    if !has_way {
        return ignore_empty_variables(Arguments::command()).get_matches();
    }
    let definition = || without_default_node(ignore_empty_variables(Arguments::command()));
    match definition().try_get_matches() {
        Ok(matches) => matches,
        Err(error) if error.kind() == ErrorKind::MissingRequiredArgument => without_node(definition()).get_matches(),
        Err(error) => error.exit(),
    }
}

/// Ignores `BEAMLINE_NODE`, which names a node that this machine reaches directly.
fn without_default_node(command: clap::Command) -> clap::Command {
    let ignore = |argument: Arg| match argument.get_env().is_some_and(|name| name == "BEAMLINE_NODE") {
        true => argument.env(None),
        false => argument,
    };
    command.mut_args(ignore).mut_subcommands(without_default_node)
}

/// Takes NODE out of the positional arguments, and makes it empty.
fn without_node(command: clap::Command) -> clap::Command {
    let omit = |argument: Arg| match argument.get_id() == "node" && argument.is_positional() {
        true => argument.long("node").required(false).default_value("").hide(true),
        false => argument,
    };
    command.mut_args(omit).mut_subcommands(without_node)
}

fn start_logging(command: &Command) {
    let is_terminal = std::io::stderr().is_terminal();
    // Log lines would corrupt a full screen, so there `RUST_LOG` only applies when stderr is redirected.
    let chosen = if is_terminal && command.fills_screen() { None } else { beamline_logs::internal::directives() };
    StderrLog { directives: chosen, default: command.default_log_filter(), shows_targets: true }.start();
}
