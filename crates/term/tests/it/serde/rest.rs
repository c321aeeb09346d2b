//! Tests for `$rest` fields, and for other maps that are assembled from several sources.

use std::collections::{BTreeMap, HashMap};

use beamline_term::serde::{from_bytes, to_bytes, to_rope, to_term};
use beamline_term::{Atom, Binary, Map, Term, atom, term};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::common::{assert_term, read, round_trip};

#[derive(Serialize, Deserialize, PartialEq, Debug)]
struct Job<R> {
    id: i64,
    #[serde(rename = "$rest")]
    rest: R,
    last: Option<Binary>,
}

type Rest = BTreeMap<Atom, Term>;

#[derive(Serialize, Deserialize, PartialEq, Debug)]
struct Proplist<T: Serialize + for<'a> Deserialize<'a>>(#[serde(with = "beamline_term::serde::proplist")] T);

#[test]
fn rejects_duplicate_keys_in_rest() {
    let job = |key| Job { id: 1, rest: Rest::from([(atom(key), 2.into())]), last: Some(vec![7; 9000].into()) };
    round_trip(&job("other"));
    for key in ["id", "last"] {
        let error = to_bytes(&job(key)).unwrap_err().to_string();
        assert_eq!(error, format!("duplicate map key :{key} in $rest"));
        assert_eq!(to_rope(&job(key), 1000).unwrap_err().to_string(), error, "with a shared binary");
    }
    assert_eq!(to_rope(&job("other"), 1000).unwrap().into_pieces().concat(), to_bytes(&job("other")).unwrap()[1..]);

    #[derive(Serialize)]
    #[serde(rename = "%MyApp.Job")]
    struct Named {
        #[serde(rename = "$rest")]
        rest: Rest,
    }
    assert!(to_bytes(&Named { rest: Rest::from([(atom("__struct__"), 2.into())]) }).is_err());
    // A plain type preserves the `__struct__` key in its `$rest` field.
    let other = term!(%{__struct__: :"Elixir.Other", id: 1, last: nil});
    assert_eq!(to_term(&read::<Job<Rest>>(other.clone()).unwrap()).unwrap(), other);
}

#[test]
fn rest_works_in_keyword_lists() {
    let job = Job { id: 1, rest: Rest::from([(atom("b"), term!({2, 3})), (atom("c"), term!([]))]), last: None };
    assert_term(&Proplist(job), "[id: 1, b: {2, 3}, c: [], last: nil]");
    assert_term(&Proplist(Job { id: 1, rest: Rest::new(), last: None }), "[id: 1, last: nil]");
    assert_term(&Proplist(Job { id: 1, rest: None::<Rest>, last: None }), "[id: 1, last: nil]");
    let list = term!([:bare, {:id, 1}, {:id, :again}, {:b, 2}, {:last, nil}]);
    let rest = Rest::from([(atom("bare"), true.into()), (atom("b"), 2.into())]);
    assert_eq!(read::<Proplist<Job<Rest>>>(list.clone()).unwrap().0.rest, rest);
    let term = read::<Proplist<Job<Term>>>(list).unwrap().0.rest;
    assert_eq!(term, term!(%{bare: true, b: 2}));
    // A keyword list is also accepted without the helper.
    assert_eq!(read::<Job<Rest>>(term!([{:id, 1}, {:b, 2}])).unwrap().rest, Rest::from([(atom("b"), 2.into())]));
}

#[test]
fn rest_can_be_a_struct() {
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    struct More {
        b: i64,
        #[serde(rename = "$rest")]
        rest: Map,
    }
    let more = More { b: 2, rest: Map::new([(0.into(), 7.into()), (atom("c").into(), 3.into())]) };
    assert_term(&Job { id: 1, rest: more, last: None }, "%{0 => 7, :b => 2, :c => 3, :id => 1, :last => nil}");
    #[derive(Deserialize, PartialEq, Debug)]
    struct One {
        b: i64,
    }
    // An integer key must not match a field, although serde would treat it as a field index.
    let job: Job<One> = read(term!(%{0 => :x, :id => 1, :b => 2, {1} => 3})).unwrap();
    assert_eq!(job.rest, One { b: 2 });

    #[derive(Deserialize, Debug)]
    struct Recursive {
        #[serde(rename = "$rest")]
        #[expect(dead_code, reason = "only its depth matters")]
        rest: Option<Box<Recursive>>,
    }
    assert!(read::<Recursive>(term!(%{a: 1})).unwrap_err().to_string().contains("depth"));
}

#[test]
fn renamed_variant_turns_a_map_into_a_struct() {
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    struct Inner {
        x: i64,
    }
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    enum Event {
        #[serde(rename = "%MyApp.J")]
        J(Inner),
        #[serde(rename = "%MyApp.Gone{__exception__: true}")]
        Gone(Inner),
        #[serde(rename = "%MyApp.T")]
        Any(Term),
    }
    assert_term(&Event::J(Inner { x: 1 }), "%MyApp.J{x: 1}");
    let gone = to_term(&Event::Gone(Inner { x: 1 })).unwrap();
    assert_eq!(gone, term!(%{__struct__: :"Elixir.MyApp.Gone", __exception__: true, x: 1}));
    let whole = term!(%{__meta__: 1, __struct__: :"Elixir.MyApp.T"});
    assert_eq!(to_term(&Event::Any(whole.clone())).unwrap(), whole);
    let large: Binary = vec![7; 9000].into();
    let rope = to_rope(&Event::Any(term!(%{a: (large.clone())})), 1000).unwrap();
    let bytes = Bytes::from([&[131][..], &rope.into_pieces().concat()].concat());
    let expected = term!(%{__struct__: :"Elixir.MyApp.T", a: (large)});
    assert_eq!(from_bytes::<Event>(&bytes).unwrap(), Event::Any(expected));
    let error = to_bytes(&Event::Any(5.into())).unwrap_err().to_string();
    assert!(error.ends_with("cannot serialize the value as a MyApp.T struct: expected a struct or a map"), "{error}");
}

#[test]
fn rejects_duplicate_flattened_keys() {
    #[derive(Serialize)]
    struct Flat {
        id: Binary,
        #[serde(flatten)]
        extra: BTreeMap<String, u64>,
        #[serde(flatten)]
        more: HashMap<Binary, u64>,
    }
    let large = |byte| Binary::from(vec![byte; 2000]);
    let flat = |keys: &[&str]| Flat {
        id: large(0),
        extra: keys.iter().map(|key| ((*key).to_owned(), 1)).collect(),
        more: [(large(1), 2), (large(2), 3), (b"more"[..].into(), 4)].into(),
    };
    assert_eq!(to_term(&flat(&["a", "b"])).unwrap().as_map().unwrap().len(), 6);
    // The buffer only holds the headers of shared keys. Equal headers must not count as duplicates.
    assert!(to_rope(&flat(&["a", "b"]), 1000).is_ok());
    for key in ["id", "more"] {
        let error = to_bytes(&(flat(&["a", key]), 1)).unwrap_err().to_string();
        assert_eq!(error, format!(".0: duplicate map key \"{key}\""));
    }
}

#[test]
fn rejects_a_key_that_duplicates_the_enum_tag() {
    #[derive(Serialize)]
    #[serde(tag = "type")]
    enum Event {
        Counts(BTreeMap<String, u64>),
    }
    let counts = |key: &str| Event::Counts([(key.to_owned(), 1)].into());
    assert_eq!(to_term(&counts("a")).unwrap(), term!(%{"type" => "Counts", "a" => 1}));
    let error = to_bytes(&counts("type")).unwrap_err().to_string();
    assert_eq!(error, "duplicate map key \"type\"");
}
