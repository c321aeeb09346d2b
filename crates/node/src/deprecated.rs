//! Deprecated names of public methods and constants.

use beamline_term::{Pid, Term};

use crate::{Module, Node, Origin, Raise, Reason};

impl Node {
    /// The old name of [`send_exit`](Node::send_exit).
    #[deprecated(since = "0.2.0", note = "use `send_exit`")]
    pub fn exit(&self, pid: &Pid, reason: impl Into<Reason>) {
        self.send_exit(pid, reason);
    }
}

impl Module {
    /// The old name of [`function_with_origin`](Module::function_with_origin).
    #[deprecated(since = "0.2.0", note = "use `function_with_origin`")]
    pub fn function_from<F, Fut>(self, name: &'static str, arity: usize, function: F) -> Module
    where
        F: Fn(Origin, Vec<Term>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Term, Raise>> + Send + 'static,
    {
        self.function_with_origin(name, arity, function)
    }
}

#[cfg(feature = "dns")]
impl crate::dns::Dns {
    /// The old name of [`MAX_TTL`](Self::MAX_TTL).
    #[deprecated(since = "0.2.0", note = "use `MAX_TTL`")]
    pub const LONGEST: std::time::Duration = Self::MAX_TTL;
}
