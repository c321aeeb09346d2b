//! The error type for test clusters.

use std::error::Error as StdError;
use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use beamline_node::{CallError, StartError};
use beamline_proto::{NameError, NodeName};

/// A boxed error returned by the closure that starts an in-process node.
pub type BoxError = Box<dyn StdError + Send + Sync>;

/// The error returned when an operation on a test cluster fails.
///
/// After returning an error, the cluster prints its programs' output when it is dropped.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A node name is invalid.
    #[error("cannot create the test node {name:?}")]
    Name {
        /// The invalid name.
        name: String,
        /// The parse error.
        source: NameError,
    },
    /// Two nodes would have the same name.
    #[error("duplicate node name {0}; give each group a different base name")]
    SameName(NodeName),
    /// The node is not in this cluster.
    #[error("the cluster has no node {wanted}; use one of {}", names(.there))]
    NoNode {
        /// The requested name or index.
        wanted: String,
        /// The cluster's nodes, in order.
        there: Vec<NodeName>,
    },
    /// The node is not running.
    #[error("{0} is not running: it was stopped or killed")]
    NotRunning(NodeName),
    /// The node is already running.
    #[error("{0} is already running; stop or kill it first")]
    Running(NodeName),
    /// The operation only works for in-process nodes.
    #[error("cannot get a handle to {0}: it runs in a child process; use `call` instead")]
    NotInProcess(NodeName),
    /// A port for the cluster could not be bound.
    #[error("cannot listen on 127.0.0.1")]
    Listen(#[source] io::Error),
    /// The cluster's temporary folder could not be created.
    #[error("cannot create a temporary folder for the cluster")]
    Folder(#[source] io::Error),
    /// The hidden client node failed to start.
    #[error("cannot start the test's client node")]
    Outside(#[source] StartError),
    /// An in-process node failed to start.
    #[error("cannot start {node}")]
    Start {
        /// The node's name.
        node: NodeName,
        /// The startup error.
        source: BoxError,
    },
    /// The program was not found.
    #[error(
        "cannot find the program {}; build it with `cargo build --bin NAME`, or pass its path \
         (`env!(\"CARGO_BIN_EXE_NAME\")` for a binary in your package)", .0.display()
    )]
    NoProgram(PathBuf),
    /// The program could not be run.
    #[error("cannot run {}", .program.display())]
    Run {
        /// The program's path.
        program: PathBuf,
        /// The operating system error.
        source: io::Error,
    },
    /// The program exited unexpectedly, or exited with an error when it was stopped.
    #[error("{node} exited ({status}) with this output:\n{output}{}", database_advice())]
    Ended {
        /// The node's name.
        node: NodeName,
        /// The exit status.
        status: ExitStatus,
        /// The program's most recent output.
        output: String,
    },
    /// The program did not exit in time after SIGTERM, and was killed.
    #[error("{node} did not exit within {after:?} of SIGTERM and was killed, with this output:\n{output}")]
    StillRuns {
        /// The node's name.
        node: NodeName,
        /// The time limit that expired.
        after: Duration,
        /// The program's most recent output.
        output: String,
    },
    /// The program could not be signalled.
    #[error("cannot send a signal to {node}")]
    Signal {
        /// The node's name.
        node: NodeName,
        /// The operating system error.
        source: io::Error,
    },
    /// A condition did not become true before the deadline.
    #[error("timed out after {after:?} waiting until {what} (last result: {last})")]
    Deadline {
        /// A description of the condition.
        what: String,
        /// The time limit that expired.
        after: Duration,
        /// The result of the last poll.
        last: String,
    },
    /// A call failed or returned a value of the wrong type.
    #[error(transparent)]
    Call(#[from] CallError),
}

fn names(nodes: &[NodeName]) -> String {
    nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ")
}

/// Returns the line that follows a program's output if the test has a `DATABASE_URL`, which the program may have missed.
pub(super) fn database_advice() -> &'static str {
    if std::env::var_os("DATABASE_URL").is_none_or(|url| url.is_empty()) {
        return "";
    }
    "A test's programs do not inherit DATABASE_URL. If this one needs it, add `.env(\"DATABASE_URL\", url)` to its `Program`.\n"
}
