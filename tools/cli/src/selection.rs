//! Selects the nodes to watch, and selects them again as the cluster changes.

use std::collections::BTreeSet;
use std::time::Duration;

use beamline_node::{CallError, Node, NodeName, NodeSet};
use tokio::sync::mpsc;

use crate::client::{ClientArguments, start_client};
use crate::error::{CliError, format_call_error};
use crate::exit::Exit;
use crate::reach;
use crate::selector::Selector;
use crate::targets::resolve_targets;

const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Args)]
pub(crate) struct SelectionArguments {
    /// A node, or a group of nodes: @all, @elixir, @rust or @app=NAME
    #[arg(value_name = "NODE", default_value = "@all")]
    selector: Selector,
    /// For a group, get the cluster's members from this node [default: the nodes on this machine]
    #[arg(long, value_name = "NODE", env = "BEAMLINE_NODE")]
    via: Option<String>,
    #[command(flatten)]
    client: ClientArguments,
}

/// The tool's node and the nodes that it watches.
#[derive(Clone)]
pub(crate) struct Selection {
    pub(crate) node: Node,
    pub(crate) peers: BTreeSet<NodeName>,
    pub(crate) timeout: Duration,
    selector: Selector,
    seeds: Vec<NodeName>,
    /// Whether the current nodes of the workload behind the tunnels replace the seeds.
    follows_workload: bool,
}

impl Selection {
    /// Connects and selects at least one node.
    pub(crate) async fn connect(arguments: SelectionArguments, command: &'static str) -> Result<Selection, CliError> {
        let SelectionArguments { selector, via, client } = arguments;
        let named = selector.node().map(str::to_owned).or(via);
        let follows_workload = client.enter().await? && named.is_none();
        let seeds = resolve_targets(named.as_slice(), &client.ports, command).await?;
        let timeout = client.timeout;
        let node = start_client(client, &seeds, command).await?;
        let mut selection = Selection { node, peers: BTreeSet::new(), timeout, selector, seeds, follows_workload };
        selection.peers = selection.select().await?;
        if selection.peers.is_empty() {
            return Err(CliError::new(Exit::Failure, "no node of the cluster is in that group; try @all"));
        }
        Ok(selection)
    }

    /// Returns the length of the longest node name.
    pub(crate) fn name_width(&self) -> usize {
        self.peers.iter().map(|peer| peer.as_str().len()).max().unwrap_or_default()
    }

    /// Sends the selected nodes periodically, until the receiver closes.
    pub(crate) async fn refresh(self, selected: mpsc::Sender<BTreeSet<NodeName>>) {
        let mut failures = 0_usize;
        while !selected.is_closed() {
            tokio::time::sleep(REFRESH_INTERVAL).await;
            let result = self.select().await;
            failures = if result.is_ok() { 0 } else { failures.saturating_add(1) };
            match result {
                Ok(peers) => drop(selected.send(peers).await),
                // One failure is normal in a restart. More can mean that the login has expired.
                Err(error) if self.follows_workload && failures == 2 => {
                    eprintln!("{}", format_call_error(&error));
                }
                Err(_) => {}
            }
        }
    }

    async fn select(&self) -> Result<BTreeSet<NodeName>, CallError> {
        if self.selector.node().is_some() {
            return Ok(self.seeds.iter().cloned().collect());
        }
        let seeds = if self.follows_workload { reach::members() } else { self.seeds.clone() };
        // Any member can list the cluster, so the command outlives the node that it started from.
        let fallback = self.node.nodes(NodeSet::Connected).into_iter().find(|peer| !seeds.contains(peer));
        let mut peers = BTreeSet::new();
        let mut failure = None;
        for via in seeds.iter().chain(&fallback) {
            if !peers.contains(via) {
                match self.selector.select(&self.node, via, self.timeout).await {
                    Ok(selected) => peers.extend(selected),
                    Err(error) => failure = Some(error),
                }
            }
        }
        match failure {
            Some(error) if peers.is_empty() => Err(error),
            _ => Ok(peers),
        }
    }
}
