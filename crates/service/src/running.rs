//! The calls that a port or a session is running, with the demand of their streams.
//!
//! A call leaves the table when its caller does. Its task then drops it, or lets it run to its end.

use std::future::{pending, poll_fn};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use beamline_node::dispatcher::DispatchedCall;
use beamline_node::internal::activity::{MethodId, MethodName};
use beamline_node::internal::hosting::{CALL_CONTEXT, CallRules, count_abandoned_call};
use beamline_node::{Node, Raise};
use beamline_term::atom;
use beamline_term::codec::Rope;
use beamline_util::{boxed, lock};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::channel::ProtocolError;
use crate::context::{CallContext, CallTime, Caller, Output};
use crate::flow::{Batch, Demand, Direction, Intake, Producer};
use crate::frame::Frame;
use crate::level::Level;
use crate::packing::ReplyForm;
use crate::resource::Holder;
use crate::{HashMap, frame};

/// The calls from one caller that run in tasks. Dropping this abandons them, and closes the caller's resources.
pub(crate) struct RunningCalls {
    caller: Arc<Caller>,
    table: Arc<CallTable>,
}

/// The running calls, by their ids.
pub(crate) type CallTable = Mutex<HashMap<u64, RunningCall>>;

/// The streams of a call.
pub(crate) struct Streams {
    /// The form of a list of its items, if it has a sink.
    pub(crate) items: Option<ReplyForm>,
    /// Whether its caller sends items.
    pub(crate) has_source: bool,
}

/// A call that has not finished.
pub(crate) struct Job {
    call: DispatchedCall,
    context: Arc<CallContext>,
}

/// What a job that ran inline leaves for the next one, which saves an allocation.
pub(crate) struct FinishedJob(Arc<CallContext>);

/// A call that runs in a task. Dropping this abandons it.
pub(crate) struct RunningCall {
    context: Arc<CallContext>,
    /// The method and the arrival of a service's call.
    pub(crate) label: Option<(MethodName, Instant)>,
    /// Only a port needs these.
    rules: Option<CallRules>,
    /// Wakes the task, which keeps what it receives until the call has ended.
    cancel: Option<oneshot::Sender<oneshot::Sender<()>>>,
}

/// A call whose caller has just left.
#[cfg_attr(not(all(feature = "port", unix)), allow(dead_code))]
pub(crate) struct CancelledCall {
    /// Its rules, if a port runs it and it has found its function.
    pub(crate) rules: Option<CallRules>,
    /// Closes when the call has ended. In a port, a blocking call ends with its thread.
    pub(crate) ended: oneshot::Receiver<()>,
}

impl Drop for RunningCall {
    fn drop(&mut self) {
        self.context.is_abandoned.store(true, Relaxed);
        if let Some(producer) = &self.context.producer {
            producer.close();
        }
        if let Some(intake) = &self.context.intake {
            intake.end(Err("the caller has failed, timed out or left, or the method has returned".to_owned()));
        }
    }
}

impl Job {
    /// Runs the call on this thread if its function is usually quick. If this returns `None`, spawn the job.
    pub(crate) fn try_inline(&mut self) -> Option<Result<Rope, Raise>> {
        if self.context.producer.is_some() || self.context.intake.is_some() {
            return None;
        }
        CALL_CONTEXT.sync_scope(Some(Arc::clone(&self.context) as _), || self.call.try_inline())
    }

    pub(crate) fn method(&self) -> Option<(MethodName, MethodId)> {
        self.call.method()
    }

    pub(crate) fn finish(self) -> FinishedJob {
        FinishedJob(self.context)
    }
}

impl RunningCalls {
    /// Creates the table. Items and messages go to `output`, and resources to `holder`. A port has no `node`.
    pub(crate) fn new(
        output: Arc<dyn Output>,
        level: Level,
        holder: Option<Holder>,
        node: Option<Node>,
    ) -> RunningCalls {
        RunningCalls { caller: Arc::new(Caller { output, level, holder, node }), table: Arc::default() }
    }

    /// Gives a call its context. A stream starts without demand. With a source, the `time` applies to each item.
    #[cfg_attr(not(all(feature = "port", unix)), allow(dead_code))]
    pub(crate) fn prepare(&self, id: u64, call: DispatchedCall, streams: Streams, time: CallTime) -> Job {
        self.prepare_after(None, id, call, streams, time)
    }

    /// Like [`Self::prepare`], but reuses the context of an earlier job, unless its function has kept that.
    pub(crate) fn prepare_after(
        &self,
        earlier: Option<FinishedJob>,
        id: u64,
        call: DispatchedCall,
        Streams { items, has_source }: Streams,
        mut time: CallTime,
    ) -> Job {
        if let Some(FinishedJob(mut context)) = earlier.filter(|_| items.is_none() && !has_source)
            && let Some(unshared) = Arc::get_mut(&mut context)
        {
            unshared.id = id;
            unshared.time = time;
            return Job { call, context };
        }
        let producer =
            items.map(|form| Arc::new(Producer::new(Arc::clone(&self.caller.output), id, form, Direction::ToCaller)));
        let mut intake = None;
        if has_source {
            let timeout = time.timeout.take().or(time.hint.take());
            intake = Some(Arc::new(Intake::new(Arc::clone(&self.caller.output), id, timeout)));
        }
        let caller = Arc::clone(&self.caller);
        Job {
            call,
            context: Arc::new(CallContext { id, caller, producer, intake, time, is_abandoned: AtomicBool::new(false) }),
        }
    }

    /// Runs a job in a task. `reply` receives its outcome, unless [`Self::cancel`] has returned the call.
    #[cfg_attr(not(all(feature = "port", unix)), allow(dead_code))]
    pub(crate) fn spawn(&self, job: Job, reply: impl FnOnce(Result<Rope, Raise>) + Send + 'static) {
        tokio::spawn(self.register(job, None, None, |outcome| outcome.map(reply)));
    }

