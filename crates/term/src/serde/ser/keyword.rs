//! Serializes structs, maps and lists of pairs as keyword lists.

use serde::ser::{self, Impossible, Serialize};

use super::compound::Compound;
use super::reject::reject;
use super::{Serializer, StringStyle, Style};
use crate::codec::{encode, tag};
use crate::serde::error::{Error, Segment};
use crate::serde::marker;

/// A serializer that writes `[key: value]`.
pub(super) struct KeywordSerializer<'a> {
    out: &'a mut Vec<u8>,
    style: Style,
    /// The element count of the enclosing list, if the pairs are appended to one.
    outer_count: Option<&'a mut usize>,
}

impl<'a> KeywordSerializer<'a> {
    pub(super) fn new(out: &'a mut Vec<u8>, style: Style) -> KeywordSerializer<'a> {
        KeywordSerializer { out, style: style.with_strings(StringStyle::Binary), outer_count: None }
    }

    fn pairs(self, length: Option<usize>) -> Result<KeywordList<'a>, Error> {
        let list = match self.outer_count {
            None => Compound::list(self.out, self.style, length.unwrap_or(0)),
            Some(_) => Compound::inline(self.out, self.style),
        };
        Ok(KeywordList { style: self.style, list, outer_count: self.outer_count })
    }
}

/// A keyword list that is being written.
pub(super) struct KeywordList<'a> {
    style: Style,
    list: Compound<'a>,
    outer_count: Option<&'a mut usize>,
}

impl KeywordList<'_> {
    fn key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        encode::tuple_header(self.list.out(), 2);
        self.list.mark_key();
        let style = self.style.with_strings(StringStyle::Atom);
        write_key(key, self.list.out(), style).map_err(|error| error.with_segment(Segment::Index(self.list.count())))
    }

    fn value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let style = self.style;
        self.list.put(value, style)
    }

    /// Appends the pairs of a `$rest` field.
    fn rest<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let mut count = 0;
        value.serialize(KeywordSerializer {
            out: self.list.out(),
            style: self.style,
            outer_count: Some(&mut count),
        })?;
        self.list.add(count);
        Ok(())
    }

    fn finish(self) -> Result<(), Error> {
        let count = self.list.finish_counted()?;
        if let Some(total) = self.outer_count {
            *total += count;
        }
        Ok(())
    }
}

fn write_key<T: Serialize + ?Sized>(key: &T, out: &mut Vec<u8>, style: Style) -> Result<(), Error> {
    let start = out.len();
    key.serialize(Serializer::new(out, style))?;
    match out.get(start) {
        Some(&(tag::SMALL_ATOM_UTF8 | tag::ATOM_UTF8 | tag::SMALL_ATOM)) => Ok(()),
        _ => Err(ser::Error::custom("keyword list keys must be atoms")),
    }
}

impl ser::SerializeStruct for KeywordList<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, key: &'static str, value: &T) -> Result<(), Error> {
        if key == marker::REST {
            return self.rest(value);
        }
        self.key(key)?;
        self.value(value)
    }

    fn end(self) -> Result<(), Error> {
        self.finish()
    }
}

impl ser::SerializeMap for KeywordList<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.key(key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.value(value)
    }

    fn end(self) -> Result<(), Error> {
        self.finish()
    }
}

impl ser::SerializeSeq for KeywordList<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, pair: &T) -> Result<(), Error> {
        let style = self.style;
        self.list.put_with(|out| pair.serialize(PairSerializer { out, style }))
    }

    fn end(self) -> Result<(), Error> {
        self.finish()
    }
}

/// A serializer for one pair, which writes the key as an atom.
struct PairSerializer<'a> {
    out: &'a mut Vec<u8>,
    style: Style,
}

struct Pair<'a> {
    out: &'a mut Vec<u8>,
    style: Style,
    written: usize,
}

