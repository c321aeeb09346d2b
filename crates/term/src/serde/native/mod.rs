//! Serializes dates, decimals, UUIDs and addresses in Elixir's own form:
//! `#[serde(with = "beamline::term::serde::native")]`.
//!
//! These types can be read from that form without an attribute. But each crate decides how its types are written, which
//! is as a string, a tuple or bytes.
//!
//! ```
//! use std::net::IpAddr;
//! use std::time::{Duration, SystemTime};
//!
//! use beamline::term::serde::to_term;
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Serialize, Deserialize)]
//! struct Visit {
//!     #[serde(with = "beamline::term::serde::native")]
//!     at: SystemTime,
//!     #[serde(with = "beamline::term::serde::native", default)]
//!     from: Option<IpAddr>,
//! }
//!
//! let visit = Visit { at: SystemTime::UNIX_EPOCH + Duration::from_secs(60), from: Some([10, 0, 0, 1].into()) };
//! assert_eq!(to_term(&visit)?.to_string(), "%{at: ~U[1970-01-01 00:01:00Z], from: {10, 0, 0, 1}}");
//! # Ok::<(), beamline::term::serde::Error>(())
//! ```
//!
//! | feature | `Date` | `Time` | `NaiveDateTime` | `DateTime`, in UTC |
//! | --- | --- | --- | --- | --- |
//! | none | | | | `SystemTime` |
//! | `chrono` | `NaiveDate` | `NaiveTime` | `NaiveDateTime` | `DateTime` |
//! | `time` | `Date` | `Time` | `PlainDateTime` | `OffsetDateTime`, `UtcDateTime` |
//! | `jiff` | `civil::Date` | `civil::Time` | `civil::DateTime` | `Timestamp` |
//!
//! An `IpAddr` becomes a tuple as in `:inet`. With the feature `rust_decimal`, a `Decimal` becomes a `%Decimal{}`, and
//! with `uuid`, a `Uuid` becomes a string as in Ecto. An `Option` or `Vec` of any of these also works. As with any
//! `with`, an `Option` needs `default` if its key can be missing.
//!
//! A time has no fraction if it is a whole second, and otherwise six digits. Nanoseconds are cut off. The attribute has no
//! effect in other formats, such as JSON.
//!
//! A `Decimal` also accepts a string, an integer or a float. A value that `rust_decimal` would have to round is an
//! error, unless you read it as a `Rounded<Decimal>`. A `SystemTime` before 1970 is an error, and so is a string with a
//! fraction of a nanosecond.

#[cfg(feature = "chrono")]
mod chrono;
#[cfg(feature = "rust_decimal")]
mod decimal;
#[cfg(feature = "jiff")]
mod jiff;
mod rounded;
#[cfg(feature = "time")]
mod time;

use std::net::IpAddr;
use std::time::SystemTime;

use serde::de::{self, Deserialize, DeserializeOwned, Deserializer};
use serde::ser::{self, Serialize, Serializer};

pub use self::rounded::Rounded;
use self::sealed::Convert;
use super::helpers::NewtypeVisitor;
use super::passthrough::is_native_format;
use super::{from_term, marker};
use crate::Term;
use crate::elixir::{DateTime, InvalidValue, Microsecond, Time, Utc};

/// A type that this module can serialize.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no Elixir form",
    note = "for a type of chrono, time, jiff, rust_decimal or uuid, enable Beamline's feature of that name",
    note = "for a set use `beamline::term::elixir::map_set`, and for bytes `beamline::term::serde::bytes`"
)]
pub trait NativeForm: Convert + Serialize + DeserializeOwned {}

mod sealed {
    use serde::Serialize;

    use crate::elixir::InvalidValue;

    pub trait Convert {
        type Form: Serialize;

        fn convert(&self) -> Result<Self::Form, InvalidValue>;
    }
}

