//! Reuses the buffers of large messages, in the whole program.
//!
//! An allocator tends to return large blocks to the OS, and the page faults of fresh memory cost about ten times as much as
//! filling it. A buffer is only kept while a [`Keeper`] exists, which also frees those that nobody uses.
//!
//! Huge pages would be no substitute. A virtual machine that reports free pages to its host takes five times as long to get those.

use std::ops::RangeInclusive;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::{Bytes, BytesMut};

use crate::message_buffer::MessageBuffer;

/// The smallest buffer that is reused. It is just above the largest message that is sent without fragments.
pub const MIN_SIZE: usize = 80 << 10;

/// The limits on the number of spare buffers and on their total size.
const MAX_BUFFERS: usize = 128;
const MAX_BYTES: usize = 64 << 20;

/// A buffer above this size would push out most of the others. It is only kept while such messages [repeat](HugeMessages).
const HUGE_SIZE: usize = MAX_BYTES / 2;

/// The limit on the total size during that time. It has room for a request and its reply.
const MAX_BYTES_WITH_HUGE: usize = 256 << 20;

const SIZES: RangeInclusive<usize> = MIN_SIZE..=MAX_BYTES_WITH_HUGE / 2;

static SPARES: Mutex<Spares> = Mutex::new(Spares::new());

/// Returns an empty spare buffer with room for `size` bytes. It is at most twice as large, because its contents will keep all of it in memory.
pub fn take(size: usize) -> Option<BytesMut> {
    take_vec(size).map(|buffer| Bytes::from(buffer).into())
}

fn take_vec(size: usize) -> Option<Vec<u8>> {
    if !SIZES.contains(&size) {
        return None;
    }
    let taken = spares().take(size);
    taken.ok()
}

/// Keeps a buffer for reuse, or frees it.
pub(crate) fn put(mut buffer: Vec<u8>) {
    if SIZES.contains(&buffer.capacity()) {
        buffer.clear();
        let surplus = spares().put(buffer);
        drop(surplus);
    }
}

/// Works like [`Vec::reserve`], but moves the contents to a spare buffer if there is one.
#[inline]
pub fn reserve(buffer: &mut Vec<u8>, additional: usize) {
    if buffer.capacity() - buffer.len() < additional {
        grow(buffer, additional);
    }
}

fn grow(buffer: &mut Vec<u8>, additional: usize) {
    let size = buffer.len().saturating_add(additional).max(2 * buffer.capacity());
    if !move_to_spare(buffer, size) {
        buffer.reserve(additional);
    }
}

/// Moves the contents to a spare buffer with room for `size` bytes. Returns whether there was one.
pub(crate) fn move_to_spare(buffer: &mut Vec<u8>, size: usize) -> bool {
    let Some(mut spare) = take_vec(size) else { return false };
    spare.extend_from_slice(buffer);
    put(std::mem::replace(buffer, spare));
    true
}

/// Converts a buffer to `Bytes`. A large one becomes a spare buffer when its last slice is dropped.
#[inline]
pub fn freeze_vec(buffer: Vec<u8>) -> Bytes {
    if buffer.capacity() < MIN_SIZE { buffer.into() } else { MessageBuffer::from(buffer).freeze() }
}

/// Works like [`Bytes::copy_from_slice`], but uses a spare buffer if there is one.
#[inline]
pub fn copy(bytes: &[u8]) -> Bytes {
    if bytes.len() < MIN_SIZE {
        return Bytes::copy_from_slice(bytes);
    }
    let mut buffer = MessageBuffer::default();
    buffer.append(bytes, bytes.len());
    buffer.freeze()
}

/// A guard that lets buffers be kept. Its owner calls [`Keeper::sweep`] every few seconds.
#[derive(Debug)]
pub struct Keeper(());

impl Keeper {
    /// Keeps buffers until the last such guard is dropped.
    pub fn start() -> Keeper {
        spares().keepers += 1;
        Keeper(())
    }

    /// Frees the buffers that have not been used since the previous sweep.
    pub fn sweep(&self) {
        let surplus = spares().sweep();
        drop(surplus);
    }
}

impl Drop for Keeper {
    fn drop(&mut self) {
        let surplus = spares().remove_keeper();
        drop(surplus);
    }
}

fn spares() -> MutexGuard<'static, Spares> {
    SPARES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The spare buffers. Its methods return the ones to free, since that is too slow to do under the lock.
struct Spares {
    /// The oldest is first.
    buffers: Vec<Vec<u8>>,
    /// How many of them were already here at the previous sweep.
    stale: usize,
    /// How many more were requested than have come back. Keeping others would only take them from the allocator.
    wanted: usize,
    keepers: usize,
    huge_messages: HugeMessages,
}

/// How often the program has recently needed a huge buffer. A single message must not leave that much memory behind.
#[derive(Clone, Copy, PartialEq)]
enum HugeMessages {
    None,
    /// One has been freed.
    Once,
    /// Another has been requested since then.
    Repeated,
}

impl Spares {
    const fn new() -> Spares {
        Spares { buffers: Vec::new(), stale: 0, wanted: 0, keepers: 0, huge_messages: HugeMessages::None }
    }