impl ser::SerializeTuple for Pair<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.written += 1;
        match self.written {
            1 => write_key(value, self.out, self.style.with_strings(StringStyle::Atom)),
            _ => value.serialize(Serializer::new(self.out, self.style)),
        }
        .map_err(|error| error.with_segment(Segment::Element(self.written - 1)))
    }

    fn end(self) -> Result<(), Error> {
        match self.written {
            2 => Ok(()),
            _ => Err(not_a_pair()),
        }
    }
}

fn not_a_pair() -> Error {
    ser::Error::custom("keyword list elements must be key-value pairs")
}

fn not_a_keyword_list() -> Error {
    ser::Error::custom("cannot serialize the value as a keyword list: expected a struct, a map or a list of pairs")
}

impl<'a> ser::Serializer for KeywordSerializer<'a> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = KeywordList<'a>;
    type SerializeTuple = KeywordList<'a>;
    type SerializeTupleStruct = Impossible<(), Error>;
    type SerializeTupleVariant = Impossible<(), Error>;
    type SerializeMap = KeywordList<'a>;
    type SerializeStruct = KeywordList<'a>;
    type SerializeStructVariant = Impossible<(), Error>;

    reject!((), not_a_keyword_list);

    fn serialize_none(self) -> Result<(), Error> {
        match self.outer_count {
            None => Serializer::new(self.out, self.style).serialize_none(),
            Some(_) => Ok(()),
        }
    }

    fn serialize_unit(self) -> Result<(), Error> {
        if self.outer_count.is_none() {
            encode::nil(self.out);
        }
        Ok(())
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<(), Error> {
        self.serialize_unit()
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<(), Error> {
        value.serialize(self)
    }

    fn serialize_seq(self, length: Option<usize>) -> Result<KeywordList<'a>, Error> {
        self.pairs(length)
    }

    fn serialize_tuple(self, length: usize) -> Result<KeywordList<'a>, Error> {
        self.pairs(Some(length))
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Self::SerializeTupleStruct, Error> {
        Err(not_a_keyword_list())
    }

    fn serialize_map(self, length: Option<usize>) -> Result<KeywordList<'a>, Error> {
        self.pairs(length)
    }

    fn serialize_struct(self, _: &'static str, length: usize) -> Result<KeywordList<'a>, Error> {
        self.pairs(Some(length))
    }
}

impl ser::SerializeTuple for KeywordList<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, pair: &T) -> Result<(), Error> {
        ser::SerializeSeq::serialize_element(self, pair)
    }

    fn end(self) -> Result<(), Error> {
        self.finish()
    }
}

impl<'a> ser::Serializer for PairSerializer<'a> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Impossible<(), Error>;
    type SerializeTuple = Pair<'a>;
    type SerializeTupleStruct = Impossible<(), Error>;
    type SerializeTupleVariant = Impossible<(), Error>;
    type SerializeMap = Impossible<(), Error>;
    type SerializeStruct = Impossible<(), Error>;
    type SerializeStructVariant = Impossible<(), Error>;

    reject!((), not_a_pair);

    fn serialize_none(self) -> Result<(), Error> {
        Err(not_a_pair())
    }

    fn serialize_unit(self) -> Result<(), Error> {
        Err(not_a_pair())
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<(), Error> {
        Err(not_a_pair())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Result<(), Error> {
        match name {
            // A term is written unchanged. The caller must ensure that it is a pair.
            marker::TERM => Serializer::new(self.out, self.style).serialize_newtype_struct(name, value),
            _ => value.serialize(self),
        }
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self::SerializeSeq, Error> {
        Err(not_a_pair())
    }

    fn serialize_tuple(self, length: usize) -> Result<Pair<'a>, Error> {
        encode::tuple_header(self.out, length);
        Ok(Pair { out: self.out, style: self.style, written: 0 })
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Self::SerializeTupleStruct, Error> {
        Err(not_a_pair())
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Self::SerializeMap, Error> {
        Err(not_a_pair())
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Self::SerializeStruct, Error> {
        Err(not_a_pair())
    }
}
