//! Options for monitors and aliases.

use beamline_proto::links::Alias;
use beamline_term::Term;

/// The rule for when an alias is deactivated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum AliasKind {
    /// The alias stays active until [`Process::unalias`](crate::Process::unalias).
    #[default]
    Explicit,
    /// The alias is deactivated by the first message sent to it.
    Reply,
}

/// The options for [`Process::monitor_with`](crate::Process::monitor_with), like those of `erlang:monitor/3`.
#[derive(Clone, Debug, Default)]
pub struct MonitorOptions {
    pub(crate) alias: Option<Alias>,
    pub(crate) tag: Option<Term>,
}

impl MonitorOptions {
    /// Creates the options for a plain monitor.
    pub fn new() -> MonitorOptions {
        MonitorOptions::default()
    }

    /// Makes the reference an alias that stays active until you remove it, like `{alias, explicit_unalias}`.
    pub fn alias(mut self) -> MonitorOptions {
        self.alias = Some(Alias::Explicit);
        self
    }

    /// Makes the reference an alias that is removed with the monitor, like `{alias, demonitor}`.
    pub fn alias_until_down(mut self) -> MonitorOptions {
        self.alias = Some(Alias::Demonitor);
        self
    }

    /// Makes the reference an alias whose first message removes both the alias and the monitor, like
    /// `{alias, reply_demonitor}`.
    pub fn alias_until_reply(mut self) -> MonitorOptions {
        self.alias = Some(Alias::ReplyDemonitor);
        self
    }

    /// Sets the first element of the notification, which replaces the atom `DOWN`.
    pub fn tag(mut self, tag: impl Into<Term>) -> MonitorOptions {
        self.tag = Some(tag.into());
        self
    }
}
