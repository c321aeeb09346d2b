//! Tests what a notebook needs from a session: shared variables, lasting aliases, and the lines of errors.

use std::assert_matches;
use std::collections::HashSet;

use beamline_elixir::{Event, Session, SyntaxError, parse};

/// Returns the value, or the line at which the evaluation failed. A call to the host returns the module's name.
fn run(session: &mut Session, source: &str) -> Result<String, usize> {
    let mut evaluation = session.start(source).unwrap();
    loop {
        match evaluation.resume() {
            Event::Call(call) if call.function.as_str() == "missing" => evaluation.answer(Err(call.undefined())),
            Event::Call(call) => evaluation.answer(Ok(call.module.unwrap().into())),
            Event::Done(Ok(value)) => return Ok(value.to_string()),
            Event::Done(Err(_)) => return Err(source[..evaluation.error_offset()].matches('\n').count() + 1),
            _ => {}
        }
    }
}

#[test]
fn clones_store_each_variable_once() {
    let mut session = Session::new();
    let mut cells = Vec::new();
    for number in 0..500 {
        run(&mut session, &format!("x{number} = {number}")).unwrap();
        cells.push(session.clone());
    }
    let stored: HashSet<_> = cells.iter().flat_map(Session::bindings).map(|(_, value)| &raw const *value).collect();
    assert_eq!(stored.len(), 500);
    run(&mut session, "x0 = :changed").unwrap();
    assert_eq!(run(&mut cells[1], "binding()").unwrap(), "[x0: 0, x1: 1]");
}

#[test]
fn aliases_and_imports_outlast_a_successful_evaluation() {
    let mut session = Session::new();
    let mut before = session.clone();
    session.declare_exports("Elixir.Short", &[("text", 1)]);
    run(&mut session, "alias VegaLite, as: Vl; import Short; import :lists, only: [sum: 1]").unwrap();
    run(&mut session, "alias Other, as: Vl; raise \"no\"").unwrap_err();
    let used = run(&mut session, "{Vl.new(), Vl.Data.chart, text(1), [] |> sum}");
    assert_eq!(used.unwrap(), "{VegaLite, VegaLite.Data, Short, :lists}");
    assert_eq!(run(&mut before, "Vl").unwrap(), "Vl");
    for wrong in ["import Unknown", "alias :lists", "alias A, as: B.C", "alias A.{1}", "import Enum, except: [a: 1]"] {
        assert!(session.start(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn errors_point_at_the_failing_line() {
    let mut session = Session::new();
    run(&mut session, "earlier = fn x -> 1 / x end").unwrap();
    for (source, line) in [
        ("[1]\n|> Enum.sum()\n|> App.missing()\n|> inspect()", 3),
        ("f = fn x ->\n  1 / x\nend\nf.(0)", 2),
        ("for x <- [1] do\n  :ok\n  {_} = x\nend", 3),
        ("case 1 do\n  2 -> :two\nend", 1),
        ("%{\n  a: 1,\n  b: %{}.key\n}", 3),
        // A function from an earlier evaluation has no line in this source.
        ("[\n  :a_long_enough_first_element,\n  earlier.(0)\n]", 3),
    ] {
        assert_eq!(run(&mut session, source), Err(line), "{source}");
    }
}

#[test]
fn erlang_call_gets_its_elixir_spelling() {
    for (source, hint) in
        [("erlang:nodes().", "`:erlang.nodes()`"), ("lists:sum(x)", "`:lists.sum(..)`"), ("[a:b]", "`a: value`")]
    {
        let error = parse(source).unwrap_err();
        assert_matches!(&error, SyntaxError::Wrong { expected, .. } if expected.contains(hint));
    }
}
