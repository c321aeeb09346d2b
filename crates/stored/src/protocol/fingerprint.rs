//! Compares values without `PartialEq`, by hashing what they serialize. A fingerprint is never stored.

use std::any::type_name;
use std::fmt;
use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;
use serde::ser::{self, Serialize, Serializer};

/// Whether the order of a list counts. That of a map or a hash set never does.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Lists {
    Ordered,
    Unordered,
}

pub(crate) fn are_equal<T: Serialize>(one: &T, other: &T, lists: Lists) -> bool {
    matches!((one.serialize(lists), other.serialize(lists)), (Ok(one), Ok(other)) if one == other)
}

type Fingerprint = Result<u64, fmt::Error>;

fn hash(value: impl Hash) -> u64 {
    FixedState::default().hash_one(value)
}

/// Adds up the hashes of a container's entries.
pub(crate) struct Container {
    lists: Lists,
    sum: u64,
    /// The key of a map's entry, or the index of an element whose order counts.
    place: Option<u64>,
}

impl Container {
    fn add(&mut self, place: impl Hash, value: &(impl Serialize + ?Sized)) -> fmt::Result {
        self.sum = self.sum.wrapping_add(hash((place, value.serialize(self.lists)?)));
        Ok(())
    }

    fn push(&mut self, value: &(impl Serialize + ?Sized)) -> fmt::Result {
        self.place = self.place.map(|index| index.wrapping_add(1));
        self.add(self.place, value)
    }
}

impl Lists {
    fn container(self, name: &str, is_ordered: bool) -> Result<Container, fmt::Error> {
        Ok(Container { lists: self, sum: hash(name), place: is_ordered.then_some(0) })
    }
}

macro_rules! scalars {
    ($($method:ident $type:ty),*) => {
        $(fn $method(self, value: $type) -> Fingerprint {
            Ok(hash((stringify!($type), value)))
        })*
    };
}

impl Serializer for Lists {
    type Ok = u64;
    type Error = fmt::Error;
    type SerializeSeq = Container;
    type SerializeTuple = Container;
    type SerializeTupleStruct = Container;
    type SerializeTupleVariant = Container;
    type SerializeMap = Container;
    type SerializeStruct = Container;
    type SerializeStructVariant = Container;

    scalars! {
        serialize_bool bool, serialize_char char, serialize_str &str, serialize_bytes &[u8],
        serialize_i8 i8, serialize_i16 i16, serialize_i32 i32, serialize_i64 i64, serialize_i128 i128,
        serialize_u8 u8, serialize_u16 u16, serialize_u32 u32, serialize_u64 u64, serialize_u128 u128,
        serialize_unit_struct &'static str
    }

    fn serialize_f32(self, value: f32) -> Fingerprint {
        self.serialize_f64(value.into())
    }

    fn serialize_f64(self, value: f64) -> Fingerprint {
        Ok(hash(("float", value.to_bits())))
    }

    fn serialize_none(self) -> Fingerprint {
        Ok(hash("none"))
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Fingerprint {
        self.serialize_newtype_struct("some", value)
    }

    fn serialize_unit(self) -> Fingerprint {
        Ok(hash("unit"))
    }

    fn serialize_unit_variant(self, _: &str, _: u32, variant: &str) -> Fingerprint {
        Ok(hash(("variant", variant)))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Fingerprint {
        Ok(hash((name, value.serialize(self)?)))
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        _: u32,
        name: &'static str,
        value: &T,
    ) -> Fingerprint {
        self.serialize_newtype_struct(name, value)
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Container, fmt::Error> {
        self.container("list", self == Lists::Ordered)
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Fingerprint {
        // To serde, a set is a list.
        let is_set = type_name::<I>().split('<').next().is_some_and(|name| name.ends_with("HashSet"));
        let mut list = self.container("list", self == Lists::Ordered && !is_set)?;
        for item in items {
            list.push(&item)?;
        }
        Ok(list.sum)
    }

    fn serialize_tuple(self, _: usize) -> Result<Container, fmt::Error> {
        self.container("tuple", true)
    }

    fn serialize_tuple_struct(self, name: &str, _: usize) -> Result<Container, fmt::Error> {
        self.container(name, true)
    }

    fn serialize_tuple_variant(self, _: &str, _: u32, name: &str, _: usize) -> Result<Container, fmt::Error> {
        self.container(name, true)
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Container, fmt::Error> {
        self.container("map", false)
    }

    fn serialize_struct(self, name: &str, _: usize) -> Result<Container, fmt::Error> {
        self.container(name, false)
    }

    fn serialize_struct_variant(self, _: &str, _: u32, name: &str, _: usize) -> Result<Container, fmt::Error> {
        self.container(name, false)
    }
}

macro_rules! containers {
    ($($trait:ident $method:ident($($name:ident)?) $action:ident,)*) => {
        $(impl ser::$trait for Container {
            type Ok = u64;
            type Error = fmt::Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &str,)? value: &T) -> fmt::Result {
                self.$action($($name,)? value)
            }

            fn end(self) -> Fingerprint {
                Ok(self.sum)
            }
        })*
    };
}

containers! {
    SerializeSeq serialize_element() push,
    SerializeTuple serialize_element() push,
    SerializeTupleStruct serialize_field() push,
    SerializeTupleVariant serialize_field() push,
    SerializeStruct serialize_field(name) add,
    SerializeStructVariant serialize_field(name) add,
}

impl ser::SerializeMap for Container {
    type Ok = u64;
    type Error = fmt::Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> fmt::Result {
        self.place = Some(key.serialize(self.lists)?);
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> fmt::Result {
        self.push(value)
    }

    fn end(self) -> Fingerprint {
        Ok(self.sum)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{HashMap, HashSet};

    use proptest::collection::{hash_map, hash_set, vec};
    use proptest::prelude::*;

    use super::*;

    type Sample = (Vec<Option<Option<bool>>>, HashMap<bool, HashSet<bool>>);

    fn sample() -> impl Strategy<Value = Sample> {
        (vec(any::<Option<Option<bool>>>(), 0..3), hash_map(any::<bool>(), hash_set(any::<bool>(), 0..3), 0..3))
    }

    proptest! {
        #[test]
        fn agrees_with_equality(one in sample(), other in sample()) {
            assert_eq!(are_equal(&one.0, &other.0, Lists::Ordered), one.0 == other.0);
            assert_eq!(are_equal(&one.1, &other.1, Lists::Ordered), one.1 == other.1);
        }
    }
}
