//! Tests for serde support: the type mapping, error paths, buffering, and interoperability with real Elixir.

mod common {
    use std::fmt::Debug;

    use beamline_term::{Term, serde};
    use bytes::Bytes;

    /// Asserts that a value round-trips, and returns its encoding.
    pub(crate) fn round_trip<T>(value: &T) -> Bytes
    where
        T: ::serde::Serialize + ::serde::de::DeserializeOwned + PartialEq + Debug,
    {
        let bytes = Bytes::from(serde::to_bytes(value).unwrap_or_else(|error| panic!("{value:?}: {error}")));
        let back = serde::from_bytes::<T>(&bytes).unwrap_or_else(|error| panic!("{value:?}: {error}"));
        assert_eq!(&back, value);
        bytes
    }

    /// Asserts that a value round-trips and that its term displays as `printed`.
    pub(crate) fn assert_term<T>(value: &T, printed: &str)
    where
        T: ::serde::Serialize + ::serde::de::DeserializeOwned + PartialEq + Debug,
    {
        assert_eq!(Term::decode(&round_trip(value)).expect("a term").to_string(), printed, "{value:?}");
    }

    /// Deserializes a value from a term.
    pub(crate) fn read<T: ::serde::de::DeserializeOwned>(term: impl Into<Term>) -> Result<T, serde::Error> {
        serde::from_term(&term.into())
    }
}

mod buffered;
mod elixir;
mod errors;
mod failures;
mod hostile;
mod interop;
mod model;
mod nulls;
mod numbers;
mod oracle;
mod properties;
mod records;
mod rest;
mod results;
mod ropes;
