//! The `GenServer` that runs an entity's methods.

use std::panic::resume_unwind;
use std::pin::pin;

use beamline_entities::internal::{in_method, record_fault};
use beamline_node::internal::activity::MethodName;
use beamline_node::internal::hosting;
use beamline_node::{Answer, Caller, GenServer, Next, Process};
use beamline_term::{Term, escape_controls};
use tracing::{error, warn};

use super::request::{Handled, Incoming};
use super::{Context, EntityClient, EntityType};

pub(super) struct EntityServer<E: EntityType> {
    pub(super) state: E,
    pub(super) cx: Context<E>,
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
            Handled::Fault(fault) => self.log_fault(method, &fault),
        }
        self.next()
    }
}

impl<E: EntityType> GenServer for EntityServer<E> {
    type Call = Incoming<E, false>;
    type Reply = Result<(), &'static str>;
    type Cast = Incoming<E, false>;
    type Info = Incoming<E, true>;

    async fn init(&mut self, me: &mut Process) -> Next {
        self.cx.pid = Some(me.pid().clone());
        match in_method(Self::name("on_start"), self.state.beamline_start(&mut self.cx)).await {
            Ok(()) => self.next(),
            Err(fault) => {
                record_fault(Self::name("on_start"));
                Next::Stop(Term::from(fault.to_string()).into())
            }
        }
    }

    async fn call(&mut self, call: Self::Call, caller: Caller<Self::Reply>, _: &mut Process) -> Answer<Self::Reply> {
        let Some(caller) = hosting::reply_handle(caller) else {
            return Err("call an entity by its id, not by its pid").into();
        };
        if E::IDEMPOTENT.contains(&call.method) {
            caller.mark_as_read();
        }
        let handled = hosting::catch_payload(pin!(self.handle(call.request))).await;
        match handled {
            Ok(Handled::Done(reply) | Handled::Refused(reply)) => caller.reply(&reply),
            Ok(Handled::Fault(fault)) => {
                self.log_fault(call.method, &fault);
                caller.fail(&fault.into());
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

    async fn info(&mut self, timer: Self::Info, _: &mut Process) -> Next {
        self.run_unattended(timer.method, timer.request).await
    }

    async fn terminate(&mut self, _: &Term, _: &mut Process) {
        if let Err(fault) = in_method(Self::name("on_stop"), self.state.beamline_stop(&mut self.cx)).await {
            self.log_fault("on_stop", &fault.to_string());
        }
    }
}