/// A value in Elixir's own form, where there is no field for the attribute: a function's result, a call's argument, or
/// an element of a set or map.
///
/// ```
/// use std::time::SystemTime;
///
/// use beamline::Module;
/// use beamline::term::serde::native::Native;
///
/// let module = Module::new("Elixir.Clock").function("now", || async { Ok(Native(SystemTime::now())) });
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Native<T>(pub T);

impl<T: NativeForm> Serialize for Native<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serialize(&self.0, serializer)
    }
}

impl<'de, T: NativeForm> Deserialize<'de> for Native<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Native<T>, D::Error> {
        deserialize(deserializer).map(Native)
    }
}

/// Serializes a value in Elixir's form.
///
/// # Errors
/// Fails if a year is outside -9999 to 9999.
pub fn serialize<T: NativeForm, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    if is_native_format::<S::Error>() {
        value.convert().map_err(ser::Error::custom)?.serialize(serializer)
    } else {
        serializer.serialize_newtype_struct(marker::NATIVE, value)
    }
}

/// Deserializes a value from Elixir's form or from its own.
///
/// # Errors
/// Fails if the input does not match the type.
pub fn deserialize<'de, T: NativeForm, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    // Only serde's buffer, as in `#[serde(flatten)]`, claims that terms are readable. It has none of our conversions.
    if is_native_format::<D::Error>() && deserializer.is_human_readable() {
        return from_term(&Term::deserialize(deserializer)?).map_err(|error| de::Error::custom(error.kind()));
    }
    deserializer.deserialize_newtype_struct(marker::NATIVE, NewtypeVisitor::new())
}

/// Implements the traits: `form!(Type => Form, |value| expression)`.
macro_rules! form {
    ($type:ty => $form:ty, |$value:ident| $convert:expr) => {
        impl $crate::serde::native::NativeForm for $type {}

        impl $crate::serde::native::Convert for $type {
            type Form = $form;

            fn convert(&self) -> Result<$form, $crate::elixir::InvalidValue> {
                let $value = *self;
                $convert
            }
        }
    };
}
#[allow(unused_imports, reason = "only the optional modules import it")]
use form;

form!(SystemTime => Utc, |at| DateTime::try_from(at).map(trim_instant));
form!(IpAddr => Term, |address| Ok(match address {
    IpAddr::V4(address) => Term::tuple(address.octets().map(Term::from)),
    IpAddr::V6(address) => Term::tuple(address.segments().map(Term::from)),
}));
#[cfg(feature = "uuid")]
form!(uuid::Uuid => uuid::fmt::Hyphenated, |uuid| Ok(uuid.hyphenated()));

impl<T: NativeForm> NativeForm for Option<T> {}

impl<T: Convert> Convert for Option<T> {
    type Form = Option<T::Form>;

    fn convert(&self) -> Result<Self::Form, InvalidValue> {
        self.as_ref().map(T::convert).transpose()
    }
}

impl<T: NativeForm> NativeForm for Vec<T> {}

impl<T: Convert> Convert for Vec<T> {
    type Form = Vec<T::Form>;

    fn convert(&self) -> Result<Self::Form, InvalidValue> {
        self.iter().map(T::convert).collect()
    }
}

/// Removes a fraction that is zero.
fn trim(time: Time) -> Time {
    if time.microsecond().value() == 0 { time.with_microsecond(Microsecond::default()) } else { time }
}

fn trim_instant(mut at: DateTime) -> Utc {
    at.local.time = trim(at.local.time);
    Utc(at.local)
}

/// Creates a time of day. A leap second, which has more nanoseconds than a second, stays in the second before it.
#[cfg(any(feature = "chrono", feature = "jiff", feature = "time"))]
fn time_of_day([hour, minute, second]: [u8; 3], nanoseconds: u32) -> Result<Time, InvalidValue> {
    let fraction = Microsecond::new((nanoseconds / 1000).min(999_999), 6)?;
    Ok(trim(Time::new(hour, minute, second)?.with_microsecond(fraction)))
}
