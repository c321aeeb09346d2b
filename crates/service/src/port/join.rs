//! The node that a program starts if its child spec has the option `:node`.

use beamline_node::epmd::EpmdError;
use beamline_node::internal::visibility_from_env;
use beamline_node::{Epmd, ErlFlags, Module, Node, StartError, Visibility};
use serde::Deserialize;

use crate::port::BoxError;

#[derive(Deserialize)]
pub(crate) struct NodeSettings {
    name: String,
    /// The name to use if the program of another VM on this host has the first.
    other_name: Option<String>,
    visibility: Option<String>,
    cookie: String,
    parent: String,
    flags: String,
    /// The port of all VMs, if they run without epmd.
    peer_port: Option<u16>,
}

pub(crate) async fn join(settings: NodeSettings, modules: &[Module]) -> Result<Node, BoxError> {
    let NodeSettings { name, other_name, visibility, cookie, parent, flags, peer_port } = settings;
    let visibility = match visibility {
        Some(name) => Some(Visibility::from_name(&name).ok_or_else(|| format!("unknown visibility {name}"))?),
        None => None,
    };
    let mut flags: ErlFlags = flags.parse()?;
    flags.visibility = if visibility.is_some() || flags.hidden { visibility } else { visibility_from_env()? };
    if peer_port.is_some()
        && !flags.hidden
        && *flags.visibility.get_or_insert(Visibility::RustOnly) == Visibility::Visible
    {
        return Err(
            "without epmd, other VMs cannot reach the program's node, so it cannot be visible; use :rust_only".into()
        );
    }
    let start = |name: String| {
        let mut builder = Node::builder(name).cookie(cookie.as_str()).epmd(Epmd::from_env()).erl_flags(flags.clone());
        if let Some(port) = peer_port {
            builder = builder.epmd(Epmd::None).peer_port(port);
        }
        modules.iter().cloned().fold(builder, |builder, module| builder.module(module)).start()
    };
    let node = match (start(name).await, other_name) {
        (Err(StartError::Epmd(EpmdError::NameTaken { .. })), Some(name)) => start(name).await?,
        (result, _) => result?,
    };
    node.connect(&parent.parse()?).await?;
    Ok(node)
}
