//! Decoding of atoms, and of the identifiers that contain a node name: pids, ports and references.

use super::decoder::Decoder;
use super::error::Result;
use super::{cache, tag};
use crate::inline::{self, Inline};
use crate::{Atom, Creation, Origin, Pid, Port, Reference};

/// An encoded atom that has not been validated yet.
#[derive(Clone, Copy)]
enum RawAtom<'a> {
    Utf8(&'a [u8]),
    Latin1(&'a [u8]),
    Header(&'a Atom),
}

/// The header of a three-word reference.
const THREE_WORD_REFERENCE: &[u8] = &[tag::NEWER_REFERENCE, 0, 3];

impl<'a> Decoder<'a> {
    /// Reads an atom.
    ///
    /// # Errors
    /// Fails if the next term is not a valid atom.
    pub fn atom(&mut self) -> Result<Atom> {
        if let Some(atom) = self.short_atom() {
            return Ok(atom);
        }
        let raw_atom = self.raw_atom()?;
        self.build_atom(raw_atom)
    }

    /// Reads an ASCII atom of up to 16 bytes, if one is next.
    #[inline]
    fn short_atom(&mut self) -> Option<Atom> {
        let [tag::SMALL_ATOM_UTF8, length @ ..=16, after @ ..] = self.remaining else { return None };
        let remaining = after.get(usize::from(*length)..)?;
        let number = inline::load_u128(after, usize::from(*length))?;
        if !inline::is_ascii_u128(number) {
            return None;
        }
        self.remaining = remaining;
        Some(Atom::from_inline(Inline::from_u128(number, *length)))
    }

    /// Matches `head`, a node name and `N` words, which is how current OTP releases encode an identifier.
    ///
    /// Returns the name, the words and the input after them. Consumes nothing.
    #[inline]
    fn peek_identifier<const N: usize>(&self, head: &[u8]) -> Option<(&'a [u8], [u32; N], &'a [u8])> {
        let [tag::SMALL_ATOM_UTF8, length, after @ ..] = self.remaining.strip_prefix(head)? else { return None };
        let (node, after) = after.split_at_checked(usize::from(*length))?;
        let (words, remaining) = after.split_at_checked(4 * N)?;
        let words = words.as_chunks().0.first_chunk()?;
        Some((node, words.map(u32::from_be_bytes), remaining))
    }

    fn raw_atom(&mut self) -> Result<RawAtom<'a>> {
        Ok(match self.u8()? {
            tag::SMALL_ATOM_UTF8 => {
                let length = usize::from(self.u8()?);
                RawAtom::Utf8(self.take(length)?)
            }
            tag::ATOM_UTF8 => {
                let length = self.u16()?;
                RawAtom::Utf8(self.take(length)?)
            }
            tag::SMALL_ATOM => {
                let length = usize::from(self.u8()?);
                RawAtom::Latin1(self.take(length)?)
            }
            tag::ATOM => {
                let length = self.u16()?;
                RawAtom::Latin1(self.take(length)?)
            }
            tag::ATOM_CACHE_REF => RawAtom::Header(self.header_atom()?),
            tag => return Err(self.unexpected(tag, "an atom")),
        })
    }

    /// Reads an atom cache index and looks it up in the distribution header.
    pub(super) fn header_atom(&mut self) -> Result<&'a Atom> {
        if self.atoms.is_empty() {
            return Err(self
                .unexpected(tag::ATOM_CACHE_REF, "a literal atom (atom cache references need a distribution header)"));
        }
        let index = self.u8()?;
        self.atoms
            .get(usize::from(index))
            .ok_or_else(|| self.invalid("atom cache reference: the index is out of range"))
    }

    fn build_atom(&self, raw_atom: RawAtom<'_>) -> Result<Atom> {
        match raw_atom {
            RawAtom::Header(atom) => Ok(atom.clone()),
            RawAtom::Utf8(text) => self.utf8_atom(text),
            RawAtom::Latin1(text) if text.is_ascii() => self.utf8_atom(text),
            RawAtom::Latin1(text) => {
                let text: String = text.iter().map(|byte| char::from(*byte)).collect();
                self.utf8_atom(text.as_bytes())
            }
        }
    }

    fn utf8_atom(&self, text: &[u8]) -> Result<Atom> {
        if text.len() > Inline::CAPACITY
            && let Some(atom) = cache::atom(text)
        {
            return Ok(atom);
        }
        match std::str::from_utf8(text).map(Atom::new) {
            Ok(Ok(atom)) => Ok(atom),
            Ok(Err(_)) => Err(self.invalid("atom: it has more than 255 characters")),
            Err(_) => Err(self.invalid("atom: it is not UTF-8")),
        }
    }

    /// Reads an identifier's creation and returns its origin. The origin is usually cached, which avoids an allocation.
    fn origin(&mut self, node: RawAtom<'_>, short_creation: bool) -> Result<Origin> {
        let creation = if short_creation { u32::from(self.u8()?) } else { self.u32()? };
        self.cached_origin(node, creation)
    }

    fn cached_origin(&self, node: RawAtom<'_>, creation: u32) -> Result<Origin> {
        let creation = Creation::new(creation);
        match node {
            RawAtom::Utf8(text) => cache::origin(text, creation, || self.build_atom(node)),
            _ => self.build_atom(node).map(|node| Origin::new(node, creation)),
        }
    }

    /// Reads a pid.
    ///
    /// # Errors
    /// Fails if the next term is not a pid or is truncated.
    pub fn pid(&mut self) -> Result<Pid> {
        if let Some((node, [id, serial, creation], remaining)) = self.peek_identifier(&[tag::NEW_PID]) {
            self.remaining = remaining;
            return Ok(Pid::with_origin(self.cached_origin(RawAtom::Utf8(node), creation)?, id, serial));
        }
        let tag = self.u8()?;
        if !matches!(tag, tag::NEW_PID | tag::PID) {
            return Err(self.unexpected(tag, "a pid"));
        }
        let node = self.raw_atom()?;
        let id = self.u32()?;
        let serial = self.u32()?;
        Ok(Pid::with_origin(self.origin(node, tag == tag::PID)?, id, serial))
    }

    /// Skips a pid. Like [`Decoder::discard`], this only checks its structure.
    ///
    /// # Errors
    /// Fails if the next term is not a pid or is truncated.
    pub fn skip_pid(&mut self) -> Result<()> {
        if let Some((_, [_, _, _], remaining)) = self.peek_identifier(&[tag::NEW_PID]) {
            self.remaining = remaining;
            return Ok(());
        }
        match self.peek_tag()? {
            tag::NEW_PID | tag::PID => self.discard(),
            tag => Err(self.unexpected(tag, "a pid")),
        }
    }

    /// Skips a reference. Like [`Decoder::discard`], this only checks its structure.
    ///
    /// # Errors
    /// Fails if the next term is not a reference or is truncated.
    pub fn skip_reference(&mut self) -> Result<()> {
        if let Some((_, [_, _, _, _], remaining)) = self.peek_identifier(THREE_WORD_REFERENCE) {
            self.remaining = remaining;
            return Ok(());
        }
        match self.peek_tag()? {
            tag::NEWER_REFERENCE | tag::NEW_REFERENCE | tag::REFERENCE => self.discard(),
            tag => Err(self.unexpected(tag, "a reference")),
        }
    }

    pub(super) fn port(&mut self) -> Result<Port> {
        let tag = self.u8()?;
        if !matches!(tag, tag::V4_PORT | tag::NEW_PORT | tag::PORT) {
            return Err(self.unexpected(tag, "a port"));
        }
        let node = self.raw_atom()?;
        let id = if tag == tag::V4_PORT { u64::from_be_bytes(self.array()?) } else { u64::from(self.u32()?) };
        Ok(Port::at(&self.origin(node, tag == tag::PORT)?, id))
    }

    /// Reads a three-word reference that was created by `origin`, and returns its words.
    ///
    /// Returns `None` and consumes nothing if the next term is anything else.
    pub fn own_reference(&mut self, origin: &Origin) -> Option<[u32; 3]> {
        let (node, [creation, words @ ..], remaining) = self.peek_identifier::<4>(THREE_WORD_REFERENCE)?;
        if creation != origin.creation().get() || node != origin.node().as_bytes() {
            return None;
        }
        self.remaining = remaining;
        Some(words)
    }

    /// Reads a reference.
    ///
    /// # Errors
    /// Fails if the next term is not a reference or is truncated.
    pub fn reference(&mut self) -> Result<Reference> {
        if let Some((node, [creation, words @ ..], remaining)) = self.peek_identifier::<4>(THREE_WORD_REFERENCE) {
            self.remaining = remaining;
            return Ok(Reference::from_three_words(self.cached_origin(RawAtom::Utf8(node), creation)?, words));
        }
        let tag = self.u8()?;
        let count = match tag {
            tag::NEWER_REFERENCE | tag::NEW_REFERENCE => self.u16()?,
            tag::REFERENCE => 1,
            tag => return Err(self.unexpected(tag, "a reference")),
        };
        let node = self.raw_atom()?;
        let mut words = [0; Reference::MAX_WORDS];
        let Some(words) = words.get_mut(..count) else {
            return Err(self.invalid("reference: it has more than 5 words"));
        };
        // In the oldest encoding, the single word precedes the creation.
        if let (tag::REFERENCE, [word]) = (tag, &mut *words) {
            *word = self.u32()?;
        }
        let origin = self.origin(node, tag != tag::NEWER_REFERENCE)?;
        if tag != tag::REFERENCE {
            for word in words.iter_mut() {
                *word = self.u32()?;
            }
        }
        Reference::at(&origin, words).map_err(|_| self.invalid("reference: it has more than 5 words"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::atom;
    use crate::codec::encode;
    use bytes::Bytes;

    #[test]
    fn own_reference_matches_node_and_creation() {
        let origin = |name, number| Origin::new(atom(name), Creation::new(number));
        let own = origin("a@host", 7);
        for (origin, words) in [
            (own.clone(), &[1, 2, 3][..]),
            (own.clone(), &[1, 2, 3, 4, 5]),
            (own.clone(), &[1]),
            (origin("a@host", 8), &[1, 2, 3]),
            (origin("b@host", 7), &[1, 2, 3]),
        ] {
            let reference = Reference::at(&origin, words).expect("at most 5 words");
            let mut out = Vec::new();
            encode::reference(&mut out, &reference);
            encode::nil(&mut out);
            let bytes = Bytes::from(out);
            let mut decoder = Decoder::new(&bytes);
            let mut other = Decoder::new(&bytes);
            assert_eq!(other.reference().as_ref(), Ok(&reference));
            let found = decoder.own_reference(&own);
            let is_ours = origin == own && words.len() == 3;
            assert_eq!(found, is_ours.then_some([1, 2, 3]));
            assert_eq!(decoder.position(), if is_ours { other.position() } else { 0 });
        }
    }

    #[test]
    fn skipping_and_decoding_accept_the_same_identifiers() {
        let origin = Origin::new(atom("a@host"), Creation::new(3));
        let pid = Pid::at(&origin, 1, 2);
        let mut out = Vec::new();
        encode::pid(&mut out, &pid);
        for length in 0..=out.len() {
            let bytes = Bytes::copy_from_slice(&out[..length]);
            let mut decoder = Decoder::new(&bytes);
            let mut other = Decoder::new(&bytes);
            assert_eq!(decoder.skip_pid().is_ok(), other.pid().is_ok_and(|read| read == pid), "{length}");
        }
        for words in [&[1, 2, 3][..], &[1, 2, 3, 4, 5]] {
            let reference = Reference::at(&origin, words).expect("at most 5 words");
            let mut out = Vec::new();
            encode::reference(&mut out, &reference);
            for length in 0..=out.len() {
                let bytes = Bytes::copy_from_slice(&out[..length]);
                let mut decoder = Decoder::new(&bytes);
                let mut other = Decoder::new(&bytes);
                let is_read = other.reference().is_ok_and(|read| read == reference);
                assert_eq!(decoder.skip_reference().is_ok(), is_read, "{length}");
            }
        }
        let nil = Bytes::from_static(&[tag::NIL]);
        assert!(Decoder::new(&nil).skip_pid().is_err() && Decoder::new(&nil).skip_reference().is_err());
    }
}
