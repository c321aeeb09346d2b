//! Checks that this crate's `shell-language.md` and `h` document exactly the built-in functions.

use std::collections::BTreeMap;

use beamline_elixir::{Event, Session, documentation, functions};

#[test]
fn language_page_lists_every_function() {
    let page = include_str!("../../shell-language.md");
    let mut listed: BTreeMap<(String, String), Vec<usize>> = BTreeMap::new();
    for row in page.lines().skip_while(|line| *line != "## Functions").filter(|line| line.starts_with("| `")) {
        let mut cells = row.trim_matches('|').splitn(2, " | ");
        let module = cells.next().unwrap_or_default().trim().trim_matches('`');
        for entry in cells.next().unwrap_or_default().split(", ") {
            let entry = entry.trim().trim_matches('`').replace("\\|", "|");
            let (name, arities) = entry.rsplit_once('/').expect("an entry has the form name/arity");
            let (min_arity, max_arity) = arities.split_once("..").unwrap_or((arities, arities));
            let number = |text: &str| text.parse::<usize>().expect("an arity is a number");
            let arities = number(min_arity)..=number(max_arity);
            listed.entry((module.to_owned(), name.to_owned())).or_default().extend(arities);
        }
    }
    let mut built_in: BTreeMap<(String, String), Vec<usize>> = BTreeMap::new();
    // `IO.dbg` is an implementation detail of `dbg`.
    for (module, name, arity) in functions().into_iter().filter(|(module, name, _)| (*module, *name) != ("IO", "dbg")) {
        built_in.entry((module.to_owned(), name.to_owned())).or_default().push(arity);
    }
    assert_eq!(listed, built_in);
}

#[test]
fn every_function_has_help_with_a_working_example() {
    let mut documented: Vec<(&str, &str, usize)> =
        documentation().flat_map(|doc| doc.arities.map(move |arity| (doc.module, doc.name, arity))).collect();
    documented.sort_unstable();
    let mut built_in = functions();
    built_in.retain(|(module, name, _)| (*module, *name) != ("IO", "dbg"));
    assert_eq!(documented, built_in);
    for doc in documentation() {
        assert!(doc.text.ends_with('.') && doc.text.len() < 120, "{doc:?}");
        let mut session = Session::new();
        let mut evaluation = session.start(doc.example).unwrap_or_else(|error| panic!("{}: {error}", doc.example));
        loop {
            match evaluation.resume() {
                Event::Call(call) => panic!("{} needs a node: {call:?}", doc.example),
                Event::Done(result) => {
                    break result.map(drop).unwrap_or_else(|error| panic!("{}: {error}", doc.example));
                }
                _ => {}
            }
        }
    }
}
