//! The pool of worker processes that receive broadcasts from other nodes. It grows to match the largest pool in the
//! cluster, and restarts workers that exit.

use std::collections::HashMap;
use std::sync::{Arc, Once, Weak};
use std::time::Duration;

use beamline_node::{ErrorChain, LocalRegisterError, Pg, Process};
use beamline_term::{Atom, Pid, atom};

use crate::pubsub::handle::PubSubState;
use crate::pubsub::topics::Topics;
use crate::pubsub::{Broadcast, PubSubError};

/// A worker's mailbox limit, big enough for the largest messages. Workers read immediately, so few messages are ever
/// queued.
const MAILBOX_LIMIT: usize = 1 << 30;

/// The delay before restarting a worker, so that a peer cannot keep the node busy by killing it repeatedly.
const RESTART_DELAY: Duration = Duration::from_millis(100);
/// The longest delay between restart attempts. A restart fails if another process has taken the worker's name.
const MAX_RESTART_DELAY: Duration = Duration::from_secs(10);

/// The size at which the pool stops growing, regardless of the groups that peers report.
const MAX_POOL_SIZE: usize = 256;

/// A guard shared by all pool processes. It closes the subscriptions when the last process exits.
pub(crate) struct CloseGuard(pub(crate) Arc<Topics>);

impl Drop for CloseGuard {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Returns the name of a worker and its group. The first worker has no suffix, so it matches a pool of one.
pub(crate) fn group(adapter: &str, number: usize) -> Result<Atom, PubSubError> {
    let name = if number == 1 { adapter.to_owned() } else { format!("{adapter}_{number}") };
    Atom::new(&name).map_err(|_| PubSubError::Name { name })
}

impl PubSubState {
    /// Starts and registers the worker for `group`.
    pub(crate) async fn start_worker(&self, group: &Atom, topics: Arc<CloseGuard>) -> Result<Pid, PubSubError> {
        let worker = self.node.spawn(|me| run_worker(me, topics));
        if let Err(error) = self.node.register(group.as_str(), &worker) {
            self.node.send_exit(&worker, atom("kill"));
            return Err(match error {
                LocalRegisterError::Taken { name, pid } => PubSubError::Taken { name, pid },
                _ => PubSubError::Stopped,
            });
        }
        self.processes().push(worker.clone());
        self.scope.join(group.clone(), std::slice::from_ref(&worker)).await;
        Ok(worker)
    }
}

/// Delivers incoming broadcasts to local subscribers. Like Phoenix, it ignores other messages. It reports the first, because
/// a later phoenix_pubsub could change their form.
async fn run_worker(mut me: Process, topics: Arc<CloseGuard>) {
    me.set_mailbox_limit(MAILBOX_LIMIT);
    let warning = Once::new();
    while let Some(message) = me.receive().await {
        match Broadcast::parse(message.encoded()) {
            Some(broadcast) => topics.0.deliver(&broadcast),
            None => warning.call_once(|| {
                tracing::warn!(
                    "PubSub ignores messages that it cannot read as a broadcast; check that topics are UTF-8, and that \
                     Beamline supports the peers' phoenix_pubsub"
                );
            }),
        }
    }
}

/// Restarts workers that a peer or a mailbox overflow has killed, and adds workers when another node has a larger pool.
/// That node can broadcast to any of its groups, so this node must be in every one of them.
pub(crate) async fn supervise(
    mut me: Process,
    pubsub: Weak<PubSubState>,
    scope: Pg,
    workers: Vec<(Atom, Pid)>,
    topics: Arc<CloseGuard>,
) {
    let watch = |me: &Process, (group, pid): (Atom, Pid)| (me.monitor(&pid), (group, pid));
    let Some((adapter, _)) = workers.first().cloned() else { return };
    let mut size = workers.len();
    let mut watched: HashMap<_, _> = workers.into_iter().map(|worker| watch(&me, worker)).collect();
    loop {
        let next = group(adapter.as_str(), size + 1).ok().filter(|_| size < MAX_POOL_SIZE);
        let message = tokio::select! {
            message = me.receive() => message,
            group = wait_for_remote_member(&scope, next) => {
                size += 1;
                let Some(pubsub) = pubsub.upgrade() else { return };
                match pubsub.start_worker(&group, Arc::clone(&topics)).await {
                    Ok(worker) => watched.extend([watch(&me, (group, worker))]),
                    Err(error) => tracing::warn!(%group, "cannot receive broadcasts for this group: {}", ErrorChain(&error)),
                }
                continue;
            }
        };
        let Some(message) = message else { return };
        let Some(down) = message.as_down() else { continue };
        let Some((group, exited)) = watched.remove(&down.reference) else { continue };
        let mut delay = RESTART_DELAY;
        let worker = loop {
            tokio::time::sleep(delay).await;
            delay = (2 * delay).min(MAX_RESTART_DELAY);
            let Some(pubsub) = pubsub.upgrade() else { return };
            pubsub.processes().retain(|process| *process != exited);
            tracing::error!(%group, "restarting a PubSub worker that exited: {}", down.reason);
            match pubsub.start_worker(&group, Arc::clone(&topics)).await {
                Ok(worker) => break worker,
                Err(error) => tracing::error!(%group, "cannot restart the PubSub worker: {}", ErrorChain(&error)),
            }
        };
        watched.extend([watch(&me, (group, worker))]);
    }
}

/// Waits until another node has a process in this group.
async fn wait_for_remote_member(scope: &Pg, group: Option<Atom>) -> Atom {
    let Some(group) = group else { return std::future::pending().await };
    let (mut members, mut changes) = scope.watch(group.clone());
    while members.remote().is_empty() {
        if changes.next().await.is_none() {
            // The node has stopped, so the calling process is about to exit.
            std::future::pending::<()>().await;
        }
        members = scope.members(&group.clone().into());
    }
    group
}
