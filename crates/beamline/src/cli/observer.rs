//! `beamline observer`: runs the terminal observer, using a hidden node to observe the cluster.

use std::time::Duration;

use beamline::node::ErrorChain;
use beamline_console::{Observer, View, ViewFormat};
use beamline_observe::error::QueryError;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};

use super::arguments::{ClientArguments, parse_duration};
use super::client::start_client;
use super::exit::{Exit, fail};
use super::output::write;
use super::start::interrupted;
use super::targets::resolve_targets;

const OBSERVER_HELP: &str = "\
The observer loads no code into the nodes. Press ? to see the key bindings.

Examples:
  beamline observer app_a@127.0.0.1               Monitor app_a's cluster
  beamline observer                               Start from all local nodes
  beamline observer app_a --once processes        Print the process list
  beamline observer app_a --once checks -o json   Print health checks as JSON

Exit codes:
  2   Invalid arguments
  69  Node unreachable
  75  Timed out
  77  Cookie rejected
  78  Local configuration error, such as no terminal";

/// The arguments of `beamline observer`.
#[derive(Debug, Args)]
#[command(after_help = OBSERVER_HELP)]
pub(crate) struct ObserverArguments {
    /// Nodes whose cluster to monitor, as NAME@HOST or just NAME for a local node. The observer opens on the first node
    /// [default: all nodes registered with the local epmd]
    #[arg(value_name = "NODE", env = "BEAMLINE_NODE")]
    nodes: Vec<String>,
    #[command(flatten)]
    client: ClientArguments,
    /// View to show first
    #[arg(long, value_name = "VIEW", default_value = View::default().name(), value_parser = view_parser())]
    view: View,
    /// Refresh interval, such as 500ms or 5s
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = parse_duration)]
    interval: Duration,
    /// Print this view once and exit
    #[arg(long, value_name = "VIEW", conflicts_with = "view", value_parser = view_parser())]
    once: Option<View>,
    /// Output format for --once
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value = "table", requires = "once")]
    output: OutputFormat,
    /// Also show process messages, dictionaries and state, which may contain secrets
    #[arg(long)]
    reveal: bool,
    /// Allow killing processes. You confirm each kill by typing the pid
    #[arg(long)]
    allow_destructive: bool,
    /// Use ASCII instead of Unicode symbols
    #[arg(long)]
    ascii: bool,
}

/// The output format of `--once`. It does not affect the exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OutputFormat {
    /// Human-readable table
    Table,
    /// One JSON document
    Json,
}

fn view_parser() -> impl TypedValueParser<Value = View> {
    let find_view = |name: String| View::ALL.into_iter().find(|view| view.name() == name).unwrap_or_default();
    PossibleValuesParser::new(View::ALL.map(View::name)).map(find_view)
}

/// Runs the observer until the user quits.
pub(crate) async fn run(arguments: ObserverArguments) -> Exit {
    let targets = match resolve_targets(&arguments.nodes, &arguments.client.ports, "observer").await {
        Ok(targets) => targets,
        Err(error) => return fail(&error, error.exit_code()),
    };
    let node = match start_client(arguments.client, &targets, "observer").await {
        Ok(node) => node,
        Err(exit) => return exit,
    };
    let mut observer = Observer::new(&node, targets).view(arguments.once.unwrap_or(arguments.view));
    observer = observer.interval(arguments.interval);
    if arguments.reveal {
        observer = observer.reveal();
    }
    if arguments.allow_destructive {
        observer = observer.allow_destructive();
    }
    if arguments.ascii {
        observer = observer.ascii();
    }
    let exit = match arguments.once {
        Some(_) => once(&observer, arguments.output).await,
        None => tokio::select! {
            result = observer.run() => match result {
                Ok(()) => Exit::Ok,
                Err(error) => fail(&error, Exit::Config),
            },
            () = interrupted() => Exit::Ok,
        },
    };
    node.stop().await;
    exit
}

async fn once(observer: &Observer, output: OutputFormat) -> Exit {
    let format = match output {
        OutputFormat::Table => ViewFormat::Table,
        OutputFormat::Json => ViewFormat::Json,
    };
    match observer.once(format).await {
        Ok(text) => {
            write(&text);
            Exit::Ok
        }
        Err(error) => {
            eprintln!("{}", ErrorChain(&error));
            if let Some(advice) = error.advice() {
                eprintln!("run: {advice}");
            }
            match error {
                QueryError::Unreachable { code: "BL501", .. } => Exit::Cookie,
                QueryError::Unreachable { code: "BL203" | "BL305" | "BL402" | "BL507", .. } => Exit::Timeout,
                QueryError::Unreachable { .. } | QueryError::Lost { .. } => Exit::Unreachable,
                QueryError::Late { .. } => Exit::Timeout,
                _ => Exit::Failure,
            }
        }
    }
}
