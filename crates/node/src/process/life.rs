//! Spawning processes and cleaning up after they exit.

use std::any::Any;
use std::cell;
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;

use beamline_proto::control::{Control, Target};
use beamline_proto::ties::Watcher;
use beamline_term::codec::{Decoder, encode};
use beamline_term::{Pid, Reference, Term};
use bytes::Bytes;
use tokio::sync::oneshot;

use super::Process;
use super::cell::{Birth, Cell, Finished};
use super::code::Code;
use super::message::reason;
use super::post::Late;
use super::roll::Line;
use crate::call::Outcome;
use crate::destination::Destination;
use crate::inner::Inner;

/// A guard that unregisters a process and notifies its links and monitors, however its task finishes.
struct ExitGuard {
    node: Arc<Inner>,
    cell: Arc<Cell>,
    /// Whether the code ran to completion. If not, and there is no exit reason, the runtime was shut down.
    done: bool,
}

impl Drop for ExitGuard {
    fn drop(&mut self) {
        self.node.process_ended(&self.cell, if self.done { "normal" } else { "killed" });
    }
}

thread_local! {
    /// The address of the state of the process that this thread is polling, or 0 outside a process.
    static RUNNING: cell::Cell<usize> = const { cell::Cell::new(0) };
}

/// Polls a process's code with [`RUNNING`] set to `address`.
async fn as_process<T>(address: usize, code: impl Future<Output = T>) -> T {
    let mut code = pin!(code);
    poll_fn(|context| {
        let before = RUNNING.replace(address);
        let polled = code.as_mut().poll(context);
        RUNNING.set(before);
        polled
    })
    .await
}

/// A guard that terminates a starting process if the caller stops waiting, so that its name is free for a retry.
struct PendingStart<'a> {
    node: &'a Arc<Inner>,
    parent: &'a Arc<Cell>,
    pid: Option<&'a Pid>,
    /// The exit reason to use in that case.
    reason: &'static str,
}

impl Drop for PendingStart<'_> {
    fn drop(&mut self) {
        // If the parent has exited, the link already terminates the child with the parent's reason.
        if let Some(pid) = self.pid.filter(|_| self.parent.is_alive()) {
            // Unlink first, so that the parent does not exit too.
            self.node.unlink(self.parent, pid);
            self.node.exit(self.parent, pid, &Term::atom(self.reason));
        }
    }
}

/// Whether a parent links to or monitors the process that it spawns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tie {
    None,
    Link,
    Monitor,
    Both,
}

impl Tie {
    pub(crate) fn links(self) -> bool {
        matches!(self, Tie::Link | Tie::Both)
    }

    pub(crate) fn monitors(self) -> bool {
        matches!(self, Tie::Monitor | Tie::Both)
    }
}

impl Inner {
    /// Creates a process that has no task yet.
    pub(crate) fn new_cell(&self, birth: Birth) -> Arc<Cell> {
        self.insert_cell(self.numbers.pid(), birth)
    }

    /// Creates the process for a built-in service, optionally with a fixed pid. Its mailbox can hold the largest
    /// message that a connection accepts.
    pub(crate) fn service_cell(&self, function: &'static str, pid: Option<Pid>) -> Arc<Cell> {
        let pid = pid.unwrap_or_else(|| self.numbers.pid());
        let cell = self.insert_cell(pid, Birth::of(&self.caller_cell, Code::service(function)));
        let limits = &self.settings.limits;
        cell.mailbox.set_limit(limits.max_message.saturating_add(limits.mailbox_bytes));
        cell
    }

    pub(crate) fn insert_cell(&self, pid: Pid, birth: Birth) -> Arc<Cell> {
        let number = self.numbers.number_of_pid(&pid).unwrap_or(u64::MAX);
        let cell = Arc::new(Cell::new(pid, number, birth, self.settings.limits.mailbox_bytes));
        self.processes.insert(number, Arc::clone(&cell));
        cell
    }

    /// Spawns a child of `parent`.
    pub(crate) fn spawn_process<F, Fut>(
        self: &Arc<Self>,
        parent: &Arc<Cell>,
        tie: Tie,
        code: Code,
        run: F,
    ) -> (Pid, Option<Reference>)
    where
        F: FnOnce(Process) -> Fut,
        Fut: Future<Output = ()> + Send + 'static,
    {
        let cell = self.new_cell(Birth::of(parent, code));
        let mut guard = ExitGuard { node: Arc::clone(self), cell: Arc::clone(&cell), done: false };
        let monitor = self.tie(parent, &cell.pid, tie);
        let mut process = Process::of(self, &cell);
        process.parent = tie.links().then(|| parent.pid.clone());
        // A panic before the first await crashes the new process, not its parent.
        match catch_unwind(AssertUnwindSafe(|| run(process))) {
            Ok(future) => self.drive(guard, future),
            Err(panic) => {
                guard.done = true;
                cell.end(panic_reason(panic.as_ref()));
            }
        }
        (cell.pid.clone(), monitor)
    }

    /// Waits for a new process to report that it has started. Returns `None` if it exits first. If this future is
    /// dropped, the process is terminated with `reason`.
    pub(crate) async fn begun<T>(
        self: &Arc<Self>,
        parent: &Arc<Cell>,
        pid: &Pid,
        result: oneshot::Receiver<T>,
        reason: &'static str,
    ) -> Option<T> {
        let mut pending = PendingStart { node: self, parent, pid: Some(pid), reason };
        let result = result.await.ok();
        pending.pid = None;
        result
    }

