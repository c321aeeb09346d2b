//! The peer discovery state of a Rust node, from `Beamline.Cluster.status/0`.

use beamline_term::Term;
use serde::Serialize;

use super::terms::{text, truncate};

/// The maximum number of topologies, and of peers per topology.
const MAX_ENTRIES: usize = 256;

const MAX_REASON_CHARS: usize = 300;

/// The state of one topology.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Topology {
    /// The name of the topology.
    pub name: String,
    /// The libcluster name of the strategy, such as `Cluster.Strategy.Epmd`.
    pub strategy: String,
    /// The number of nodes in the last discovery result, and the age of that result in milliseconds.
    pub last_answer: Option<(usize, u64)>,
    /// The discovery error, if the strategy has failed since its last result.
    pub last_error: Option<String>,
    /// Up to 256 known peers.
    pub peers: Vec<Peer>,
}

/// The state of one peer in a topology.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Peer {
    /// The peer's name, as `app@host`.
    pub node: String,
    /// `connected`, `connected_hidden`, `connecting`, `waiting`, `heard` or `leaving`.
    pub state: String,
    /// Milliseconds until the next connection attempt or the scheduled disconnect.
    pub next: Option<u64>,
    /// The error of the last connection attempt, if it failed.
    pub last_failure: Option<String>,
}

impl Topology {
    /// Parses the topologies in a status reply. Malformed entries are skipped.
    pub fn all(reply: &Term) -> Vec<Topology> {
        let list = reply.as_list().into_iter().flat_map(|list| list.iter());
        list.take(MAX_ENTRIES).filter_map(|topology| Topology::of(&topology)).collect()
    }

    fn of(term: &Term) -> Option<Topology> {
        let reply = get(term, "last_answer").map(|reply| {
            let nodes = get(reply, "nodes").and_then(Term::as_list).map_or(0, |nodes| nodes.len());
            (nodes, number(reply, "age").unwrap_or_default())
        });
        let peers = get(term, "peers").and_then(Term::as_list);
        Some(Topology {
            name: text(get(term, "topology")?),
            strategy: text(get(term, "strategy")?),
            last_answer: reply,
            last_error: get(term, "last_error").and_then(|error| reason(error, "reason")),
            peers: peers
                .into_iter()
                .flat_map(|peers| peers.iter())
                .take(MAX_ENTRIES)
                .filter_map(|peer| Peer::of(&peer))
                .collect(),
        })
    }

    /// Returns the strategy name without the `Cluster.Strategy.` prefix.
    pub fn short(&self) -> &str {
        self.strategy.strip_prefix("Cluster.Strategy.").unwrap_or(&self.strategy)
    }

    /// Returns a short description of the state, for display.
    pub fn state_label(&self) -> &'static str {
        if self.last_error.is_some() { "discovery failed" } else { self.state() }
    }

    /// Returns the state as a stable value for JSON output. Use [`Self::state_label`] for display.
    pub fn state(&self) -> &'static str {
        match (&self.last_error, self.peers.iter().any(|peer| peer.last_failure.is_some())) {
            (Some(_), _) => "cannot find out",
            (None, true) => "has unreachable peers",
            (None, false) => "ok",
        }
    }
}

impl Peer {
    fn of(term: &Term) -> Option<Peer> {
        Some(Peer {
            node: text(get(term, "node")?),
            state: text(get(term, "state")?),
            next: number(term, "next"),
            last_failure: reason(term, "last_failure"),
        })
    }
}

/// Returns the value of a key, unless it is missing or `nil`.
fn get<'t>(term: &'t Term, key: &str) -> Option<&'t Term> {
    term.as_map()?.get_atom(key).filter(|value| !value.is_atom("nil"))
}

fn number(term: &Term, key: &str) -> Option<u64> {
    get(term, key)?.as_u64()
}

fn reason(term: &Term, key: &str) -> Option<String> {
    Some(truncate(get(term, key)?.as_str()?.to_owned(), MAX_REASON_CHARS))
}

#[cfg(test)]
mod tests {
    use beamline_term::term;

    use super::*;

    #[test]
    fn parses_cluster_status() {
        let status = term!([
            %{
                topology: "fixed",
                strategy: "Cluster.Strategy.Epmd",
                last_answer: %{nodes: [:"a@h", :"b@h"], age: 1500},
                last_error: nil,
                last_sighting: nil,
                peers: [
                    %{node: :"a@h", state: :connected, next: nil, last_failure: nil},
                    %{node: :"b@h", state: :waiting, next: 2000, last_failure: "it is down"}
                ]
            },
            :junk
        ]);
        let [topology] = Topology::all(&status).try_into().unwrap();
        assert_eq!((topology.short(), topology.state()), ("Epmd", "has unreachable peers"));
        assert_eq!(topology.last_answer, Some((2, 1500)));
        assert_eq!(topology.peers[1].last_failure.as_deref(), Some("it is down"));
        assert_eq!(topology.peers[1].next, Some(2000));
        assert_eq!(Topology::all(&term!(:junk)), []);
    }
}
