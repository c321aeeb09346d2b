//! Converts your own types directly to and from the external term format, with no intermediate [`Term`].
//!
//! [`to_bytes`](to_bytes()) and [`from_bytes`] include the leading version byte (131), like `:erlang.term_to_binary/1`.
//! [`write`](write()) and [`read`] omit it. [`to_term`] and [`from_term`] convert to and from a [`Term`].
//!
//! ```
//! use beamline::term::serde::{from_bytes, to_bytes};
//! use beamline::bytes::Bytes;
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Serialize, Deserialize, PartialEq, Debug)]
//! struct User {
//!     name: String,
//!     age: u8,
//! }
//!
//! let user = User { name: "Ada".into(), age: 36 };
//! let bytes = Bytes::from(to_bytes(&user)?); // %{name: "Ada", age: 36}
//! assert_eq!(from_bytes::<User>(&bytes)?, user);
//! # Ok::<(), beamline::term::serde::Error>(())
//! ```
//!
//! # Type mapping
//!
//! | Rust type | Serialized as | Also deserialized from |
//! | --- | --- | --- |
//! | integers, including `i128` and `u128` | integer | |
//! | `char` | integer (`?a`) | a binary of one character |
//! | `f32`, `f64` (infinity and NaN are errors) | float | an integer that keeps its value |
//! | `bool` | `true`, `false` | |
//! | `String`, `&str` | binary | atom, printable charlist or iodata (not into `&str`); `nil`, `undefined`, `null`, `true` and `false` only as map keys |
//! | `Option` | `nil` for `None`, `:ok` for `Some(())`, otherwise the inner value | `undefined` |
//! | `Some(None)`, and `Some` of anything else that is written as `nil` or `undefined` | that atom, which is **read back as `None`**; use an enum instead | |
//! | `()`, unit structs | `nil` | `undefined`, `:ok`, `[]`, `{}` |
//! | `Vec<T>` and other sequences, including `Vec<u8>` | list | tuple, `MapSet`; for `Vec<u8>`, a binary or iodata |
//! | `Bytes` | binary | iodata |
//! | dates and times, `Decimal`, `Uuid`, `IpAddr` | what their crate chooses | [Elixir's form](native); for `IpAddr`, a string |
//! | tuples, arrays, tuple structs | tuple | list of the same length |
//! | newtype structs | the inner value | |
//! | maps | map | |
//! | structs | map with atom keys | map with binary or charlist keys, keyword list, tuple of the fields in order |
//! | structs named `%MyApp.User` | Elixir struct | map without `__struct__` |
//! | structs named `#user{}` | [record](#records): a tuple of that tag and the fields | map, keyword list |
//! | unit variants | atom | binary, `{atom}` |
//! | variants with values | tuple tagged with the variant's atom | |
//! | variants named `%MyApp.User` | Elixir struct | |
//! | `Result`: `Ok(value)`, `Err(reason)` | `{:ok, value}`, `{:error, reason}` | [see below](#enums) |
//! | [`Term`], [`Atom`](crate::Atom), [`Pid`](crate::Pid), [`Reference`](crate::Reference), [`Binary`](crate::Binary) ... | the term itself | |
//! | [`Date`](elixir::Date), [`DateTime`](elixir::DateTime), [`Range`](elixir::Range), [`MapSet`](elixir::MapSet) ... | the matching Elixir struct | |
//!
//! Unknown map keys are ignored unless the struct has `#[serde(deny_unknown_fields)]`. A `&str` or `&[u8]` borrows from
//! the input. A `Binary` shares the input buffer, as does a `Bytes` that uses the helper below.
//!
//! To change how a field is represented, add `#[serde(with = "beamline_term::serde::NAME")]`:
//!
//! | NAME | Field type | Serialized as |
//! | --- | --- | --- |
//! | [`bytes`](mod@bytes) | `Vec<u8>`, `[u8; N]`, `&[u8]`, `Bytes` ..., or an `Option` | binary |
//! | [`native`] | dates and times, `Decimal`, `Uuid`, `IpAddr`, or an `Option` or `Vec` | Elixir's form, such as `~D[2024-02-29]` |
//! | [`atom`](mod@atom) | `String`, or an `Option` or `Vec` of strings | atom |
//! | [`charlist`](mod@charlist) | `String`, or an `Option` or `Vec` of strings | list of characters |
//! | [`keyword`](mod@keyword) | struct, map, `Vec<(Atom, V)>` | keyword list |
//! | [`proplist`](mod@proplist) | same as `keyword`; a bare atom is read as `true` | property list |
//! | [`undefined`](mod@undefined) | `Option` | `undefined` for `None` |
//! | [`null`] | anything with an `Option` or a `serde_json::Value` | `null` for `None` and for JSON's null, as in OTP's `json` module |
//! | [`bigint`](mod@bigint) | [`BigInt`](crate::BigInt) | integer |
//!
//! [`Options::undefined`] writes every `None` as `undefined`.
//!
//! # What can change on the way
//!
//! A value arrives as it was sent or is refused. These are the exceptions, together with those of [`flatten`,
//! `untagged` and `tag`](#arbitrary-terms-and-extra-fields):
//!
//! - A struct ignores unknown fields, and the later pairs with the same key in a keyword list.
//! - `Some` of a value that is `nil` arrives as `None`. That includes `Some(None)` and `Some(Value::Null)`.
//! - A float becomes the nearest `f32`, unless that is zero or infinite. An integer that a float would round is
//!   refused.
//! - [`native`] cuts a time to the microsecond, as Elixir has no nanoseconds.
//! - With its feature `serde-float`, `rust_decimal` writes a `Decimal` as the nearest float. `native` writes every
//!   digit.
//! - JSON has no atoms and no tuples, so a `serde_json::Value` gets strings and lists. `nil`, `undefined` and `null` all
//!   become its null, which is written as `nil` unless the field has the helper [`null`]. Elixir's `Decimal`, dates and times
//!   become strings, as with Jason: `Decimal.to_string(decimal, :normal)` and `to_iso8601`. Unlike there, an offset keeps its
//!   seconds, a decimal that needs more than 32 zeros gets an exponent, and one whose coefficient exceeds 4096 bits stays a map.
//!
//! The feature `arbitrary_precision` of `serde_json` does not change how a number is written, unless it has more digits
//! than a float or a 128-bit integer. Such a number is written as a map with its text, which a Rust node with that
//! feature reads back.
//!
//! # Failures
//!
//! A tuple that starts with `:error`, `:badrpc` or `:EXIT` is never read as ordinary data. It only fits a type that keeps
//! its tag: a `Result`, an enum with that variant, a [`Term`], or a tuple or struct that starts with an
//! [`Atom`](crate::Atom), a `Term` or an enum. For any other type, including JSON, the error shows its atoms.
//!
//! ```
//! # use beamline::term::serde::from_term;
//! use beamline::term::{Atom, term};
//!
//! let error = from_term::<Vec<String>>(&term!({:error, :timeout})).unwrap_err();
//! assert_eq!(error.to_string(), "expected a sequence, found the tuple {:error, :timeout} at byte 1");
//! assert!(from_term::<Result<Vec<String>, Atom>>(&term!({:error, :timeout}))?.is_err());
//! # Ok::<(), beamline::term::serde::Error>(())
//! ```
//!
//! - The same applies to `{:ok, value}` for sequences and structs. The tag of any other tuple, such as a record, does not fit
//!   a `String` field of a struct.
//! - An association that Ecto or Ash has not loaded does not fit a struct.
//! - A call whose whole reply is `:error` does not fit a `String`.
//! - In a list whose first or second pair has another atom as its key, `error` is an ordinary key.
//! - A list of numbers that are all printable characters, such as `[104, 105]`, is the same term as a charlist, so it
//!   fits a `String`. The [`charlist`](mod@charlist) helper also accepts control characters.
//! - A list of strings is the same term as iodata, so it also fits a `String`, which joins them.
//!
//! # Enums
//!
//! ```
//! # use beamline::term::serde::{from_term, to_term};
//! # use serde::{Deserialize, Serialize};
//! use beamline::term::term;
//!
//! #[derive(Serialize, Deserialize, PartialEq, Debug)]
//! #[serde(rename_all = "snake_case")]
//! enum Reply {
//!     Timeout,
//!     Ok(i64),
//!     Moved { to: String },
//! }
//!
//! assert_eq!(to_term(&Reply::Timeout)?, term!(:timeout));
//! assert_eq!(to_term(&Reply::Ok(5))?, term!({:ok, 5}));
//! assert_eq!(from_term::<Reply>(&term!({:moved, %{to: "b"}}))?, Reply::Moved { to: "b".into() });
//! # Ok::<(), beamline::term::serde::Error>(())
//! ```
//!
//! `Result` maps to the usual Erlang and Elixir return values. `Ok(())` is a bare `:ok`, and `Err(())` is a bare
//! `:error`:
//!
//! ```
//! # use beamline::term::serde::{from_term, to_term};
//! use beamline::term::{Atom, term};
//!
//! assert_eq!(to_term(&Ok::<i64, Atom>(5))?, term!({:ok, 5}));
//! assert_eq!(to_term(&Ok::<(), Atom>(()))?, term!(:ok));
//! let found: Result<String, Atom> = from_term(&term!({:error, :enoent}))?;
//! assert_eq!(found, Err(Atom::new("enoent")?));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A bare `:ok` or `:error` has no value, so it only deserializes as `Ok(())` or `Err(())`. `{:ok, a, b}`
//! deserializes as `Ok((a, b))`. serde identifies `Result` only by name, so these rules also apply to the `Ok(value)`
//! and `Err(value)` variants of your own enum if it is named `Result`.
//!
//! # Keyword lists
//!
//! ```
//! # use beamline::term::serde::{from_term, to_term};
//! # use serde::{Deserialize, Serialize};
//! use beamline::term::term;
//!
//! #[derive(Serialize, Deserialize)]
//! struct Start {
//!     name: String,
//!     #[serde(with = "beamline::term::serde::keyword")]
//!     options: Listen,
//! }
//!
//! #[derive(Serialize, Deserialize, Default)]
//! #[serde(default)]
//! struct Listen {
//!     port: u16,
//!     active: bool,
//! }
//!
//! let start = Start { name: "web".into(), options: Listen { port: 80, active: true } };
//! assert_eq!(to_term(&start)?.to_string(), r#"%{name: "web", options: [port: 80, active: true]}"#);
//! let listen: Listen = from_term(&term!([{:port, 443}]))?;
//! assert_eq!((listen.port, listen.active), (443, false));
//! # Ok::<(), beamline::term::serde::Error>(())
//! ```
//!
//! # Elixir structs
//!
//! A type whose serde name starts with `%` or `Elixir.` maps to the Elixir struct of that module. Serialization adds
//! `__struct__`, and deserialization checks it: a different module is an error that names both modules. A map without
//! `__struct__` is accepted, since Erlang code or an older peer can send one.
//!
//! Use `%MyApp.Gone{__exception__: true}` for an exception, and `%:my_mod` for the struct of an Erlang module. Variants
//! can be structs too, so an enum can represent one of several structs:
//!
//! ```
//! # use beamline::term::serde::{from_term, to_term};
//! # use serde::{Deserialize, Serialize};
//! use beamline::term::term;
//!
//! #[derive(Serialize, Deserialize, PartialEq, Debug)]
//! #[serde(rename = "%MyApp.User")]
//! struct User {
//!     name: String,
//! }
//!
//! #[derive(Serialize, Deserialize, PartialEq, Debug)]
//! enum Event {
//!     #[serde(rename = "%MyApp.User")]
//!     User(User),
//!     #[serde(rename = "%MyApp.Left")]
//!     Left { at: i64 },
//! }
//!
//! let user = to_term(&User { name: "Ada".into() })?;
//! assert_eq!(user.to_string(), r#"%MyApp.User{name: "Ada"}"#);
//! assert_eq!(from_term::<Event>(&user)?, Event::User(User { name: "Ada".into() }));
//! let left = term!(%{__struct__: :"Elixir.MyApp.Left", at: 5});
//! assert_eq!(from_term::<Event>(&left)?, Event::Left { at: 5 });
//! let error = from_term::<User>(&left).unwrap_err().to_string();
//! assert!(error.starts_with("expected the struct MyApp.User, found the struct MyApp.Left"), "{error}");
//! # Ok::<(), beamline::term::serde::Error>(())
//! ```
//!
//! The [`elixir`] module has types for the structs in Elixir's standard library:
//!
//! ```
//! # use beamline::term::serde::{from_term, to_term};
//! # use serde::{Deserialize, Serialize};
//! use beamline::term::elixir::{Date, MapSet};
//!
//! #[derive(Serialize, Deserialize)]
//! struct Holiday {
//!     day: Date,
//!     places: MapSet<String>,
//! }
//!
//! let holiday = Holiday { day: Date::new(2024, 2, 29)?, places: MapSet::from_iter(["Oslo".into()]) };
//! assert_eq!(to_term(&holiday)?.to_string(), r#"%{day: ~D[2024-02-29], places: MapSet.new(["Oslo"])}"#);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Records
//!
//! A struct with named fields whose serde name is written like `#user{}` maps to that Erlang record. Declare the fields in the
//! record's order. A tuple with another tag or size is an error that names both records.
//!
//! ```
//! # use beamline::term::serde::{from_term, to_term};
//! # use serde::{Deserialize, Serialize};
//! use beamline::term::term;
//!
//! #[derive(Serialize, Deserialize, Debug)]
//! #[serde(rename = "#user{}")]
//! struct User {
//!     name: String,
//!     age: Option<u8>,
//! }
//!
//! assert_eq!(to_term(&User { name: "Ada".into(), age: None })?, term!({:user, "Ada", :undefined}));
//! let error = from_term::<User>(&term!({:admin, "Ada"})).unwrap_err().to_string();
//! assert!(error.starts_with("expected the record #user{} of size 3, found the tuple {:admin, _} of size 2"), "{error}");
//! # Ok::<(), beamline::term::serde::Error>(())
//! ```
//!
//! - A field that is `None`, or that `skip_serializing_if` leaves out, is written as `undefined`, like a field that Erlang has not
//!   set. It is read as `None`, or as the field's default. Do not skip a field whose type accepts that atom, such as an `Atom`, a
//!   `Term` or an enum with `#[serde(other)]`, because it is read as that atom. A field with `#[serde(skip)]` is not part of the record.
//! - A map or a keyword list with the fields is accepted too, so callers keep working when you add the attribute.
//! - The name of a variant is always its atom. For one of several records, use an enum with positional variants.
//! - A record cannot have a `$rest` or `flatten` field, and cannot be read inside `flatten`, `untagged` or `tag`.
//!
//! # Arbitrary terms and extra fields
//!
//! A [`Term`] field accepts any value. A field renamed to `$rest` collects all entries that match no other field, and
//! serializes them back into the same map or keyword list. Maps cannot have duplicate keys, so it is an error if
//! `$rest` contains the key of another field.
//!
//! ```
//! # use beamline::term::serde::{from_term, to_term};
//! # use serde::{Deserialize, Serialize};
//! use beamline::term::{Atom, Term, term};
//! use std::collections::BTreeMap;
//!
//! #[derive(Serialize, Deserialize)]
//! struct Job {
//!     id: u64,
//!     argument: Term,
//!     #[serde(rename = "$rest")]
//!     rest: BTreeMap<Atom, Term>,
//! }
//!
//! let sent = term!(%{id: 1, argument: {:a, [1.5]}, queue: :slow, at: {12, 30}});
//! let job: Job = from_term(&sent)?;
//! assert_eq!(job.rest.len(), 2);
//! assert_eq!(to_term(&job)?, sent);
//! # Ok::<(), beamline::term::serde::Error>(())
//! ```
//!
//! `#[serde(flatten)]`, `#[serde(untagged)]` and `#[serde(tag = "...")]` also work. They make serde buffer the input in
//! its own data model, so these limitations apply inside them:
//!
//! - A `Term` is an error if the input has both a tuple and a list with its elements. In other types, a tuple is a list.
//! - serde cannot read a `Result`, an `i128`, `Some(())`, or a `char` from an integer. It only reads a variant with values
//!   (`{:circle, 2.5}`) if that is the whole input of an untagged enum. Use the helpers and `Term`, or use `$rest` instead of
//!   `flatten`.
//! - The atom `null` only fits an enum with that variant, an `Atom`, a `Term`, or a field with the helper `null` or `atom`. Even a
//!   `serde_json::Value` needs the helper. If it is the value of a `tag`, has the helper `atom`, passes an untagged enum's map or
//!   struct, or goes to an enum that parses itself from a string, the input can have it 64 times, or as often as the input's size fits into 16 MiB.
//! - Sixteen bytes fit a `Uuid` before they fit a `String` if they have a UUID's version and variant, or are not printable.
//! - A [failure](#failures) is only recognised if it is the whole input, and it then also fits a `Vec<Atom>` or
//!   `Vec<Term>`.
//! - A record's tag, an association that is not loaded, and the keys `:id` and `"id"` in one map are not noticed.
//! - Elixir's dates, decimals, sets and binaries only fit the types of other crates with the helper that writes them.
//!   A `serde_json::Value` gets the fields of a date, a time or a decimal, and not its text.
//! - serde converts a number to an `f32` or `f64` without a check, and a time can lose digits after the ninth.
//! - `keyword` and `proplist` only read lists of pairs, and the module of a type named `%MyApp.User` is not checked.
//!   An untagged enum only refuses a struct that would go to an earlier variant than the Rust type `User`. It checks 16 modules
//!   and 64 variants, and none if it is inside one of these attributes itself.
//! - The tag is written as a binary, except with `#[serde(tag = "__struct__")]`. An atom is also accepted.
//! - A struct with a `flatten` field is serialized as a map: its keys are binaries, and it has no `__struct__` even if
//!   it is named `%MyApp.User`. A `$rest` field has neither effect.
//!
//! In other formats, such as JSON, a `Term` becomes the closest equivalent. Atoms, binaries and pids become strings,
//! and tuples become lists.
//!
//! # Errors
//!
//! An [`Error`] includes the [path](Error::path) to the offending value. The path is only built on failure, so it costs
//! nothing otherwise. It names types, keys and atoms, but no other contents, so it can be logged.
//!
//! ```
//! # use beamline::term::serde::from_term;
//! # use serde::Deserialize;
//! use beamline::term::term;
//!
//! #[derive(Deserialize, Debug)]
//! struct Scores {
//!     users: Vec<User>,
//! }
//!
//! #[derive(Deserialize, Debug)]
//! struct User {
//!     score: f64,
//! }
//!
//! let error = from_term::<Scores>(&term!(%{users: [%{score: 1.5}, %{score: :x}]})).unwrap_err();
//! assert_eq!(error.to_string(), ".users[1].score: expected a float, found the atom :x at byte 51");
//! ```
//!
//! Input from a peer can be nested arbitrarily deeply. Deserializing a recursive type fails beyond 512 levels, or
//! beyond the depth in [`Limits`](crate::Limits) if that is lower. A [`Term`] can be as deep as `Limits` allows.
//! Serialization recurses as deeply as your value is nested.
//!
//! To deserialize a compressed term, call [`Term::decode`] and pass the result to [`from_term`].