    /// Returns the pid if `to` is the server that is currently running, which would deadlock by waiting for itself.
    /// Plain processes are excluded, because they can receive while they wait.
    pub(crate) fn itself(&self, to: &Destination) -> Option<Pid> {
        let running = RUNNING.get();
        let cell = match to {
            _ if running == 0 => None,
            Destination::Pid(pid) => self.cell(pid),
            Destination::Name(name) => self.processes.named(name),
            Destination::Remote(name, node) if *node == self.name => self.processes.named(name),
            _ => None,
        };
        let is_itself = |cell: &Arc<Cell>| Arc::as_ptr(cell).addr() == running && matches!(cell.code, Code::Server(_));
        cell.filter(is_itself).map(|cell| cell.pid.clone())
    }

    /// Links to or monitors a new process, and returns the monitor reference if there is one.
    pub(crate) fn tie(self: &Arc<Self>, own: &Arc<Cell>, pid: &Pid, tie: Tie) -> Option<Reference> {
        if tie.links() {
            self.link(own, pid);
        }
        tie.monitors().then(|| self.monitor(own, pid.into(), None, None))
    }

    /// Spawns the task of a process.
    pub(crate) fn run(self: &Arc<Self>, cell: Arc<Cell>, future: impl Future<Output = ()> + Send + 'static) -> Pid {
        let pid = cell.pid.clone();
        self.drive(ExitGuard { node: Arc::clone(self), cell, done: false }, future);
        pid
    }

    fn drive(self: &Arc<Self>, guard: ExitGuard, future: impl Future<Output = ()> + Send + 'static) {
        let cell = Arc::clone(&guard.cell);
        let bytes = size_of_val(&future);
        let task = self.runtime().spawn(async move {
            let mut guard = guard;
            let (address, future) = (Arc::as_ptr(&guard.cell).addr(), pin!(future));
            match as_process(address, caught(future)).await {
                Ok(()) => guard.done = true,
                Err(reason) => guard.cell.end(reason),
            }
        });
        cell.set_task(task.abort_handle(), bytes);
        if self.is_stopping() {
            cell.end(reason("killed"));
        }
    }

    /// Unregisters a process and notifies its links and monitors. A second call has no effect.
    pub(crate) fn process_ended(self: &Arc<Self>, cell: &Arc<Cell>, fallback: &'static str) {
        self.processes.remove(cell.number);
        let Finished { reason, farewell, name, exit_sender } = cell.finish(fallback);
        if let Some(name) = name {
            self.processes.unregister_from(&name, cell);
        }
        let (pid, mut deferred) = (&cell.pid, Late::new());
        for alias in farewell.aliases {
            self.forget_alias(&alias);
        }
        for (peer, line) in farewell.links {
            match line {
                Some(line) => {
                    let control = Control::Exit { from: pid.clone(), to: peer };
                    self.post_end(cell, &mut deferred, line, control, &reason);
                }
                None => {
                    if let Some(peer) = self.cell(&peer) {
                        peer.linked_exit(pid, None, &reason);
                    }
                }
            }
        }
        for (reference, watcher) in farewell.watchers {
            self.notify_monitor(cell, &mut deferred, reference, watcher, &reason);
        }
        self.post_late(cell, deferred, &reason);
        for (reference, watch) in farewell.watches {
            self.unwatch(pid, watch, reference);
        }
        for line in farewell.lines {
            line.roll().leave(cell.number);
        }
        if let Some(exit_sender) = exit_sender {
            // The receiver is gone if the node has stopped.
            let _ = exit_sender.send(reason);
        }
    }

    fn notify_monitor(
        &self,
        cell: &Cell,
        deferred: &mut Late,
        reference: Reference,
        watcher: Watcher<Line>,
        reason: &Bytes,
    ) {
        match watcher.line {
            Some(line) => {
                let from = watcher.name.map_or_else(|| Target::Pid(cell.pid.clone()), Target::Name);
                self.post_end(cell, deferred, line, Control::MonitorExit { from, to: watcher.pid, reference }, reason);
            }
            None => {
                if !self.waiting.settle(&self.numbers, &reference, Outcome::Down(reason.clone()))
                    && let Some(cell) = self.cell(&watcher.pid)
                {
                    self.down_here(&cell, &reference, None, reason);
                }
            }
        }
    }

    /// Kills all processes when the node stops.
    pub(crate) fn end_processes(&self) {
        for cell in self.processes.all() {
            cell.end(reason("killed"));
        }
    }
}

/// Runs a future, and converts a panic into an exit reason.
pub(crate) async fn caught<T>(mut future: Pin<&mut impl Future<Output = T>>) -> Result<T, Bytes> {
    poll_fn(|context| match catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(context))) {
        Ok(poll) => poll.map(Ok),
        Err(panic) => Poll::Ready(Err(panic_reason(panic.as_ref()))),
    })
    .await
}

/// Like [`caught`], but returns the reason as a term.
pub(crate) async fn caught_as_term<T>(future: Pin<&mut impl Future<Output = T>>) -> Result<T, Term> {
    caught(future).await.map_err(|panic| Decoder::new(&panic).term().unwrap_or_else(|_| Term::atom("panic")))
}

/// Logs a panic and encodes it as `{panic, Message}`.
pub(crate) fn panic_reason(panic: &(dyn Any + Send)) -> Bytes {
    let text = match (panic.downcast_ref::<&'static str>(), panic.downcast_ref::<String>()) {
        (Some(text), _) => text,
        (None, Some(text)) => text.as_str(),
        (None, None) => "a panic without a message",
    };
    tracing::error!("a process panicked: {text}");
    let mut out = Vec::new();
    encode::tuple_header(&mut out, 2);
    encode::atom_str(&mut out, "panic");
    encode::binary(&mut out, text.as_bytes());
    out.into()
}
