//! `beamline ping`: prints `pong` if a node accepts a connection, and `pang` if it does not.

use crate::error::CliError;
use crate::exit::Exit;
use crate::guest::{TargetArguments, with_guest};
use crate::output::{JsonArguments, print, print_json};

#[derive(Debug, clap::Args)]
pub(super) struct PingArguments {
    #[command(flatten)]
    output: JsonArguments,
    #[command(flatten)]
    target: TargetArguments,
}

pub(super) async fn run(PingArguments { output, target }: &PingArguments) -> Result<Exit, CliError> {
    let print = |word: &str| if output.is_json() { print_json(&word) } else { print(word) };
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
