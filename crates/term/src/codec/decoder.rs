//! The decoder's state, primitive reads and container headers.
//!
//! Input is untrusted, so every length is checked against the remaining input before memory is allocated.

use std::sync::Arc;

use bytes::Bytes;

use super::error::{DecodeError, Result};
use super::limits::Limits;
use super::tag;
use crate::{Atom, Binary, spare_buffers};

/// The maximum nesting depth for types that are deserialized recursively.
const MAX_RECURSIVE_DEPTH: u32 = 512;

/// Any binary may keep a buffer of this size in memory.
const SMALL_BUFFER: usize = 4 << 10;

/// A binary of at least this size may keep `MAX_PINNED` times its size in memory, and a smaller one four times.
const LARGE_BINARY: usize = 16 << 10;
const MAX_PINNED: usize = 16;

/// A cursor that reads terms, or parts of terms, from a buffer. Large binaries are decoded as slices of that buffer.
#[derive(Debug)]
pub struct Decoder<'a> {
    input: &'a [u8],
    /// The buffer that decoded binaries share. Without one, they are copied.
    buffer: Option<&'a Bytes>,
    /// The end of the input or the input limit, whichever comes first.
    end: usize,
    /// The unread input, up to `end`.
    pub(super) remaining: &'a [u8],
    pub(super) depth: u32,
    /// The number of elements that the open containers still expect. Each reserves one byte of the remaining input,
    /// which nested containers cannot claim.
    pub(super) pending_elements: usize,
    /// The remaining memory budget, in bytes.
    memory: usize,
    pub(super) limits: Limits,
    /// The atoms of the frame's distribution header, in order.
    pub(super) atoms: &'a [Atom],
    /// The buffer of the last binary, which the next one may share.
    window: Option<Window>,
    /// Used by serde, whose data model has no improper lists.
    pub(crate) tail_check: TailCheck,
    /// Whether serde expects an atom here. Only then do atoms such as `nil` and `true` deserialize as strings.
    pub(crate) expects_atom: bool,
    /// Whether serde is reading a field that is declared as a charlist.
    pub(crate) expects_charlist: bool,
    /// Whether serde is reading a field in which the atom `null` is a missing value.
    pub(crate) expects_null: bool,
    pub(crate) null_names: NullNames,
    /// Whether serde is reading a decimal that may be rounded.
    pub(crate) allows_rounding: bool,
    /// Whether serde accepts the forms of [`lossless`](crate::serde::lossless).
    pub(crate) is_lossless: bool,
}

/// A part of the input, or a copy of that part.
#[derive(Debug)]
struct Window {
    /// Its offset in the input.
    start: usize,
    bytes: Arc<Bytes>,
}

/// Where serde gives the name of the atom `null` to a type that asks for a string.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NullNames {
    /// It does so at all offsets before this one.
    pub(crate) before: usize,
    /// The offset of the atom whose name it misspells.
    pub(crate) misspelt: Option<usize>,
}

/// The strategy that `deserialize_any` uses to detect improper lists.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum TailCheck {
    /// Only check the tails of short lists.
    ShortLists,
    /// An improper list went undetected, so deserialization must be retried.
    Missed,
    /// Scan every list to its end.
    AllLists,
}

