//! `beamline dashboard`: serves the web dashboard, using a hidden node to observe the cluster.

use std::path::PathBuf;

use beamline_observe::Sampler;
use beamline_observe::recording::Recording;
use beamline_web::{MetricsRecorder, Web};
use clap::Args;

use crate::client::{ClientArguments, start_client};
use crate::doctor_options::connection_options;
use crate::error::CliError;
use crate::exit::Exit;
use crate::monitor::CountingArguments;
use crate::recording::RecordOptions;
use crate::site::{SiteArguments, SiteServer};
use crate::targets::resolve_targets;

const DASHBOARD_HELP: &str = "\
The dashboard prints a sign-in link that contains an access token. To use a
password instead, set BEAMLINE_PASSWORD or BEAMLINE_PASSWORD_FILE.

Cost: about ten small calls per node and second, plus the queries of the open
pages. The first page, Top and --record scan every node, with 5% of one of its
cores on average. No code is loaded into the nodes.

Examples:
  beamline dashboard app_a@127.0.0.1 --open       Monitor app_a's cluster
  beamline dashboard                              Start from all local nodes
  beamline dashboard app_a --listen 127.0.0.1:0   Listen on any free port
  beamline dashboard --replay flight              Open a recording

Exit codes:
  2   Invalid arguments
  69  Node unreachable
  75  Timed out
  77  Cookie rejected
  78  Local configuration error, such as a port that is in use";

const DASHBOARD_DETAILS: &str = "\
Pages:
  /                            Problems, nodes and their connections
  /top                         Top processes of all nodes
  /services                    Replicas, hosts of entities, the owner of an id
  /names?from=NODE             Global names and NodeRegistry services
  /events                      The last 1000 node and discovery events
  /doctor?node=NODE&peer=NODE  The doctor's checks, at most once in 15 s
  /snapshot, /snapshot.json    The whole cluster in one document
  /n/NODE                      System information, limits, peers, topologies
  /n/NODE/charts               Up to 15 minutes of memory, load and traffic
  /n/NODE/processes            The top 50 to 1000 processes
  /n/NODE/processes/0.123.0    One process, with its links, monitors and stack
  /n/NODE/applications?app=A   Applications, and the process tree of one
  /n/NODE/ports                Ports and sockets
  /n/NODE/ets                  ETS tables; ?all=true adds system tables and
                               private ones
  /n/NODE/memory               Memory by category, and allocators
  /n/NODE/distribution         Traffic and queue size for each peer
  /n/NODE/functions?module=M   Modules and their exported functions
  /n/NODE/stored/KIND          Alarms, messages and jobs

  NODE can omit the host if the name is unique. Process lists take the
  parameters sort, dir, limit and q, which searches pids, names and functions.
  They sort by memory, queue or reductions per second (reductions). /top also
  sorts by growth, and a node's list by total reductions (total).

  On a process's page, ?creation= identifies the node's incarnation. With
  --reveal, ?reveal=messages, dictionary or state shows a snapshot.

Old data:
  The 256 most recently opened pages are kept for when their node stops
  responding. JSON requests for such a node's lists fail instead of returning
  old data. If a query times out while its node still responds, the page reports
  a slow query and shows the last result.

Sessions:
  A session expires after 8 hours without a request or an open page, and after 7
  days at the latest. After five wrong tokens or passwords, the client's address
  must wait. The delay doubles with each failure, up to a minute.";

/// The arguments of `beamline dashboard`.
#[derive(Debug, Args)]
#[command(after_help = DASHBOARD_HELP)]
#[command(after_long_help = format!("{DASHBOARD_HELP}\n\n{DASHBOARD_DETAILS}"))]
pub(super) struct DashboardArguments {
    /// Nodes whose cluster to monitor, as NAME@HOST or just NAME for a local node [default: all nodes registered with
    /// the local epmd]
    #[arg(value_name = "NODE", env = "BEAMLINE_NODE")]
    nodes: Vec<String>,
    #[command(flatten)]
    client: ClientArguments,
    #[command(flatten)]
    site: SiteArguments,
    /// Also show process messages, dictionaries and state, which may contain secrets
    #[arg(long)]
    reveal: bool,
    /// Allow signed-in users to kill processes, and to retry or discard the failed work of stored entities
    #[arg(long, conflicts_with = "readonly")]
    allow_destructive: bool,
    #[command(flatten)]
    counting: CountingArguments,
    /// Also record the cluster to this directory, like `beamline record`
    #[arg(long, value_name = "DIR")]
    record: Option<PathBuf>,
    #[command(flatten)]
    record_options: RecordOptions,
    /// Show the recording in this directory, without connecting to any node
    #[arg(long, value_name = "DIR", conflicts_with_all = ["record", "count_errors", "reveal", "allow_destructive", "visible", "k8s", "ssh", "docker", "exec"])]
    replay: Option<PathBuf>,
}

/// Serves the dashboard until Ctrl-C.
pub(super) async fn run(arguments: DashboardArguments) -> Result<Exit, CliError> {
    let server = SiteServer::new(&arguments.site).await?;
    if let Some(directory) = &arguments.replay {
        let recording = Recording::open(directory).map_err(CliError::config)?;
        let node = start_client(arguments.client, &[], "dashboard").await?;
        return server.serve(Web::new(&node).replay(recording), "dashboard").await;
    }
    let recorder = arguments.record.map(|directory| arguments.record_options.open(&directory)).transpose()?;
    arguments.client.enter().await?;
    let targets = resolve_targets(&arguments.nodes, &arguments.client.ports, "dashboard").await?;
    // Install this first, because the node registers its metrics when it starts.
    let metrics = MetricsRecorder::install().map_err(CliError::config)?;
    let doctor = connection_options(&arguments.client.cookie, &arguments.client.ports);
    let node = start_client(arguments.client, &targets, "dashboard").await?;
    let sampler = Sampler::new(&node, targets, Some(doctor)).count_errors(arguments.counting.count_errors);
    let mut web = Web::new(&node).sampler(sampler.clone()).metrics(move || metrics.render());
    if arguments.reveal {
        web = web.reveal();
    }
    if arguments.allow_destructive {
        web = web.allow_destructive();
    }
    let served = match recorder {
        Some(recorder) => tokio::select! {
            served = server.serve(web, "dashboard") => served,
            () = arguments.record_options.record(recorder, &sampler) => Ok(Exit::Failure),
        },
        None => server.serve(web, "dashboard").await,
    };
    node.stop().await;
    served
}