    /// Prefers the newest buffer, which may still be in the CPU's cache. If none fits, a huge one replaces the other huge ones.
    fn take(&mut self, size: usize) -> Result<Vec<u8>, Vec<Vec<u8>>> {
        self.wanted = MAX_BUFFERS.min(self.wanted + 1);
        if let Some(index) = self.buffers.iter().rposition(|buffer| (size..=2 * size).contains(&buffer.capacity())) {
            return Ok(self.remove(index));
        }
        let mut surplus = Vec::new();
        if size > HUGE_SIZE && self.huge_messages != HugeMessages::None {
            self.huge_messages = HugeMessages::Repeated;
            while let Some(index) = self.buffers.iter().position(|buffer| buffer.capacity() > HUGE_SIZE) {
                surplus.push(self.remove(index));
            }
        }
        Err(surplus)
    }

    fn put(&mut self, buffer: Vec<u8>) -> Vec<Vec<u8>> {
        if self.keepers == 0 || self.wanted == 0 {
            return vec![buffer];
        }
        self.wanted -= 1;
        let keeps_huge = self.huge_messages == HugeMessages::Repeated;
        if buffer.capacity() > HUGE_SIZE && !keeps_huge {
            self.huge_messages = HugeMessages::Once;
            return vec![buffer];
        }
        self.buffers.push(buffer);
        let max_bytes = if keeps_huge { MAX_BYTES_WITH_HUGE } else { MAX_BYTES };
        let mut surplus = Vec::new();
        while self.buffers.len() > MAX_BUFFERS || self.bytes() > max_bytes {
            surplus.push(self.remove(0));
        }
        surplus
    }

    fn remove(&mut self, index: usize) -> Vec<u8> {
        self.stale -= usize::from(index < self.stale);
        self.buffers.remove(index)
    }

    fn bytes(&self) -> usize {
        self.buffers.iter().map(Vec::capacity).sum()
    }

    fn sweep(&mut self) -> Vec<Vec<u8>> {
        let surplus = self.buffers.drain(..self.stale).collect();
        self.stale = self.buffers.len();
        if self.buffers.iter().all(|buffer| buffer.capacity() <= HUGE_SIZE) {
            self.huge_messages = HugeMessages::None;
        }
        surplus
    }

    fn remove_keeper(&mut self) -> Vec<Vec<u8>> {
        self.keepers -= 1;
        if self.keepers > 0 { Vec::new() } else { std::mem::replace(self, Spares::new()).buffers }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    fn holding(sizes: &[usize]) -> Spares {
        let mut spares = Spares { keepers: 1, ..Spares::new() };
        for size in sizes {
            spares.wanted += 1;
            spares.put(Vec::with_capacity(*size));
        }
        spares
    }

    /// The only test with a keeper. No other one asks for a buffer of this size.
    #[test]
    fn buffer_is_reused_once_its_last_slice_is_dropped() {
        let _keeper = Keeper::start();
        let size = 20 * MIB;
        let mut buffer = Vec::new();
        reserve(&mut buffer, size);
        buffer.resize(size, 7);
        let address = buffer.as_ptr();
        let slice = freeze_vec(buffer).slice(10..20);
        assert!(take(size).is_none());
        drop(slice);

        let mut received = take(size).unwrap();
        assert_eq!((received.as_ptr(), received.len()), (address, 0));
        received.resize(size, 8);
        drop(freeze_vec(received.into()));

        let mut encoded = vec![1, 2];
        reserve(&mut encoded, size - 2);
        assert_eq!((encoded.as_ptr(), encoded.as_slice()), (address, &[1, 2][..]));
    }

    #[test]
    fn small_message_gets_no_large_buffer() {
        let mut spares = holding(&[MIB, 8 * MIB]);
        assert!(spares.take(3 * MIB).is_err());
        assert!(spares.take(9 * MIB).is_err());
        assert_eq!(spares.take(MIB / 2).unwrap().capacity(), MIB);
    }

    #[test]
    fn number_and_size_are_bounded() {
        assert_eq!(holding(&[MIN_SIZE; 200]).buffers.len(), MAX_BUFFERS);
        assert_eq!(holding(&[16 * MIB; 10]).bytes(), MAX_BYTES);
        assert_eq!(holding(&[MAX_BYTES]).bytes(), 0);
    }

    #[test]
    fn huge_buffer_is_only_kept_while_such_messages_repeat() {
        let mut spares = holding(&[]);
        let mut pass_message = |size| {
            let buffer = spares.take(size).unwrap_or_else(|_| Vec::with_capacity(size));
            spares.put(buffer);
            spares.bytes() / MIB
        };
        assert_eq!([100, 100, 90, 40].map(|size| pass_message(size * MIB)), [0, 100, 100, 40]);
        spares.sweep();
        spares.sweep();
        assert!(spares.take(40 * MIB).is_err());
        assert_eq!(spares.put(Vec::with_capacity(40 * MIB)).len(), 1);
    }

    #[test]
    fn keeps_no_more_buffers_than_were_requested() {
        let mut spares = holding(&[MIB]);
        assert_eq!(spares.put(Vec::with_capacity(MIB)).len(), 1);
    }

    #[test]
    fn unused_buffer_is_freed_by_the_second_sweep() {
        let mut spares = holding(&[MIB, 8 * MIB]);
        assert!(spares.sweep().is_empty());
        let used = spares.take(MIB).unwrap();
        spares.put(used);
        assert_eq!(spares.sweep().len(), 1);
        assert_eq!(spares.bytes(), MIB);
    }

    #[test]
    fn keeps_nothing_without_a_keeper() {
        let mut spares = holding(&[MIB]);
        assert_eq!(spares.remove_keeper().len(), 1);
        assert!(spares.take(MIB).is_err());
        assert_eq!(spares.put(Vec::with_capacity(MIB)).len(), 1);
    }
}
