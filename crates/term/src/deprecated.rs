//! Deprecated names that forward to their replacements.

use crate::codec::{DecodeError, Decoder, Rope};

impl<'a> Decoder<'a> {
    /// Deprecated name of [`Decoder::from_slice`].
    #[deprecated(since = "0.1.1", note = "use `from_slice`")]
    #[inline]
    pub fn of_slice(input: &'a [u8]) -> Decoder<'a> {
        Decoder::from_slice(input)
    }

    /// Deprecated name of [`Decoder::skip_prefix`].
    #[deprecated(since = "0.1.1", note = "use `skip_prefix`")]
    #[inline]
    pub fn pass_bytes(&mut self, bytes: &[u8]) -> bool {
        self.skip_prefix(bytes)
    }

    /// Deprecated name of [`Decoder::discard`].
    #[deprecated(since = "0.1.1", note = "use `discard`")]
    #[inline]
    pub fn pass(&mut self) -> Result<(), DecodeError> {
        self.discard()
    }

    /// Deprecated name of [`Decoder::skip_pid`].
    #[deprecated(since = "0.1.1", note = "use `skip_pid`")]
    #[inline]
    pub fn pass_pid(&mut self) -> Result<(), DecodeError> {
        self.skip_pid()
    }

    /// Deprecated name of [`Decoder::skip_reference`].
    #[deprecated(since = "0.1.1", note = "use `skip_reference`")]
    #[inline]
    pub fn pass_reference(&mut self) -> Result<(), DecodeError> {
        self.skip_reference()
    }
}

impl Rope {
    /// Deprecated name of [`Rope::DEFAULT_THRESHOLD`].
    #[deprecated(since = "0.1.1", note = "use `DEFAULT_THRESHOLD`")]
    pub const SHARED: usize = Rope::DEFAULT_THRESHOLD;

    /// Deprecated name of [`Rope::with_threshold`].
    #[deprecated(since = "0.1.1", note = "use `with_threshold`")]
    #[inline]
    pub fn sharing(threshold: usize) -> Rope {
        Rope::with_threshold(threshold)
    }
}
