//! Inputs, forms and events.

use std::assert_matches;

use beamline_notebook::kino::{Effect, Interaction, InteractionError, WidgetId};
use beamline_term::term;

use super::*;

fn id(handle: &Term) -> WidgetId {
    WidgetId(handle.as_map().and_then(|map| map.get_atom("id")?.as_u64()).expect("a handle"))
}

fn enter(store: &mut Store, input: &Term, text: &str) -> Result<(), InteractionError> {
    store.interact(id(input), Interaction::Change(text.into()), "ann")
}

fn read(store: &mut Store, input: &Term) -> Term {
    call(store, "Kino.Input.read", Term::list([input.clone()]))
}

fn messages(store: &mut Store) -> Vec<Term> {
    let message = |effect| if let Effect::Send(_, message) = effect { Some(message) } else { None };
    store.take_effects().into_iter().filter_map(message).collect()
}

#[test]
fn converts_and_validates_each_kind_of_input() {
    let may = term!(%Date{year: 2024, month: 5, day: 20, calendar: Elixir.Calendar.ISO});
    let huge = "x".repeat(2 << 20);
    for (kind, arguments, default, valid, value, invalid) in [
        ("text", term!(["L", [default: :app]]), "\"app\"", "ž", "\"ž\"", huge.as_str()),
        ("textarea", term!(["L"]), "\"\"", "a\r\nb", "\"a\\nb\"", &huge),
        ("number", term!(["L"]), "nil", "2.5", "2.5", "NaN"),
        ("number", term!(["L", [default: 3, min: 1]]), "3", "", "nil", "0"),
        ("range", term!(["L", [min: 2]]), "2", "50", "50.0", "101"),
        ("select", term!(["L", [en: "English", fr: "French"]]), ":en", "1", ":fr", "2"),
        ("checkbox", term!(["L", [default: true]]), "true", "", "false", &huge),
        ("url", term!(["L"]), "nil", "https://a.example", "\"https://a.example\"", "a.example"),
        ("color", term!(["L"]), "\"#6583FF\"", "#00ff00", "\"#00ff00\"", "green"),
        ("date", term!(["L", [min: may]]), "nil", "2024-06-01", "~D[2024-06-01]", "2024-04-30"),
        ("utc_time", term!(["L"]), "nil", "13:45", "~T[13:45:00]", "25:00"),
        ("utc_datetime", term!(["L"]), "nil", "2024-02-29T01:02", "~N[2024-02-29 01:02:00]", "2023-02-29T01:02"),
    ] {
        let store = &mut Store::default();
        let input = call(store, &format!("Kino.Input.{kind}"), arguments);
        assert_eq!(read(store, &input).to_string(), default);
        assert_eq!(enter(store, &input, valid), Ok(()));
        assert!(enter(store, &input, invalid).is_err(), "{kind}");
        assert_eq!(read(store, &input).to_string(), value);
    }
}

#[test]
fn rejects_invalid_definitions() {
    for (name, arguments) in [
        ("Kino.Input.select", term!(["L", []])),
        ("Kino.Input.select", term!(["L", [a: "A"], [default: :b]])),
        ("Kino.Input.number", term!(["L", [default: "1"]])),
        ("Kino.Input.range", term!(["L", [min: 5, max: 1]])),
        ("Kino.Input.range", term!(["L", [step: 0]])),
        ("Kino.Control.form", term!([[a: 1], [submit: "Go"]])),
        ("Kino.Control.form", term!([[a: nil]])),
        ("Kino.Control.interval", term!([0])),
    ] {
        let result = try_call(&mut Store::default(), 0, name, arguments);
        assert_matches!(result, Err(CallError::Argument(_)), "{name}: {result:?}");
    }
}

#[test]
fn equal_inputs_keep_their_values_until_a_successful_run_omits_them() {
    let store = &mut Store::default();
    let create = |store: &mut Store| [(); 2].map(|()| call(store, "Kino.Input.text", term!(["Name"])));
    let [_, second] = create(store);
    enter(store, &second, "kept").unwrap();
    // The first rerun fails before it creates anything.
    store.start_cell(Cell(0));
    store.start_cell(Cell(0));
    assert_eq!(create(store).map(|input| read(store, &input)), [term!(""), term!("kept")]);
    store.start_cell(Cell(0));
    store.finish_cell(Cell(0));
    assert_eq!(enter(store, &second, "late"), Err(InteractionError::Gone));
}

#[test]
fn form_sends_typed_data() {
    let store = &mut Store::default();
    let (age, key) =
        (call(store, "Kino.Input.number", term!(["Age"])), call(store, "Kino.Input.password", term!(["Key"])));
    let form = show(store, "Kino.Control.form", term!([[age: age, key: key], [submit: "Go", reset_on_submit: [:key]]]));
    call(store, "Kino.Control.subscribe", term!([form, :tag]));
    let Widget::Form(form) = last_widget(store) else { panic!("not a form") };
    assert_eq!(form.reset_on_submit, [form.fields[1].id]);
    let values = vec![(form.fields[0].id, "41".into()), (form.fields[1].id, "sesame".into())];
    store.interact(form.id, Interaction::Submit(values), "ann").unwrap();
    assert_eq!(messages(store), [term!({:tag, %{type: :submit, origin: "ann", data: %{age: 41, key: "sesame"}}})]);
    assert_eq!(store.mask("open sesame"), "open ****");
}

#[test]
fn stream_ends_when_either_cell_reruns_or_there_are_no_viewers() {
    for (mut store, rerun) in [(Store::default(), 0), (Store::default(), 1), (Store::headless(), 2)] {
        let button = call(&mut store, "Kino.Control.button", term!(["Go"]));
        let id = id(&button);
        try_call(&mut store, 1, "Kino.Control.subscribe", term!([button, :tag, (pid())])).unwrap();
        store.start_cell(Cell(rerun));
        assert_eq!(store.interact(id, Interaction::Click, "ann").is_ok(), rerun != 0);
        assert_eq!(messages(&mut store), [term!({:tag, :topic_cleared, (id.0)})]);
    }
}

#[test]
fn keyboard_reports_only_the_requested_events() {
    let store = &mut Store::default();
    assert!(try_call(store, 0, "Kino.Control.keyboard", term!([[:click]])).is_err());
    let keyboard = call(store, "Kino.Control.keyboard", term!([[:status, :keydown]]));
    let id = id(&keyboard);
    call(store, "Kino.Control.subscribe", term!([keyboard, :tag]));
    for action in [Interaction::Focus(true), Interaction::KeyDown("a".into()), Interaction::KeyUp("a".into())] {
        store.interact(id, action, "ann").unwrap();
    }
    let status = term!({:tag, %{type: :status, origin: "ann", enabled: true}});
    assert_eq!(messages(store), [status, term!({:tag, %{type: :keydown, origin: "ann", key: "a"}})]);
}

#[test]
fn widgets_do_not_show_passwords() {
    let store = &mut Store::default();
    let password = call(store, "Kino.Shorts.read_password", term!(["Key", [default: "open\"sesame"]]));
    let rows = term!([%{"key" => password}]);
    for name in ["Kino.inspect", "Kino.Tree.new", "Kino.DataTable.new"] {
        show(store, name, Term::list([rows.clone()]));
    }
    call(store, "Kino.render", term!([%VegaLite{spec: %{"data" => %{"values" => rows}}}]));
    let json = serde_json::to_string(&store.snapshot(Cell(0))).unwrap();
    assert_eq!((json.matches("sesame").count(), json.matches("****").count()), (0, 5));
}
