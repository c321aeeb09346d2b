//! Decides which signals a peer can receive, given the flags of its connection.
//!
//! C and Java nodes offer few of the optional flags, and close the connection when they get an unknown control message.

use super::Control;
use crate::flags::Flags;

impl Flags {
    /// Returns true if the peer can receive monitors.
    ///
    /// Like OTP, this requires both monitor flags even for a monitor on a pid: libei offers [`Flags::DIST_MONITOR`],
    /// but does not implement it.
    #[inline]
    pub const fn supports_monitors(self) -> bool {
        self.contains(Flags::DIST_MONITOR) && self.contains(Flags::DIST_MONITOR_NAME)
    }

    /// Returns true if the peer can send and receive messages to aliases.
    #[inline]
    pub const fn supports_aliases(self) -> bool {
        self.contains(Flags::ALIAS) || self.contains(Flags::ALTACT_SIG)
    }
}

impl Control {
    /// Returns true if this signal can be sent on a connection with these flags.
    #[inline]
    pub(super) fn is_allowed_by(&self, flags: Flags) -> bool {
        match self {
            Control::Monitor { .. } | Control::Demonitor { .. } => flags.supports_monitors(),
            Control::SpawnRequest(_) => flags.contains(Flags::SPAWN),
            Control::AliasSend { .. } => flags.supports_aliases(),
            Control::RegExit2 { .. } | Control::AliasExit2 { .. } => flags.contains(Flags::ALTACT_SIG),
            // The peer asked for these replies.
            Control::MonitorExit { .. } | Control::SpawnReply { .. } => true,
            // The handshake requires `UNLINK_ID`.
            Control::UnlinkId { .. } | Control::UnlinkIdAck { .. } => true,
            // Each of these has a form that every node understands.
            Control::Send { .. }
            | Control::RegSend { .. }
            | Control::Link { .. }
            | Control::Exit { .. }
            | Control::Exit2 { .. }
            | Control::GroupLeader { .. } => true,
        }
    }
}
