//! The arguments of the commands that monitor a whole cluster.

use beamline_node::{Node, NodeName};
use clap::{ArgAction, Args};

use crate::client::{ClientArguments, start_client};
use crate::error::CliError;
use crate::targets::resolve_targets;

/// The cluster to monitor, and how to connect to it.
#[derive(Debug, Args)]
pub(crate) struct ClusterArguments {
    /// Nodes whose cluster to monitor, as NAME@HOST or just NAME for a local node [default: all nodes registered with
    /// the local epmd]
    #[arg(value_name = "NODE", env = "BEAMLINE_NODE")]
    nodes: Vec<String>,
    #[command(flatten)]
    client: ClientArguments,
}

/// Whether the checks count logged errors. That changes the nodes, so only `health` does it by default.
#[derive(Debug, Args)]
pub(crate) struct CountingArguments {
    /// Count the errors that BEAM nodes log, to find the functions that fail. This adds a log filter and call counters to each node
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, num_args = 0..=1, require_equals = true)]
    #[arg(default_value = "false", default_missing_value = "true", hide_possible_values = true)]
    pub(crate) count_errors: bool,
}

impl ClusterArguments {
    /// Returns the connected client node and the targets.
    pub(crate) async fn connect(self, command: &'static str) -> Result<(Node, Vec<NodeName>), CliError> {
        let (client, targets) = self.resolve(command).await?;
        Ok((start_client(client, &targets, command).await?, targets))
    }

    /// Finds the targets, without connecting to them.
    pub(crate) async fn resolve(self, command: &'static str) -> Result<(ClientArguments, Vec<NodeName>), CliError> {
        self.client.enter().await?;
        let targets = resolve_targets(&self.nodes, &self.client.ports, command).await?;
        Ok((self.client, targets))
    }
}
