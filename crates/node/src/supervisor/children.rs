//! A supervisor's children in start order, and the logic to start, stop and restart them.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use beamline_term::{Pid, Term};
use tokio::time::Instant;
use tracing::{error, warn};

use super::handle::{ChildCounts, ChildInfo, ChildState, SupervisorError};
use super::intensity::{Intensity, Pauses};
use super::spec::{ChildSpec, Restart, Shutdown};
use super::{Strategy, Supervisor};
use crate::actor::Process;
use crate::process::Message;

pub(super) struct Children {
    strategy: Strategy,
    /// Without a limit, restarts are delayed instead.
    intensity: Option<Intensity>,
    /// Keyed by a number that increases in start order.
    list: BTreeMap<u64, Child>,
    next: u64,
    by_id: HashMap<String, u64>,
    /// The running children.
    by_pid: HashMap<Pid, u64>,
}

struct Child {
    spec: ChildSpec,
    state: State,
    pauses: Pauses,
}

enum State {
    Running(Pid),
    Stopped,
    /// It will be started again, after a pause or a failed start.
    Restarting,
}

/// The supervisor's next step after a child has exited.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Done,
    /// Start this child at this time, after handling the queued messages.
    TryAgain(Instant, String),
    /// Too many restarts.
    GiveUp,
}

impl Children {
    pub(super) fn new(supervisor: &Supervisor) -> Children {
        Children {
            strategy: supervisor.strategy,
            intensity: supervisor.intensity.clone(),
            list: BTreeMap::new(),
            next: 0,
            by_id: HashMap::new(),
            by_pid: HashMap::new(),
        }
    }

    fn find(&mut self, id: &str) -> Result<(u64, &mut Child), SupervisorError> {
        let key = self.by_id.get(id).copied();
        let found = key.and_then(|key| Some((key, self.list.get_mut(&key)?)));
        found.ok_or_else(|| SupervisorError::NotFound { id: id.to_owned() })
    }

    /// Adds a child and starts it.
    pub(super) async fn add(&mut self, me: &Process, spec: ChildSpec) -> Result<Pid, SupervisorError> {
        if let Ok((_, child)) = self.find(&spec.id) {
            let id = spec.id;
            return Err(match &child.state {
                State::Running(pid) => SupervisorError::AlreadyStarted { id, pid: pid.clone() },
                _ => SupervisorError::AlreadyPresent { id },
            });
        }
        match spec.start(me).await {
            Ok(pid) => {
                let key = self.next;
                self.next += 1;
                self.by_id.insert(spec.id.clone(), key);
                self.by_pid.insert(pid.clone(), key);
                let pauses = Pauses::new(Instant::now());
                self.list.insert(key, Child { spec, state: State::Running(pid.clone()), pauses });
                Ok(pid)
            }
            Err(reason) => Err(SupervisorError::NotStarted { id: spec.id, reason }),
        }
    }

    /// Handles the exit of a linked process. Returns `None` if it is not a child.
    pub(super) async fn exited(&mut self, me: &mut Process, pid: &Pid, reason: &Term) -> Option<Outcome> {
        let key = *self.by_pid.get(pid)?;
        let child = self.list.get(&key)?;
        let should_restart = child.spec.is_restarted_after(reason);
        if should_restart || child.spec.restart == Restart::Temporary {
            warn!(supervisor = ?me.pid(), child = child.spec.id, ?pid, "child exited: {reason}");
        }
        self.mark_stopped(key);
        Some(if should_restart { self.restart(me, key).await } else { Outcome::Done })
    }

    /// Continues a delayed or failed restart, unless the child has been restarted or removed since.
    pub(super) async fn try_again(&mut self, me: &mut Process, id: String) -> Outcome {
        let Ok((key, Child { state: State::Restarting, .. })) = self.find(&id) else { return Outcome::Done };
        if !self.is_restart_allowed(me, key) {
            return Outcome::GiveUp;
        }
        let keys = self.stop_group(me, key).await;
        self.start(me, &keys).await
    }