mod any;
mod buffer;
pub mod bytes;
mod de;
mod describe;
mod digits;
pub mod elixir;
mod error;
mod everyday;
mod helpers;
mod json;
pub(crate) mod lossless;
pub(crate) mod marker;
mod module;
pub mod native;
pub mod null;
mod null_names;
pub(crate) mod passthrough;
mod readable;
mod record;
mod result;
mod ser;
pub mod shape;

pub use error::{Error, ErrorKind, Segment};
pub use helpers::{atom, charlist, keyword, proplist, undefined};
pub use passthrough::bigint;

use ::bytes::Bytes;
use serde::de::{Deserialize, DeserializeOwned};
use serde::ser::Serialize;

use self::de::Place;
use crate::Term;
use crate::codec::{Decoder, Rope, TailCheck, tag};

/// Serializes a value, starting with the version byte.
///
/// # Errors
/// Fails if the value's `Serialize` implementation fails, or if the value cannot be a term. Examples are a string that
/// is too long for an atom, a non-finite float, and a duplicate map key, which `#[serde(flatten)]` can produce.
pub fn to_bytes<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, Error> {
    Options::new().to_bytes(value)
}

/// Serializes a value and appends it to `out`, without a version byte.
///
/// # Errors
/// Fails in the same cases as [`to_bytes`]. Any partial output remains in `out`.
pub fn write<T: Serialize + ?Sized>(value: &T, out: &mut Vec<u8>) -> Result<(), Error> {
    Options::new().write(value, out)
}

