//! The errors that a BEAM node logs, by their kind and place, and the number of calls to the functions that fail.
//!
//! An agent on the node does the counting. It never sends the text of a message, or an argument.

use std::collections::BTreeSet;
use std::time::Duration;

use beamline_agents::{AgentClient, AgentError, Job, Update};
use beamline_node::NodeName;
use beamline_scripts::erlang;
use beamline_term::{Atom, Pid, Term, atom};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};

use super::Source;
use super::code::Code;
use super::names::{Frame, Function};
use crate::error::QueryError;
use crate::room::SMALLEST_BUDGET;
use crate::terms::{function, present, text};

const QUESTION: &str = "the counting of errors";
const TIMEOUT: Duration = Duration::from_secs(20);

/// In each second, the agent describes this many errors, and counts up to that many. It then rests until the next second.
const DESCRIBED: u64 = 12;
const COUNTED: u64 = 24;

/// The VM keeps 8 frames, which do not get past a database driver or an HTTP client.
const STACK_DEPTH: u64 = 32;

/// Counting slows a function down, so the agent stops once one has more calls than this in a second.
pub(crate) const MAX_CALLS: u64 = 100_000;

/// What a node has logged in about one second.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ErrorCounts {
    pub(crate) at: Duration,
    /// How long the agent has counted. In a storm, that is a small part of the second.
    pub(crate) open: Duration,
    pub(crate) errors: Vec<LoggedError>,
    /// The calls of the functions that the agent was asked to count. A function can have several readings.
    pub(crate) calls: Vec<Calls>,
    /// Whether the level of the node's logger is above `error`.
    pub(crate) is_muted: bool,
}

impl ErrorCounts {
    /// Returns whether the agent has described only some of the errors.
    pub(crate) fn is_sample(&self) -> bool {
        self.errors.iter().map(|error| error.count).sum::<f64>() > DESCRIBED as f64
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Calls {
    pub(crate) function: Function,
    pub(crate) count: u64,
    pub(crate) time: Duration,
    /// Whether the agent has counted the errors of that time.
    pub(crate) was_open: bool,
}

/// Errors that are alike.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LoggedError {
    /// The form of the report. OTP reports one crash in several forms.
    pub(crate) form: String,
    /// Whether it reports an exception or an exit. Otherwise, code has logged a message of its own.
    pub(crate) has_crashed: bool,
    /// The exception's module or the reason's tag, and then the atoms that say more, such as `econnrefused`.
    pub(crate) kind: Vec<String>,
    /// The name or pid of the server whose call has ended this way.
    pub(crate) target: Option<String>,
    /// The name of the process that has logged it.
    pub(crate) process: Option<String>,
    /// The function of OTP or Elixir that has raised it, and the frames outside those.
    pub(crate) raiser: Option<String>,
    pub(crate) frames: Vec<Frame>,
    /// Their number in `open`. It is an estimate if not all were described.
    pub(crate) count: f64,
}

#[derive(Clone, Serialize)]
struct Counting(u64, u64, u64, u64);

/// An event of `errors/count.erl`.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Event {
    /// This process takes `{count, Functions}`.
    Worker(Pid),
    /// The open milliseconds, the total, the descriptions with their numbers, the calls, and the logger's level.
    Second(u64, u64, Vec<(Term, u64)>, Vec<Reading>, Atom),
}

/// The fields of [`Calls`].
type Reading = ((Term, u64, u64), bool);

/// The result of `errors/describe.erl`: the fields of a [`LoggedError`], without its count.
#[derive(Deserialize)]
struct Description(Term, bool, Vec<Term>, Vec<Term>, Term, Vec<Term>);

impl Job for Counting {
    type Event = Event;
    const RUST_AGENT: Option<(&str, &str)> = None;

    fn script(&self, lease: Duration) -> erlang::Source {
        erlang::errors(lease)
    }
}

/// The agent of one node. It starts with the first reading, and ends when this is dropped.
#[derive(Default)]
pub(crate) struct ErrorCounter(Option<Agent>);

struct Agent {
    stop: watch::Sender<bool>,
    updates: mpsc::Receiver<(NodeName, Update<Event>)>,
    worker: Option<Pid>,
    counted: BTreeSet<Function>,
}

impl Drop for Agent {
    fn drop(&mut self) {
        self.stop.send_replace(true);
    }
}

