//! Reads the states of a closed shard for its successor.

use super::Table;
use crate::parts::Position;
use crate::protocol::Shard;

impl Table {
    pub(in crate::host) fn part(&self, shard: Shard, position: Position, size: usize) -> Option<Vec<u8>> {
        position.part(self.shard(shard).states.iter(), size)
    }

    /// Returns about how many bytes the states of a closed shard take.
    pub(in crate::host) fn size_of_states(&self, shard: Shard) -> usize {
        self.shard(shard).states.size()
    }
}
