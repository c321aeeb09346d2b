//! Evaluates code on an Elixir node. This is the client for `session.exs`, which runs on that node.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_elixir::complete::cursor;
use beamline_node::{CallError, Node, Process};
use beamline_proto::NodeName;
use beamline_term::{Pid, Term};
use beamline_util::lock;
use tokio::sync::{mpsc, oneshot};

use super::{Completion, Context, EvalOptions, EvalRequest, Evaluated, Lane, Language, Table};

/// How long the node has to confirm an interruption.
const INTERRUPT_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the arguments for `Code.eval_string/2` that run a session for `owner`.
fn session_arguments(owner: &Pid, options: &EvalOptions) -> (&'static str, Term) {
    let settings =
        vec![("owner", owner.clone().into()), ("colours", options.colours.into()), ("recalls", options.recalls.into())];
    beamline_scripts::elixir::session(options.notebook_scripts, settings)
}

/// A client for a remote session.
pub(super) struct RemoteEvaluator {
    commands: mpsc::Sender<Command>,
    number: AtomicU64,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    /// The running evaluations, by request number.
    pending: Mutex<HashMap<u64, PendingEvaluation>>,
    /// The pending completion requests, by request number.
    completions: Mutex<HashMap<u64, oneshot::Sender<Term>>>,
}

struct PendingEvaluation {
    lane: Lane,
    sender: oneshot::Sender<Evaluated>,
}

/// Short, because the user is waiting at the keyboard. `completion.exs` has the same limit.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(2);

/// The elements of a message to the session, without the leading owner pid.
type Command = Vec<Term>;

impl RemoteEvaluator {
    /// Starts a session. Output produced outside evaluations goes to `leader`.
    pub(super) async fn start(
        node: &Node,
        peer: &NodeName,
        options: &EvalOptions,
        leader: &Pid,
        timeout: Duration,
    ) -> Result<RemoteEvaluator, CallError> {
        let (send, commands) = mpsc::channel(64);
        let (ready, started) = oneshot::channel();
        let shared = Arc::new(Shared::default());
        let owner = Owner { shared: Arc::clone(&shared) };
        let target = peer.clone();
        let leader = leader.clone();
        let options = options.clone();
        node.spawn(move |mut me| async move {
            me.trap_exit(true);
            me.set_group_leader(&leader, &me.pid().clone());
            let arguments = session_arguments(me.pid(), &options);
            let session = me.spawn_link_on(&target, ("Elixir.Code", "eval_string"), arguments).timeout(timeout).await;
            match session {
                Ok(session) => {
                    if ready.send(Ok(())).is_ok() {
                        owner.run(&mut me, &session.pid, commands).await;
                    }
                }
                // The caller may have cancelled.
                Err(error) => drop(ready.send(Err(error))),
            }
        });
        started.await.map_err(|_| CallError::node_down(peer.clone()))??;
        Ok(RemoteEvaluator { commands: send, number: AtomicU64::new(0), shared })
    }

    /// Evaluates code. Dropping the future leaves the code running.
    pub(super) async fn evaluate(&self, request: &EvalRequest<'_>, leader: &Pid) -> Evaluated {
        let number = self.number.fetch_add(1, Ordering::Relaxed);
        let language = match request.language {
            Language::Elixir => "elixir",
            Language::Erlang => "erlang",
        };
        let job = [
            ("id", number.into()),
            ("lane", request.lane.0.into()),
            ("context", request.context.0.into()),
            ("above", request.above.map_or(Term::atom("nil"), |above| above.0.into())),
            ("leader", leader.clone().into()),
            ("language", Term::atom(language)),
            ("code", request.code.into()),
            ("file", request.file.into()),
            ("line", (request.line as u64).into()),
            ("width", (request.width as u64).into()),
            ("rows", (request.rows as u64).into()),
        ];
        let command = vec![Term::atom("eval"), Term::map(job.map(|(key, value)| (Term::atom(key), value)))];
        let (sender, receiver) = oneshot::channel();
        lock(&self.shared.pending).insert(number, PendingEvaluation { lane: request.lane, sender });
        if self.commands.send(command).await.is_err() {
            lock(&self.shared.pending).remove(&number);
            return Evaluated::Lost;
        }
        receiver.await.unwrap_or(Evaluated::Lost)
    }

    /// Interrupts the evaluation in a lane.
    pub(super) async fn interrupt(&self, lane: Lane) {
        let in_lane = |pending: &HashMap<u64, PendingEvaluation>| -> Vec<u64> {
            pending.iter().filter(|(_, pending)| pending.lane == lane).map(|(number, _)| *number).collect()
        };
        let interrupted = in_lane(&lock(&self.shared.pending));
        if interrupted.is_empty() || self.commands.send(vec![Term::atom("interrupt"), lane.0.into()]).await.is_err() {
            return;
        }
        let shared = Arc::clone(&self.shared);
        // Treat the node as lost if it does not confirm in time.
        tokio::spawn(async move {
            tokio::time::sleep(INTERRUPT_TIMEOUT).await;
            interrupted.iter().for_each(|number| drop(lock(&shared.pending).remove(number)));
        });
    }

    pub(super) async fn forget(&self, contexts: &[Context]) {
        let numbers = Term::list(contexts.iter().map(|context| Term::from(context.0)));
        // If the session has exited, its contexts are already gone.
        let _ = self.commands.send(vec![Term::atom("forget"), numbers]).await;
    }

