//! The defects that can be planted in the simulated store, to show that the checks find them.

use beamline_stored::internal::contract::Damage;

/// A way in which a store breaks its contract. Each must fail one of the checks.
#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
pub enum Defect {
    /// Applies a late write whatever its stamp
    NoFence,
    /// Lacks every state when it is read, like a replica that lags
    StaleReads,
    /// Confirms a write before it applies it
    EarlyAnswer,
    /// Stores no idempotency keys
    NoKeys,
    /// Sometimes keeps a task that has run
    KeptTasks,
    /// Sometimes drops a new task
    LostTasks,
    /// Returns due tasks in the wrong order
    WrongOrder,
    /// Hides an entity's messages while it has a due alarm
    AlarmsFirst,
    /// Stores alarms as due at once
    EarlyAlarms,
    /// Sometimes drops events
    LostEvents,
    /// Confirms a write whose wait for the standby was cancelled
    CancelledWait,
    /// Confirms a resent commit without waiting for the standby
    UnreplicatedResend,
    /// Confirms leases and new fences without waiting for the standby
    UnreplicatedTakeover,
    /// Confirms a commit without rows before the standby has the earlier ones
    UnreplicatedEmpty,
    /// Uses any server that accepts a connection
    AnyPrimary,
    /// Keeps what a host knows about the servers from its peers
    NoTimelines,
    /// Lets a host on a copy keep its lease in the original
    OriginalLeases,
    /// Drops the marks of the tasks that may have killed a host
    NoMarks,
    /// Stores each mark as the last, which says that the task has run alone
    LastMarks,
    /// Reports a failure that comes from the data as an outage
    HiddenCause,
    /// Also rejects the next few calls after a change that it cannot take
    LastingRejection,
    /// Confirms an evictor's new stamps without storing them
    SkippedRestamp,
    /// Confirms a commit without rows whatever its stamp
    UncheckedEmpty,
}

/// The mark after which a task is parked. Releases share this text, so it never changes.
const LAST_MARK: &str = "its host died twice while it ran, so it was started alone";

/// Chooses what a defect does to one entity's write.
pub(super) fn damage(defect: Option<Defect>) -> Option<Damage> {
    let is_unlucky = rand::random_ratio(1, 10);
    match defect? {
        Defect::NoKeys => Some(Damage::LoseKeys),
        Defect::KeptTasks if is_unlucky => Some(Damage::KeepTasks),
        Defect::LostTasks if is_unlucky => Some(Damage::LoseTasks),
        Defect::LostEvents if is_unlucky => Some(Damage::LoseEvents),
        Defect::EarlyAlarms => Some(Damage::HurryTasks),
        Defect::NoMarks => Some(Damage::SetMarks(None)),
        Defect::LastMarks => Some(Damage::SetMarks(Some(LAST_MARK))),
        _ => None,
    }
}
