//! The requests that every stored entity takes besides its methods, as `{:beamline_stored_v1, request}`.

use beamline_node::internal::{Fault, FaultCause};
use beamline_term::codec::{Decoder, encode};
use beamline_term::{Atom, Term};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::event_batch::EventBatch;
use super::jobs::{JobKey, Report, Runner};
use super::rows::Time;
use super::work::{Selection, Target};

const TAG: &str = "beamline_stored_v1";

/// The parameter in which an `#[on_refusal]` method gets the receiver's reply, and an `#[on_result]` method the job's result.
const REFUSAL: &str = "beamline_refusal";

#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Builtin {
    /// Runs a request under an idempotency key. The reply is a [`KeyedReply`].
    /// Both forms are public, because `examples/recipes.md` has callers write them by hand.
    Keyed(String, Term),
    /// Asks for the events after a cursor. The reply is a [`Page`], which is empty if none comes for a while.
    Events(String, EventForm),
    /// Like `Events`, for up to this many.
    ManyEvents(String, EventForm, u32),
    /// Asks for the cursor of the last event, as text.
    LastEvent,
    /// Runs due alarms and messages. The reply is whether more may be due.
    RunTasks,
    /// A cast which says that the store has a new message: its sender's kind and id, its number and its time.
    Sent(String, String, u64, i64),
    /// Erases the entity's data, if forced also while messages wait for it. The reply is an [`Erasure`].
    Erase(bool),
    /// Decides about these tasks, unless they have left the selection. The reply has a `Decision` for each.
    Decide(Vec<Target>, Verdict, Option<Selection>),
    /// Marks those of these jobs as running that still wait for these times. The reply has an `Assignment` for each.
    StartJobs(Runner, Vec<(JobKey, Time)>),
    /// Says how the start of a job with this number has ended. A repeat changes nothing.
    EndJob(JobKey, u32, Report),
    /// Asks whether a job still has no result.
    AwaitsJob(JobKey),
}

impl Builtin {
    pub(crate) fn wrap(&self) -> (Atom, &Builtin) {
        (Atom::from_static(TAG), self)
    }

    pub(crate) fn unwrap(request: &Term) -> Option<&Term> {
        match request.as_tuple()? {
            [tag, builtin] if tag.is_atom(TAG) => Some(builtin),
            _ => None,
        }
    }

    /// Returns the idempotency key of an encoded request.
    pub(crate) fn key_of(request: &Bytes) -> Option<String> {
        let request = Decoder::new(request).term().ok()?;
        match Builtin::unwrap(&request)?.as_tuple()? {
            [tag, key, _] if tag.is_atom("keyed") => key.as_str().map(str::to_owned),
            _ => None,
        }
    }
}

/// Returns the part of an encoded request that calls a method, or `None` for the requests that run alarms, messages, jobs and so on.
pub(crate) fn method_request(request: &[u8]) -> Option<&[u8]> {
    let mut decoder = Decoder::from_slice(request);
    if !starts_tuple(&mut decoder, TAG) {
        return Some(request);
    }
    let is_keyed = starts_tuple(&mut decoder, "keyed") && decoder.discard().is_ok();
    is_keyed.then(|| &request[decoder.position()..])
}

fn starts_tuple(decoder: &mut Decoder<'_>, tag: &str) -> bool {
    decoder.tuple_header().is_ok() && decoder.atom().is_ok_and(|first| first.as_str() == tag)
}

/// What an operator does with an alarm, a message or a job.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// Run it now, with a new count of attempts.
    Retry,
    /// Remove it.
    Discard,
}

impl Verdict {
    /// Returns the name of its command.
    pub fn as_str(self) -> &'static str {
        match self {
            Verdict::Retry => "retry",
            Verdict::Discard => "discard",
        }
    }
}

/// How a request to erase an entity has ended.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Erasure {
    /// All of its data is gone.
    Erased,
    /// Nothing was erased.
    MessagesWaiting,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum KeyedReply<T> {
    Reply(T),
    /// The method has failed, and changed nothing. Unlike after a lost host, a retry would not help. See [`write_fault`].
    Fault(String),
    Invalid(String),
}

const CAUSE_PREFIX: &str = "inner call ";

/// Returns the text of [`KeyedReply::Fault`]. Callers match `{:fault, text}` exactly, so a cause goes in front of the message, as in
/// `inner call timeout: `. A message that starts like that by itself gets a space first.
pub(crate) fn write_fault(Fault { message, cause }: Fault) -> String {
    match cause {
        Some(cause) => format!("{CAUSE_PREFIX}{}: {message}", cause.name()),
        None if message.starts_with(CAUSE_PREFIX) => format!(" {message}"),
        None => message,
    }
}

pub(crate) fn read_fault(text: String) -> Fault {
    if let Some((name, message)) = text.strip_prefix(CAUSE_PREFIX).and_then(|rest| rest.split_once(": ")) {
        return Fault { message: message.to_owned(), cause: FaultCause::from_name(name) };
    }
    text.into()
}

/// Encodes [`KeyedReply::Reply`] around an encoded reply.
pub(crate) fn keyed_reply(reply: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(reply.len() + 16);
    encode::tuple_header(&mut out, 2);
    encode::atom_str(&mut out, "reply");
    out.extend_from_slice(reply);
    out
}

/// Rust reads an event's JSON. Elixir gets maps and lists, because it may have no JSON library.
#[derive(Clone, Copy, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum EventForm {
    Json,
    Terms,
    /// The term that the event's declared type has in a reply.
    Typed,
    /// The reply is a [`CompactPage`].
    Compact,
}

pub(crate) type CompactPage = Result<EventBatch, Gap>;

pub(crate) type Page<Data> = Result<Vec<WireEvent<Data>>, Gap>;

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct WireEvent<Data> {
    pub(crate) number: u64,
    pub(crate) cursor: String,
    pub(crate) name: String,
    pub(crate) data: Data,
}

/// Why a reader cannot go on.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Gap {
    Expired,
    Restored,
}

/// Returns the name of the method that a request calls.
pub(crate) fn method_of(request: &Term) -> &str {
    let tag = request.as_tuple().and_then(<[Term]>::first).unwrap_or(request);
    tag.as_atom().map_or("", Atom::as_str)
}

/// Completes the request to an `#[on_refusal]` or `#[on_result]` method with its last argument.
pub(crate) fn with_refusal(handler: &Term, reply: Term) -> Option<Term> {
    let [method, arguments] = handler.as_tuple()? else { return None };
    let others = arguments.as_map()?.iter().map(|(name, value)| (name.clone(), value.clone()));
    Some((method.clone(), Term::map(others.chain([(Term::atom(REFUSAL), reply)]))).into())
}
