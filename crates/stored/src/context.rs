//! What a stored entity's method can do besides changing its state. It only records that, and the server commits it.

use std::any::type_name;
use std::fmt::Display;
use std::marker::PhantomData;
use std::time::{Duration, SystemTime};

use beamline_methods::internal::{Reply, storage, storage_mut};
use beamline_methods::{Context, EntityClient, HasId, Refusal};
use beamline_node::ErrorChain;
use beamline_node::internal::{gate, hosting};
use beamline_term::serde::{from_term, to_term, write};
use serde::de::{self, DeserializeOwned};
use serde::{Deserialize, Deserializer, Serialize};

use crate::entity::{Receiver, StoredEntity};
use crate::protocol::fingerprint::Lists;
use crate::protocol::rows::{Encoded, Id, Time};
use crate::protocol::{MAX_ID_SIZE, MAX_ITEM_SIZE, MAX_NAME_SIZE, ValueError, check_name, check_size, json};

/// The methods that [`Context`] has in a stored entity. It is part of the prelude.
///
/// Alarms, messages, events and a deletion take effect together with the state, if the method returns without an error. One that
/// cannot be stored makes the whole request a fault.
pub trait StoredContext<E: StoredEntity>: sealed::Sealed<E> {
    /// Sets or replaces the alarm with this name, as in `cx.alarm("close", delay).close(arguments)`.
    #[must_use = "call an `#[alarm]` method on this"]
    fn alarm(&mut self, name: impl Display, time: impl Into<AlarmTime>) -> E::Alarms<'_> {
        AlarmSetter { effects: self.effects_mut(), name: name.to_string(), time: time.into() }.into()
    }

    /// Removes the alarm with this name, if there is one.
    fn cancel_alarm(&mut self, name: impl Display) {
        let name = name.to_string();
        self.effects_mut()
            .list
            .push(check_name("an alarm's name", &name, MAX_NAME_SIZE).map(|()| Effect::Cancel(name)));
    }

    /// Sends a message that takes effect once, as in `cx.send::<Account>(id).deposit(cents)`.
    ///
    /// If the receiver's method can refuse, a last argument names the `#[on_refusal]` method that then runs in this entity:
    /// `.deposit(cents, |sender| sender.refund(cents))`.
    #[must_use = "call a method of the receiver on this"]
    fn send<R: Receiver>(&mut self, id: impl sealed::IdOf<R::Target>) -> R::Messages<'_, E> {
        MessageSender { effects: self.effects_mut(), kind: R::Target::KIND, id: id.to_string().into() }.into()
    }

    /// Adds an event to this entity's history. Its name is that of its type.
    fn emit<T: Serialize + DeserializeOwned>(&mut self, event: T) {
        let path = type_name::<T>().split('<').next().unwrap_or_default();
        let name = path.rsplit("::").next().unwrap_or_default();
        let encoded = json::encode("an event", &event)
            .and_then(|text| json::check("an event", &event, &text, MAX_ITEM_SIZE).map(|()| text));
        self.effects_mut().list.push(encoded.map(|text| Effect::Emit { name, text }));
    }

    /// Deletes the entity's state and its alarms when the method returns. Its events and keys stay until they expire.
    fn delete(&mut self) {
        self.effects_mut().list.push(Ok(Effect::Delete));
    }

    /// Returns whether an earlier request has stored this entity, by changing its state or with an alarm, a message or an
    /// event, and none has deleted it since.
    fn exists(&self) -> bool {
        self.effects().exists
    }

    /// Returns the number of the last event that an earlier request has emitted, or 0. Reply with it and the state, so that a
    /// reader can follow the events from there.
    fn last_event(&self) -> u64 {
        self.effects().last_event
    }

    /// Returns the unique id of the running alarm or message, which stays the same when that is retried. It is `None` in a call.
    fn delivery_id(&self) -> Option<&str> {
        self.effects().delivery_id.as_deref()
    }

    /// Waits until the entity's earlier requests are committed. Use it before any I/O that reveals the state or acts on it.
    ///
    /// Beamline's own calls and broadcasts do this by themselves. If the commit fails, the method is cancelled.
    fn committed(&self) -> impl Future<Output = ()> + Send {
        gate::opened()
    }
}

impl<E: StoredEntity> StoredContext<E> for Context<E> {}

mod sealed {
    use super::*;

    pub trait Sealed<E> {
        fn effects(&self) -> &Effects;
        fn effects_mut(&mut self) -> &mut Effects;
    }

    impl<E: StoredEntity> Sealed<E> for Context<E> {
        fn effects(&self) -> &Effects {
            storage(self)
        }

        fn effects_mut(&mut self) -> &mut Effects {
            storage_mut(self)
        }
    }

    pub trait IdOf<Client>: Display {}

    impl<I: Display, Client: HasId<I>> IdOf<Client> for I {}
}

/// When an alarm is due: after a `Duration`, or at a `SystemTime`.
#[derive(Clone, Copy, Debug)]
pub struct AlarmTime {
    /// `None` stands for the end of the method.
    origin: Option<Time>,
    delay: Duration,
}

impl AlarmTime {
    pub(crate) fn resolve(self, now: Time) -> Time {
        self.origin.unwrap_or(now).after(self.delay)
    }
}