impl ErrorCounter {
    /// Waits for the agent's next report, and has it count the calls of these functions from now on.
    pub(crate) async fn read(
        &mut self,
        source: &Source,
        functions: BTreeSet<Function>,
    ) -> Result<Vec<ErrorCounts>, QueryError> {
        // After an error, the agent is dropped.
        let running = self.0.take();
        source.resources.room().await.check(SMALLEST_BUDGET, QUESTION)?;
        let code = source.code().await;
        let mut agent = running.unwrap_or_else(|| Agent::start(source));
        agent.count(source, functions).await;
        let events = match agent.updates.recv().await {
            Some((_, Update::Ready)) => Vec::new(),
            Some((_, Update::Events(events))) => events,
            Some((_, Update::Ended(Err(AgentError::Call(error))))) => {
                return Err(QueryError::of(&source.name, QUESTION, error));
            }
            Some((_, Update::Ended(Ok(outcome)))) if outcome.is_atom("busy") => {
                return Err(QueryError::Absent {
                    what: "eight other tools count the node's errors already".to_owned(),
                });
            }
            // It also ends while its node is silent. The next reading starts another.
            Some((_, Update::Ended(_))) if agent.worker.is_some() => return Ok(Vec::new()),
            Some((_, Update::Ended(_))) | None => {
                return Err(QueryError::Absent { what: format!("{QUESTION} did not start") });
            }
        };
        let mut seconds = Vec::new();
        for event in events {
            match event {
                Event::Worker(pid) => agent.worker = Some(pid),
                Event::Second(open, total, errors, calls, level) => seconds.push(ErrorCounts {
                    at: source.now(),
                    open: Duration::from_millis(open.max(1)),
                    errors: convert(&code, total, &errors),
                    calls: calls.into_iter().filter_map(Calls::parse).collect(),
                    is_muted: ["critical", "alert", "emergency", "none"].contains(&level.as_str()),
                }),
            }
        }
        self.0 = Some(agent);
        Ok(seconds)
    }
}

impl Calls {
    fn parse(((function, count, time), was_open): Reading) -> Option<Calls> {
        Some(Calls { function: Function::parse(&function)?, count, time: Duration::from_millis(time), was_open })
    }
}

impl Agent {
    fn start(source: &Source) -> Agent {
        let (stop, stopped) = watch::channel(false);
        let (sender, updates) = mpsc::channel(4);
        let client = AgentClient {
            node: source.client().node().clone(),
            job: Counting(DESCRIBED, COUNTED, STACK_DEPTH, MAX_CALLS),
            timeout: TIMEOUT,
            duration: Duration::MAX,
            stop: stopped,
            updates: sender,
        };
        client.attach(source.name.clone());
        Agent { stop, updates, worker: None, counted: BTreeSet::new() }
    }

    async fn count(&mut self, source: &Source, functions: BTreeSet<Function>) {
        let Some(worker) = self.worker.as_ref().filter(|_| functions != self.counted) else { return };
        let message = (atom("count"), Term::list(functions.iter().filter_map(Function::to_term)));
        // The agent's client reports a lost connection.
        if source.client().node().send(worker, &message).await.is_ok() {
            self.counted = functions;
        }
    }
}

/// The errors that were only counted are taken to be like those that were described.
fn convert(code: &Code, total: u64, descriptions: &[(Term, u64)]) -> Vec<LoggedError> {
    let scale = (total as f64 / DESCRIBED as f64).max(1.0);
    let mut errors = Vec::new();
    for (description, count) in descriptions {
        let count = *count as f64 * scale;
        let Ok(Description(form, has_crashed, kind, target, process, stack)) =
            beamline_term::serde::from_term(description)
        else {
            // A supervisor only repeats what its child has reported.
            if !description.is_atom("supervisor") {
                errors.push(LoggedError { count, ..LoggedError::default() });
            }
            continue;
        };
        errors.push(LoggedError {
            form: text(&form),
            has_crashed,
            kind: kind.iter().filter(|word| !word.is_atom("error")).filter_map(present).map(text).collect(),
            target: target.iter().find(|name| !name.is_atom("global")).map(text),
            process: present(&process).map(text).filter(|name| name != "logger_proxy"),
            raiser: stack
                .first()
                .filter(|top| has_crashed && code.frames(std::slice::from_ref(top)).is_empty())
                .and_then(function),
            frames: code.frames(&stack),
            count,
        });
    }
    errors
}
