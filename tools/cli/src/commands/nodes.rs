//! `beamline nodes`: lists the visible and rust-only peers of a node.

use beamline_node::NodeName;
use beamline_node::internal::HiddenMembers;
use beamline_term::{Atom, atom, escape_controls};
use clap::Args;

use crate::error::CliError;
use crate::exit::Exit;
use crate::guest::{TargetArguments, with_guest};
use crate::output::{JsonArguments, print, print_json};

#[derive(Debug, Args)]
pub(super) struct NodesArguments {
    #[command(flatten)]
    output: JsonArguments,
    #[command(flatten)]
    target: TargetArguments,
}

pub(super) async fn run(NodesArguments { output, target }: &NodesArguments) -> Result<Exit, CliError> {
    with_guest(&target.node, &target.connection, async |node, peer| {
        let timeout = target.connection.timeout;
        let mut names: Vec<Atom> = node.call(peer, ("erlang", "nodes"), ()).timeout(timeout).await?;
        let hidden: Vec<Atom> = node.call(peer, ("erlang", "nodes"), (atom("hidden"),)).timeout(timeout).await?;
        let hidden = hidden.iter().filter_map(|name| NodeName::from_atom(name).ok());
        let hidden: Vec<NodeName> = hidden.filter(|name| name != node.name()).collect();
        names.extend(HiddenMembers::default().select(node, peer, &hidden).await.iter().map(NodeName::to_atom));
        if output.is_json() {
            print_json(&Vec::from_iter(names.iter().map(Atom::as_str)));
            return Ok(Exit::Ok);
        }
        for name in names {
            print(&escape_controls(name.as_str()));
        }
        Ok(Exit::Ok)
    })
    .await
}
