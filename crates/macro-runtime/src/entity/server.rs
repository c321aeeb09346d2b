//! The `GenServer` that runs an entity's methods.

use std::panic::resume_unwind;
use std::pin::pin;

use beamline_entities::internal::{in_method, record_fault};
use beamline_node::internal::activity::MethodName;
use beamline_node::internal::hosting;
use beamline_node::{Answer, Caller, GenServer, Next, Process};
use beamline_term::internal::spare_buffers::MessageBuffer;
use beamline_term::{Term, escape_controls};
use serde::{Deserialize, Serialize};
use tracing::{error, warn};

use super::keeper::Arrival;
use super::request::{Handled, Incoming};
use super::timers::{self, Callback};
use super::{Context, EntityClient, EntityType};

pub(super) struct EntityServer<E: EntityType> {
    pub(super) state: E,
    pub(super) cx: Context<E>,
    /// What is left to do with the inherited state, once `#[on_start]` has run.
    pub(super) arrival: Option<Box<Arrival>>,
}

/// What an entity's process gets in its mailbox.
#[derive(Deserialize, Serialize)]
pub(super) enum Signal {
    /// The timer with this number is due.
    #[serde(rename = "$beamline_timer")]
    Timer(u64),
    /// The host wants a copy of the state.
    #[serde(rename = "$beamline_copy")]
    Copy,
}

impl<E: EntityType> EntityServer<E> {
    fn next(&self) -> Next {
        if self.cx.must_stop { Next::stop() } else { Next::Wait }
    }

    fn name(method: &'static str) -> MethodName {
        MethodName::new(E::Client::KIND, method)
    }

    fn handle(&mut self, request: E::Request) -> impl Future<Output = Handled> + Send {
        in_method(Self::name(E::beamline_method(&request)), self.state.beamline_handle(request, &mut self.cx))
    }

    fn log_fault(&self, method: &'static str, fault: &str) {
        record_fault(Self::name(method));
        error!(kind = E::Client::KIND, id = ?self.cx.id().to_string(), method, "a method has failed: {}", escape_controls(fault));
    }

    /// Runs a method whose result no caller waits for.
    async fn run_unattended(&mut self, method: &'static str, request: E::Request) -> Next {
        match self.handle(request).await {
            Handled::Done(_) => {}
            Handled::Refused(_) => {
                warn!(kind = E::Client::KIND, id = ?self.cx.id().to_string(), method, "a method has refused a cast")
            }
            Handled::Fault(fault) => self.log_fault(method, &fault.message),
        }
        self.next()
    }

    async fn run_timer(&mut self, number: u64) -> Next {
        let Some(request) = self.cx.timers.fire(number) else { return Next::Wait };
        let (method, request) = match timers::decode::<E>(&request) {
            Ok(timer) => (timer.method, timer.request),
            Err(cause) => {
                error!(kind = E::Client::KIND, id = ?self.cx.id().to_string(), "dropping a timer: {}", escape_controls(&cause));
                return Next::Wait;
            }
        };
        self.cx.callback = Callback::Timer;
        let next = self.run_unattended(method, request).await;
        self.cx.callback = Callback::Request;
        next
    }
}

impl<E: EntityType> GenServer for EntityServer<E> {
    type Call = Incoming<E, false>;
    type Reply = Result<(), &'static str>;
    type Cast = Incoming<E, false>;
    type Info = Signal;

    async fn init(&mut self, me: &mut Process) -> Next {
        self.cx.pid = Some(me.pid().clone());
        self.cx.callback = Callback::Start;
        match in_method(Self::name("on_start"), self.state.beamline_start(&mut self.cx)).await {
            Ok(()) => {
                self.cx.callback = Callback::Request;
                if let Some(arrival) = self.arrival.take().filter(|_| !self.cx.must_stop) {
                    arrival.finish(&self.cx);
                }
                self.next()
            }
            Err(fault) => {
                record_fault(Self::name("on_start"));
                Next::Stop(Term::from(fault.to_string()).into())
            }
        }
    }

    async fn call(&mut self, call: Self::Call, caller: Caller<Self::Reply>, _: &mut Process) -> Answer<Self::Reply> {
        let Some(caller) = caller.into_hosted() else {
            return Err("call an entity by its id, not by its pid").into();
        };
        if E::IDEMPOTENT.contains(&call.method) {
            caller.mark_as_read();
        }
        let handled = hosting::catch_payload(pin!(self.handle(call.request))).await;
        match handled {
            Ok(Handled::Done(reply) | Handled::Refused(reply)) => caller.reply(&MessageBuffer::from(reply)),
            Ok(Handled::Fault(fault)) => {
                self.log_fault(call.method, &fault.message);
                caller.fail(&fault.into_reason());
            }
            // The entity still crashes, but its caller learns why.
            Err(panic) => {
                caller.fail(&hosting::describe_panic(panic.as_ref()).into());
                resume_unwind(panic);
            }
        }
        Answer::later().then(self.next())
    }

    async fn cast(&mut self, cast: Self::Cast, _: &mut Process) -> Next {
        self.run_unattended(cast.method, cast.request).await
    }

    async fn info(&mut self, signal: Signal, me: &mut Process) -> Next {
        match signal {
            Signal::Timer(number) => return self.run_timer(number).await,
            Signal::Copy => {
                if let Some(keeper) = self.cx.environment.keeper.get() {
                    keeper.send_copy(me.pid(), &mut self.state, &self.cx.timers).await;
                }
            }
        }
        Next::Wait
    }

    async fn terminate(&mut self, _: &Term, _: &mut Process) {
        self.cx.callback = Callback::Stop;
        if let Err(fault) = in_method(Self::name("on_stop"), self.state.beamline_stop(&mut self.cx)).await {
            self.log_fault("on_stop", &fault.to_string());
        }
    }
}
