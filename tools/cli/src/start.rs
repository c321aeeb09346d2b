//! Starts the node of a command that is a guest of another node.

use beamline_flags::NodeFlags;
use beamline_node::tool_name::ToolName;
use beamline_node::{Cause, Limits, Node, NodeName, StartError};

use crate::error::CliError;

/// Starts a guest of `host`. Without `--name` or `--sname`, it takes the first name of `tool` that the host accepts.
pub(crate) async fn start_guest(
    flags: &NodeFlags,
    host: &NodeName,
    tool: &'static str,
    limits: Limits,
) -> Result<Node, CliError> {
    let builder = |name| flags.guest(host).map(|builder| builder.limits(limits.clone()).guest_name(name));
    // Ignore a name from the environment, which usually belongs to the host.
    if flags.name.is_some() || flags.sname.is_some() {
        return Ok(builder(flags.node_name()?)?.start().await?);
    }
    let mut name = ToolName::reserve(tool);
    loop {
        match builder(name.node_name(host.is_long()))?.start().await {
            Ok(node) => {
                name.keep();
                return Ok(node);
            }
            Err(StartError::Guest(error)) if matches!(error.cause(), Cause::NameClash) && name.advance() => {}
            Err(error) => return Err(error.into()),
        }
    }
}
