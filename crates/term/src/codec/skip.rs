//! Skipping a term without building it.
//!
//! A count of outstanding terms replaces recursion. Atom cache references can be expanded in the same pass, so that the
//! bytes are valid without their distribution header.

use bytes::Bytes;

use super::decoder::Decoder;
use super::error::Result;
use super::{encode, tag};

impl Decoder<'_> {
    /// Skips one term and returns its encoded bytes.
    ///
    /// Only the structure is checked. Problems such as invalid UTF-8 in an atom or duplicate map keys are found when
    /// the bytes are decoded. Atom cache references are left unchanged; use [`Decoder::expand`] to resolve them.
    ///
    /// # Errors
    /// Fails if the input does not contain a complete term.
    pub fn skip(&mut self) -> Result<Bytes> {
        let start = self.position();
        self.discard()?;
        Ok(self.bytes_since(start))
    }

    /// Skips one term like [`Decoder::skip`], without returning its bytes.
    ///
    /// # Errors
    /// Fails if the input does not contain a complete term.
    pub fn discard(&mut self) -> Result<()> {
        // Fast path for the most common case, the tail of a list.
        if let [tag::NIL, remaining @ ..] = self.remaining {
            self.remaining = remaining;
            return Ok(());
        }
        let start = self.position();
        if start <= 1 && self.depth == 0 && self.peek_tag()? == tag::COMPRESSED {
            return self.compressed().map(drop);
        }
        // Nothing is allocated here, so ignore the bytes reserved for enclosing containers.
        let pending_elements = std::mem::take(&mut self.pending_elements);
        // Each count is bounded by the input length, so the sum cannot overflow.
        let mut terms: usize = 1;
        while terms > 0 {
            terms -= 1;
            if self.remaining.first() == Some(&tag::NEW_FUN) {
                self.u8()?;
                let size = self.fun_size()?;
                self.take(size)?;
            } else {
                terms += self.skip_shallow(&mut None)?;
            }
            self.check_remaining(terms)?;
        }
        self.pending_elements = pending_elements;
        Ok(())
    }

    /// Skips one term and returns bytes that can be decoded without the distribution header.
    ///
    /// Unlike [`Decoder::skip`], this replaces atom cache references with their atoms and also checks the contents of
    /// funs. Nothing is copied if the decoder has no header atoms.
    ///
    /// # Errors
    /// Fails if the input does not contain a complete term.
    pub fn expand(&mut self) -> Result<Bytes> {
        let start = self.position();
        let mut copy = (!self.atoms.is_empty()).then(|| Expanded { out: Vec::new(), copied: start });
        let mut funs: Vec<OpenFun> = Vec::new();
        let pending_elements = std::mem::take(&mut self.pending_elements);
        let mut terms: usize = 1;
        while terms > 0 {
            terms -= 1;
            if self.remaining.first() == Some(&tag::NEW_FUN) {
                self.u8()?;
                let size_at = copy.as_mut().map_or(0, |copy| copy.copy_to(self, self.position()));
                let size = self.fun_size()?;
                let Some(remaining) = self.remaining.len().checked_sub(size) else {
                    return Err(self.truncated(size - self.remaining.len()));
                };
                funs.push(OpenFun { remaining, size_at, terms });
                // Skip the arity, digest and index. The free variables follow four other terms: the module, index,
                // unique number and pid.
                self.take(1 + 16 + 4)?;
                terms += self.u32()? as usize + 4;
            } else {
                terms += self.skip_shallow(&mut copy)?;
            }
            self.check_remaining(terms)?;
            while let Some(fun) = funs.pop_if(|fun| fun.terms == terms) {
                if self.remaining.len() != fun.remaining {
                    return Err(self.invalid("fun size"));
                }
                if let Some(copy) = &mut copy {
                    copy.close(&fun, self);
                }
            }
        }
        self.pending_elements = pending_elements;
        let Some(mut copy) = copy.filter(|copy| !copy.out.is_empty()) else {
            return Ok(self.bytes_since(start));
        };
        copy.copy_to(self, self.position());
        Ok(copy.out.into())
    }

    /// Checks that the remaining input is long enough for this number of terms.
    fn check_remaining(&self, terms: usize) -> Result<()> {
        match terms.checked_sub(self.remaining.len()) {
            None | Some(0) => Ok(()),
            Some(missing) => Err(self.truncated(missing)),
        }
    }

    /// Reads the size of a fun, excluding the four bytes of the size field.
    fn fun_size(&mut self) -> Result<usize> {
        let size = self.u32()? as usize;
        size.checked_sub(4).ok_or_else(|| self.invalid("fun size"))
    }

    /// Skips a leaf term or a container header, and returns the number of child terms that follow.
    fn skip_shallow(&mut self, copy: &mut Option<Expanded>) -> Result<usize> {
        let tag = self.peek_tag()?;
        match tag {
            tag::SMALL_TUPLE | tag::LARGE_TUPLE => return self.tuple_header(),
            tag::MAP => return Ok(2 * self.map_header()?),
            _ if is_atom(tag) => {
                self.skip_atom(copy)?;
                return Ok(0);
            }
            _ => self.u8()?,
        };
        let length = match tag {
            tag::NIL => 0,
            // The elements and the tail.
            tag::LIST => return Ok(self.count(1)? + 1),
            tag::RECORD => {
                let fields = self.count(2)?;
                self.u8()?;
                return Ok(2 + 2 * fields);
            }
            // The module, function and arity.
            tag::EXPORT => return Ok(3),
            tag::SMALL_INTEGER => 1,
            tag::INTEGER => 4,
            tag::NEW_FLOAT => 8,
            tag::FLOAT => 31,
            tag::BINARY => self.u32()? as usize,
            tag::BIT_BINARY | tag::LARGE_BIG => {
                let length = self.u32()? as usize;
                self.u8()?;
                length
            }
            tag::STRING => self.u16()?,
            tag::SMALL_BIG => usize::from(self.u8()?) + 1,
            tag::NEW_PID => self.skip_node_name(copy, 12)?,
            tag::PID => self.skip_node_name(copy, 9)?,
            tag::V4_PORT => self.skip_node_name(copy, 12)?,
            tag::NEW_PORT => self.skip_node_name(copy, 8)?,
            tag::PORT | tag::REFERENCE => self.skip_node_name(copy, 5)?,
            tag::NEWER_REFERENCE | tag::NEW_REFERENCE => {
                let words = self.u16()?;
                let creation = if tag == tag::NEWER_REFERENCE { 4 } else { 1 };
                self.skip_node_name(copy, 4 * words + creation)?
            }
            tag => return Err(self.unexpected(tag, "a term")),
        };
        self.take(length)?;
        Ok(0)
    }

    /// Skips a node name and returns `length`, the size of the fields after it.
    fn skip_node_name(&mut self, copy: &mut Option<Expanded>, length: usize) -> Result<usize> {
        self.skip_atom(copy)?;
        Ok(length)
    }

    fn skip_atom(&mut self, copy: &mut Option<Expanded>) -> Result<()> {
        let start = self.position();
        let length = match self.u8()? {
            tag::SMALL_ATOM_UTF8 | tag::SMALL_ATOM => usize::from(self.u8()?),
            tag::ATOM_UTF8 | tag::ATOM => self.u16()?,
            tag::ATOM_CACHE_REF => {
                let atom = self.header_atom()?;
                if let Some(copy) = copy {
                    copy.copy_to(self, start);
                    encode::atom(&mut copy.out, atom);
                    copy.copied = self.position();
                }
                0
            }
            tag => return Err(self.unexpected(tag, "an atom")),
        };
        self.take(length)?;
        Ok(())
    }
}

