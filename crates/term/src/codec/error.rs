//! The decoding error type.

/// The error returned when bytes cannot be decoded as the requested term.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The input ends in the middle of a term.
    #[error("unexpected end of input at byte {at}: at least {missing} more byte(s) needed")]
    Truncated {
        /// The byte offset of the failed read.
        at: usize,
        /// The minimum number of missing bytes.
        missing: usize,
    },
    /// The first byte is not 131.
    #[error("invalid version byte: expected 131, found {found}")]
    Version {
        /// The byte that was found.
        found: u8,
    },
    /// The tag is not valid in this position, or is never sent by OTP 25 to 29.
    #[error("unexpected tag {tag} at byte {at}: expected {wanted}")]
    Tag {
        /// The tag that was found.
        tag: u8,
        /// The byte offset of the tag.
        at: usize,
        /// A description of the expected term.
        wanted: &'static str,
    },
    /// The value is not valid for its tag.
    #[error("invalid {what} at byte {at}")]
    Invalid {
        /// A description of the invalid value.
        what: &'static str,
        /// The byte offset at which the problem was detected.
        at: usize,
    },
    /// One of the [`Limits`](crate::Limits) was exceeded.
    #[error("the term exceeds the {what} limit at byte {at}")]
    Limit {
        /// The name of the limit.
        what: &'static str,
        /// The byte offset at which the limit was exceeded.
        at: usize,
    },
    /// The term is complete, but more bytes follow it.
    #[error("{count} trailing byte(s) after the term")]
    Trailing {
        /// The number of trailing bytes.
        count: usize,
    },
}

pub(super) type Result<T> = std::result::Result<T, DecodeError>;