impl<'a> Decoder<'a> {
    /// Creates a decoder for `input` with the default limits.
    #[inline]
    pub fn new(input: &'a Bytes) -> Decoder<'a> {
        Decoder::with_limits(input, Limits::default())
    }

    /// Creates a decoder for `input` with the given limits.
    #[inline]
    pub fn with_limits(input: &'a Bytes, limits: Limits) -> Decoder<'a> {
        Decoder::from_parts(input, Some(input), limits)
    }

    /// Creates a decoder for a borrowed slice, with the default limits. Decoded binaries are copied.
    #[inline]
    pub fn from_slice(input: &'a [u8]) -> Decoder<'a> {
        Decoder::from_parts(input, None, Limits::default())
    }

    #[inline]
    fn from_parts(input: &'a [u8], buffer: Option<&'a Bytes>, limits: Limits) -> Decoder<'a> {
        let end = input.len().min(limits.input_bytes);
        Decoder {
            input,
            buffer,
            end,
            remaining: &input[..end],
            depth: 0,
            pending_elements: 0,
            memory: limits.memory_bytes,
            limits,
            atoms: &[],
            window: None,
            tail_check: TailCheck::ShortLists,
            expects_atom: false,
            expects_charlist: false,
            expects_null: false,
            null_names: NullNames { before: 0, misspelt: None },
            allows_rounding: false,
            is_lossless: false,
        }
    }

    /// Sets the atoms of the distribution header (131, 68) that precedes the terms, in header order.
    ///
    /// Tag 82 is an index into these atoms. Without them, that tag is an error.
    ///
    /// ```
    /// use beamline::term::{atom, codec::Decoder};
    ///
    /// let atoms = [atom("ok"), atom("error")];
    /// let bytes = beamline::bytes::Bytes::from_static(&[82, 1]);
    /// assert_eq!(Decoder::new(&bytes).with_atoms(&atoms).atom()?, "error");
    /// assert!(Decoder::new(&bytes).atom().is_err());
    /// # Ok::<(), beamline::term::DecodeError>(())
    /// ```
    #[must_use]
    pub fn with_atoms(self, atoms: &'a [Atom]) -> Decoder<'a> {
        Decoder { atoms, ..self }
    }

    /// Returns a second decoder at the same position, for lookahead.
    pub(crate) fn fork(&self) -> Decoder<'a> {
        Decoder { window: None, ..*self }
    }

    /// Returns the number of bytes read so far.
    #[inline]
    pub fn position(&self) -> usize {
        self.end - self.remaining.len()
    }

    /// Returns the unread input. It is only copied if the decoder was created from a slice.
    pub fn rest(&self) -> Bytes {
        self.bytes_in(self.position(), self.input.len())
    }

    /// Returns the bytes read since `start`. They are only copied if the decoder was created from a slice.
    pub(super) fn bytes_since(&self, start: usize) -> Bytes {
        self.bytes_in(start, self.position())
    }

    fn bytes_in(&self, start: usize, end: usize) -> Bytes {
        match self.buffer {
            Some(buffer) => buffer.slice(start..end),
            None => Bytes::copy_from_slice(self.input_range(start, end)),
        }
    }

    #[inline]
    pub(super) fn input_range(&self, start: usize, end: usize) -> &'a [u8] {
        self.input.get(start..end).unwrap_or_default()
    }

    /// Returns the input from `position` up to the input limit.
    #[inline]
    pub(super) fn input_from(&self, position: usize) -> &'a [u8] {
        self.input_range(position, self.end)
    }

    /// Checks that all input has been consumed.
    ///
    /// # Errors
    /// Fails if there are trailing bytes.
    pub fn finish(&self) -> Result<()> {
        match self.input.len() - self.position() {
            0 => Ok(()),
            count => Err(DecodeError::Trailing { count }),
        }
    }

    /// Returns the next tag without consuming it.
    ///
    /// # Errors
    /// Fails at the end of the input.
    #[inline]
    pub fn peek_tag(&self) -> Result<u8> {
        self.remaining.first().copied().ok_or_else(|| self.truncated(1))
    }

    /// Reads the version byte.
    ///
    /// # Errors
    /// Fails if the next byte is missing or is not 131.
    #[inline]
    pub fn version(&mut self) -> Result<()> {
        match self.u8()? {
            tag::VERSION => Ok(()),
            found => Err(DecodeError::Version { found }),
        }
    }

    /// Skips `bytes` and returns `true` if the remaining input starts with them. Otherwise consumes nothing.
    #[inline]
    pub fn skip_prefix(&mut self, bytes: &[u8]) -> bool {
        match self.remaining.strip_prefix(bytes) {
            Some(remaining) => {
                self.remaining = remaining;
                true
            }
            None => false,
        }
    }

