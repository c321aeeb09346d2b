//! Permissions, enforced by types. A privileged function takes a [`Permit`], which only the site can issue.

use std::fmt;
use std::marker::PhantomData;

/// A set of permissions. Viewing is always allowed. Killing a process reveals nothing about it, so the permissions to
/// kill and to reveal are independent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Power(u8);

impl Power {
    /// View statistics and names.
    pub(crate) const VIEW: Power = Power(0);
    /// View data that might contain secrets: messages, dictionaries and process state.
    pub(crate) const REVEAL: Power = Power(1);
    /// Perform destructive actions, such as killing processes.
    pub(crate) const ACT: Power = Power(2);
    /// Run code. This implies all other permissions.
    pub(crate) const EVAL: Power = Power(7);

    /// Returns the union of both sets.
    pub(crate) fn and(self, other: Power) -> Power {
        Power(self.0 | other.0)
    }

    /// Returns whether this set includes all of `other`.
    pub(crate) fn has(self, other: Power) -> bool {
        self.0 & other.0 == other.0
    }

    /// Describes the permitted operation, for error messages.
    pub(crate) fn description(self) -> &'static str {
        match self {
            Power::VIEW => "view this page",
            Power::REVEAL => "view process contents",
            Power::ACT => "kill processes",
            Power::EVAL => "edit or run notebooks",
            _ => "view process contents and kill processes",
        }
    }
}

impl fmt::Display for Power {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match *self {
            Power::VIEW => "view",
            Power::REVEAL => "reveal",
            Power::ACT => "act",
            Power::EVAL => "eval",
            _ => "reveal and act",
        })
    }
}

/// A marker type for a permission. Viewing needs no marker.
pub(crate) trait Level: Send + Sync + 'static {
    const POWER: Power;
}

macro_rules! levels {
    ($($name:ident: $power:ident),*) => {$(
        #[doc = concat!("[`Power::", stringify!($power), "`] as a type.")]
        #[derive(Debug, Clone, Copy)]
        pub(crate) struct $name;

        impl Level for $name {
            const POWER: Power = Power::$power;
        }
    )*};
}

levels!(Reveal: REVEAL, Act: ACT, Eval: EVAL);

/// Proof that a request's visitor has a permission. Issued by [`Site::permit`](super::Site::permit).
#[derive(Debug, Clone)]
pub(crate) struct Permit<L: Level> {
    visitor: String,
    level: PhantomData<L>,
}

impl<L: Level> Permit<L> {
    pub(super) fn new(visitor: String) -> Self {
        Self { visitor, level: PhantomData }
    }

    /// Returns a permit for the user who started the program.
    pub(crate) fn operator() -> Self {
        Self::new("operator".to_owned())
    }

    /// Logs the visitor, the action (such as `eval` or `kill`) and the node to the `beamline::audit` tracing target.
    /// `what` identifies the object and must not contain secrets, so pass a hash instead of source code.
    pub(crate) fn audit(&self, action: &str, node: &str, what: &str) {
        tracing::info!(target: "beamline::audit", visitor = %self.visitor, action, node, what);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn act_and_reveal_are_independent() {
        assert!(!Power::ACT.has(Power::REVEAL) && !Power::REVEAL.has(Power::ACT));
        let both = Power::VIEW.and(Power::REVEAL).and(Power::ACT);
        assert!(both.has(Power::ACT) && both.has(Power::REVEAL) && !both.has(Power::EVAL));
        assert!(Power::EVAL.has(both) && Power::VIEW.has(Power::VIEW) && !Power::VIEW.has(Power::ACT));
    }
}
