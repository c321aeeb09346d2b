//! The effects that the `global` state machine asks its driver to perform, and the types for requests and their
//! results.
//!
//! Effects must be performed in order. For example, a peer must learn about new nodes before its lock is released.

use beamline_term::{Pid, Term};

use crate::NodeName;

/// The ID of a call from the state machine to a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

/// The ID of a request from the local application. The driver chooses it, and it must be unique among pending requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// The ID of a lock: a resource and a requester. Processes that use the same requester share the lock.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LockId {
    /// The resource to lock. `global` itself locks the atom `global`.
    pub resource: Term,
    /// The requester, usually a pid.
    pub requester: Term,
}

/// The method that resolves a conflict when two nodes connect and have different processes under the same name.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub enum Method {
    /// Keep the process whose node name sorts first, and kill the other.
    #[default]
    RandomExit,
    /// Keep the process whose node name sorts first, and send `{global_name_conflict, Name}` to the other.
    RandomNotify,
    /// Unregister both processes, and send `{global_name_conflict, Name, OtherPid}` to each.
    NotifyAll,
    /// An external fun of arity 3, which runs on the node of the name's owner.
    Custom(Term),
}

/// The reason that a call, an RPC or a connection attempt got no reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallFailure {
    /// The peer has no such process.
    #[error("no process with that name is running on the peer")]
    NoProcess,
    /// The connection was lost.
    #[error("the connection was lost")]
    NodeDown,
    /// The peer did not reply in time.
    #[error("the peer did not reply in time")]
    Timeout,
}

/// The result of a local request.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Completion {
    /// The registration, unregistration, unlock or sync succeeded.
    Done,
    /// The lock was acquired on all nodes.
    Locked,
    /// Another requester holds the lock, and no retries are left.
    NotLocked,
    /// The name is already registered to the given process.
    Taken(Pid),
    /// The process already has the given name. `global` allows one name per process.
    Named(Term),
    /// Too many requests are pending.
    Busy,
}

/// An action for the driver to perform.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Effect {
    /// Send a message to `global_name_server` on a connected node. Drop it if the connection has closed.
    Send {
        /// The destination node.
        node: NodeName,
        /// The complete message. Casts are already wrapped.
        message: Term,
    },
    /// Send a message to a process.
    SendPid {
        /// The process.
        pid: Pid,
        /// The message.
        message: Term,
    },
    /// Reply to a `gen_server` call.
    Reply {
        /// The `{Pid, Tag}` from the call, unchanged.
        to: Term,
        /// The reply.
        reply: Term,
    },
    /// Call `global_name_server` on a node (monitor, `'$gen_call'`, demonitor) and pass the outcome to
    /// [`Global::reply`](super::Global::reply).
    ///
    /// Wait until the peer replies, reports that the process does not exist, or disconnects. Do not use a timeout: a
    /// lock granted after the timeout would never be released.
    Call {
        /// The ID to pass back with the outcome.
        id: CallId,
        /// The node to call. It was connected when the effect was created.
        node: NodeName,
        /// The calling process, which the peer treats as the holder of the lock.
        from: Pid,
        /// The request.
        request: Term,
    },
    /// Run a function on a node, possibly this one, and pass the outcome to
    /// [`Global::rpc_reply`](super::Global::rpc_reply).
    Rpc {
        /// The ID to pass back with the outcome.
        id: CallId,
        /// The node to run the function on.
        node: NodeName,
        /// The module.
        module: Term,
        /// The function.
        function: Term,
        /// The arguments.
        arguments: Vec<Term>,
    },
    /// Open a visible connection to a node. Report success with `node_up`, a hidden connection with
    /// [`Global::connected_hidden`](super::Global::connected_hidden), and anything else with
    /// [`Global::connect_failed`](super::Global::connect_failed).
    Connect(NodeName),
    /// Close the connection to a node, then report it with `node_down`.
    Disconnect(NodeName),
    /// Monitor a process. Call [`Global::process_down`](super::Global::process_down) when it exits, or if it has
    /// already exited.
    Monitor(Pid),
    /// Stop monitoring a process.
    Demonitor(Pid),
    /// Kill a process that lost a name conflict. Connect to its node first if necessary, because so far only the peer
    /// might be connected to it.
    Kill(Pid),
    /// Notify a process of a name conflict, connecting to its node first if necessary.
    Notify {
        /// The process.
        pid: Pid,
        /// The message.
        message: Term,
    },
    /// A name was registered, moved to another process, or unregistered.
    Name {
        /// The name.
        name: Term,
        /// The new owner, or `None` if the name was unregistered.
        pid: Option<Pid>,
    },
    /// A local request has completed.
    Complete {
        /// The request.
        request: RequestId,
        /// The result.
        completion: Completion,
    },
    /// Log a warning for the operator.
    Warn(String),
}