/// Serializes a value into a rope, without a version byte.
///
/// Every [`Binary`](crate::Binary) of at least `threshold` bytes is shared instead of copied, even inside a [`Term`].
/// Other byte strings are copied, because `Serialize` only lends them.
///
/// # Errors
/// Fails in the same cases as [`to_bytes`].
pub fn to_rope<T: Serialize + ?Sized>(value: &T, threshold: usize) -> Result<Rope, Error> {
    passthrough::share(threshold, |out| write(value, out))
}

/// Converts a value to a [`Term`].
///
/// # Errors
/// Fails in the same cases as [`to_bytes`].
pub fn to_term<T: Serialize + ?Sized>(value: &T) -> Result<Term, Error> {
    Options::new().to_term(value)
}

/// Serialization options.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Options {
    undefined: bool,
}

impl Options {
    /// Returns the default options, which the free functions in this module use.
    pub fn new() -> Options {
        Options::default()
    }

    /// Serializes `None` as Erlang's `undefined` instead of `nil`. Deserialization always accepts both.
    pub fn undefined(self) -> Options {
        Options { undefined: true }
    }

    /// Works like [`to_bytes`](to_bytes()), using these options.
    ///
    /// # Errors
    /// Fails in the same cases as [`to_bytes`](to_bytes()).
    pub fn to_bytes<T: Serialize + ?Sized>(self, value: &T) -> Result<Vec<u8>, Error> {
        let mut out = vec![tag::VERSION];
        self.write(value, &mut out)?;
        Ok(out)
    }

