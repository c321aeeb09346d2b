//! The shared state of a local process: its mailbox, links, monitors, flags and exit reason.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use beamline_proto::NodeName;
use beamline_proto::control::Target;
use beamline_proto::ties::{Farewell, Ties};
use beamline_term::{Atom, Pid, Reference};
use bytes::Bytes;
use tokio::sync::{Notify, oneshot};
use tokio::task::AbortHandle;

use super::code::Code;
use super::mailbox::{Mailbox, Mark, Traffic};
use super::message::{is_atom, reason};
use super::parked::Parked;
use super::roll::Line;
use super::{Message, NameTaken};
use crate::destination::Destination;
use crate::functions::FunctionName;

/// The state of a local process, shared between its task and everything that sends it signals.
#[derive(Debug)]
pub(crate) struct Cell {
    pub(crate) pid: Pid,
    /// The key in the process table.
    pub(crate) number: u64,
    pub(super) mailbox: Mailbox,
    /// Whether the process has pending outgoing signals. Senders check this before they take the lock.
    pub(super) has_parked: AtomicBool,
    /// The process that spawned this one.
    pub(crate) parent: Pid,
    pub(crate) code: Code,
    /// The size of the task's future.
    task_bytes: AtomicUsize,
    /// Notified when the process has exited.
    exited: Notify,
    state: Mutex<State>,
}

/// The initial attributes of a process.
#[derive(Debug)]
pub(crate) struct Birth {
    pub(crate) parent: Pid,
    pub(crate) group_leader: Pid,
    pub(crate) code: Code,
}

impl Birth {
    /// Returns the attributes for a child of a local process.
    pub(crate) fn of(parent: &Cell, code: Code) -> Birth {
        Birth { parent: parent.pid.clone(), group_leader: parent.group_leader(), code }
    }
}

/// A snapshot of a local process, returned by [`Node::process_info`](crate::Node::process_info).
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct ProcessInfo {
    /// The registered name.
    pub name: Option<Atom>,
    /// The processes that it is linked to.
    pub links: Vec<Pid>,
    /// The total number of links, monitors in both directions and aliases, including unacknowledged unlinks.
    pub ties: usize,
    /// The processes that it monitors.
    pub monitors: Vec<Destination>,
    /// The processes that monitor it, with one entry per monitor.
    pub monitored_by: Vec<Pid>,
    /// The number of queued messages.
    pub message_queue_len: usize,
    /// The size of the queued messages in bytes, as counted for the mailbox limit.
    pub mailbox_bytes: usize,
    /// The number of messages that it has taken from its mailbox.
    pub handled: u64,
    /// The size in bytes of its mailbox, task and table entry. Memory that its code allocates is not tracked.
    pub memory: usize,
    /// The function that it runs, with its arity. This is the enclosing function for a closure, the type's `init` for a
    /// `GenServer`, and the called function for a call.
    pub initial_call: (FunctionName, usize),
    /// The process that spawned it. For a call from a peer, this is a remote pid.
    pub parent: Pid,
    /// Whether exit signals arrive as messages.
    pub trap_exit: bool,
    /// The group leader, which handles its input and output.
    pub group_leader: Pid,
}

/// The mutable state of a process, other than its mailbox. Signals caused by a change to links or monitors are queued
/// under this lock, so that they are sent in the order of the changes.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) ties: Ties<Line>,
    pub(super) parked: Parked,
    group_leader: Pid,
    trap_exit: bool,
    /// Set once the process is exiting.
    exit_reason: Option<Bytes>,
    name: Option<Atom>,
    task: Option<AbortHandle>,
    /// Receives the exit reason, for code inside the node.
    exit_sender: Option<oneshot::Sender<Bytes>>,
}

/// The data needed to clean up after a process has exited.
pub(super) struct Finished {
    pub(super) reason: Bytes,
    pub(super) farewell: Farewell<Line>,
    pub(super) name: Option<Atom>,
    pub(super) exit_sender: Option<oneshot::Sender<Bytes>>,
}

