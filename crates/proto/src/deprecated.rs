//! Deprecated names, which forward to their replacements.

use std::time::Duration;

use beamline_term::{Atom, Origin, Pid, Reference};
use bytes::Bytes;

use crate::control::{self, Control, ControlError, Execute, SpawnRequest};
use crate::flags::Flags;
use crate::frame::{self, FrameError, Reader, Reply};
use crate::global::Global;
use crate::links::{AliasDelivery, ExitSignals, LinkTable};
use crate::{NodeName, gossip};

/// Renamed to [`links`](crate::links).
#[deprecated(since = "0.1.1", note = "use `links`")]
pub mod ties {
    pub use crate::links::{Alias, Watch, Watcher};

    /// Renamed to [`crate::links::LinkTable`].
    #[deprecated(since = "0.1.1", note = "use `links::LinkTable`")]
    pub type Ties<L> = crate::links::LinkTable<L>;

    /// Renamed to [`crate::links::BrokenLinks`].
    #[deprecated(since = "0.1.1", note = "use `links::BrokenLinks`")]
    pub type Lost<L> = crate::links::BrokenLinks<L>;

    /// Renamed to [`crate::links::ExitSignals`].
    #[deprecated(since = "0.1.1", note = "use `links::ExitSignals`")]
    pub type Farewell<L> = crate::links::ExitSignals<L>;
}

/// Renamed to [`control::CallRequest`].
#[deprecated(since = "0.1.1", note = "use `CallRequest`")]
pub type Calling<'a> = control::CallRequest<'a>;

/// Renamed to [`frame::Reply`].
#[deprecated(since = "0.1.1", note = "use `Reply`")]
pub type Answer<'a> = Reply<'a>;

/// Renamed to [`frame::FRAGMENT_SIZE`].
#[deprecated(since = "0.1.1", note = "use `FRAGMENT_SIZE`")]
pub const FRAGMENT: usize = frame::FRAGMENT_SIZE;

/// Renamed to [`frame::MAX_UNFRAGMENTED`].
#[deprecated(since = "0.1.1", note = "use `MAX_UNFRAGMENTED`")]
pub const WHOLE: usize = frame::MAX_UNFRAGMENTED;

/// Renamed to [`frame::write_reply`].
#[deprecated(since = "0.1.1", note = "use `write_reply`")]
pub fn write_answer(
    out: &mut Vec<u8>,
    flags: Flags,
    request: &Execute,
    process: &Pid,
    reason: impl FnOnce(&mut Vec<u8>),
) -> Result<(), FrameError> {
    frame::write_reply(out, flags, request, process, reason)
}

/// Renamed to [`gossip::decode_plain`].
#[deprecated(since = "0.1.1", note = "use `decode_plain`")]
pub fn hear(packet: &[u8]) -> Result<NodeName, gossip::Refused> {
    gossip::decode_plain(packet)
}

impl Control {
    /// Renamed to [`Self::required_sender`].
    #[deprecated(since = "0.1.1", note = "use `required_sender`")]
    pub fn own_process(&self) -> Option<&Pid> {
        self.required_sender()
    }
}

impl Execute {
    /// Renamed to [`Self::is_from`].
    #[deprecated(since = "0.1.1", note = "use `is_from`")]
    pub fn is_of(&self, node: &Atom) -> bool {
        self.is_from(node)
    }

    /// Renamed to [`Self::decode`].
    #[deprecated(since = "0.1.1", note = "use `decode`")]
    pub fn whole(&self) -> Result<(Box<SpawnRequest>, Bytes), ControlError> {
        self.decode()
    }
}

impl Reader {
    /// Renamed to [`Self::for_node`].
    #[deprecated(since = "0.1.1", note = "use `for_node`")]
    #[must_use]
    pub fn of_node(self, origin: &Origin) -> Reader {
        self.for_node(origin)
    }

    /// Renamed to [`Self::next_reply`].
    #[deprecated(since = "0.1.1", note = "use `next_reply`")]
    pub fn next_answer(&mut self) -> Option<Reply<'_>> {
        self.next_reply()
    }
}

impl Reply<'_> {
    /// Renamed to [`Self::is_exit`].
    #[deprecated(since = "0.1.1", note = "use `is_exit`")]
    pub fn is_end(&self) -> bool {
        self.is_exit()
    }

    /// Renamed to [`Self::exit_parts`].
    #[deprecated(since = "0.1.1", note = "use `exit_parts`")]
    pub fn end(&self) -> Option<(&[u8], &[u8])> {
        self.exit_parts()
    }

    /// Renamed to [`Self::skip`].
    #[deprecated(since = "0.1.1", note = "use `skip`")]
    pub fn pass(self) {
        self.skip()
    }
}

impl Global {
    /// Renamed to [`Self::disconnect_gracefully`].
    #[deprecated(since = "0.1.1", note = "use `disconnect_gracefully`")]
    pub fn part(&mut self, node: &NodeName, now: Duration) {
        self.disconnect_gracefully(node, now)
    }
}

impl<L: Clone + PartialEq> LinkTable<L> {
    /// Renamed to [`Self::unlink_local`].
    #[deprecated(since = "0.1.1", note = "use `unlink_local`")]
    pub fn unlink_here(&mut self, peer: &Pid) -> bool {
        self.unlink_local(peer)
    }

    /// Renamed to [`Self::deliver_to_alias`].
    #[deprecated(since = "0.1.1", note = "use `deliver_to_alias`")]
    pub fn through(&mut self, reference: &Reference) -> Option<AliasDelivery<L>> {
        self.deliver_to_alias(reference)
    }

    /// Renamed to [`Self::into_exit_signals`].
    #[deprecated(since = "0.1.1", note = "use `into_exit_signals`")]
    pub fn end(self) -> ExitSignals<L> {
        self.into_exit_signals()
    }
}
