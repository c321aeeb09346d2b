//! Starts the node of a command.

use std::collections::BTreeMap;

use beamline_flags::NodeFlags;
use beamline_node::internal::peer_ticks;
use beamline_node::tool_name::ToolName;
use beamline_node::{Cause, Limits, Node, NodeBuilder, NodeName, StartError};

use crate::error::CliError;
use crate::reach;

/// Starts a node that stays connected to peers with any `net_ticktime`.
pub(crate) async fn start_tool(mut builder: NodeBuilder) -> Result<Node, StartError> {
    let Some(entered) = reach::entered() else { return builder.start().await.inspect(peer_ticks::follow) };
    let mut cookies = BTreeMap::new();
    if !entered.other_cookies.is_empty() {
        for member in entered.tunnels.members() {
            cookies.insert(member, entered.cookie.clone());
        }
        cookies.extend(entered.other_cookies.iter().cloned());
    }
    for (member, cookie) in &cookies {
        builder = builder.cookie_for(member, cookie.clone());
    }
    let node = entered.tunnels.start(builder).await?;
    peer_ticks::follow(&node);
    #[cfg(feature = "full")]
    if entered.cookie_place.is_some() {
        entered.session.follow_cookies(&node);
        entered.session.share_cookies_with_replicas(&node, cookies);
    }
    Ok(node)
}

/// Starts a guest of `host`. Without `--name` or `--sname`, it takes the first name of `tool` that the host accepts.
pub(crate) async fn start_guest(
    flags: &NodeFlags,
    host: &NodeName,
    tool: &'static str,
    limits: Limits,
) -> Result<Node, CliError> {
    let flags = reach::with_cookie(flags.clone(), Some(host));
    let builder = |name| flags.guest(host).map(|builder| builder.limits(limits.clone()).guest_name(name));
    // Ignore a name from the environment, which usually belongs to the host.
    if flags.name.is_some() || flags.sname.is_some() {
        return Ok(start_tool(builder(flags.node_name()?)?).await?);
    }
    let mut name = ToolName::reserve(tool);
    loop {
        match start_tool(builder(name.node_name(host.is_long()))?).await {
            Ok(node) => {
                name.keep();
                return Ok(node);
            }
            Err(StartError::Guest(error)) if matches!(error.cause(), Cause::NameClash) && name.advance() => {}
            Err(error) => return Err(error.into()),
        }
    }
}
