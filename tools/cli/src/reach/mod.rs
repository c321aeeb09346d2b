//! `--k8s`, `--ssh` and `--docker`. A command calls [`enter`] first. After that, each node that it starts uses the tunnels.

#[cfg(feature = "full")]
mod enabled;

use std::time::Duration;

use beamline_flags::NodeFlags;
use beamline_node::internal::tunnel::Tunnels;
use beamline_node::{Cookie, Node, NodeName};
use beamline_term::{Atom, escape_controls};
use tokio::sync::OnceCell;
use tokio::task::JoinSet;

#[cfg(feature = "full")]
use self::enabled::open;
use crate::connection::{CookieArguments, PortArguments};
use crate::error::CliError;

/// How long a shell or a notebook waits for [`connect_to_peers`].
pub(crate) const PEER_WAIT: Duration = Duration::from_secs(2);

/// The most peers that [`connect_to_peers`] connects to.
const MAX_PEERS: usize = 64;

static ENTERED: OnceCell<Entered> = OnceCell::const_new();

/// The cluster that this process has entered.
pub(crate) struct Entered {
    #[cfg(feature = "full")]
    pub(crate) session: beamline_reach::Session,
    pub(crate) tunnels: Tunnels,
    pub(crate) cookie: Cookie,
    /// The cookie's text for `attach`, unless it is in one of Erlang's own places.
    #[cfg(feature = "full")]
    pub(crate) cookie_text: Option<String>,
    /// Where the workload has the cookie, unless it comes from this machine.
    pub(crate) cookie_place: Option<String>,
    /// The members whose cookie differs.
    pub(crate) other_cookies: Vec<(NodeName, Cookie)>,
    /// The flags that lead here, for the commands that a message suggests.
    flags: String,
}

/// Enters the cluster that the flags name, if they name one. Later calls return the same value.
pub(crate) async fn enter(
    cookie: &CookieArguments,
    ports: &PortArguments,
) -> Result<Option<&'static Entered>, CliError> {
    if !ports.reach.is_given() {
        return Ok(None);
    }
    ENTERED.get_or_try_init(|| Box::pin(open(cookie, ports))).await.map(Some)
}

#[cfg(not(feature = "full"))]
async fn open(_: &CookieArguments, ports: &PortArguments) -> Result<Entered, CliError> {
    let flags = ports.reach.command_line();
    Err(CliError::usage(format!("cannot use {flags} with this small build; install beamline with the feature `cli`")))
}

pub(crate) fn entered() -> Option<&'static Entered> {
    ENTERED.get()
}

/// Returns the workload's nodes, or nothing without tunnels.
pub(crate) fn members() -> Vec<NodeName> {
    entered().map(|entered| entered.tunnels.members()).unwrap_or_default()
}

/// Returns the labels of the workload's hosts on which no node was found so far.
pub(crate) fn hosts_without_nodes() -> Vec<String> {
    #[cfg(feature = "full")]
    if let Some(entered) = entered() {
        return entered.session.hosts_without_nodes().into_iter().map(|host| host.label).collect();
    }
    Vec::new()
}

/// Gives a tool's node the cookie of its target's cluster. One host can run nodes of several clusters.
pub(crate) fn with_cookie(mut flags: NodeFlags, target: Option<&NodeName>) -> NodeFlags {
    let Some(entered) = entered() else { return flags };
    let other = entered.other_cookies.iter().find(|(member, _)| Some(member.alive()) == target.map(NodeName::alive));
    flags.cookie = Some(other.map_or(&entered.cookie, |(_, cookie)| cookie).clone());
    flags
}

/// Adapts a message's advice to this command's way into the cluster.
pub(crate) fn complete_advice(message: &str) -> String {
    let mut message = message.to_owned();
    if let Some(entered) = entered() {
        for command in ["run: beamline doctor", "run: beamline nodes"] {
            message = message.replace(command, &format!("{command} {}", entered.flags));
        }
        if entered.cookie_place.is_some() {
            // A container can declare a variable that its node ignores, and a Secret can change after the start.
            let fix = "the node does not use the cookie that was found, so pass its own with --cookie-file";
            message = message.replace("give both nodes the same cookie", fix);
        }
    }
    message
}

/// Connects to the peers of `target`, and waits for at most `limit`. They cannot dial back through a tunnel, so code that
/// prints in a nested call would otherwise fail.
pub(crate) async fn connect_to_peers(node: &Node, target: &NodeName, limit: Duration) {
    if entered().is_none() {
        return;
    }
    let node = node.clone();
    let target = target.clone();
    let connecting = tokio::spawn(async move {
        let peers: Vec<Atom> = node.call(&target, ("erlang", "nodes"), ()).await.unwrap_or_default();
        let mut attempts = JoinSet::new();
        for name in peers.iter().take(MAX_PEERS) {
            let Ok(peer) = NodeName::from_atom(name) else { continue };
            let node = node.clone();
            attempts.spawn(async move { node.connect(&peer).await });
        }
        attempts.join_all().await;
    });
    let _ = tokio::time::timeout(limit, connecting).await;
}

/// Fails if the user's code would run on an arbitrary node of a host that has several, such as a broker next to the shop.
pub(crate) async fn require_clear_target(name: Option<&str>) -> Result<(), CliError> {
    let Some(entered) = entered().filter(|_| name.is_none_or(str::is_empty)) else { return Ok(()) };
    let mut by_place = std::collections::BTreeMap::new();
    for member in entered.tunnels.members() {
        let Ok(place) = entered.tunnels.place(&member).await else { continue };
        if let Some(other) = by_place.insert(place.clone(), member.clone()) {
            let advice = "name one as NODE, or with --remsh in a shell and --node in a notebook";
            return Err(CliError::usage(format!("{place} runs several nodes, such as {other} and {member}; {advice}")));
        }
    }
    Ok(())
}

impl Entered {
    /// Picks a node, and says which. The name can be complete, lack its host, or be empty.
    pub(crate) async fn pick(&self, name: &str) -> Result<NodeName, String> {
        let members = self.tunnels.members();
        let node = match members.iter().find(|member| name.is_empty() || member.alive() == name) {
            Some(member) => member.clone(),
            None if name.contains('@') => name.parse::<NodeName>().map_err(|error| error.to_string())?,
            None => {
                let names = Vec::from_iter(members.iter().map(NodeName::as_str)).join(", ");
                return Err(format!("found no node named {name:?} there; use NAME@HOST, or one of these: {names}"));
            }
        };
        if let Ok(place) = self.tunnels.place(&node).await {
            say(&format!("using {node} in {place}"));
        }
        Ok(node)
    }
}

fn say(text: &str) {
    eprintln!("{}", escape_controls(text));
}
