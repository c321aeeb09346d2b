//! Deserializes a struct from an Erlang record, which is a tuple of a tag and the fields in order.

use serde::de::{DeserializeSeed, Error as _, SeqAccess, Visitor};

use super::access::{charge, check_exhausted, nested};
use super::mismatch::found;
use super::text::atom_text;
use super::{Deserializer, Place};
use crate::Term;
use crate::codec::{Decoder, tag};
use crate::serde::error::{Error, Segment};

impl<'de> Deserializer<'_, 'de> {
    /// Visits the record with this tag. `name` is the struct's serde name.
    pub(super) fn record<V: Visitor<'de>>(
        self,
        name: &'static str,
        tag: &str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        if matches!(self.decoder.peek_tag()?, tag::MAP | tag::LIST | tag::NIL) {
            return self.fields(name, fields, visitor);
        }
        let start = self.decoder.position();
        let Some(count) = read_head(self.decoder, tag).filter(|count| *count <= fields.len()) else {
            return Err(wrong_record(&self.decoder.fork_at(start), name, fields));
        };
        let result = nested(self.decoder, |decoder| {
            let outer = decoder.pending_elements();
            let mut values = RecordAccess { decoder, fields: fields.iter(), remaining: count, outer, unset: None };
            let value = visitor.visit_seq(&mut values).map_err(|error| values.unset.take().unwrap_or(error))?;
            check_exhausted(values.remaining).map(|()| value)
        });
        // serde lists aliases among the fields, so only the read shows whether a shorter tuple is complete.
        match result {
            Err(_) if count < fields.len() => Err(wrong_record(&self.decoder.fork_at(start), name, fields)),
            result => result,
        }
    }
}

/// Reads the start of a tuple with this tag, and returns the number of its other elements.
fn read_head(decoder: &mut Decoder<'_>, tag: &str) -> Option<usize> {
    let count = decoder.tuple_header().ok()?.checked_sub(1)?;
    (atom_text(decoder).ok()? == tag).then_some(count)
}

#[cold]
fn wrong_record(input: &Decoder<'_>, name: &str, fields: &[&str]) -> Error {
    let start = input.position();
    let mut description = found(&mut input.fork_at(start));
    let mut head = input.fork_at(start);
    if let Ok(size) = head.tuple_header() {
        // The description of a large tuple lacks its tag.
        if !description.contains('{')
            && let Ok(tag) = head.atom()
        {
            description += &format!(" with the tag {}", Term::Atom(tag));
        }
        description += &format!(" of size {size}");
    }
    Error::mismatch(format_args!("the record {name} of size {}", fields.len() + 1), description).at_offset(start)
}

struct RecordAccess<'d, 'de> {
    decoder: &'d mut Decoder<'de>,
    fields: std::slice::Iter<'static, &'static str>,
    remaining: usize,
    /// The number of elements that the enclosing containers still expect.
    outer: usize,
    /// The error of the last field, if that was `undefined`. It only counts if the field has no default.
    unset: Option<Error>,
}

impl<'de> SeqAccess<'de> for RecordAccess<'_, 'de> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        self.unset = None;
        // A hand-written visitor can ask until the sequence ends.
        let Some(field) = self.fields.next() else { return Ok(None) };
        // A default must not fill a missing field, because nothing shows which of them is missing.
        self.remaining = self.remaining.checked_sub(1).ok_or_else(|| Error::missing_field(field))?;
        charge::<T::Value>(self.decoder)?;
        self.decoder.set_pending_elements(self.outer, self.remaining);
        let start = self.decoder.position();
        let value = seed.deserialize(Deserializer::at(self.decoder, Place::Inner.of::<T::Value>()));
        let error = match value {
            Ok(value) => return Ok(Some(value)),
            Err(error) => error.at_offset(start).with_segment(Segment::field(field)),
        };
        // A field that was skipped is written as `undefined`. serde fills it with its default.
        self.decoder.seek(start);
        if !atom_text(self.decoder).is_ok_and(|atom| atom == "undefined") {
            return Err(error);
        }
        self.unset = Some(error);
        Ok(None)
    }
}
