//! Children that run on one node of the cluster at a time.
//!
//! The supervisor starts a *manager*, which starts a *candidate*. Once the candidate has registered the global name,
//! the manager starts the child. The two are separate processes because `global` kills the loser of a name conflict.
//! The manager survives that, so it can stop the child cleanly, and the supervisor sees no crash.
//!
//! Visible nodes have their own table of names, and cannot see a rust-only holder. So they take precedence: a rust-only
//! candidate that has won its name stands by while one of them has it too, and exits if one of them takes it.

use std::future::{Future, pending, ready};
use std::sync::Arc;
use std::time::Duration;

use beamline_term::{Pid, Term, escape_controls};
use tokio::sync::{oneshot, watch};
use tokio::time::sleep;
use tracing::info;

use super::{ChildSpec, Shutdown, children};
use crate::actor::{Process, spawn_process};
use crate::node::Node;
use crate::process::{EntryPoint, Exit, StartMode, encoded};
use crate::service::global::{Global, name_to_register};

/// The time that the manager gets to stop, in addition to the child's own.
const SHUTDOWN_MARGIN: Duration = Duration::from_secs(1);

/// How long the visible candidates get to replace a visible holder, before a rust-only node starts the child.
const HEAD_START: Duration = Duration::from_millis(250);

impl ChildSpec {
    /// Makes this child run on one node of the cluster at a time: the node that holds the [global](Global) `name`. The
    /// other nodes stand by, and one of them takes over when the child exits or its node goes down.
    ///
    /// This node competes for the name once `joined` has completed. Pass `cluster.joined(limit)`, so that a starting
    /// node finds the running child instead of starting a second one. The supervisor does not wait for this. Set the
    /// [`shutdown`](ChildSpec::shutdown) policy before you call this method.
    ///
    /// ```no_run
    /// # use beamline::prelude::*;
    /// # async fn example(node: Node, cluster: Cluster, poller: ChildSpec) -> beamline::Result<()> {
    /// let poller = poller.singleton(&node, beamline::names::GlobalName::atom("poller"), cluster.joined(Duration::from_secs(5)));
    /// Supervisor::new(Strategy::OneForOne).child(poller).start(&node).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Messages and calls to the name are forwarded to the child. To share the job with Elixir's Highlander, use the
    /// name `(atom("Elixir.Highlander"), child_id)`.
    ///
    /// During a network partition, each side runs the child. When the sides reconnect, the newer child is shut down,
    /// which does not count as a restart.
    ///
    /// [Visible](crate::Visibility) nodes take precedence over rust-only ones, which stand by while a visible member has
    /// the name, and stop their child within about a second if one takes it. Every hidden node runs its own.
    pub fn singleton(self, node: &Node, name: impl Into<Term>, joined: impl Future + Send + 'static) -> ChildSpec {
        let global = node.global();
        for module in global.election_modules() {
            node.export(module);
        }
        let (joined_tx, has_joined) = watch::channel(false);
        node.context().spawn(async move {
            joined.await;
            joined_tx.send_replace(true);
        });
        let id = self.id.clone();
        let restart = self.restart;
        let shutdown = match self.shutdown {
            Shutdown::BrutalKill => Shutdown::Timeout(SHUTDOWN_MARGIN),
            Shutdown::Timeout(time) => Shutdown::Timeout(time.saturating_add(SHUTDOWN_MARGIN)),
            Shutdown::Infinity => Shutdown::Infinity,
        };
        let singleton = Arc::new(Singleton { child: self, name: name_to_register(name), global, has_joined });
        manager(id, move |me| Arc::clone(&singleton).manage(me)).restart(restart).shutdown(shutdown)
    }
}

