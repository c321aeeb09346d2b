//! Compressed terms (tag 80), as produced by `term_to_binary(Term, [compressed])`.
//!
//! The whole term is one zlib stream. The tag is only valid directly after the version byte, and is never used on a
//! distribution connection.

use std::io::{Read, Write};

use bytes::Bytes;
use flate2::{Compression, read::ZlibDecoder, write::ZlibEncoder};

use super::decoder::Decoder;
use super::error::Result;
use super::tag;
use crate::Term;

impl Decoder<'_> {
    pub(super) fn compressed(&mut self) -> Result<Term> {
        self.u8()?;
        let size = self.u32()? as usize;
        if size > self.limits.inflated_bytes {
            return Err(self.limit_exceeded("inflated size"));
        }
        self.charge::<u8>(size)?;
        let mut inflater = ZlibDecoder::new(self.remaining);
        let mut inflated = Vec::new();
        let read = inflater.by_ref().take(size as u64 + 1).read_to_end(&mut inflated);
        if read.is_err() || inflated.len() != size {
            return Err(self.invalid("compressed term"));
        }
        let consumed = usize::try_from(inflater.total_in()).unwrap_or(usize::MAX);
        self.remaining = self.remaining.get(consumed..).unwrap_or_default();
        let inflated = Bytes::from(inflated);
        let mut inner = Decoder::with_limits(&inflated, self.limits.with_memory_bytes(self.memory()));
        // This call does not accept the compressed tag, so nested compression is rejected.
        let term = inner.inner_term()?;
        self.charge::<u8>(self.memory() - inner.memory())?;
        inner.finish()?;
        Ok(term)
    }
}

impl Term {
    /// Encodes the term like [`Term::encode`], and compresses it if that makes it smaller.
    ///
    /// This is `term_to_binary(Term, [compressed])`. It is meant for storage: Erlang never sends compressed terms
    /// between nodes.
    ///
    /// ```
    /// use beamline::term::Term;
    ///
    /// let term = Term::from("again and ".repeat(100));
    /// let bytes = beamline::bytes::Bytes::from(term.encode_compressed());
    /// assert!(bytes.len() < 50);
    /// assert_eq!(Term::decode(&bytes)?, term);
    /// # Ok::<(), beamline::term::DecodeError>(())
    /// ```
    pub fn encode_compressed(&self) -> Vec<u8> {
        let plain = self.encode();
        compress(&plain).filter(|compressed| compressed.len() < plain.len()).unwrap_or(plain)
    }
}

/// Compresses an encoded term that starts with the version byte. Returns `None` if it is too large for the format.
fn compress(plain: &[u8]) -> Option<Vec<u8>> {
    let (version, term) = plain.split_first()?;
    let mut out = vec![*version, tag::COMPRESSED];
    out.extend_from_slice(&u32::try_from(term.len()).ok()?.to_be_bytes());
    let mut encoder = ZlibEncoder::new(out, Compression::default());
    encoder.write_all(term).ok()?;
    encoder.finish().ok()
}
