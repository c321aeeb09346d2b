//! Delayed messages, like `erlang:send_after`.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::Serialize;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until};

use crate::config::MAX_DURATION;
use crate::connection;
use crate::destination::Destination;
use crate::error_chain::ErrorChain;
use crate::process::{ProcessState, Processes};

/// A handle to a scheduled message. Dropping it does not cancel the message.
///
/// A timer fires once and never early. It is removed when its target pid exits or the node stops. A timer for a local
/// process outlives the process that set it. A timer for a remote process sends on behalf of the process that set it,
/// and only while that process is alive.
#[derive(Debug)]
pub struct Timer {
    due: Instant,
    task: Option<AbortHandle>,
    flags: Arc<Flags>,
}

#[derive(Debug, Default)]
struct Flags {
    /// Set by the task before it sends, and by `cancel`. The first to set it wins.
    is_claimed: AtomicBool,
    is_cancelled: AtomicBool,
    is_dropped: AtomicBool,
}

/// Shows what has become of a [`Timer`], without being a handle to it.
pub struct TimerWatch(Arc<Flags>);

impl TimerWatch {
    /// Starts to watch a timer.
    pub fn new(timer: &Timer) -> TimerWatch {
        TimerWatch(Arc::clone(&timer.flags))
    }

    /// Returns whether the timer was cancelled in time.
    pub fn is_cancelled(&self) -> bool {
        self.0.is_cancelled.load(Ordering::Relaxed)
    }

    /// Returns whether its handle still exists.
    pub fn is_held(&self) -> bool {
        !self.0.is_dropped.load(Ordering::Relaxed)
    }
}

impl Timer {
    pub(crate) fn start(
        processes: &Arc<Processes>,
        from: Arc<ProcessState>,
        time: Duration,
        to: Destination,
        message: &(impl Serialize + ?Sized),
    ) -> Timer {
        let due = Instant::now() + time.min(MAX_DURATION);
        let flags = Arc::new(Flags::default());
        let message = match connection::payload(message) {
            Ok(message) => message,
            Err(error) => {
                tracing::error!(error = %ErrorChain(&error), "dropping a timer's message, which cannot be encoded");
                return Timer { due, task: None, flags };
            }
        };
        // The process whose exit cancels the timer: the sender for a remote recipient, because an exited process must
        // not send to peers, or the recipient if it is a local pid.
        let owner = match &to {
            to if to.node().is_some_and(|other| other != processes.context().name().as_atom()) => {
                Some(Arc::clone(&from))
            }
            Destination::Pid(pid) => match processes.get(pid) {
                Some(process) => Some(process),
                None => return Timer { due, task: None, flags },
            },
            _ => None,
        };
        let sender = Arc::clone(processes);
        let shared = Arc::clone(&flags);
        let task = processes.context().spawn(async move {
            let exited = async {
                match &owner {
                    Some(process) => process.exited().await,
                    None => pending().await,
                }
            };
            tokio::select! {
                biased;
                () = exited => return,
                () = sleep_until(due) => {}
            }
            if !shared.is_claimed.swap(true, Ordering::Relaxed) {
                // A message to an unreachable node is dropped.
                let _ = sender.send_from(&from, to, message).await;
            }
        });
        Timer { due, task: Some(task), flags }
    }

    /// Returns the time until the message is sent, or `None` if it was sent or cancelled, or its recipient has exited.
    pub fn remaining(&self) -> Option<Duration> {
        let pending = self.task.as_ref().is_some_and(|task| !task.is_finished());
        pending.then(|| self.due.saturating_duration_since(Instant::now()))
    }

    /// Cancels the timer and returns the remaining time. Returns `None` if the message was already sent or its
    /// recipient has exited.
    pub fn cancel(self) -> Option<Duration> {
        let left = self.remaining()?;
        if self.flags.is_claimed.swap(true, Ordering::Relaxed) {
            return None;
        }
        self.flags.is_cancelled.store(true, Ordering::Relaxed);
        self.task.as_ref()?.abort();
        Some(left)
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        self.flags.is_dropped.store(true, Ordering::Relaxed);
    }
}
