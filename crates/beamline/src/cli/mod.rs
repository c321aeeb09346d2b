//! The `beamline` program, with one module per command. Results go to stdout and diagnostics go to stderr.

mod arguments;
mod bindings;
mod certs;
#[cfg(feature = "cli")]
mod client;
mod cluster;
#[cfg(feature = "cli")]
mod dashboard;
mod doctor;
mod env;
mod epmd;
mod exit;
#[cfg(feature = "cli")]
mod generate;
mod k8s;
mod libcluster;
#[cfg(feature = "cli")]
mod monitor;
mod new_file;
mod node;
#[cfg(feature = "cli")]
mod notebook;
#[cfg(feature = "cli")]
mod observer;
mod output;
mod remote;
mod rpc;
mod selector;
mod shell;
#[cfg(feature = "cli")]
mod site;
mod start;
mod targets;
#[cfg(feature = "cli")]
mod watch;

use std::io::IsTerminal;
use std::process::ExitCode;

use clap::Parser;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::prelude::*;

use arguments::{Arguments, ClusterCommand, Command, K8sCommand};

/// Parses the command line and runs the command.
#[tokio::main]
pub(crate) async fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let default_filter = match arguments.command {
        // The report already includes every error.
        Command::Doctor(_) => "off",
        // Log lines would corrupt the screen. `RUST_LOG` only applies when stderr is redirected.
        #[cfg(feature = "cli")]
        Command::Observer(_) | Command::Monitor(_) => "off",
        // The audit log is on by default.
        #[cfg(feature = "cli")]
        Command::Dashboard(_) | Command::Notebook(_) => "warn,beamline::audit=info",
        _ => "warn",
    };
    let is_terminal = std::io::stderr().is_terminal();
    let ansi = is_terminal && output::allows_colour();
    let env_filter = match arguments.command {
        #[cfg(feature = "cli")]
        Command::Observer(_) | Command::Monitor(_) if is_terminal => None,
        _ => EnvFilter::try_from_env("RUST_LOG").ok(),
    };
    let filter = env_filter.unwrap_or_else(|| EnvFilter::new(default_filter));
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_ansi(ansi).with_writer(std::io::stderr);
    log.finish().with(beamline::logs::layer()).init();
    let exit = match arguments.command {
        Command::Bindings(arguments) => bindings::run(&arguments).await,
        Command::Certs(command) => certs::run(&command),
        Command::Env(arguments) => env::run(&arguments),
        Command::Epmd { arguments } => epmd::run(&arguments).await,
        Command::Rpc(arguments) => rpc::rpc(arguments).await,
        Command::Shell(arguments) => shell::shell(*arguments).await,
        Command::Nodes(target) => remote::nodes(&target).await,
        Command::Ping(target) => remote::ping(&target).await,
        Command::Cluster(ClusterCommand::Status(target)) => cluster::status(&target).await,
        Command::Doctor(arguments) => doctor::run(arguments).await,
        Command::K8s(K8sCommand::Check(arguments)) => k8s::check(&arguments),
        #[cfg(feature = "cli")]
        Command::Observer(arguments) => observer::run(*arguments).await,
        #[cfg(feature = "cli")]
        Command::Dashboard(arguments) => dashboard::run(*arguments).await,
        #[cfg(feature = "cli")]
        Command::Notebook(arguments) => notebook::notebook(*arguments).await,
        #[cfg(feature = "cli")]
        Command::Monitor(command) => monitor::run(command).await,
        #[cfg(feature = "cli")]
        Command::Watch(command) => watch::run(command).await,
        #[cfg(feature = "cli")]
        Command::Generate(command) => generate::run(command),
        Command::Node(arguments) => node::run(arguments).await,
    };
    exit.into()
}
