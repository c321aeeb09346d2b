//! `beamline record`: runs the flight recorder until it is interrupted.

use std::path::PathBuf;

use beamline_node::internal::shutdown_signal;
use beamline_observe::Sampler;
use clap::Args;

use crate::error::CliError;
use crate::exit::Exit;
use crate::monitor::ClusterArguments;
use crate::recording::RecordOptions;

const RECORD_HELP: &str = "\
A recording has names and numbers, but no messages or process state.

Cost: each frame reads the counters of every process on every node. Scans take
at most a fifth of the time, and no code is loaded into the nodes.

Examples:
  beamline record app_a@127.0.0.1 --dir flight    Record app_a's cluster
  beamline dashboard --replay flight              Open the recording";

/// The arguments of `beamline record`.
#[derive(Debug, Args)]
#[command(after_help = RECORD_HELP)]
pub(super) struct RecordArguments {
    /// Directory to record to. An existing recording is continued
    #[arg(long = "dir", value_name = "DIR")]
    record: PathBuf,
    #[command(flatten)]
    options: RecordOptions,
    #[command(flatten)]
    cluster: ClusterArguments,
}

pub(super) async fn run(arguments: RecordArguments) -> Result<Exit, CliError> {
    let recorder = arguments.options.open(&arguments.record)?;
    let (node, targets) = arguments.cluster.connect("record").await?;
    let sampler = Sampler::new(&node, targets, None);
    let exit = tokio::select! {
        () = arguments.options.record(recorder, &sampler) => Exit::Failure,
        () = shutdown_signal() => Exit::Ok,
    };
    node.stop().await;
    Ok(exit)
}
