//! The calls that a port or a session is running, with their cancellation and the demand of their streams.

use std::future::pending;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use beamline_node::Raise;
use beamline_node::dispatcher::DispatchedCall;
use beamline_node::internal::activity::{MethodId, MethodName, method_of};
use beamline_node::internal::hosting::{CALL_CONTEXT, THREAD_GUARD};
use beamline_term::atom;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::Instant;

use crate::context::{CallContext, CallTime, Caller, Output};
use crate::resource::Holder;
use crate::{HashMap, frame, lock};

/// The calls from one caller that run in tasks. Dropping this cancels them, and closes the caller's resources.
pub struct RunningCalls {
    caller: Arc<Caller>,
    table: Arc<CallTable>,
}

/// The running calls, by their ids.
pub(crate) type CallTable = Mutex<HashMap<u64, RunningCall>>;

/// A call that has not finished.
pub struct Job {
    call: DispatchedCall,
    context: Arc<CallContext>,
}

/// What a job that ran inline leaves for the next one, which saves an allocation.
pub(crate) struct FinishedJob(Arc<CallContext>);

/// A call that runs in a task. Dropping this cancels it.
pub(crate) struct RunningCall {
    context: Arc<CallContext>,
    /// The method and the arrival of a service's call.
    pub(crate) label: Option<(MethodName, Instant)>,
    _cancel: oneshot::Sender<()>,
}

impl Drop for RunningCall {
    fn drop(&mut self) {
        if let Some(demand) = &self.context.demand {
            demand.close();
        }
    }
}

impl Job {
    /// Runs the call on this thread if its function is usually quick. If this returns `None`, spawn the job.
    pub fn try_inline(&mut self) -> Option<Result<Vec<u8>, Raise>> {
        if self.context.demand.is_some() {
            return None;
        }
        CALL_CONTEXT.sync_scope(Some(Arc::clone(&self.context) as _), || self.call.try_inline())
    }

    pub(crate) fn method(&self) -> Option<(MethodName, MethodId)> {
        method_of(&self.call)
    }

    pub(crate) fn finish(self) -> FinishedJob {
        FinishedJob(self.context)
    }
}

impl RunningCalls {
    /// Creates the table. Items and messages go to `output`, and resources to `holder`.
    pub fn new(output: Arc<dyn Output>, holder: Option<Holder>) -> RunningCalls {
        RunningCalls { caller: Arc::new(Caller { output, holder }), table: Arc::default() }
    }

    /// Gives a call its context. A stream starts without demand.
    pub fn prepare(&self, id: u64, call: DispatchedCall, is_stream: bool, time: CallTime) -> Job {
        self.prepare_after(None, id, call, is_stream, time)
    }

    /// Like [`Self::prepare`], but reuses the context of an earlier job, unless its function has kept that.
    pub(crate) fn prepare_after(
        &self,
        earlier: Option<FinishedJob>,
        id: u64,
        call: DispatchedCall,
        is_stream: bool,
        time: CallTime,
    ) -> Job {
        if let Some(FinishedJob(mut context)) = earlier.filter(|_| !is_stream)
            && let Some(unshared) = Arc::get_mut(&mut context)
        {
            unshared.id = id;
            unshared.time = time;
            return Job { call, context };
        }
        let demand = is_stream.then(|| Semaphore::new(0));
        Job { call, context: Arc::new(CallContext { id, caller: Arc::clone(&self.caller), demand, time }) }
    }

    /// Runs a job in a task. `finish` receives its outcome, or `None` if it was cancelled or timed out.
    pub fn spawn(
        &self,
        job: Job,
        timeout: Option<Duration>,
        finish: impl FnOnce(Option<Result<Vec<u8>, Raise>>) + Send + 'static,
    ) {
        tokio::spawn(self.register(job, timeout, None, finish));
    }

    /// Like [`Self::spawn`], but returns the task's future.
    pub(crate) fn register<F: FnOnce(Option<Result<Vec<u8>, Raise>>) + Send + 'static>(
        &self,
        Job { call, context }: Job,
        timeout: Option<Duration>,
        label: Option<(MethodName, Instant)>,
        finish: F,
    ) -> impl Future<Output = ()> + Send + use<F> {
        let id = context.id;
        let (_cancel, cancelled) = oneshot::channel();
        lock(&self.table).insert(id, RunningCall { context: Arc::clone(&context), label, _cancel });
        let table = Arc::clone(&self.table);
        let (guard, threads_done) = self.caller.output.waits_for_threads().then(oneshot::channel).unzip();
        async move {
            let outcome = tokio::select! {
                biased;
                _ = cancelled => None,
                outcome = CALL_CONTEXT.scope(Some(context as _), THREAD_GUARD.scope(guard.map(Arc::new), call.run())) => {
                    Some(outcome)
                }
                () = expiry(timeout) => None,
            };
            lock(&table).remove(&id);
            if let Some(threads_done) = threads_done.filter(|_| outcome.is_none()) {
                let _ = threads_done.await;
            }
            finish(outcome);
        }
    }

    /// Lets a stream send more items, unless it has ended.
    pub fn add_demand(&self, id: u64, items: u8) {
        if let Some(demand) = lock(&self.table).get(&id).and_then(|call| call.context.demand.as_ref()) {
            demand.add_permits(items.into());
        }
    }

    /// Cancels a call, unless it has finished.
    pub fn cancel(&self, id: u64) {
        lock(&self.table).remove(&id);
    }

    /// Closes a resource, and replies to the call `id` once its value has been dropped.
    pub fn close_resource(&self, id: u64, resource: u64) {
        let output = Arc::clone(&self.caller.output);
        if let Some(holder) = &self.caller.holder {
            holder.close(resource, move || drop(output.send(frame::RETURN, id, frame::encoded(&atom("ok").into()))));
        }
    }

    pub(crate) fn table(&self) -> Weak<CallTable> {
        Arc::downgrade(&self.table)
    }

    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.table).is_empty()
    }
}

impl Drop for RunningCalls {
    fn drop(&mut self) {
        lock(&self.table).clear();
        if let Some(holder) = &self.caller.holder {
            holder.close_all();
        }
    }
}

async fn expiry(timeout: Option<Duration>) {
    match timeout {
        Some(timeout) => tokio::time::sleep(timeout).await,
        None => pending().await,
    }
}
