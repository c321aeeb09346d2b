//! Starts an agent on a node and receives its events.
//!
//! On a BEAM node, the node's `erl_eval` interprets `agent.erl` and a job's script, so no module is loaded and no
//! compiler is needed. On a Rust node, the agent is `beamline::logs`. Both follow this protocol:
//!
//! - The agent sends `{events, []}` when it is ready, and answers each `next` with `{events, List}` within a second.
//!   It sends no other batch, so a stalled tool cannot fill the node's buffers.
//! - After `stop`, or when its job ends, it cleans up and sends `{done, Outcome, List}`.
//! - It also cleans up if its owner exits, disconnects, or sends no `next` during the lease.

use std::time::Duration;

use beamline::node::{CallError, Node, NodeName, Process};
use beamline::term::{Atom, Pid, Term, atom};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};

use super::super::exit::Exit;
use super::super::remote::{call_exit_code, format_call_error};

const LEASE: Duration = Duration::from_secs(30);

/// The work that an agent does on each node. Its serialized form is the argument of the script.
pub(super) trait Job: Serialize + Clone + Send + Sync + 'static {
    type Event: DeserializeOwned + Clone + Send;
    /// The function that starts the agent on Rust nodes.
    const RUST_AGENT: Option<(&str, &str)>;

    /// Returns the Erlang expression for BEAM nodes. The variable `Job` holds the serialized job.
    fn script(&self) -> String;
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Reply<E> {
    Events(Vec<E>),
    Done(Term, Vec<E>),
}

/// The progress of one agent. `Ended` is always the last update.
pub(super) enum Update<E> {
    Ready,
    Events(Vec<E>),
    /// The agent's outcome, which is `undef` if the node cannot run the job.
    Ended(Result<Term, Failure>),
}

/// The reason why a job failed on one node.
pub(super) struct Failure {
    pub(super) message: String,
    pub(super) exit: Exit,
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Failure {
        Failure { message: format_call_error(&error), exit: call_exit_code(&error) }
    }
}

/// The tool's side of the protocol.
#[derive(Clone)]
pub(super) struct AgentClient<J: Job> {
    pub(super) node: Node,
    pub(super) job: J,
    /// The time limit for each step of starting and stopping.
    pub(super) timeout: Duration,
    /// How long an agent runs once it is ready.
    pub(super) duration: Duration,
    pub(super) stop: watch::Receiver<bool>,
    pub(super) updates: mpsc::Sender<(NodeName, Update<J::Event>)>,
}

impl<J: Job> AgentClient<J> {
    /// Runs the job on `peer` in the background.
    pub(super) fn attach(&self, peer: NodeName) {
        let client = self.clone();
        let (sender, outcome) = tokio::sync::oneshot::channel();
        let (updates, target) = (self.updates.clone(), peer.clone());
        self.node.spawn(|me| async move { drop(sender.send(client.run(me, &target).await)) });
        // A peer can kill the process, so a plain task reports the end.
        tokio::spawn(async move {
            let outcome = outcome.await.unwrap_or_else(|_| Ok(Term::atom("killed")));
            let _ = updates.send((peer, Update::Ended(outcome))).await;
        });
    }

    async fn run(&self, mut me: Process, peer: &NodeName) -> Result<Term, Failure> {
        let agent = match self.start(&me, peer).await {
            Ok(agent) => agent,
            Err(CallError::Raised { reason, .. }) => return Ok(reason),
            Err(CallError::Refused { reason, .. }) if reason == "notsup" => return Ok(reason.into()),
            Err(error) => return Err(error.into()),
        };
        me.monitor(&agent);
        let mut stop = self.stop.clone();
        let (mut ready_at, mut is_stopping) = (None::<Instant>, false);
        loop {
            let limit = if is_stopping { self.timeout } else { LEASE };
            let time_left = ready_at.map_or(Duration::MAX, |at| self.duration.saturating_sub(at.elapsed()));
            if !is_stopping && (time_left.is_zero() || *stop.borrow()) {
                is_stopping = true;
                // The monitor reports a lost connection.
                let _ = me.send(&agent, &atom("stop")).await;
                continue;
            }
            let message = tokio::select! {
                message = me.receive_within(limit) => message,
                () = sleep(time_left), if !is_stopping => continue,
                Ok(()) = stop.changed() => continue,
            };
            let message = message.ok_or_else(|| CallError::Timeout { node: peer.clone(), after: limit })?;
            match message.as_down() {
                Some(down) if down.reason.is_atom("noconnection") => {
                    return Err(Failure { message: format!("lost the connection to {peer}"), exit: Exit::Unreachable });
                }
                Some(down) => return Ok(down.reason),
                None => {}
            }
            match message.decode().map_err(|source| CallError::Answer { node: peer.clone(), source })? {
                Reply::Events(_) if ready_at.is_none() => {
                    ready_at = Some(Instant::now());
                    self.report(peer, Update::Ready).await;
                }
                Reply::Events(events) => self.report(peer, Update::Events(events)).await,
                Reply::Done(outcome, events) => {
                    self.report(peer, Update::Events(events)).await;
                    return Ok(outcome);
                }
            }
            if !is_stopping {
                let _ = me.send(&agent, &atom("next")).await;
            }
        }
    }

    async fn report(&self, peer: &NodeName, update: Update<J::Event>) {
        // The receiver only closes when the command exits.
        let _ = self.updates.send((peer.clone(), update)).await;
    }

    async fn start(&self, me: &Process, peer: &NodeName) -> Result<Pid, CallError> {
        let AgentClient { node, job, timeout, .. } = self;
        let source = format!("({})(Tool, {}, {}).", include_str!("agent.erl"), LEASE.as_millis(), job.script());
        let scanned = node.call(peer, ("erl_scan", "string"), (Term::charlist(&source),)).timeout(*timeout).await;
        let (_, tokens, _): (Atom, Term, Term) = match (scanned, J::RUST_AGENT) {
            (Err(CallError::Raised { reason, .. }), Some(function)) if reason.is_atom("undef") => {
                return node.call(peer, function, (me.pid(), job)).timeout(*timeout).await;
            }
            (scanned, _) => scanned?,
        };
        let (_, [form]): (Atom, [Term; 1]) =
            node.call(peer, ("erl_parse", "parse_exprs"), (tokens,)).timeout(*timeout).await?;
        let job = beamline::term::serde::to_term(job).map_err(CallError::Arguments)?;
        let bindings = vec![(atom("Job"), job), (atom("Tool"), me.pid().clone().into())];
        // Unlike `expr/2`, `expr/3` does not spend the node's time on linting.
        Ok(node.spawn_on(peer, ("erl_eval", "expr"), (form, bindings, atom("none"))).timeout(*timeout).await?.pid)
    }
}
