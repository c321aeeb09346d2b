//! Deserialises arbitrary bytes into various types. The result must be a value that round-trips or a printable error.
#![no_main]

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::net::IpAddr;
use std::time::SystemTime;

use beamline_term::elixir::{DateTime, MapSet, Range};
use beamline_term::serde::{from_bytes, to_bytes};
use beamline_term::{Atom, Binary, Map, Pid, Reference, Term};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Debug, PartialEq)]
#[serde(rename = "%A", default)]
#[derive(Default)]
struct Fields {
    a: Option<Box<Fields>>,
    #[serde(with = "beamline_term::serde::bytes")]
    b: Vec<u8>,
    #[serde(with = "beamline_term::serde::proplist")]
    c: BTreeMap<String, Tree>,
    #[serde(rename = "$rest")]
    rest: BTreeMap<Atom, Term>,
}

#[derive(Serialize, Deserialize, Debug, PartialEq)]
enum Tree {
    #[serde(rename = "a")]
    Leaf,
    #[serde(rename = "b")]
    Pair(Box<Tree>, i64),
    #[serde(rename = "%A")]
    Fields(Fields),
}

#[derive(Deserialize, Debug)]
#[serde(untagged)]
#[allow(dead_code, reason = "the fields are only deserialised, never read")]
enum Loose {
    Number(i64),
    Pair(Box<Loose>, Atom),
    Map(BTreeMap<String, Loose>),
    Term(Term),
}

fn check_round_trip<T: Serialize + DeserializeOwned + PartialEq + Debug>(bytes: &Bytes) {
    match from_bytes::<T>(bytes) {
        Ok(value) => {
            let written = Bytes::from(to_bytes(&value).expect("a deserialised value serialises"));
            assert_eq!(from_bytes::<T>(&written).expect("a serialised value deserialises"), value);
        }
        Err(error) => drop(error.to_string()),
    }
}

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let bytes: Bytes = [131].iter().chain(data).copied().collect();
    check_round_trip::<(Atom, Term)>(&bytes);
    check_round_trip::<Vec<(String, Option<i64>)>>(&bytes);
    check_round_trip::<BTreeMap<String, Vec<f64>>>(&bytes);
    check_round_trip::<(Pid, Reference, bool, char, ())>(&bytes);
    check_round_trip::<Vec<u8>>(&bytes);
    check_round_trip::<(Binary, u128, i128)>(&bytes);
    check_round_trip::<Fields>(&bytes);
    check_round_trip::<Tree>(&bytes);
    check_round_trip::<Map>(&bytes);
    check_round_trip::<(DateTime, Range)>(&bytes);
    check_round_trip::<MapSet<Atom>>(&bytes);
    check_round_trip::<(IpAddr, SystemTime, BTreeSet<i64>)>(&bytes);
    drop(from_bytes::<Loose>(&bytes));
});
