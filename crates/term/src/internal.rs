//! Items for Beamline's other crates. They are not part of the API, and can change in any release.

use ::serde::de::DeserializeOwned;
use ::serde::{Deserialize, Serialize};

pub use crate::codec::fragment::Fragment;
pub use crate::codec::template::{DATE, DECIMAL, NAIVE_DATE_TIME, TIME, Template, UTC_DATE_TIME, read_integer};
use crate::codec::{Decoder, Rope};
pub use crate::inspect::text::is_alias;
use crate::serde::Error;
pub use crate::serde::marker::SKIPPED;
pub use crate::serde::passthrough::is_native_format;
use crate::serde::shape::Shape;
pub use crate::serde::shape::everyday::{EITHER_FORM, IP_ADDRESS};
pub use crate::serde::shape::record::{record_field, record_shape};
pub use crate::serde::shape::rule::{FieldRule, Rule, VariantRule};

/// The terms of entities' states.
pub mod lossless {
    pub use crate::serde::lossless::{read, read_term, write, write_term};
}

/// The reuse of large buffers.
pub mod spare_buffers {
    pub use crate::message_buffer::MessageBuffer;
    pub use crate::spare_buffers::{Keeper, MIN_SIZE, copy, freeze_vec, reserve, take};
}

/// Deserializes the reply to a call.
///
/// # Errors
/// Fails like [`read`](crate::serde::read), and if a bare `:error` would become a string.
pub fn read_reply<'de, T: Deserialize<'de>>(decoder: &mut Decoder<'de>) -> Result<T, Error> {
    crate::serde::read_reply(decoder)
}

/// Works like [`to_rope`](crate::serde::to_rope), but puts `prefix` before the value.
///
/// # Errors
/// Fails like [`write`](crate::serde::write()).
#[inline]
pub fn to_rope_after(prefix: &[u8], value: &(impl Serialize + ?Sized), threshold: usize) -> Result<Rope, Error> {
    crate::serde::passthrough::share(threshold, |out| {
        out.extend_from_slice(prefix);
        crate::serde::write(value, out)
    })
}

/// Lets each string that this decoder reads be a charlist with any characters.
pub fn expect_charlists(decoder: &mut Decoder<'_>) {
    decoder.expects_charlist = true;
}

/// Adds the aliases that an argument's [shape](Shape::of_argument) lacks, if there are any and its structs skip all other keys.
pub fn shape_with_aliases<T: DeserializeOwned>() -> Option<Shape> {
    Shape::with_aliases::<T>()
}

/// Returns whether every struct in an argument ignores the keys that its [shape](Shape::of_argument) lacks.
pub fn ignores_other_fields<T: DeserializeOwned>() -> bool {
    Shape::ignores_other_fields::<T>()
}