    #[inline]
    pub(crate) fn take(&mut self, count: usize) -> Result<&'a [u8]> {
        let Some((bytes, remaining)) = self.remaining.split_at_checked(count) else {
            return Err(self.truncated(count - self.remaining.len()));
        };
        self.remaining = remaining;
        Ok(bytes)
    }

    #[inline]
    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let Some((array, remaining)) = self.remaining.split_first_chunk() else {
            return Err(self.truncated(N - self.remaining.len()));
        };
        self.remaining = remaining;
        Ok(*array)
    }

    #[inline]
    pub(crate) fn u8(&mut self) -> Result<u8> {
        Ok(self.array::<1>()?[0])
    }

    #[inline]
    pub(crate) fn u16(&mut self) -> Result<usize> {
        Ok(usize::from(u16::from_be_bytes(self.array()?)))
    }

    #[inline]
    pub(crate) fn u32(&mut self) -> Result<u32> {
        Ok(u32::from_be_bytes(self.array()?))
    }

    /// Checks that the input can hold `count` elements of at least `min_size` bytes each. This bounds the allocation
    /// for a container.
    #[inline]
    fn check_count(&self, count: usize, min_size: usize) -> Result<usize> {
        let remaining = self.remaining.len().saturating_sub(self.pending_elements);
        match count.checked_mul(min_size) {
            Some(needed) if needed <= remaining => Ok(count),
            _ => Err(self.truncated(count.saturating_mul(min_size).saturating_sub(remaining))),
        }
    }

    /// Reads and validates a count of elements that take at least `min_size` bytes each.
    #[inline]
    pub(super) fn count(&mut self, min_size: usize) -> Result<usize> {
        let count = self.u32()? as usize;
        self.check_count(count, min_size)
    }

    /// Charges `count` values of type `T` to the memory budget.
    #[inline]
    pub(crate) fn charge<T>(&mut self, count: usize) -> Result<()> {
        match count.checked_mul(size_of::<T>()).and_then(|bytes| self.memory.checked_sub(bytes)) {
            Some(remaining) => {
                self.memory = remaining;
                Ok(())
            }
            None => Err(self.limit_exceeded("memory")),
        }
    }

    /// Refunds `count` values of type `T` to the memory budget.
    pub(super) fn refund<T>(&mut self, count: usize) {
        self.memory += count * size_of::<T>();
    }

    pub(super) fn memory(&self) -> usize {
        self.memory
    }

    /// Builds the error for a read past the end of the input or past the input limit.
    #[cold]
    pub(super) fn truncated(&self, missing: usize) -> DecodeError {
        match self.end < self.input.len() {
            true => self.limit_exceeded("input"),
            false => DecodeError::Truncated { at: self.position(), missing },
        }
    }

    #[cold]
    pub(super) fn limit_exceeded(&self, what: &'static str) -> DecodeError {
        DecodeError::Limit { what, at: self.position() }
    }

    #[cold]
    pub(crate) fn unexpected(&self, tag: u8, wanted: &'static str) -> DecodeError {
        let wanted = match tag {
            tag::LOCAL => "a portable term (this one is only valid on the node that encoded it)",
            _ => wanted,
        };
        DecodeError::Tag { tag, at: self.position().saturating_sub(1), wanted }
    }

    #[cold]
    pub(super) fn invalid(&self, what: &'static str) -> DecodeError {
        DecodeError::Invalid { what, at: self.position() }
    }

    /// Calls `read` one nesting level deeper, enforcing the recursion limit.
    #[inline]
    pub(crate) fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let pending_elements = self.descend()?;
        let result = read(self);
        self.ascend(pending_elements);
        result
    }

    /// Enters a nesting level, and returns the argument for [`Self::ascend`].
    #[inline]
    pub(crate) fn descend(&mut self) -> Result<usize> {
        if self.depth >= self.limits.depth.min(MAX_RECURSIVE_DEPTH) {
            return Err(self.limit_exceeded("depth"));
        }
        self.depth += 1;
        Ok(self.pending_elements)
    }

    #[inline]
    pub(crate) fn ascend(&mut self, pending_elements: usize) {
        self.depth -= 1;
        self.pending_elements = pending_elements;
    }

    /// Reads a tuple header and returns the arity.
    ///
    /// # Errors
    /// Fails if the next term is not a tuple or is truncated.
    #[inline]
    pub fn tuple_header(&mut self) -> Result<usize> {
        match self.u8()? {
            tag::SMALL_TUPLE => {
                let arity = usize::from(self.u8()?);
                self.check_count(arity, 1)
            }
            tag::LARGE_TUPLE => self.count(1),
            tag => Err(self.unexpected(tag, "a tuple")),
        }
    }

    /// Reads a list header and returns the number of elements before the tail.
    ///
    /// Returns 0 for `[]`, which has no tail to read. Lists in the compact string encoding (tag 107) are not accepted.
    ///
    /// # Errors
    /// Fails if the next term is not such a list or is truncated.
    #[inline]
    pub fn list_header(&mut self) -> Result<usize> {
        match self.u8()? {
            tag::NIL => Ok(0),
            tag::LIST => match self.count(1)? {
                // Erlang never encodes `[]` like this, but accepts it.
                0 => match self.u8()? {
                    tag::NIL => Ok(0),
                    tag => Err(self.unexpected(tag, "the end of an empty list")),
                },
                count => Ok(count),
            },
            tag => Err(self.unexpected(tag, "a list")),
        }
    }

    /// Reads a map header and returns the number of entries.
    ///
    /// # Errors
    /// Fails if the next term is not a map or is truncated.
    #[inline]
    pub fn map_header(&mut self) -> Result<usize> {
        match self.u8()? {
            tag::MAP => self.count(2),
            tag => Err(self.unexpected(tag, "a map")),
        }
    }

    /// Reads `count` bytes as a binary.
    #[inline]
    pub(super) fn slice(&mut self, count: usize) -> Result<Binary> {
        match Binary::try_inline(self.take(count)?) {
            Some(inline) => Ok(inline),
            None => self.share(count),
        }
    }

    /// Returns the last `count` bytes read as a slice of a shared buffer.
    fn share(&mut self, count: usize) -> Result<Binary> {
        let end = self.position();
        let start = end - count;
        let window =
            self.window.take().filter(|window| window.start <= start && end <= window.start + window.bytes.len());
        let window = window.unwrap_or_else(|| self.window_for(start, end));
        let binary = Binary::from_shared(&window.bytes, start - window.start, end - window.start);
        self.window = Some(window);
        binary.ok_or_else(|| self.limit_exceeded("size"))
    }

    /// Returns whether a decoded binary may keep more of the input in memory than its own bytes.
    #[doc(hidden)]
    #[inline]
    pub fn has_shared_buffer(&self) -> bool {
        self.window.is_some()
    }

    /// Returns the buffer for a binary. Small neighbours in a large input share one copy, which saves an allocation for each.
    fn window_for(&self, start: usize, end: usize) -> Window {
        if self.input.len() <= SMALL_BUFFER {
            return Window { start: 0, bytes: Arc::new(self.bytes_in(0, self.input.len())) };
        }
        let bytes = if self.would_pin_input(end - start) {
            let end = end.max(start + SMALL_BUFFER).min(self.input.len());
            spare_buffers::copy(self.input_range(start, end))
        } else {
            self.bytes_in(start, end)
        };
        Window { start, bytes: Arc::new(bytes) }
    }

    /// Returns whether a binary of this length is a small part of a large input, all of which it would keep in memory.
    #[inline]
    fn would_pin_input(&self, length: usize) -> bool {
        let size = self.input.len();
        size > SMALL_BUFFER && length < if length < LARGE_BINARY { size / 4 } else { size / MAX_PINNED }
    }

    /// Reads a binary. It is a slice of the input, unless it is a small part of a large one.
    ///
    /// # Errors
    /// Fails if the next term is not a binary or is truncated.
    #[inline]
    pub fn binary(&mut self) -> Result<Binary> {
        match self.u8()? {
            tag::BINARY => {
                let length = self.u32()? as usize;
                self.slice(length)
            }
            tag => Err(self.unexpected(tag, "a binary")),
        }
    }

    /// Reads a binary that a program may store by itself. A small part of a large input gets a buffer of its own size.
    #[inline]
    pub(crate) fn binary_to_keep(&mut self) -> Result<Binary> {
        match self.u8()? {
            tag::BINARY => {
                let length = self.u32()? as usize;
                if length < LARGE_BINARY && self.would_pin_input(length) {
                    Ok(Binary::from(self.take(length)?))
                } else {
                    self.slice(length)
                }
            }
            tag => Err(self.unexpected(tag, "a binary")),
        }
    }
}
