//! The *level* of a peer: one number that says which frames and keys its release knows. `Beamline.Level` is this module's twin.
//!
//! Channels, pipes and the announcements of hosts all name it. "The last release as a peer" in `CONTRIBUTING.md` shows how
//! to add one.
//!
//! | level | release | what it adds |
//! | --- | --- | --- |
//! | 1 | 0.1.7 | It has no key `level`. Earlier releases open a channel with the same number. |
//! | 2 | 0.1.8 | It names its level, and so needs none of the older signals. |

use std::time::Instant;

use beamline_node::Node;
use beamline_term::Pid;
use beamline_util::warning_limit::WarningLimit;
use serde::{Deserialize, Serialize};
use tracing::warn;

/// A peer below this level can also be older than 0.1.7, which only its other keys and frames show.
pub const LEVEL_NAMED: Level = Level::since(2);

/// Why a peer is turned away. It follows the peer's name in a sentence.
pub const OUTDATED: &str =
    "runs a release of Beamline before 0.1.7, which cannot share a cluster with this one; upgrade it to 0.1.7 first";

/// What a release knows of the protocols. A higher level includes all lower ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Level(pub(crate) u64);

impl Level {
    /// The level of this release.
    pub const CURRENT: Level = Level(2);
    /// The level of the last release. A peer below it is turned away.
    pub const OLDEST: Level = Level(1);

    /// Returns the level that has added something, for a constant that a branch compares a peer with.
    ///
    /// # Panics
    /// Panics if no supported peer is below that level, or if it is above the current one. A constant then does not compile.
    pub const fn since(number: u64) -> Level {
        assert!(number > Level::OLDEST.0, "every supported peer has this level; delete the branches that test for it");
        assert!(number <= Level::CURRENT.0, "no release has this level; raise the current level");
        Level(number)
    }

    /// Returns the level of a peer that names none.
    pub const fn unnamed() -> Level {
        Level(1)
    }

    /// Returns whether a peer with this level is turned away.
    pub fn is_outdated(self) -> bool {
        self < Level::OLDEST
    }
}

/// A peer that is turned away tries again several times a second.
#[derive(Default)]
struct Warnings(WarningLimit);

/// Logs that a peer is turned away. `role` says what it is, such as `"a client"`.
pub fn report_outdated(node: &Node, role: &str, peer: &Pid) {
    if node.extension::<Warnings>().0.admit(Instant::now()).is_some() {
        warn!(peer = ?peer.node(), "turning {role} away, because it {OUTDATED}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "delete the branches")]
    fn no_branch_tests_for_a_level_that_every_peer_has() {
        Level::since(Level::OLDEST.0);
    }

    #[test]
    #[should_panic(expected = "raise the current level")]
    fn no_branch_tests_for_a_level_that_no_peer_has() {
        Level::since(Level::CURRENT.0 + 1);
    }
}