impl Cell {
    pub(crate) fn new(pid: Pid, number: u64, birth: Birth, mailbox_bytes: usize) -> Cell {
        let Birth { parent, group_leader, code } = birth;
        let state = State {
            ties: Ties::default(),
            parked: Parked::default(),
            group_leader,
            trap_exit: false,
            exit_reason: None,
            name: None,
            task: None,
            exit_sender: None,
        };
        let (mailbox, has_parked) = (Mailbox::new(mailbox_bytes), AtomicBool::new(false));
        let (task_bytes, state) = (AtomicUsize::new(0), Mutex::new(state));
        Cell { pid, number, mailbox, has_parked, parent, code, task_bytes, exited: Notify::new(), state }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work` on the state, even if the process has exited. Aborts the task if `work` sets an exit reason.
    fn update<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.lock();
        let was_exiting = state.is_ended();
        let result = work(&mut state);
        if state.is_ended() && !was_exiting {
            let task = state.task.clone();
            drop(state);
            self.mailbox.close();
            if let Some(task) = task {
                task.abort();
            }
        }
        result
    }

    /// Runs `work` on the state. Returns `None` without running it if the process is exiting or has exited.
    pub(crate) fn with<T>(&self, work: impl FnOnce(&mut State) -> T) -> Option<T> {
        self.update(|state| (!state.is_ended()).then(|| work(state)))
    }

    /// Runs `work` on the pending signals, which are sent even after the process has exited.
    pub(super) fn with_parked<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        self.update(|state| {
            let result = work(state);
            self.has_parked.store(!state.parked.is_empty(), Ordering::Release);
            result
        })
    }

    /// Runs `work` on two local processes. The lower number is locked first, to avoid deadlocks. `work` must not set an
    /// exit reason on either.
    pub(crate) fn with_both<T>(own: &Cell, other: &Cell, work: impl FnOnce(&mut State, &mut State) -> T) -> T {
        let (mut a, mut b);
        if own.number < other.number {
            a = own.lock();
            b = other.lock();
        } else {
            b = other.lock();
            a = own.lock();
        }
        work(&mut a, &mut b)
    }

    /// Puts a message in the mailbox without waiting.
    pub(crate) fn message(&self, message: Message) {
        if self.mailbox.push(message).is_err() {
            self.end(reason("message_queue_limit"));
        }
    }

    /// Delivers a message caused by a state change while the lock is held, so that it cannot arrive after an unlink or
    /// demonitor.
    pub(super) fn hear(&self, state: &mut State, message: Message) {
        if self.mailbox.push(message).is_err() {
            state.exit_reason.get_or_insert_with(|| reason("message_queue_limit"));
        }
    }

    /// Applies an exit signal while the lock is held, like [`Cell::hear`].
    pub(super) fn hear_exit(&self, state: &mut State, from: &Pid, why: &Bytes) {
        if state.trap_exit {
            self.hear(state, Message::exit_of(from, why));
        } else if !is_atom(why, "normal") {
            state.exit_reason.get_or_insert_with(|| why.clone());
        }
    }

    /// Returns the current position in the mailbox.
    pub(crate) fn mark(&self) -> Mark {
        self.mailbox.mark()
    }

    /// Handles a signal from `exit/2`.
    pub(crate) fn exit(&self, from: &Pid, why: Bytes) {
        if is_atom(&why, "kill") {
            return self.end(reason("killed"));
        }
        // The reason `normal` only terminates a process that sent the signal to itself.
        let is_self_exit = *from == self.pid && is_atom(&why, "normal");
        if is_self_exit && !self.lock().trap_exit {
            return self.end(why);
        }
        self.exit_signal(from, why);
    }

    /// Handles an exit signal from a linked process, if the link still exists. `line` is the connection that it arrived
    /// on.
    pub(crate) fn linked_exit(&self, from: &Pid, line: Option<&Line>, why: &Bytes) {
        self.with(|state| {
            if state.ties.exited(from, line) {
                self.hear_exit(state, from, why);
            }
        });
    }

    /// Handles an exit signal that does not change any link.
    pub(crate) fn exit_signal(&self, from: &Pid, why: Bytes) {
        self.with(|state| self.hear_exit(state, from, &why));
    }

    pub(crate) fn trap_exit(&self, trap: bool) -> bool {
        std::mem::replace(&mut self.lock().trap_exit, trap)
    }

    pub(crate) fn group_leader(&self) -> Pid {
        self.lock().group_leader.clone()
    }

    pub(crate) fn set_group_leader(&self, leader: Pid) {
        self.lock().group_leader = leader;
    }

    /// Terminates the process by aborting its task. Only the first reason is kept.
    pub(crate) fn end(&self, reason: Bytes) {
        self.with(|state| state.exit_reason = Some(reason));
    }

    /// Sets the exit reason of a process whose code has finished, unless it already has one.
    pub(crate) fn conclude(&self, reason: Bytes) {
        self.lock().exit_reason.get_or_insert(reason);
    }

    pub(crate) fn info(&self) -> Option<ProcessInfo> {
        let mailbox_bytes = self.mailbox.bytes();
        let traffic = self.mailbox.traffic();
        let watched = |target: &Target, node: &Atom| match (target, NodeName::from_atom(node)) {
            (Target::Pid(pid), _) => Destination::Pid(pid.clone()),
            (Target::Name(name), Ok(node)) => Destination::Remote(name.clone(), node),
            (Target::Name(name), Err(_)) => Destination::Name(name.clone()),
        };
        self.with(|state| ProcessInfo {
            name: state.name.clone(),
            links: state.ties.links().cloned().collect(),
            ties: state.ties.len(),
            monitors: state.ties.watches().map(|watch| watched(&watch.target, &watch.node)).collect(),
            monitored_by: state.ties.watchers().map(|watcher| watcher.pid.clone()).collect(),
            message_queue_len: traffic.waiting(),
            mailbox_bytes,
            handled: traffic.handled,
            memory: self.memory(),
            initial_call: self.code.initial_call(),
            parent: self.parent.clone(),
            trap_exit: state.trap_exit,
            group_leader: state.group_leader.clone(),
        })
    }

    /// Returns the memory that the node tracks for this process, in bytes.
    pub(crate) fn memory(&self) -> usize {
        size_of::<Cell>() + self.task_bytes.load(Ordering::Relaxed) + self.mailbox.bytes()
    }

    /// Returns the numbers of delivered and handled messages.
    pub(crate) fn traffic(&self) -> Traffic {
        self.mailbox.traffic()
    }

    /// Returns whether the process has handled all its messages and is waiting for more. A process that has never
    /// received one counts as idle, because it may be a background task that runs forever.
    pub(crate) fn is_idle(&self) -> bool {
        self.mailbox.is_idle()
    }

    /// Returns the registered name, or `None` if the process has exited.
    pub(crate) fn name(&self) -> Option<Option<Atom>> {
        self.with(|state| state.name.clone())
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.lock().exit_reason.is_none()
    }

    /// Attaches the task, and aborts it if the process is already exiting.
    pub(crate) fn set_task(&self, task: AbortHandle, bytes: usize) {
        self.task_bytes.store(bytes, Ordering::Relaxed);
        let is_exiting = {
            let mut state = self.lock();
            state.task = Some(task.clone());
            state.exit_reason.is_some()
        };
        if is_exiting {
            task.abort();
        }
    }

    pub(super) fn set_name(&self, name: &Atom) -> Result<(), NameTaken> {
        let mut state = self.lock();
        if state.exit_reason.is_some() {
            return Err(NameTaken::NoProcess { pid: self.pid.clone() });
        }
        if let Some(name) = &state.name {
            return Err(NameTaken::HasName { name: name.clone(), pid: self.pid.clone() });
        }
        state.name = Some(name.clone());
        Ok(())
    }

    pub(super) fn clear_name(&self) {
        self.lock().name = None;
    }

    /// Marks the process as exited, and returns the data needed to notify others.
    pub(super) fn finish(&self, fallback: &'static str) -> Finished {
        let (reason, ties, name, exit_sender) = {
            let mut state = self.lock();
            let reason = state.exit_reason.get_or_insert_with(|| reason(fallback)).clone();
            state.task = None;
            let ties = std::mem::take(&mut state.ties);
            (reason, ties, state.name.take(), state.exit_sender.take())
        };
        self.mailbox.close();
        self.exited.notify_waiters();
        Finished { reason, farewell: ties.end(), name, exit_sender }
    }

    /// Waits until the process has exited.
    pub(crate) async fn exited(&self) {
        let mut exited = pin!(self.exited.notified());
        // Register before checking, so that the exit cannot be missed.
        exited.as_mut().enable();
        if self.is_alive() {
            exited.await;
        }
    }

    /// Returns a receiver that gets the exit reason after all links and monitors have been notified. Call this at most
    /// once, before the process runs.
    pub(crate) fn when_ended(&self) -> oneshot::Receiver<Bytes> {
        let (sender, receiver) = oneshot::channel();
        self.lock().exit_sender = Some(sender);
        receiver
    }
}

impl State {
    /// Registers the process with a connection before it adds a link or monitor. Returns `false` if the connection is
    /// closed.
    pub(crate) fn join(&mut self, line: &Line, number: u64) -> bool {
        if !self.ties.enroll(line) || line.roll().join(number) {
            return true;
        }
        self.ties.lost(line);
        false
    }

    pub(super) fn is_ended(&self) -> bool {
        self.exit_reason.is_some()
    }

    /// Returns the exit reason, once the process is exiting.
    pub(super) fn exit_reason(&self) -> Option<&Bytes> {
        self.exit_reason.as_ref()
    }

    /// Returns whether the reference is an active alias of this process.
    pub(crate) fn is_alias(&self, reference: &Reference) -> bool {
        self.ties.is_alias(reference)
    }
}