    /// Marks a child as stopped. A temporary child is removed, because it is never restarted.
    fn mark_stopped(&mut self, key: u64) {
        let Some(child) = self.list.get_mut(&key) else { return };
        if let State::Running(pid) = std::mem::replace(&mut child.state, State::Stopped) {
            self.by_pid.remove(&pid);
        }
        if child.spec.restart == Restart::Temporary {
            self.remove(key);
        }
    }

    fn remove(&mut self, key: u64) {
        if let Some(child) = self.list.remove(&key) {
            self.by_id.remove(&child.spec.id);
        }
    }

    async fn restart(&mut self, me: &mut Process, key: u64) -> Outcome {
        if !self.is_restart_allowed(me, key) {
            return Outcome::GiveUp;
        }
        let pause = self.pause_after_failure(me, key);
        let keys = self.stop_group(me, key).await;
        if pause.is_zero() { self.start(me, &keys).await } else { self.postpone(key, pause) }
    }

    /// Counts a restart against the limit, if there is one.
    fn is_restart_allowed(&mut self, me: &Process, key: u64) -> bool {
        let Some(intensity) = &mut self.intensity else { return true };
        let is_allowed = intensity.allows(Instant::now());
        if !is_allowed {
            let child = self.list.get(&key).map(|child| child.spec.id.as_str());
            let Intensity { restarts, within, .. } = *intensity;
            let name = me.state().name().flatten();
            error!(
                supervisor = ?me.pid(),
                name = name.as_ref().map(beamline_term::Atom::as_str),
                child,
                "too many restarts, shutting down the supervisor: \
                 `Supervisor::intensity` allows {restarts} in {within:?}"
            );
        }
        is_allowed
    }

    fn pause_after_failure(&mut self, me: &Process, key: u64) -> Duration {
        let Some(child) = self.list.get_mut(&key).filter(|_| self.intensity.is_none()) else { return Duration::ZERO };
        let pause = child.pauses.after_failure(Instant::now());
        if !pause.is_zero() {
            error!(supervisor = ?me.pid(), child = child.spec.id, "child keeps failing, restarting it in {pause:?}");
        }
        pause
    }

    fn postpone(&mut self, key: u64, pause: Duration) -> Outcome {
        let Some(child) = self.list.get_mut(&key) else { return Outcome::Done };
        child.state = State::Restarting;
        Outcome::TryAgain(Instant::now() + pause, child.spec.id.clone())
    }

    /// Stops the children that restart together with this one, and returns all of them.
    async fn stop_group(&mut self, me: &mut Process, key: u64) -> Vec<u64> {
        let keys = match self.strategy {
            Strategy::OneForOne => self.list.range(key..=key),
            Strategy::RestForOne => self.list.range(key..),
            Strategy::OneForAll => self.list.range(..),
        };
        let keys: Vec<u64> = keys.map(|(key, _)| *key).collect();
        self.stop(me, &keys).await;
        keys
    }

    /// Stops these children in reverse start order.
    async fn stop(&mut self, me: &mut Process, keys: &[u64]) {
        for key in keys.iter().rev() {
            if let Some(Child { spec, state: State::Running(pid), .. }) = self.list.get(key) {
                stop(me, pid, spec).await;
            }
            self.mark_stopped(*key);
        }
    }

    /// Starts these children, skipping any that were removed.
    async fn start(&mut self, me: &Process, keys: &[u64]) -> Outcome {
        for key in keys {
            let Some(child) = self.list.get_mut(key) else { continue };
            let started = child.spec.start(me).await;
            child.pauses.started_at = Instant::now();
            match started {
                Ok(pid) => {
                    self.by_pid.insert(pid.clone(), *key);
                    child.state = State::Running(pid);
                }
                Err(reason) => {
                    error!(supervisor = ?me.pid(), child = child.spec.id, "cannot restart child: {reason}");
                    let pause = self.pause_after_failure(me, *key);
                    return self.postpone(*key, pause);
                }
            }
        }
        Outcome::Done
    }

