//! `beamline observer`: runs the terminal observer, using a hidden node to observe the cluster.

use beamline_console::{Observer, View, ViewFormat};
use clap::builder::PossibleValuesParser;
use clap::{Args, ValueEnum};

use crate::display::{DisplayArguments, show};
use crate::error::CliError;
use crate::exit::Exit;
use crate::monitor::ClusterArguments;

const OBSERVER_HELP: &str = "\
The observer opens on the first node. Press ? to see the key bindings.

Cost: about ten small calls per node and second, plus the queries of the current
view. The top and checks views scan every process on every node. Scans take at
most a fifth of the time, and no code is loaded into the nodes. --once checks
measures for 8 to 32 seconds.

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

const OBSERVER_DETAILS: &str = "\
Views and their keys:
  1 nodes         Versions, memory, load, peers and missing connections
  2 processes     The node's top 200 processes by any column
  3 applications  Applications and their supervision trees
  4 load          Charts of schedulers, run queue, memory and traffic
  5 network       Ports and sockets
  6 tables        ETS tables
  7 distribution  Traffic and queue size for each peer
  8 checks        The problems of every node, with next steps
  9 events        Node and connection events since the observer started
  0 top           The top processes of the whole cluster

  / filters the rows, and n switches to another node. On a process, Tab moves
  through its links, stack, messages, dictionary and state. In JSON, sizes are
  in bytes, times in seconds and fractions from 0 to 1, and `took` is the
  duration of a scan.

The checks report:
  Lost node        It does not respond, or left in the last 15 minutes and is
                   not back, or went down three times in that time.
  Broken link      A connection is missing, or open but silent for 5 s. An
                   isolated node or a partition is one finding.
  Discovery        A topology fails, or cannot connect to a node that it found.
  Long queue       A process has 1000 messages or more.
  Growing process  It grows steadily by 1 MiB per minute, beyond 16 MiB and
                   beyond its earlier size. From 64 MiB on, 16 MiB per minute is
                   enough.
  Leak             A node grows steadily for 24 s, beyond its peak of the last
                   two minutes. The thresholds per minute are 4 MiB of ETS,
                   16 MiB of binaries, 32 MiB of process memory, 300 atoms, 300
                   processes and 30 ports.
  Busy schedulers  For 10 s, all schedulers are 95% busy, or one process never
                   waits.
  Restart loop     A supervisor restarted a child in five different seconds of
                   the last minute, and within the last 15 s.
  Limit            Processes, ports, atoms or tables are at 70% of their limit.
                   It is an error from 85%.
  Entities         A host cannot commit, which is an error. Its store rejected a
                   change in the last minute, or messages wait for a kind
                   without a host.

  Errors come before warnings, and recent findings before older ones. A check
  that failed is a warning.

What the checks can miss:
  - A leak names its table, its owner or the kind of new process, on BEAM nodes
    with up to 20 000 tables and 250 000 ports or processes. The BEAM does not
    record who creates atoms.
  - Restart loops are found in up to 200 active supervisors per node, each of at
    most 4 MiB.
  - A Rust node cannot report a single task that never yields. An idle link
    between two Rust nodes only counts as silent once a tick is lost, up to half
    a tick time later.
  - --once does not wait for a node that is too large to scan six times in 32 s.

Nodes that were lost before the observer started:
  A node that you name is always reported if it is down. For others, the result
  depends on the survivors, which cannot tell a crash from a planned stop:

  - Two or more BEAM nodes with prevent_overlapping_partitions, the default
    since OTP 25, remember the name and the time. It is an error if the node is
    still gone, and otherwise a note.
  - Any other BEAM node remembers the name for about a minute, or while it holds
    one of its pids. It is a warning, and can also be a shell with a custom
    name.
  - Rust nodes remember nothing, unless discovery still lists the node.

Process contents and trees:
  --reveal shows about 2000 terms of a state or dictionary, or the first 50
  messages with a count by shape. Above 5000 messages, the counts are estimated.
  Its size limits do not count large binaries. A process that does not handle
  OTP system messages keeps two requests in its queue.

  A tree shows up to 100 children of every process first, and then fills its
  remaining entries. The number of omitted children is an estimate.";

/// The arguments of `beamline observer`.
#[derive(Debug, Args)]
#[command(after_help = OBSERVER_HELP)]
#[command(after_long_help = format!("{OBSERVER_HELP}\n\n{OBSERVER_DETAILS}"))]
pub(super) struct ObserverArguments {
    #[command(flatten)]
    cluster: ClusterArguments,
    /// View to show first
    #[arg(long, value_name = "VIEW", default_value = View::default().name(), value_parser = view_parser())]
    view: String,
    /// Print this view once and exit
    #[arg(long, value_name = "VIEW", conflicts_with = "view", value_parser = view_parser())]
    once: Option<String>,
    /// Output format for --once
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value = "table", requires = "once")]
    output: OutputFormat,
    #[command(flatten)]
    display: DisplayArguments,
}

/// The output format of `--once`. It does not affect the exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OutputFormat {
    /// Human-readable table
    Table,
    /// One JSON document
    Json,
}

fn view_parser() -> PossibleValuesParser {
    PossibleValuesParser::new(View::ALL.map(View::name).into_iter().chain(["top"]))
}

/// Runs the observer until the user quits.
pub(super) async fn run(arguments: ObserverArguments) -> Result<Exit, CliError> {
    let (node, targets) = arguments.cluster.connect("observer").await?;
    let name = arguments.once.as_ref().unwrap_or(&arguments.view);
    let observer = match View::ALL.into_iter().find(|view| view.name() == name) {
        Some(view) => Observer::new(&node, targets).view(view),
        None => Observer::new(&node, targets).top("growth", usize::MAX),
    };
    let format = arguments.once.map(|_| match arguments.output {
        OutputFormat::Table => ViewFormat::Table,
        OutputFormat::Json => ViewFormat::Json,
    });
    show(node, observer, &arguments.display, format).await
}