/// Returns the child that runs a manager. A drain leaves the manager's own children to it.
pub(crate) fn manager<Fut>(id: String, manage: impl Fn(Process) -> Fut + Send + Sync + 'static) -> ChildSpec
where
    Fut: Future<Output = ()> + Send + 'static,
{
    ChildSpec::new(id, move |parent| {
        let (pid, _) = spawn_process(parent.calls(), parent.state(), StartMode::Link, EntryPoint::SINGLETON, &manage);
        Box::pin(ready(Ok(pid)))
    })
}

struct Singleton {
    child: ChildSpec,
    name: Term,
    global: Global,
    has_joined: watch::Receiver<bool>,
}

/// A candidate's report that it has the name. The manager replies with the child's pid.
type Elected = oneshot::Sender<Pid>;

impl Singleton {
    /// Runs the manager, which exits when the child does or the supervisor stops it.
    async fn manage(self: Arc<Self>, mut me: Process) {
        me.trap_exit(true);
        let (candidate, reason) = loop {
            let (elected_tx, elected_rx) = oneshot::channel();
            let candidate = me.spawn_link(|candidate| Arc::clone(&self).compete(candidate, elected_tx));
            let exit = tokio::select! {
                biased;
                exit = next_exit(&mut me, &candidate, None) => exit,
                Ok(elected) = elected_rx => match self.run_child(&mut me, &candidate, elected).await {
                    Ok(exit) => exit,
                    Err(reason) => break (candidate, reason),
                },
            };
            if exit.from != candidate {
                break (candidate, exit.reason);
            }
        };
        // Release the name. The link is not enough, because it ignores the reason `normal`.
        if let Some(candidate) = me.processes().get(&candidate) {
            candidate.terminate(encoded(&reason));
        }
        me.exit(reason).await;
    }

    /// Runs the child until it, the candidate or the supervisor exits. Fails if the child cannot start.
    async fn run_child(&self, me: &mut Process, candidate: &Pid, elected: Elected) -> Result<Exit, Term> {
        info!("singleton {} is starting on this node", self.name);
        let child = self.child.start(me).await?;
        // If the candidate is gone, its exit signal is already on the way.
        let _ = elected.send(child.clone());
        let exit = next_exit(me, candidate, Some(&child)).await;
        if exit.from == *candidate {
            info!("singleton {} lost its name, stopping it on this node", self.name);
        }
        if exit.from != child {
            children::stop(me, &child, &self.child).await;
        }
        Ok(exit)
    }

    /// Runs a candidate, which wins the name and then forwards messages to the child until it loses the name.
    async fn compete(self: Arc<Self>, mut me: Process, elected: oneshot::Sender<Elected>) {
        // If the `joined` future panicked, there is nothing left to wait for.
        let _ = self.has_joined.clone().wait_for(|has_joined| *has_joined).await;
        let pid = me.pid().clone();
        let Some(tenure) = self.global.win(&self.name, &pid).await else {
            // The node is shutting down. Exiting would only start another election.
            return pending().await;
        };
        tokio::select! {
            biased;
            () = self.stand_by_for_visible_holder(&mut me) => tenure.restart(),
            () = self.global.wait_for_release(&self.name, &pid) => return,
        }
        // The next candidate cannot win, so this frees the name for another node.
        if me.processes().context().is_draining() {
            return;
        }
        let (child_tx, child_rx) = oneshot::channel();
        let _ = elected.send(child_tx);
        let Ok(child) = child_rx.await else { return };
        let forward = async {
            while let Some(message) = me.receive().await {
                if let Some(child) = me.processes().get(&child) {
                    child.deliver(message);
                }
            }
        };
        tokio::select! {
            () = forward => {}
            () = self.global.wait_for_release(&self.name, &pid) => {}
            () = self.global.wait_for_visible_holder(&self.name) => {}
        }
    }

    /// Forwards the name's messages to its holder among the visible members, until they have none.
    async fn stand_by_for_visible_holder(&self, me: &mut Process) {
        while let Some(holder) = self.global.find_visible_holder(&self.name).await {
            info!("singleton {} runs on {}, standing by", self.name, escape_controls(holder.pid.node().as_str()));
            let forward = async {
                while let Some(message) = me.receive().await {
                    // As with any process that has just exited, the message is lost.
                    let _ = me.processes().send((&holder.pid).into(), message).await;
                }
            };
            tokio::select! {
                () = forward => {}
                () = self.global.wait_for_visible_release(&self.name, &holder) => {}
            }
            sleep(HEAD_START).await;
        }
    }
}

/// Waits for an exit signal from the supervisor, the candidate or the child, and drops all other messages.
async fn next_exit(me: &mut Process, candidate: &Pid, child: Option<&Pid>) -> Exit {
    while let Some(message) = me.receive().await {
        if let Some(exit) = message.as_exit()
            && [me.parent(), Some(candidate), child].contains(&Some(&exit.from))
        {
            return exit;
        }
    }
    // The manager was killed, and its task is being cancelled.
    pending().await
}
