//! The errors of starting a presence and tracking entries.

use std::time::Duration;

/// An error from starting a [`Presence`](crate::presence::Presence) or changing an entry.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PresenceError {
    /// This node already runs a presence of that name.
    #[error("cannot start the presence: {name} is already running on this node; clone its handle instead")]
    #[non_exhaustive]
    AlreadyRunning {
        /// The name of the presence.
        name: String,
    },
    /// The pool size is 0 or more than 1024.
    #[error("cannot start the presence: the pool size is {size}; use 1 to 1024")]
    #[non_exhaustive]
    PoolSize {
        /// The size that was set.
        size: u32,
    },
    /// The periods would make nodes count each other as down.
    #[error(
        "cannot start the presence: the broadcast period is {broadcast:?} and the down period is {down:?}; use a \
         broadcast period of 1 ms to an hour, and a down period that is at least twice as long"
    )]
    #[non_exhaustive]
    Periods {
        /// The broadcast period.
        broadcast: Duration,
        /// The down period.
        down: Duration,
    },
    /// The metadata could not be serialized as a term.
    #[error("cannot encode the metadata")]
    Encode(#[from] beamline_term::serde::Error),
    /// Phoenix could not find or encode the entry, so it was not tracked.
    #[error("cannot track the entry: {reason}")]
    #[non_exhaustive]
    Invalid {
        /// What is wrong with the entry, and what to use instead.
        reason: String,
    },
    /// The process already has an entry with this topic and key.
    #[error("cannot track the entry: the process already has one with this topic and key; update that one")]
    AlreadyTracked,
    /// The entry has left, or never joined.
    #[error("cannot update the entry: it is not tracked")]
    NotTracked,
    /// This node's entries in the topic's shard would exceed 128 MiB.
    #[error("cannot track the entry: this node's entries would exceed 128 MiB; use less metadata or a larger pool")]
    Full,
    /// The node is draining or has stopped.
    #[error("cannot track the entry: the node is draining or has stopped")]
    Stopped,
}

beamline_node::__raise_from! { PresenceError }
