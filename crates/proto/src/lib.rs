//! The Erlang distribution protocol as pure state machines.
//!
//! Each state machine takes bytes and the current time, and returns events, bytes and deadlines. This crate does not
//! open sockets, read the clock or depend on an async runtime, so every protocol rule can be tested with plain function
//! calls.
//!
//! | module | contents | OTP documentation |
//! | --- | --- | --- |
//! | [`name`] | node names and cookies | "Distributed Erlang" |
//! | [`epmd`] | port registration and lookup | "Distribution Protocol", EPMD protocol |
//! | [`flags`] | the capabilities that two nodes negotiate | "Distribution Protocol", distribution flags |
//! | [`handshake`] | name exchange and cookie authentication | "Distribution Protocol", handshake |
//! | [`frame`] | frames, ticks, headers and fragments | "Distribution Protocol", protocol between connected nodes |
//! | [`gossip`] | the heartbeats of libcluster's two kinds of gossip | none; libcluster's `Cluster.Strategy.Gossip` and `AuthenticatedGossip` |
//! | [`global`] | cluster-wide names and locks | module `global` |
//! | [`pg`] | distributed process groups | module `pg` |
//! | [`control`] | signals between processes | "Distribution Protocol", control messages |
//! | [`links`] | links, monitors and aliases of a process | "Distribution Protocol", protocol for links; "Processes", signals |

pub mod control;
pub mod epmd;
pub mod flags;
pub mod frame;
pub mod global;
pub mod gossip;
pub mod handshake;
pub mod links;
pub mod name;
pub mod pg;

/// For Beamline's other crates. Nothing here is promised.
#[doc(hidden)]
pub mod internal {
    pub use crate::handshake::acceptor::claimed_creation;
}

pub use beamline_term::Creation;
pub use name::{Cookie, NameError, NodeName};
