//! Hides an entity's type from the server, so that the server is compiled once and not in each user's crate.
//!
//! The implementations here are compiled for each type. They must only call its methods and its serde code, and decide nothing.

use std::any::Any;
use std::sync::Arc;

use beamline_macro_runtime::internal::{
    Environment, Handled, Incoming, StateType, must_stop, new_context, storage_mut,
};
use beamline_macro_runtime::{Context, Outcome};
use beamline_term::Term;
use beamline_term::serde::{Error, from_term};
use futures_util::future::BoxFuture;

use crate::context::Effects;
use crate::entity::StoredEntity;
use crate::protocol::ValueError;
use crate::protocol::absence::constant_default;
use crate::protocol::repeats::is_repeat;
use crate::protocol::rows::Time;
use crate::protocol::snapshot::{Reading, Snapshot};

pub(crate) const INVALID_ID: &str = "the id is invalid, or not in its usual form";

/// A type of stored entity, with the value that its entities share on this node.
pub(crate) trait AnyKind: Send + Sync {
    /// Checks that the type's default can be stored. Returns its fingerprint, unless it can change.
    fn check_default(&self, now: Time) -> Result<Option<u64>, ValueError>;

    fn state_type(&self) -> StateType;

    /// Returns whether this is an id in its usual form. Otherwise "7" and "007" would be two entities with one id.
    fn is_id(&self, text: &str) -> bool;

    /// Creates an entity from its stored JSON and the version of that, or else from the type's default.
    fn load(self: Arc<Self>, id: &str, token: u64, stored: Option<(&str, u16)>) -> Result<AnyReading, ValueError>;

    /// Reads a request for an exported method.
    fn decode(&self, request: &Term) -> Result<AnyRequest, Error>;

    /// Reads a request for one of the [callbacks](crate::entity::Definition::callbacks).
    fn decode_callback(&self, request: &Term) -> Result<AnyRequest, Error>;

    /// Returns whether two requests for exported methods are equal as Rust values.
    fn is_repeat(&self, first: &Term, second: &Term) -> bool;
}

pub(crate) type AnyReading = Reading<Box<dyn AnyEntity>>;

/// An entity's state and its context. It only takes requests that its own kind has decoded.
pub(crate) trait AnyEntity: Send {
    fn effects(&mut self) -> &mut Effects;

    /// Returns whether a method has called [`Context::stop`].
    fn must_stop(&self) -> bool;

    fn import(&mut self) -> BoxFuture<'_, Outcome>;

    fn handle(&mut self, request: AnyRequest) -> BoxFuture<'_, Handled>;

    /// Runs the `on_give_up` method of an alarm.
    fn give_up(&mut self, alarm: AnyRequest, error: String) -> BoxFuture<'_, Outcome>;

    /// Calls [`Snapshot::update`] with the state.
    fn next_snapshot(&self, last: &Snapshot, is_needed: bool) -> Result<Option<(Snapshot, Arc<str>)>, ValueError>;

    fn roll_back(&mut self, snapshot: &mut Snapshot) -> Result<(), ValueError>;

    /// Replaces the state with the type's default, and returns the snapshot of that.
    fn reset(&mut self) -> Result<Snapshot, ValueError>;
}

/// A decoded request.
pub(crate) struct AnyRequest {
    pub(crate) method: &'static str,
    /// The name or the alias that it was sent under.
    pub(crate) sent_as: &'static str,
    value: Box<dyn Any + Send>,
}

impl AnyRequest {
    fn decode<E: StoredEntity, const IS_CALLBACK: bool>(term: &Term) -> Result<AnyRequest, Error> {
        let Incoming::<E, IS_CALLBACK> { method, request } = from_term(term)?;
        Ok(AnyRequest { method: E::beamline_method(&request), sent_as: method, value: Box::new(request) })
    }

    fn downcast<E: StoredEntity>(self) -> E::Request {
        *self.value.downcast().expect("the entity's own kind has decoded the request")
    }
}

impl<E: StoredEntity> AnyKind for Environment<E> {
    fn check_default(&self, now: Time) -> Result<Option<u64>, ValueError> {
        let default = E::beamline_new();
        Snapshot::of(&default)?.update(&default, true)?;
        constant_default(E::beamline_new, now)
    }

    fn state_type(&self) -> StateType {
        StateType::of(&E::beamline_new())
    }

    fn is_id(&self, text: &str) -> bool {
        text.parse().is_ok_and(|id: E::Id| id.to_string() == text)
    }

    fn load(self: Arc<Self>, id: &str, token: u64, stored: Option<(&str, u16)>) -> Result<AnyReading, ValueError> {
        let Ok(id) = id.parse() else { return Err(ValueError::Unreadable(INVALID_ID.to_owned())) };
        let Reading { state, snapshot, must_store, leftover } = match stored {
            Some((text, version)) => Snapshot::load(text, version, E::VERSION, E::MIGRATE)?,
            None => {
                let state = E::beamline_new();
                Reading { snapshot: Snapshot::of(&state)?, state, must_store: false, leftover: None }
            }
        };
        let entity = Instance { state, cx: new_context(self, id, token) };
        Ok(Reading { state: Box::new(entity), snapshot, must_store, leftover })
    }

    fn decode(&self, request: &Term) -> Result<AnyRequest, Error> {
        AnyRequest::decode::<E, false>(request)
    }

    fn decode_callback(&self, request: &Term) -> Result<AnyRequest, Error> {
        AnyRequest::decode::<E, true>(request)
    }

    fn is_repeat(&self, first: &Term, second: &Term) -> bool {
        is_repeat(first, second, |term| Some(from_term::<Incoming<E, false>>(term).ok()?.request))
    }
}

struct Instance<E: StoredEntity> {
    state: E,
    cx: Context<E>,
}

impl<E: StoredEntity> AnyEntity for Instance<E> {
    fn effects(&mut self) -> &mut Effects {
        storage_mut(&mut self.cx)
    }

    fn must_stop(&self) -> bool {
        must_stop(&self.cx)
    }

    fn import(&mut self) -> BoxFuture<'_, Outcome> {
        Box::pin(self.state.beamline_start(&mut self.cx))
    }

    fn handle(&mut self, request: AnyRequest) -> BoxFuture<'_, Handled> {
        Box::pin(self.state.beamline_handle(request.downcast::<E>(), &mut self.cx))
    }

    fn give_up(&mut self, alarm: AnyRequest, error: String) -> BoxFuture<'_, Outcome> {
        Box::pin(self.state.beamline_give_up(alarm.downcast::<E>(), error, &mut self.cx))
    }

    fn next_snapshot(&self, last: &Snapshot, is_needed: bool) -> Result<Option<(Snapshot, Arc<str>)>, ValueError> {
        last.update(&self.state, is_needed)
    }

    fn roll_back(&mut self, snapshot: &mut Snapshot) -> Result<(), ValueError> {
        self.state = snapshot.roll_back()?;
        Ok(())
    }

    fn reset(&mut self) -> Result<Snapshot, ValueError> {
        let state = E::beamline_new();
        let snapshot = Snapshot::of(&state)?;
        self.state = state;
        Ok(snapshot)
    }
}
