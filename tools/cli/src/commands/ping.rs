//! `beamline ping`: prints `pong` if a node accepts a connection, and `pang` if it does not.

use crate::error::CliError;
use crate::exit::Exit;
use crate::guest::{TargetArguments, with_guest};
use crate::output::print;

pub(super) async fn run(target: &TargetArguments) -> Result<Exit, CliError> {
    let result = with_guest(&target.node, &target.connection, async |node, peer| {
        node.ping(peer).await?;
        print("pong");
        Ok(Exit::Ok)
    })
    .await;
    if let Err(error) = &result
        && !matches!(error.exit(), Exit::Usage | Exit::Config)
    {
        print("pang");
    }
    result
}
