//! Opens the doctor's connections with a [`ToolName`], and takes the next name if the node is using that one.

use beamline_node::internal::peer_ticks;
use beamline_node::internal::tunnel::probe_over;
use beamline_node::probe::{Challenge, Probe, ProbeError};
use beamline_node::tool_name::ToolName;
use beamline_node::transport::Transport;
use beamline_node::{Cause, Cookie, Epmd, Limits, Node, NodeName, StartError};

use crate::Options;

/// The word in the doctor's node names.
pub(crate) const TOOL: &str = "doctor";

/// Runs a probe of `peer` up to its challenge.
pub async fn probe(
    transport: &dyn Transport,
    probe: Probe<'_>,
    peer: &NodeName,
    name: &mut ToolName,
    cookie: Cookie,
) -> Result<Challenge, ProbeError> {
    loop {
        let local_name = name.node_name(peer.is_long());
        match probe_over(transport, probe.local_name(Some(&local_name)), cookie.clone()).await {
            Err(ProbeError::AlreadyConnected | ProbeError::Failed(Cause::NameClash)) if name.advance() => {}
            result => return result,
        }
    }
}

/// Starts a guest of `peer`.
pub(crate) async fn guest(
    options: &Options,
    peer: &NodeName,
    name: &mut ToolName,
    cookie: Cookie,
) -> Result<Node, StartError> {
    loop {
        let mut limits = Limits::default();
        limits.setup_time = options.step_timeout();
        let mut builder = Node::guest(peer).guest_name(name.node_name(peer.is_long()));
        builder = builder.cookie(cookie.clone()).epmd(Epmd::on_port(options.epmd_port)).limits(limits);
        if let Some(port) = options.peer_port {
            builder = builder.peer_port(port);
        }
        if let Some(tls) = &options.tls {
            builder = builder.tls(tls.clone());
        }
        let started = match &options.tunnels {
            Some(tunnels) => tunnels.start(builder).await,
            None => builder.start().await,
        };
        match started.inspect(peer_ticks::follow) {
            Err(StartError::Guest(error)) if matches!(error.cause(), Cause::NameClash) && name.advance() => {}
            result => return result,
        }
    }
}
