//! Supervisors. [`children`] manages the list of children, [`intensity`] limits and delays restarts, [`run`] is the process, and
//! [`handle`] is the public handle. [`singleton`] runs a child on one node of the cluster.

pub(crate) mod children;
mod handle;
mod intensity;
mod run;
pub(crate) mod singleton;
mod spec;

use std::time::Duration;

use self::intensity::Intensity;
use crate::actor::Process;
use crate::node::Node;
use crate::process::StartMode;

pub use handle::{ChildCounts, ChildInfo, ChildState, SupervisorError, SupervisorHandle};
pub use spec::{ChildSpec, Restart, Shutdown};

/// The strategy that decides which children are restarted when one fails.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Strategy {
    /// Restart only the failed child.
    #[default]
    OneForOne,
    /// Restart all children. The others are stopped first, in reverse start order.
    OneForAll,
    /// Restart the failed child and those that were started after it.
    RestForOne,
}

/// A builder for a supervisor: a process that starts child processes and restarts them when they fail, like OTP's
/// `supervisor`.
///
/// ```
/// use std::time::Duration;
/// use beamline::node::{ChildSpec, Strategy, Supervisor};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # use beamline::node::{Listen, Node};
/// # let node = Node::builder("a@127.0.0.1").cookie("secret").listen(Listen::Off).start().await?;
/// let supervisor = Supervisor::new(Strategy::OneForOne)
///     .intensity(3, Duration::from_secs(5))
///     .child(ChildSpec::process("worker", |mut me| async move {
///         while let Some(message) = me.receive().await {
///             println!("{:?} got {} bytes", me.pid(), message.len());
///         }
///     }))
///     .start(&node)
///     .await?;
/// for child in supervisor.which_children().await? {
///     println!("{}: {:?}", child.id, child.pid);
/// }
/// supervisor.stop().await; // stops the children first, in reverse start order
/// # Ok(())
/// # }
/// ```
///
/// # A child that keeps failing
///
/// By default, a supervisor without a parent never gives up. It restarts a child at once. If that child exits again within
/// 5 s, or cannot start, the supervisor pauses before each further restart: for 100 ms at first, and for 5 s at most.
///
/// A supervisor with a parent or an [`intensity`](Supervisor::intensity) gives up instead. It then logs an error, and
/// stops only itself and its children. If your program cannot work without them, stop it too:
///
/// ```no_run
/// # async fn example(node: beamline::node::Node, supervisor: beamline::node::SupervisorHandle) {
/// node.drain_on_signal_or(std::time::Duration::from_secs(5), supervisor.stopped()).await;
/// # }
/// ```
///
/// # From Elixir
///
/// Elixir's `Supervisor.which_children/1`, `count_children`, `terminate_child`, `restart_child` and `delete_child` work
/// from any node. Children can only be added from Rust, because a node never runs code from peers.
#[derive(Debug, Clone)]
#[must_use = "a supervisor and its children do not run until it is started"]
pub struct Supervisor {
    strategy: Strategy,
    intensity: Option<Intensity>,
    children: Vec<ChildSpec>,
}

impl Supervisor {
    /// Creates a supervisor without children.
    pub fn new(strategy: Strategy) -> Supervisor {
        Supervisor { strategy, intensity: None, children: Vec::new() }
    }

    /// Sets the maximum number of restarts within a period. A supervisor with a parent defaults to 1 in 5 s, like OTP.
    /// One without a parent has [no limit](Supervisor#a-child-that-keeps-failing) by default.
    ///
    /// If the limit is exceeded, the supervisor stops its children and exits with the reason `shutdown`, so that its
    /// own supervisor can react.
    pub fn intensity(mut self, restarts: usize, within: Duration) -> Supervisor {
        self.intensity = Some(Intensity::new(restarts, within));
        self
    }

    /// Adds a child. Children start in the order in which they were added, and stop in the reverse order.
    ///
    /// If a child panics before its process exists, that counts as a failed start. A failed restart is retried.
    pub fn child(mut self, child: ChildSpec) -> Supervisor {
        self.children.push(child);
        self
    }

    /// Starts the supervisor and waits until all children have started.
    ///
    /// If the future is dropped earlier, for example by [`tokio::time::timeout`], the supervisor stops the children
    /// that have started and exits.
    ///
    /// # Errors
    /// Fails if a child cannot start or two have the same id. Children that had started are stopped.
    pub async fn start(self, node: &Node) -> Result<SupervisorHandle, SupervisorError> {
        run::start(node.calls(), node.processes().caller_process(), StartMode::None, self).await
    }

    /// Like [`start`](Supervisor::start), and links the supervisor to `parent`, which should trap exits.
    ///
    /// # Errors
    /// Fails like [`start`](Supervisor::start).
    pub async fn start_link(self, parent: &Process) -> Result<SupervisorHandle, SupervisorError> {
        run::start(parent.calls(), parent.state(), StartMode::Link, self).await
    }

    /// Converts this supervisor into a child of another. It gets unlimited time to stop its own children.
    pub fn as_child(self, id: impl Into<String>) -> ChildSpec {
        spec::supervisor(id.into(), self)
    }
}
