//! Exports `Beamline.Cluster.status/0` for other nodes and for `beamline cluster status`. The function returns an empty
//! list once the cluster has been dropped.
//!
//! If the requested discovery could not be set up, the list has a failed topology named `configuration` with the cause.
//! An unlisted peer that stays connected for another member has the state `leaving`, no `next`, and that member in `kept_for`.

use std::{collections::BTreeMap, sync::Weak, time::Duration};

use beamline_node::Module;
use beamline_term::{Term, atom};
use tokio::time::Instant;

use crate::{
    StrategyNotice,
    reconciler::TopologyState,
    status::{PeerState, PeerStatus, TopologyStatus},
};

/// The name of the exported module whose `status/0` returns the cluster status.
pub const MODULE: &str = "Elixir.Beamline.Cluster";

pub(crate) fn module(all: Vec<Weak<TopologyState>>, notice: Option<&StrategyNotice>) -> Module {
    // A program that adds its own topology does have discovery.
    let notice = notice.filter(|_| all.is_empty()).cloned();
    let started_at = Instant::now();
    Module::new(MODULE).function("status", move || {
        let running = all.iter().filter_map(Weak::upgrade).map(|shared| shared.status());
        let failed = notice.as_ref().map(|notice| failed_setup(notice, started_at.elapsed()));
        let status = Term::list(running.chain(failed).map(|status| topology(&status)));
        async move { Ok(status) }
    })
}

fn failed_setup(notice: &StrategyNotice, age: Duration) -> TopologyStatus {
    TopologyStatus {
        skipped: BTreeMap::new(),
        name: "configuration".into(),
        strategy: "none".into(),
        prune: false,
        grace_period: Duration::ZERO,
        last_answer: None,
        last_error: Some((notice.to_string().into(), age)),
        rejected: Vec::new(),
        last_sighting: None,
        peers: Vec::new(),
    }
}

fn map<const N: usize>(pairs: [(&'static str, Term); N]) -> Term {
    Term::map(pairs.map(|(key, value)| (Term::from(atom(key)), value)))
}

fn or_nil<T>(value: Option<T>, term: impl FnOnce(T) -> Term) -> Term {
    value.map_or_else(|| atom("nil").into(), term)
}

fn milliseconds(time: Duration) -> Term {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX).into()
}

fn topology(status: &TopologyStatus) -> Term {
    map([
        ("topology", (&*status.name).into()),
        ("strategy", (&*status.strategy).into()),
        ("prune", status.prune.into()),
        ("grace_period", milliseconds(status.grace_period)),
        (
            "last_answer",
            or_nil(status.last_answer.as_ref(), |(nodes, age)| {
                let nodes = Term::list(nodes.iter().map(|node| Term::from(node.to_atom())));
                map([("nodes", nodes), ("age", milliseconds(*age))])
            }),
        ),
        (
            "last_error",
            or_nil(status.last_error.as_ref(), |(reason, age)| {
                map([("reason", (&**reason).into()), ("age", milliseconds(*age))])
            }),
        ),
        (
            "rejected",
            Term::list(
                status
                    .rejected
                    .iter()
                    .map(|(reason, age)| map([("reason", (&**reason).into()), ("age", milliseconds(*age))])),
            ),
        ),
        ("skipped", Term::list(status.skipped.iter().map(skipped))),
        ("last_sighting", or_nil(status.last_sighting, |age| map([("age", milliseconds(age))]))),
        ("peers", Term::list(status.peers.iter().map(peer))),
    ])
}

fn skipped((name, reason): (&String, &&str)) -> Term {
    map([("name", name.as_str().into()), ("reason", (*reason).into())])
}

fn peer(status: &PeerStatus) -> Term {
    let due = match status.state {
        PeerState::Waiting { retry_in } => Some(retry_in),
        PeerState::Leaving { disconnect_in } if status.kept_for.is_none() => Some(disconnect_in),
        _ => None,
    };
    map([
        ("node", status.node.to_atom().into()),
        ("state", atom(status.state.as_str()).into()),
        ("kept_for", or_nil(status.kept_for.as_ref(), |member| member.to_atom().into())),
        ("next", or_nil(due, milliseconds)),
        ("last_failure", or_nil(status.last_failure.as_ref(), |reason| (&**reason).into())),
    ])
}
