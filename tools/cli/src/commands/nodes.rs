//! `beamline nodes`: lists the visible peers of a node.

use beamline_term::{Atom, escape_controls};

use crate::error::CliError;
use crate::exit::Exit;
use crate::guest::{TargetArguments, with_guest};
use crate::output::print;

pub(super) async fn run(target: &TargetArguments) -> Result<Exit, CliError> {
    with_guest(&target.node, &target.connection, async |node, peer| {
        let names: Vec<Atom> = node.call(peer, ("erlang", "nodes"), ()).timeout(target.connection.timeout).await?;
        for name in names {
            print(&escape_controls(name.as_str()));
        }
        Ok(Exit::Ok)
    })
    .await
}
