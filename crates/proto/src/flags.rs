//! Distribution flags, which describe a node's capabilities. A connection uses the flags that both nodes support.
//!
//! The values come from `dist.h`. The manual gives a different value for [`Flags::MANDATORY_25_DIGEST`].

use std::fmt;
use std::ops::{BitAnd, BitOr};

/// A set of distribution flags.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Flags(u64);

macro_rules! flags {
    ($($(#[$doc:meta])* $name:ident = $value:expr;)*) => {
        impl Flags {
            $($(#[$doc])* pub const $name: Flags = Flags($value);)*
        }

        const NAMES: &[(u64, &str)] = &[$(($value, stringify!($name))),*];
    };
}

flags! {
    /// The node is visible, so it is listed in `nodes()`.
    PUBLISHED = 0x1;
    /// References of more than one word.
    EXTENDED_REFERENCES = 0x4;
    /// Monitors.
    DIST_MONITOR = 0x8;
    /// Funs.
    FUN_TAGS = 0x10;
    /// Monitors on names.
    DIST_MONITOR_NAME = 0x20;
    /// The newer encoding of funs.
    NEW_FUN_TAGS = 0x80;
    /// Extended pids and ports.
    EXTENDED_PIDS_PORTS = 0x100;
    /// External funs.
    EXPORT_PTR_TAG = 0x200;
    /// Bit strings.
    BIT_BINARIES = 0x400;
    /// Floats as eight bytes.
    NEW_FLOATS = 0x800;
    /// Unicode in the I/O protocol.
    UNICODE_IO = 0x1000;
    /// Distribution headers with an atom cache.
    DIST_HDR_ATOM_CACHE = 0x2000;
    /// Short atoms.
    SMALL_ATOM_TAGS = 0x4000;
    /// Atoms in UTF-8.
    UTF8_ATOMS = 0x10000;
    /// Maps.
    MAP_TAG = 0x20000;
    /// 32-bit creations.
    BIG_CREATION = 0x40000;
    /// Messages include the sender's pid.
    SEND_SENDER = 0x80000;
    /// Any term can be a sequential trace label.
    BIG_SEQTRACE_LABELS = 0x100000;
    /// Exit reasons follow the control message as a payload.
    EXIT_PAYLOAD = 0x400000;
    /// Large messages can be fragmented.
    FRAGMENTS = 0x800000;
    /// The handshake introduced in OTP 23.
    HANDSHAKE_23 = 0x1000000;
    /// Unlinking with an acknowledgement.
    UNLINK_ID = 0x2000000;
    /// Shorthand for all the flags that OTP 25 requires.
    MANDATORY_25_DIGEST = 0x4000000;
    /// Spawn requests.
    SPAWN = 1 << 32;
    /// The node requests a dynamic name.
    NAME_ME = 1 << 33;
    /// Larger pids, ports and references.
    V4_NC = 1 << 34;
    /// Process aliases.
    ALIAS = 1 << 35;
    /// Signals with alternative actions (OTP 28): sends and exits to aliases, priorities.
    ALTACT_SIG = 1 << 37;
    /// Native records (OTP 29).
    NATIVE_RECORDS = 1 << 38;
}

impl Flags {
    /// No flags.
    pub const NONE: Flags = Flags(0);

    /// The individual flags that OTP 25 requires.
    pub const MANDATORY_25: Flags = Flags(0x0107_0F94);

    /// The flags that Beamline requires, like OTP 26 and later.
    pub const MANDATORY: Flags = Flags(0x4_0307_0F94);

    /// The flags that a hidden Beamline node offers: everything it supports. The atom cache is left out, so headers are
    /// always empty and frames can be decoded in any order.
    pub const OFFERED: Flags = Flags(0x2D_07DF_5FBC);

    /// Offered instead of `PUBLISHED` by a rust-only node. OTP does not assign this bit and ignores it, so the
    /// connection is hidden unless both ends offer it.
    #[doc(hidden)]
    pub const RUST_ONLY: Flags = Flags(1 << 56);

    /// Marks a connection between a visible node and a rust-only node. It is never sent.
    #[doc(hidden)]
    pub const HIDDEN_MEMBER: Flags = Flags(1 << 57);

    /// Returns the flags of a connection on which we offered these flags and the peer offered `theirs`.
    pub(crate) fn negotiate(self, theirs: Flags) -> Flags {
        let shared = self & theirs;
        let only_one_end = (self | theirs).without(shared);
        if only_one_end.contains(Flags::PUBLISHED | Flags::RUST_ONLY) { shared | Flags::HIDDEN_MEMBER } else { shared }
    }

    /// Creates a set from its raw bits.
    pub const fn from_bits(bits: u64) -> Flags {
        Flags(bits)
    }

    /// Returns the raw bits.
    pub const fn bits(self) -> u64 {
        self.0
    }

    /// Returns true if every flag in `other` is set.
    pub const fn contains(self, other: Flags) -> bool {
        self.0 & other.0 == other.0
    }

    /// Returns this set without the flags in `other`.
    pub const fn without(self, other: Flags) -> Flags {
        Flags(self.0 & !other.0)
    }

    /// Returns the mandatory flags that are not set. The digest flag counts as all of [`Flags::MANDATORY_25`].
    pub fn missing(self) -> Flags {
        let stated = if self.contains(Flags::MANDATORY_25_DIGEST) { self | Flags::MANDATORY_25 } else { self };
        Flags::MANDATORY.without(stated)
    }

    /// Returns true if no flags are set.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns the OTP names of the flags that are set, without the `DFLAG_` prefix.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        NAMES.iter().filter(move |(value, _)| self.0 & value != 0).map(|(_, name)| *name)
    }
}

impl BitAnd for Flags {
    type Output = Flags;
    fn bitand(self, other: Flags) -> Flags {
        Flags(self.0 & other.0)
    }
}

impl BitOr for Flags {
    type Output = Flags;
    fn bitor(self, other: Flags) -> Flags {
        Flags(self.0 | other.0)
    }
}

impl fmt::Display for Flags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, name) in self.names().enumerate() {
            write!(f, "{}{name}", if index == 0 { "" } else { ", " })?;
        }
        Ok(())
    }
}

impl fmt::Debug for Flags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn real_nodes_offer_all_mandatory_flags() {
        for word in [0x0D_07DF_7FBD, 0x0D_07DF_7FBC, 0x6D_07DF_7FBD, 0x4_0600_0000] {
            assert_eq!(Flags::from_bits(word).missing(), Flags::NONE, "{word:#x}");
        }
    }

    #[test]
    fn only_a_visible_and_a_rust_only_node_are_hidden_members_to_each_other() {
        let kinds = [Flags::PUBLISHED, Flags::RUST_ONLY, Flags::NONE];
        let negotiated = kinds.map(|ours| kinds.map(|theirs| ours.negotiate(theirs | Flags::HIDDEN_MEMBER)));
        assert_eq!(negotiated[0], [Flags::PUBLISHED, Flags::HIDDEN_MEMBER, Flags::NONE]);
        assert_eq!(negotiated[1], [Flags::HIDDEN_MEMBER, Flags::RUST_ONLY, Flags::NONE]);
        assert_eq!(negotiated[2], [Flags::NONE; 3]);
    }

    #[test]
    fn missing_flags_are_displayed_by_name() {
        let word = Flags::OFFERED.without(Flags::V4_NC);
        assert_eq!(word.missing().to_string(), "V4_NC");
    }
}
