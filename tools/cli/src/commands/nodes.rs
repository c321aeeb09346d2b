//! `beamline nodes`: lists the visible peers of a node.

use beamline_term::{Atom, escape_controls};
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
        let names: Vec<Atom> = node.call(peer, ("erlang", "nodes"), ()).timeout(target.connection.timeout).await?;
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