    pub(super) async fn lost(&self) {
        self.commands.closed().await;
    }

    /// Completes with the node's `IEx.Autocomplete.expand`, which queries the session for variables and imports.
    pub(super) async fn complete(&self, context: Option<Context>, before: &str) -> Completions {
        let start = cursor(before).start;
        let typed = before.get(start..).unwrap_or_default();
        let expansion = self.expand(context, before).await;
        let found = expansion.and_then(|expansion| Completions::read(&expansion, start, typed));
        found.unwrap_or(Completions::Variables(Vec::new()))
    }

    async fn expand(&self, context: Option<Context>, before: &str) -> Option<Term> {
        let line: String = before.chars().rev().collect();
        let number = self.number.fetch_add(1, Ordering::Relaxed);
        let context = context.map_or(Term::atom("nil"), |context| context.0.into());
        let (sender, receiver) = oneshot::channel();
        lock(&self.shared.completions).insert(number, sender);
        let command = vec![Term::atom("expand"), number.into(), context, Term::charlist(&line)];
        let sent = self.commands.send(command).await;
        let expansion = tokio::time::timeout(COMPLETION_TIMEOUT, receiver).await;
        lock(&self.shared.completions).remove(&number);
        sent.ok()?;
        expansion.ok()?.ok()
    }
}

/// The completions that a session found.
pub(super) enum Completions {
    All(Vec<Completion>),
    /// IEx is unavailable, so only variables were searched.
    Variables(Vec<Completion>),
}

impl Completions {
    /// Parses the reply of `completion.exs` for the word `typed`, which begins at the offset `start`.
    fn read(expansion: &Term, start: usize, typed: &str) -> Option<Completions> {
        let text = |term: &Term| term.as_list().and_then(|list| list.to_text());
        let plain = |text: String| Completion { start, shown: text.clone(), text };
        let stem = typed.rfind(['.', ':']).map_or("", |at| &typed[..=at]);
        let hinted = |hint: String| {
            let name = hint.split('/').next().unwrap_or(&hint);
            Completion { start, text: format!("{stem}{name}"), shown: hint }
        };
        match expansion.as_tuple()? {
            [yes, insert, hints] if yes.is_atom("yes") => Some(Completions::All(match text(insert)?.as_str() {
                "" => hints.as_list()?.to_vec().iter().filter_map(text).map(hinted).collect(),
                insert => vec![plain(format!("{typed}{insert}"))],
            })),
            [no, ..] if no.is_atom("no") => Some(Completions::All(Vec::new())),
            [tag, names] if tag.is_atom("variables") && !typed.is_empty() => {
                let names = names.as_list()?.to_vec();
                let matching = names.iter().filter_map(Term::as_str).filter(|name| name.starts_with(typed));
                Some(Completions::Variables(matching.map(str::to_owned).map(plain).collect()))
            }
            _ => None,
        }
    }
}

/// The local process that owns a remote session.
struct Owner {
    shared: Arc<Shared>,
}

impl Owner {
    async fn run(self, me: &mut Process, session: &Pid, mut commands: mpsc::Receiver<Command>) {
        loop {
            let command = tokio::select! {
                message = me.receive() => {
                    let Some(message) = message else { return };
                    if message.as_exit().is_some_and(|exit| exit.from == *session) {
                        return;
                    }
                    if let Ok(term) = message.term() {
                        self.handle_reply(&term);
                    }
                    continue;
                }
                command = commands.recv() => command,
            };
            // The evaluator was dropped. The remote session is linked to this process and exits with it.
            let Some(command) = command else { return };
            let message = Term::tuple(std::iter::once(Term::from(me.pid().clone())).chain(command));
            if me.send(session, &message).await.is_err() {
                return;
            }
        }
    }

    /// Handles `{done, Number, Reply}`, `{ended, Number, Reason}` or `{expanded, Number, Expansion}`.
    /// Returns `None` for other messages.
    fn handle_reply(&self, message: &Term) -> Option<()> {
        let [tag, number, rest @ ..] = message.as_tuple()? else { return None };
        if let [expansion] = rest
            && tag.is_atom("expanded")
        {
            // The caller may have cancelled.
            let _ = lock(&self.shared.completions).remove(&number.as_u64()?)?.send(expansion.clone());
            return Some(());
        }
        let pending = lock(&self.shared.pending).remove(&number.as_u64()?)?;
        let evaluated = match rest {
            [reason] if tag.is_atom("ended") => Evaluated::Ended(reason.as_str().unwrap_or_default().to_owned()),
            [reply] => match reply.as_tuple() {
                Some([tag, text, table]) if tag.is_atom("value") => Evaluated::Value {
                    text: text.as_str().unwrap_or_default().to_owned(),
                    table: Table::from_reply(table),
                },
                Some([_, message, line]) => Evaluated::Failed {
                    told: message.as_str().unwrap_or_default().to_owned(),
                    line: line.as_u64().and_then(|line| usize::try_from(line).ok()),
                },
                _ => Evaluated::Silent,
            },
            _ => Evaluated::Lost,
        };
        // The caller may have cancelled.
        let _ = pending.sender.send(evaluated);
        Some(())
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        // Dropping the senders notifies all callers that the session is lost.
        lock(&self.shared.pending).clear();
        lock(&self.shared.completions).clear();
    }
}
