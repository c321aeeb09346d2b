//! Serializes a `$rest` field into the map of its enclosing struct.

use serde::ser::{self, Impossible, Serialize};

use super::Style;
use super::compound::Compound;
use super::reject::reject;
use crate::serde::error::Error;

/// A serializer that appends entries to an enclosing map and returns their number.
pub(super) struct RestSerializer<'a> {
    out: &'a mut Vec<u8>,
    style: Style,
}

impl<'a> RestSerializer<'a> {
    pub(super) fn new(out: &'a mut Vec<u8>, style: Style) -> RestSerializer<'a> {
        RestSerializer { out, style }
    }
}

pub(super) struct RestEntries<'a>(Compound<'a>);

impl ser::SerializeMap for RestEntries<'_> {
    type Ok = usize;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.0.serialize_key(key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.0.serialize_value(value)
    }

    fn end(self) -> Result<usize, Error> {
        self.0.finish_counted()
    }
}

impl ser::SerializeStruct for RestEntries<'_> {
    type Ok = usize;
    type Error = Error;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, key: &'static str, value: &T) -> Result<(), Error> {
        ser::SerializeStruct::serialize_field(&mut self.0, key, value)
    }

    fn end(self) -> Result<usize, Error> {
        self.0.finish_counted()
    }
}

impl<'a> ser::Serializer for RestSerializer<'a> {
    type Ok = usize;
    type Error = Error;
    type SerializeSeq = Impossible<usize, Error>;
    type SerializeTuple = Impossible<usize, Error>;
    type SerializeTupleStruct = Impossible<usize, Error>;
    type SerializeTupleVariant = Impossible<usize, Error>;
    type SerializeMap = RestEntries<'a>;
    type SerializeStruct = RestEntries<'a>;
    type SerializeStructVariant = Impossible<usize, Error>;

    reject!(usize, not_a_map);

    fn serialize_none(self) -> Result<usize, Error> {
        Ok(0)
    }

    fn serialize_unit(self) -> Result<usize, Error> {
        Ok(0)
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<usize, Error> {
        Ok(0)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<usize, Error> {
        value.serialize(self)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self::SerializeSeq, Error> {
        Err(not_a_map())
    }

    fn serialize_tuple(self, _: usize) -> Result<Self::SerializeTuple, Error> {
        Err(not_a_map())
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Self::SerializeTupleStruct, Error> {
        Err(not_a_map())
    }

    fn serialize_map(self, _: Option<usize>) -> Result<RestEntries<'a>, Error> {
        Ok(RestEntries(Compound::inline(self.out, self.style)))
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<RestEntries<'a>, Error> {
        Ok(RestEntries(Compound::inline(self.out, self.style)))
    }
}

fn not_a_map() -> Error {
    ser::Error::custom("a $rest field must be a struct or a map")
}
