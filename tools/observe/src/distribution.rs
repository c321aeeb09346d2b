//! A node's connections to its peers, with the traffic statistics that the node reports.

use std::time::Duration;

use beamline_term::{ExportFun, Term, atom};
use serde::Serialize;

use super::client::{NodeClient, optional};
use super::error::QueryError;
use super::identity::{Identity, Kind};
use super::metrics::MAX_PEERS;
use super::port::{self, Port};
use super::terms::{Props, address, text};

/// A connection to a peer. A field is `None` if the node does not report it.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Connection {
    /// The node at the other end, as `app@host`.
    pub peer: String,
    /// Whether the peer is listed in `nodes(hidden)`.
    pub is_hidden: bool,
    /// Bytes received since the connection opened.
    pub bytes_in: Option<u64>,
    /// Bytes sent since the connection opened.
    pub bytes_out: Option<u64>,
    /// Messages or message fragments received.
    pub frames_in: Option<u64>,
    /// Messages or message fragments sent.
    pub frames_out: Option<u64>,
    /// The received frames that were keep-alive ticks. Only Rust nodes report this.
    pub ticks_in: Option<u64>,
    /// The sent frames that were keep-alive ticks. Only Rust nodes report this.
    pub ticks_out: Option<u64>,
    /// Bytes queued for sending.
    pub queue: Option<u64>,
    /// The peer's address and port.
    pub remote: Option<String>,
}

/// The connections of a node.
#[derive(Debug, Clone, Serialize)]
pub struct Distribution {
    /// Up to 1024 visible and 1024 hidden connections, sorted by peer name.
    pub connections: Vec<Connection>,
    /// Senders are paused when this many bytes are queued for one peer.
    pub limit: Option<u64>,
    /// A peer that has been silent for this many seconds is considered down.
    pub tick_time: Option<u64>,
    /// An explanation of any missing statistics.
    pub note: Option<String>,
}

/// Returns the connections of a node.
pub async fn distribution(client: &NodeClient<'_>, identity: &Identity) -> Result<Distribution, QueryError> {
    let (connections, limit, tick_time) = tokio::join!(
        async {
            match identity.kind {
                Kind::Rust => rust_connections(client, identity).await,
                _ => beam_connections(client).await,
            }
        },
        client.system_info("dist_buf_busy_limit"),
        client.call("net_kernel", "get_net_ticktime", ()),
    );
    let (mut connections, note) = connections?;
    connections.sort_by(|a, b| a.peer.cmp(&b.peer));
    let number = |reply| optional(reply).map(|term: Option<Term>| term.and_then(|term| term.as_u64()));
    Ok(Distribution { connections, limit: number(limit)?, tick_time: number(tick_time)?, note })
}

type Connections = (Vec<Connection>, Option<String>);

/// Returns one connection per peer, without statistics.
async fn names(client: &NodeClient<'_>) -> Result<Vec<Connection>, QueryError> {
    let (visible, hidden) =
        tokio::join!(client.call("erlang", "nodes", ()), client.call("erlang", "nodes", (atom("hidden"),)));
    let all = |reply: Term, is_hidden: bool| {
        let list = reply.as_list().map(|list| list.to_vec()).unwrap_or_default().into_iter().take(MAX_PEERS);
        list.map(move |peer| Connection { peer: text(&peer), is_hidden, ..Connection::default() })
    };
    Ok(all(visible?, false).chain(all(hidden?, true)).collect())
}

/// Reads the connections of a Rust node, where each port is named after its peer.
async fn rust_connections(client: &NodeClient<'_>, identity: &Identity) -> Result<Connections, QueryError> {
    let stats_client = client.clone().with_timeout(STATS_TIMEOUT);
    let (names, ports) = tokio::join!(names(client), ports(&stats_client));
    let mut connections = names?;
    let (ports, note) = match ports {
        Err(QueryError::Late { .. }) => (Vec::new(), Some(STATS_TIMED_OUT)),
        ports => (ports?, identity.backend_advice()),
    };
    let port_of = |peer: &str| ports.iter().find(|props| props.text("registered_name").as_deref() == Some(peer));
    for connection in &mut connections {
        if let Some(props) = port_of(&connection.peer) {
            connection.apply_port_stats(&Port::of(props), props);
        }
    }
    Ok((connections, note.map(str::to_owned)))
}