    /// Stops all children in reverse start order.
    pub(super) async fn stop_all(&mut self, me: &mut Process) {
        let keys: Vec<u64> = self.list.keys().copied().collect();
        self.stop(me, &keys).await;
    }

    pub(super) async fn terminate(&mut self, me: &mut Process, id: &str) -> Result<(), SupervisorError> {
        let (key, _) = self.find(id)?;
        self.stop(me, &[key]).await;
        Ok(())
    }

    pub(super) async fn restart_stopped(&mut self, me: &Process, id: &str) -> Result<Pid, SupervisorError> {
        let (key, child) = self.stopped(id)?;
        let pid =
            child.spec.start(me).await.map_err(|reason| SupervisorError::NotStarted { id: id.to_owned(), reason })?;
        child.state = State::Running(pid.clone());
        self.by_pid.insert(pid.clone(), key);
        Ok(pid)
    }

    pub(super) fn delete(&mut self, id: &str) -> Result<(), SupervisorError> {
        let (key, _) = self.stopped(id)?;
        self.remove(key);
        Ok(())
    }

    /// Looks up a child, and fails unless it is stopped.
    fn stopped(&mut self, id: &str) -> Result<(u64, &mut Child), SupervisorError> {
        let (key, child) = self.find(id)?;
        match child.state {
            State::Running(_) => Err(SupervisorError::Running { id: id.to_owned() }),
            State::Restarting => Err(SupervisorError::Restarting { id: id.to_owned() }),
            State::Stopped => Ok((key, child)),
        }
    }

    pub(super) fn info(&self) -> Vec<ChildInfo> {
        let describe = |child: &Child| ChildInfo {
            id: child.spec.id.clone(),
            state: match child.state {
                State::Running(_) => ChildState::Running,
                State::Stopped => ChildState::Stopped,
                State::Restarting => ChildState::Restarting,
            },
            pid: match &child.state {
                State::Running(pid) => Some(pid.clone()),
                _ => None,
            },
            is_supervisor: child.spec.is_supervisor,
        };
        self.list.values().map(describe).collect()
    }

    pub(super) fn counts(&self) -> ChildCounts {
        let supervisors = self.list.values().filter(|child| child.spec.is_supervisor).count();
        let active = self.list.values().filter(|child| matches!(child.state, State::Running(_))).count();
        ChildCounts { specs: self.list.len(), active, supervisors, workers: self.list.len() - supervisors }
    }
}

/// Stops a child according to its shutdown setting, and waits for it to exit.
pub(crate) async fn stop(me: &mut Process, pid: &Pid, spec: &ChildSpec) {
    let monitor = me.monitor(pid);
    // Rely on the monitor from here on, and discard an exit message that the link has already delivered.
    me.unlink(pid);
    let is_exit = |message: &Message| message.as_exit().is_some_and(|exit| exit.from == *pid);
    me.receive_matching_within(Duration::ZERO, is_exit).await;
    let wait = match spec.shutdown {
        Shutdown::BrutalKill => None,
        Shutdown::Timeout(time) => Some(time),
        Shutdown::Infinity => Some(Duration::MAX),
    };
    if let Some(time) = wait {
        if me.processes().context().is_draining()
            && let Some(child) = me.processes().get(pid).filter(|child| child.entry_point.is_server())
        {
            // In a drain, every server runs `terminate`.
            child.trap_exit(true);
        }
        me.send_exit(pid, beamline_term::atom("shutdown"));
        let down = |message: &Message| message.as_down_of(&monitor).is_some();
        if me.receive_matching_within(time, down).await.is_some() {
            return;
        }
        warn!(
            supervisor = ?me.pid(),
            child = spec.id,
            "child did not stop within {time:?} (`ChildSpec::shutdown`), killing it"
        );
        me.processes().context().fail_drain();
    }
    me.send_exit(pid, beamline_term::atom("kill"));
    me.receive_down(&monitor).await;
}
