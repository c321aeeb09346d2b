//! Tests that the lenient conversions never turn a failure, or a value of another kind, into ordinary data.

use std::collections::BTreeMap;
use std::fmt::Debug;

use beamline_term::{Atom, List, Term, atom, term};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::common::{assert_term, read, round_trip};

#[derive(Deserialize, Debug, PartialEq)]
struct Account {
    name: String,
    email: String,
}

#[derive(Deserialize, Debug, PartialEq)]
#[serde(rename_all = "snake_case")]
enum Tag {
    Error,
}

#[track_caller]
fn assert_refused<T: DeserializeOwned + Debug>(input: &Term, shown: &Term) {
    // An error shows atoms, but no other contents.
    let shown = if shown.as_list().is_some() { "a list".into() } else { shown.to_string() };
    let shown = shown.replace("\"killed\"", "_").replace("\"ann\"", "_");
    let error = read::<T>(input.clone()).unwrap_err().to_string();
    assert!(error.contains(&shown), "{error}");
}

#[test]
fn failure_is_not_read_as_data_and_the_error_shows_it() {
    #[derive(Deserialize, Debug)]
    #[serde(rename = "%Shop.Event")]
    #[expect(dead_code, reason = "it is never built")]
    struct Event {
        kind: Atom,
        detail: Term,
    }

    #[derive(Deserialize, Debug)]
    enum Colour {
        Red,
    }

    for failure in [term!({:error, :timeout}), term!({:badrpc, :nodedown}), term!({:EXIT, "killed"})] {
        assert_refused::<Vec<String>>(&failure, &failure);
        assert_refused::<Option<Vec<Atom>>>(&failure, &failure);
        assert_refused::<Vec<Term>>(&failure, &failure);
        assert_refused::<serde_json::Value>(&failure, &failure);
        assert_refused::<List>(&failure, &failure);
        assert_refused::<Account>(&failure, &failure);
        assert_refused::<Event>(&failure, &failure);
        assert_refused::<Colour>(&failure, &failure);
        assert_refused::<(String, String)>(&failure, &failure);
        assert_refused::<(Option<String>, Term)>(&failure, &failure);
        assert_refused::<[String; 2]>(&failure, &failure);
        assert_refused::<(i64, i64)>(&failure, &failure);
        assert_refused::<Vec<Account>>(&term!([{"ann", "ann@shop"}, failure.clone()]), &failure);
        assert_refused::<Vec<(String, String)>>(&term!([failure.clone(), {"ann", "ann@shop"}]), &failure);
        assert_refused::<Result<Vec<String>, Term>>(&term!({:ok, failure.clone()}), &failure);
        assert_refused::<BTreeMap<String, Vec<String>>>(&term!(%{names: failure.clone()}), &failure);
    }
    let crash = term!({:badrpc, {:EXIT, :killed}});
    assert_refused::<Result<i64, Term>>(&crash, &crash);
}

#[test]
fn ok_tag_is_not_read_as_an_element_or_a_text_field() {
    let success = term!({:ok, "ann"});
    assert_refused::<Vec<String>>(&success, &success);
    assert_refused::<Account>(&success, &success);
    assert_eq!(read::<(String, String)>(success).unwrap(), ("ok".into(), "ann".into()));
}

#[test]
fn types_that_ask_for_a_failure_still_get_it() {
    #[derive(Deserialize, Debug, PartialEq)]
    struct Record {
        tag: Atom,
        reason: String,
    }

    #[derive(Deserialize, Debug, PartialEq)]
    struct Named(#[serde(with = "beamline_term::serde::atom")] String, String);

    let failure = || term!({:error, :timeout});
    assert_eq!(read::<Term>(failure()).unwrap(), failure());
    assert_eq!(read::<Result<i64, String>>(failure()).unwrap(), Err("timeout".into()));
    assert_eq!(read::<(Atom, String)>(failure()).unwrap(), (atom("error"), "timeout".into()));
    assert_eq!(read::<(Term, Term)>(failure()).unwrap(), (term!(:error), term!(:timeout)));
    assert_eq!(read::<(Tag, Atom)>(failure()).unwrap(), (Tag::Error, atom("timeout")));
    assert_eq!(read::<Record>(failure()).unwrap(), Record { tag: atom("error"), reason: "timeout".into() });
    assert_eq!(read::<Named>(failure()).unwrap(), Named("error".into(), "timeout".into()));
}

#[test]
fn data_that_resembles_a_failure_is_still_data() {
    round_trip(&("error".to_owned(), "timeout".to_owned()));
    assert_eq!(read::<Vec<String>>(term!([:error, :warning])).unwrap(), ["error", "warning"]);
    assert_eq!(read::<Vec<String>>(term!({:warning, :error})).unwrap(), ["warning", "error"]);
    for counts in [term!([{:error, 3}, {:info, 5}]), term!([{:info, 5}, {:error, 3}])] {
        assert!(read::<Vec<(String, i64)>>(counts).unwrap().contains(&("error".into(), 3)));
    }
}

#[test]
fn untagged_enum_gives_a_failure_to_the_variant_that_asks_for_it() {
    #[derive(Deserialize, Debug, PartialEq)]
    #[serde(untagged)]
    enum Reply<F> {
        Names(Vec<String>),
        Account(Account),
        Failed(F),
    }

    let failure = || term!({:error, :timeout});
    assert_eq!(read::<Reply<(Atom, Atom)>>(failure()).unwrap(), Reply::Failed((atom("error"), atom("timeout"))));
    assert_eq!(read::<Reply<(Tag, Atom)>>(failure()).unwrap(), Reply::Failed((Tag::Error, atom("timeout"))));
    assert_eq!(read::<Reply<Term>>(failure()).unwrap(), Reply::Failed(failure()));
    assert_refused::<Reply<i64>>(&failure(), &failure());
}

#[test]
fn only_a_printable_charlist_is_a_string_unless_the_field_asks_for_one() {
    #[derive(Serialize, Deserialize, Debug, PartialEq)]
    struct Line(#[serde(with = "beamline_term::serde::charlist")] String);

    for numbers in [term!([1, 2, 3]), term!([0]), term!([104, 105, 1000, 7, 2]), term!([150])] {
        assert_refused::<String>(&numbers, &numbers);
    }
    for text in ["", "two\r\n\tlines", "\u{1b}[31mzażółć ✓"] {
        assert_eq!(read::<String>(Term::charlist(text)).unwrap(), text);
    }
    round_trip(&Line("\u{1}\u{2}\u{3}".into()));
    assert_eq!(serde_json::from_str::<Line>(r#""a""#).unwrap(), Line("a".into()));
}

#[test]
fn some_unit_differs_from_none() {
    #[derive(Serialize, Deserialize, Debug, PartialEq)]
    struct Done;

    assert_term(&Some(()), ":ok");
    assert_term(&Some(Done), ":ok");
    assert_term(&None::<()>, "nil");
    assert_term(&Some(vec![()]), "[nil]");
}