/// Returns the ports of a Rust node, one per connection. The list is empty if the node does not report them.
async fn ports(client: &NodeClient<'_>) -> Result<Vec<Props>, QueryError> {
    let reply = optional(client.call("observer_backend", "get_port_list", ()).await)?;
    let list = reply.as_ref().and_then(Term::as_list).into_iter().flat_map(|list| list.iter());
    Ok(list.take(2 * MAX_PEERS).filter_map(|it| Props::parse(&it)).collect())
}

impl Connection {
    fn apply_port_stats(&mut self, port: &Port, props: &Props) {
        let stats = props.props("inet").props("statistics");
        (self.bytes_in, self.bytes_out) = (Some(port.received), Some(port.sent));
        (self.frames_in, self.frames_out) = (stats.number("recv_cnt"), stats.number("send_cnt"));
        (self.ticks_in, self.ticks_out) = (props.number("ticks_in"), props.number("ticks_out"));
        (self.queue, self.remote) = (Some(port.queue), port.remote.clone());
    }

    /// Applies the results of `inet:getstat/1` and `inet:peername/1`. Returns whether statistics were available.
    fn apply_inet_stats(&mut self, stats: &Term, peername: Option<&Term>) -> bool {
        let Some(stats) = ok(stats).and_then(Props::parse) else { return false };
        (self.bytes_in, self.bytes_out) = (stats.number("recv_oct"), stats.number("send_oct"));
        (self.frames_in, self.frames_out) = (stats.number("recv_cnt"), stats.number("send_cnt"));
        self.queue = stats.number("send_pend");
        self.remote = peername.and_then(ok).and_then(Term::as_tuple).and_then(|peername| match peername {
            [host, port] => Some(port::endpoint(&address(host)?, port.as_u64()?)),
            _ => None,
        });
        true
    }
}

/// Unwraps `{ok, Value}`.
fn ok(term: &Term) -> Option<&Term> {
    match term.as_tuple()? {
        [tag, value] if tag.is_atom("ok") => Some(value),
        _ => None,
    }
}

/// Reads the connections of a BEAM node. Only the distribution ports are queried, because a node can have a very large
/// number of ports.
async fn beam_connections(client: &NodeClient<'_>) -> Result<Connections, QueryError> {
    let (names, controllers) = tokio::join!(names(client), client.system_info("dist_ctrl"));
    let controllers = optional(controllers)?.as_ref().and_then(Props::parse).unwrap_or_default();
    let mut connections = names?;
    let mut with_ports: Vec<(&mut Connection, Term)> = Vec::new();
    let mut without_stats = 0;
    for connection in &mut connections {
        match controllers.get(&connection.peer).filter(|controller| matches!(controller, Term::Port(_))) {
            Some(port) => with_ports.push((connection, port.clone())),
            None => without_stats += 1,
        }
    }
    if with_ports.is_empty() {
        return Ok((connections, (without_stats > 0).then(|| NOT_PLAIN_SOCKETS.to_owned())));
    }
    let ports = Term::list(with_ports.iter().map(|(_, port)| port.clone()));
    let map_ports = async |function| {
        let function = ExportFun { module: atom("inet"), function: atom(function), arity: 1 };
        match client.clone().with_timeout(STATS_TIMEOUT).call("lists", "map", (Term::from(function), &ports)).await {
            Err(QueryError::Late { .. }) => Ok(None),
            reply => Ok(optional(reply)?.and_then(|reply| Some(reply.as_list()?.to_vec()))),
        }
    };
    let (stats, peernames) = tokio::join!(map_ports("getstat"), map_ports("peername"));
    let (Some(stats), peernames) = (stats?, peernames?.unwrap_or_default()) else {
        return Ok((connections, Some(STATS_TIMED_OUT.to_owned())));
    };
    for (index, (connection, _)) in with_ports.into_iter().enumerate() {
        if !stats.get(index).is_some_and(|stats| connection.apply_inet_stats(stats, peernames.get(index))) {
            without_stats += 1;
        }
    }
    Ok((connections, (without_stats > 0).then(|| NOT_PLAIN_SOCKETS.to_owned())))
}

const STATS_TIMEOUT: Duration = Duration::from_secs(2);

const NOT_PLAIN_SOCKETS: &str =
    "Traffic is not counted for connections that are not plain sockets, such as TLS connections.";

const STATS_TIMED_OUT: &str = "Traffic statistics are unavailable because the node did not report them in time.";