fn is_atom(tag: u8) -> bool {
    matches!(tag, tag::SMALL_ATOM_UTF8 | tag::SMALL_ATOM | tag::ATOM_UTF8 | tag::ATOM | tag::ATOM_CACHE_REF)
}

/// A fun that is being expanded. Its size field marks its end, and must be updated when atoms are expanded.
struct OpenFun {
    /// The number of input bytes after the fun.
    remaining: usize,
    /// The offset of the size field in the output.
    size_at: usize,
    /// The number of terms expected after the fun.
    terms: usize,
}

/// A copy of the input with atom cache references expanded.
struct Expanded {
    out: Vec<u8>,
    /// The input offset up to which everything has been copied to `out`.
    copied: usize,
}

impl Expanded {
    /// Copies the input up to `position` and returns the new length of the output.
    fn copy_to(&mut self, decoder: &Decoder<'_>, position: usize) -> usize {
        self.out.extend_from_slice(decoder.input_range(self.copied, position));
        self.copied = position;
        self.out.len()
    }

    fn close(&mut self, fun: &OpenFun, decoder: &Decoder<'_>) {
        let end = self.copy_to(decoder, decoder.position());
        // The input is at most 4 GB, and expansion only replaces two-byte references with one of up to 255 atoms.
        let size = u32::try_from(end - fun.size_at).unwrap_or(u32::MAX);
        if let Some(field) = self.out.get_mut(fun.size_at..fun.size_at + 4) {
            field.copy_from_slice(&size.to_be_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipping_ignores_pending_elements() {
        // The input is two lists, and the enclosing container has reserved every byte of it.
        let bytes = Bytes::from_static(&[tag::LIST, 0, 0, 0, 1, tag::NIL, tag::NIL, tag::NIL]);
        let mut decoder = Decoder::new(&bytes);
        decoder.pending_elements = 8;
        assert_eq!(decoder.skip().map(|bytes| bytes.len()), Ok(7));
        assert_eq!(decoder.pending_elements, 8);
        decoder.seek(0);
        assert_eq!(decoder.expand().map(|bytes| bytes.len()), Ok(7));
        assert_eq!(decoder.pending_elements, 8);
    }
}