    /// Returns the future for a job's task. `finish` receives its outcome, or `None` as soon as it is cancelled or times out.
    /// What `finish` returns is kept for as long as the call runs on.
    pub(crate) fn register<Guard: Send, F: FnOnce(Option<Result<Rope, Raise>>) -> Guard + Send + 'static>(
        &self,
        Job { mut call, context }: Job,
        timeout: Option<Duration>,
        label: Option<(MethodName, Instant)>,
        finish: F,
    ) -> impl Future<Output = ()> + Send + use<Guard, F> {
        let id = context.id;
        let rules = call.take_rules();
        let (cancel, cancelled) = oneshot::channel();
        let port_rules = if self.caller.node.is_none() { rules.clone() } else { None };
        let entry = RunningCall { context: Arc::clone(&context), label, rules: port_rules, cancel: Some(cancel) };
        lock(&self.table).insert(id, entry);
        if let Some(producer) = &context.producer {
            tokio::spawn(boxed(Arc::clone(producer).flush_when_idle()));
        }
        let table = Arc::clone(&self.table);
        async move {
            let mut was_polled = call.was_polled();
            let mut call = pin!(CALL_CONTEXT.scope(Some(Arc::clone(&context) as _), call.run()));
            let run = poll_fn(|task| {
                was_polled = true;
                match &context.producer {
                    Some(producer) => producer.flush_after(|| call.as_mut().poll(task)),
                    None => call.as_mut().poll(task),
                }
            });
            let (outcome, _ended) = tokio::select! {
                biased;
                ended = cancelled => (None, ended.ok()),
                outcome = run => (Some(outcome), None),
                () = expiry(timeout) => (None, None),
            };
            if let Some(producer) = context.producer.as_ref().filter(|_| outcome.is_some()) {
                producer.close();
                producer.flush();
            }
            let is_awaited = lock(&table).remove(&id).is_some();
            match rules.filter(|_| outcome.is_none() && was_polled) {
                // The box keeps this rare path from enlarging the task of every call.
                Some(rules) => Box::pin(abandon(call, rules, &context, || finish(None))).await,
                None => drop(finish(outcome.filter(|_| is_awaited))),
            }
        }
    }

    /// Lets a stream send more items, unless it has ended.
    pub(crate) fn add_demand(&self, id: u64, demand: Demand) {
        if let Some(producer) = lock(&self.table).get(&id).and_then(|call| call.context.producer.as_ref()) {
            producer.add_demand(demand);
        }
    }

    /// Passes an `ITEM` or `ITEMS` frame to the source of its call, unless that has ended.
    pub(crate) fn add_items(&self, Frame { kind, call, payload }: Frame) -> Result<(), ProtocolError> {
        let Some(intake) = self.intake(call) else { return Ok(()) };
        let batch = Batch::read(kind, payload).ok_or(ProtocolError("invalid items"))?;
        if intake.add(batch) { Ok(()) } else { Err(ProtocolError("an item without demand")) }
    }

    /// Ends the items for a call's source. An error says why they are incomplete.
    pub(crate) fn end_items(&self, id: u64, ending: Result<(), String>) {
        if let Some(intake) = self.intake(id) {
            intake.end(ending);
        }
    }

    fn intake(&self, id: u64) -> Option<Arc<Intake>> {
        lock(&self.table).get(&id)?.context.intake.clone()
    }

    /// Abandons a call, and returns it unless it has finished.
    pub(crate) fn cancel(&self, id: u64) -> Option<CancelledCall> {
        let mut call = lock(&self.table).remove(&id)?;
        let (running, ended) = oneshot::channel();
        let _ = call.cancel.take()?.send(running);
        Some(CancelledCall { rules: call.rules.take(), ended })
    }

    /// Abandons all calls. The result returns whether any call, abandoned now or earlier, is still running.
    #[cfg_attr(not(all(feature = "port", unix)), allow(dead_code))]
    pub(crate) fn abandon_all(self) -> impl Fn() -> bool {
        let table = self.table();
        move || table.strong_count() > 0
    }

    /// Closes a resource, and replies to the call `id` once its value has been dropped.
    pub(crate) fn close_resource(&self, id: u64, resource: u64) {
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

/// Calls `finish` for a call whose caller has left, and then runs the call to its end, unless it can be dropped.
async fn abandon<Guard>(
    mut call: Pin<&mut (impl Future<Output = Result<Rope, Raise>> + Send)>,
    rules: CallRules,
    context: &CallContext,
    finish: impl FnOnce() -> Guard,
) {
    let has_source = context.intake.is_some();
    let is_stream = context.producer.is_some() || has_source;
    // A method with a source must get to see that its items were cut.
    let runs_to_end = rules.runs_to_end() && (has_source || !is_stream);
    let node = context.caller.node.as_ref();
    // This comes before `finish` drops its own guard, so that a drain does not miss the call.
    let _counted = node.map(count_abandoned_call);
    let _guard = finish();
    match node {
        Some(node) if runs_to_end => tokio::select! {
            biased;
            _ = node.stopped() => {}
            _ = rules.finish(call, is_stream) => {}
        },
        // A port watches its threads for as long as they run.
        None if rules.is_blocking() => {
            let has_ended = rules.finish(call.as_mut(), is_stream).await;
            if !has_ended {
                let _ = call.await;
            }
        }
        None if runs_to_end => _ = rules.finish(call, is_stream).await,
        _ => {}
    }
}

async fn expiry(timeout: Option<Duration>) {
    match timeout {
        Some(timeout) => tokio::time::sleep(timeout).await,
        None => pending().await,
    }
}