    /// Works like [`write`](write()), using these options.
    ///
    /// # Errors
    /// Fails in the same cases as [`write`](write()).
    pub fn write<T: Serialize + ?Sized>(self, value: &T, out: &mut Vec<u8>) -> Result<(), Error> {
        value.serialize(ser::Serializer::new(out, ser::Style::new(self.undefined)))
    }

    /// Works like [`to_term`](to_term()), using these options.
    ///
    /// # Errors
    /// Fails in the same cases as [`to_term`](to_term()).
    pub fn to_term<T: Serialize + ?Sized>(self, value: &T) -> Result<Term, Error> {
        Ok(Term::decode(&Bytes::from(self.to_bytes(value)?))?)
    }
}

/// Deserializes a value from a term that starts with the version byte. The value can borrow from the input.
///
/// # Errors
/// Fails if the input is not exactly one valid term, or the term does not match the type.
pub fn from_bytes<'de, T: Deserialize<'de>>(bytes: &'de Bytes) -> Result<T, Error> {
    let mut decoder = Decoder::new(bytes);
    decoder.version()?;
    let value = read(&mut decoder)?;
    decoder.finish()?;
    Ok(value)
}

/// Deserializes a value from the decoder's next term.
///
/// # Errors
/// Fails in the same cases as [`from_bytes`], except that trailing bytes are allowed.
pub fn read<'de, T: Deserialize<'de>>(decoder: &mut Decoder<'de>) -> Result<T, Error> {
    read_at(decoder, Place::Outermost)
}