impl From<Duration> for AlarmTime {
    fn from(delay: Duration) -> AlarmTime {
        AlarmTime { origin: None, delay }
    }
}

impl From<SystemTime> for AlarmTime {
    fn from(time: SystemTime) -> AlarmTime {
        AlarmTime { origin: Some(Time(0)), delay: time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default() }
    }
}

/// What the running method knows about the stored entity, and what it has asked for.
#[derive(Default)]
pub struct Effects {
    pub(crate) exists: bool,
    pub(crate) last_event: u64,
    pub(crate) delivery_id: Option<String>,
    pub(crate) list: Vec<Result<Effect, ValueError>>,
}

pub(crate) enum Effect {
    Alarm { name: String, time: AlarmTime, call: StoredCall },
    Cancel(String),
    Send { kind: &'static str, id: Id, call: StoredCall, on_refusal: Option<Encoded> },
    Emit { name: &'static str, text: String },
    Delete,
}

/// A request that runs later, in the current trace.
pub(crate) struct StoredCall {
    pub(crate) method: String,
    pub(crate) request: Encoded,
    pub(crate) trace: Option<Encoded>,
}

impl StoredCall {
    pub(crate) fn new(method: &str, request: Encoded) -> StoredCall {
        StoredCall {
            method: method.to_owned(),
            request,
            trace: hosting::current_trace().map(|carrier| Encoded::new(&carrier)),
        }
    }
}

pub(crate) fn encode(what: &'static str, value: &impl Serialize, limit: usize) -> Result<Encoded, ValueError> {
    let mut term = Vec::new();
    write(value, &mut term).map_err(|error| ValueError::Encode(what, ErrorChain(&error).to_string()))?;
    check_size(what, term.len(), limit)?;
    Ok(Encoded::new(&term))
}

/// The arguments of an alarm or a message.
pub struct Arguments<Request> {
    /// Whether each [reads back](reads_back).
    pub are_intact: bool,
    /// The method's name, with the arguments.
    pub request: Request,
}

impl<Request: Serialize> Arguments<Request> {
    fn encode(&self, what: &'static str) -> Result<Encoded, ValueError> {
        let encoded = encode(what, &self.request, MAX_ITEM_SIZE)?;
        if self.are_intact { Ok(encoded) } else { Err(ValueError::Lossy(what)) }
    }
}

/// Returns whether an argument would arrive as it is. Otherwise its message would be changed, or never be understood.
pub fn reads_back<T: Serialize + DeserializeOwned>(argument: &T) -> bool {
    let copy = to_term(argument).and_then(|term| from_term::<T>(&term));
    copy.is_ok_and(|copy| argument.serialize(Lists::Unordered) == copy.serialize(Lists::Unordered))
}

/// An alarm that still needs its method.
pub struct AlarmSetter<'a> {
    effects: &'a mut Effects,
    name: String,
    time: AlarmTime,
}

impl AlarmSetter<'_> {
    /// Records the alarm.
    pub fn set(self, method: &str, arguments: Arguments<impl Serialize>) {
        let AlarmSetter { effects, name, time } = self;
        let request = check_name("an alarm's name", &name, MAX_NAME_SIZE).and_then(|()| arguments.encode("an alarm"));
        effects.list.push(request.map(|request| Effect::Alarm { name, time, call: StoredCall::new(method, request) }));
    }
}

/// A message that still needs its method.
pub struct MessageSender<'a> {
    effects: &'a mut Effects,
    kind: &'static str,
    id: Id,
}

impl MessageSender<'_> {
    /// Records the message.
    pub fn send<R>(self, method: &str, arguments: Arguments<impl Serialize>, on_refusal: Option<RefusalHandler<R>>) {
        let MessageSender { effects, kind, id } = self;
        effects.list.push(check_name("a receiver's id", &id, MAX_ID_SIZE).and_then(|()| {
            let call = StoredCall::new(method, arguments.encode("a message")?);
            Ok(Effect::Send { kind, id, call, on_refusal: on_refusal.map(|handler| handler.0).transpose()? })
        }));
    }
}

/// A call to an `#[on_refusal]` method, which still needs its last argument: the refusal `R`.
#[derive(Debug)]
#[must_use = "return this from the closure"]
pub struct RefusalHandler<R>(Result<Encoded, ValueError>, PhantomData<fn(R)>);

/// Encodes the request to an `#[on_refusal]` method.
pub fn refusal_handler<R>(arguments: Arguments<impl Serialize>) -> RefusalHandler<R> {
    RefusalHandler(arguments.encode("a message"), PhantomData)
}

/// The last argument of an `#[on_refusal]` method. It travels as the receiver's reply, and the sender leaves it out.
pub struct Refused<R>(pub Option<R>);

impl<R> Refused<R> {
    /// Returns the refusal of a decoded request.
    pub fn into_inner(self) -> R {
        self.0.expect("a decoded request has its refusal")
    }
}

impl<'de, R: Refusal> Deserialize<'de> for Refused<R> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Refused<R>, D::Error> {
        match Reply::<(), R>::deserialize(input)? {
            Reply(Err(refusal)) => Ok(Refused(Some(refusal))),
            Reply(Ok(())) => Err(de::Error::custom("expected a refusal")),
        }
    }
}
