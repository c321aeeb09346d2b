//! Measures scheduler utilisation while a viewer shows the node.

use std::sync::{Arc, Mutex, PoisonError};

use beamline_node::{Node, NodeName, Process};
use beamline_term::{Term, atom};
use tokio::sync::oneshot;

use super::client::NodeClient;
use super::identity::{Identity, Kind};

const INTERVAL_MS: u32 = 1000;

/// The measurement for one node.
#[derive(Debug)]
pub(super) enum Utilisation {
    Off,
    /// A Rust node always counts scheduler time, so each sample reads the totals.
    Polled {
        times: Option<(u64, u64)>,
        latest: Option<f32>,
    },
    /// A BEAM node only counts while a process asks it to.
    Probed(UtilisationProbe),
}

impl Utilisation {
    /// Starts measuring, unless that has already happened.
    pub(super) fn start(&mut self, node: &Node, peer: &NodeName, identity: &Identity) {
        if let Utilisation::Off = self {
            *self = match identity.kind {
                Kind::Rust => Utilisation::Polled { times: None, latest: None },
                _ => Utilisation::Probed(UtilisationProbe::follow(node, peer, identity.schedulers)),
            };
        }
    }

    /// Returns whether the measurement runs a process on the node.
    pub(super) fn has_process(&self) -> bool {
        matches!(self, Utilisation::Probed(_))
    }

    /// Reads the totals, if the node has to be polled for them.
    pub(super) async fn poll(&mut self, client: &NodeClient<'_>) {
        let Utilisation::Polled { times, latest } = self else { return };
        let reply = client.call("erlang", "statistics", (atom("scheduler_wall_time"),)).await;
        let now = reply.ok().and_then(|list| total_times(&list, u64::MAX));
        *latest = times.zip(now).and_then(|(before, now)| utilisation(before, now));
        *times = now;
    }

    /// Returns the recent utilisation of all schedulers, from 0 to 1.
    pub(super) fn latest(&self) -> Option<f32> {
        match self {
            Utilisation::Off => None,
            Utilisation::Polled { latest, .. } => *latest,
            Utilisation::Probed(probe) => *probe.latest.lock().unwrap_or_else(PoisonError::into_inner),
        }
    }
}

/// An `observer_backend` process that reports scheduler times. Dropping this stops the process.
#[derive(Debug)]
pub(super) struct UtilisationProbe {
    latest: Arc<Mutex<Option<f32>>>,
    _stop: oneshot::Sender<()>,
}

impl UtilisationProbe {
    /// Starts measuring. A node that does not support it produces no values and no error.
    fn follow(node: &Node, peer: &NodeName, schedulers: u64) -> UtilisationProbe {
        let latest = Arc::new(Mutex::new(None));
        let (stop, stopped) = oneshot::channel();
        let (peer, shared) = (peer.clone(), Arc::clone(&latest));
        node.spawn(move |me| follow(me, peer, schedulers, shared, stopped));
        UtilisationProbe { latest, _stop: stop }
    }
}

async fn follow(
    mut me: Process,
    peer: NodeName,
    schedulers: u64,
    latest: Arc<Mutex<Option<f32>>>,
    mut stopped: oneshot::Receiver<()>,
) {
    me.set_mailbox_limit(4 << 20);
    // The link stops the remote process if this node dies. If the remote process exits first, the loop ends.
    me.trap_exit(true);
    let arguments = (me.pid().clone(), INTERVAL_MS);
    let Ok(counter) = me.spawn_link_on(&peer, ("observer_backend", "fetch_stats"), arguments).await else { return };
    let set = |value| *latest.lock().unwrap_or_else(PoisonError::into_inner) = value;
    let mut before = None;
    loop {
        let message = tokio::select! {
            message = me.receive() => message,
            _ = &mut stopped => break,
        };
        let Some(message) = message.filter(|message| message.as_exit().is_none()) else { break };
        let Ok(message) = message.term() else { continue };
        let now = scheduler_times(&message, schedulers);
        if let Some(value) = before.zip(now).and_then(|(before, now)| utilisation(before, now)) {
            set(Some(value));
        }
        before = now.or(before);
    }
    set(None);
    // The remote process exits on any message.
    let _ = me.send(&counter.pid, &atom("stop")).await;
}

/// Sums the active and total times of the normal schedulers in `{stats, 1, [{Id, Active, Total}], _, _}`.
fn scheduler_times(message: &Term, schedulers: u64) -> Option<(u64, u64)> {
    let [tag, _, list, _, _] = message.as_tuple()? else { return None };
    tag.is_atom("stats").then(|| total_times(list, schedulers))?
}

fn total_times(list: &Term, schedulers: u64) -> Option<(u64, u64)> {
    let (mut active, mut total) = (0_u64, 0_u64);
    for scheduler in list.as_list()?.iter() {
        let [id, busy, all] = scheduler.as_tuple()? else { return None };
        if id.as_u64()? <= schedulers {
            active = active.saturating_add(busy.as_u64()?);
            total = total.saturating_add(all.as_u64()?);
        }
    }
    Some((active, total))
}

fn utilisation(before: (u64, u64), now: (u64, u64)) -> Option<f32> {
    let (active, total) = (now.0.checked_sub(before.0)?, now.1.checked_sub(before.1)?);
    (total > 0).then(|| (active as f64 / total as f64).min(1.0) as f32)
}

#[cfg(test)]
mod tests {
    use beamline_term::term;

    use super::*;

    #[test]
    fn measures_only_normal_schedulers() {
        let stats = |active: u64| {
            let list = Term::list([(1, active, 100 * active).into(), (2, 0, 0).into(), (3, 999, 999).into()]);
            Term::tuple([atom("stats").into(), 1.into(), list, Term::nil(), Term::nil()])
        };
        let (before, now) = (scheduler_times(&stats(1), 2).unwrap(), scheduler_times(&stats(3), 2).unwrap());
        assert_eq!(utilisation(before, now), Some(0.01));
        assert_eq!(utilisation(now, before), None);
        assert_eq!(scheduler_times(&term!({:stats, 1, :junk, 0, 0}), 2), None);
    }
}