/// Works like [`read`], for the reply to a call. A bare `:error` is then a failure, and not the string `"error"`.
pub(crate) fn read_reply<'de, T: Deserialize<'de>>(decoder: &mut Decoder<'de>) -> Result<T, Error> {
    read_at(decoder, Place::Reply)
}

#[inline]
fn read_at<'de, T: Deserialize<'de>>(decoder: &mut Decoder<'de>, place: Place) -> Result<T, Error> {
    let start = decoder.position();
    read_checked(decoder, place).or_else(|error| null_names::retry(decoder, start, place, error))
}

/// Reads a value, and checks what serde has buffered for it.
#[inline]
fn read_checked<'de, T: Deserialize<'de>>(decoder: &mut Decoder<'de>, place: Place) -> Result<T, Error> {
    let start = decoder.position();
    let scope = buffer::Scope::enter();
    let mut result = read_once(decoder, place);
    if let Some(notes) = scope.take_notes() {
        let input = decoder.fork_at(start);
        buffer::second_look(&input, &notes, result.is_ok(), &mut |keeps| {
            let mut again = input.fork_at(start);
            let Ok(value) = read_once(&mut again, place) else { return false };
            if keeps {
                result = Ok(value);
                decoder.seek(again.position());
            }
            true
        })?;
    }
    result
}

#[inline]
fn read_once<'de, T: Deserialize<'de>>(decoder: &mut Decoder<'de>, place: Place) -> Result<T, Error> {
    let start = decoder.position();
    T::deserialize(de::Deserializer::at(decoder, place.of::<T>()))
        .or_else(|error| retry_with_full_scan(decoder, start, place, error))
        .map_err(|error| de::explain(decoder, start, error).at_offset(start))
}

/// Retries with a full scan if the first attempt mistook an improper list for a proper one.
#[cold]
fn retry_with_full_scan<'de, T: Deserialize<'de>>(
    decoder: &mut Decoder<'de>,
    start: usize,
    place: Place,
    error: Error,
) -> Result<T, Error> {
    if decoder.tail_check != TailCheck::Missed {
        return Err(error);
    }
    decoder.tail_check = TailCheck::AllLists;
    decoder.seek(start);
    T::deserialize(de::Deserializer::at(decoder, place))
}

/// Converts a [`Term`] to a value.
///
/// # Errors
/// Fails if the term does not match the type.
pub fn from_term<T: DeserializeOwned>(term: &Term) -> Result<T, Error> {
    from_bytes(&Bytes::from(term.encode()))
}
