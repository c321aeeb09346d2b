//! Engine tests, using nodes connected by the in-memory transport.

mod widgets;

use std::assert_matches;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use beamline_node::transport::Memory;
use beamline_node::{Epmd, Listen, Module, Route};
use beamline_term::atom;

use super::*;
use crate::engine::outline::{CodeCell, Language, Section, SectionId};

const DEADLINE: Duration = Duration::from_secs(20);

fn no_audit() -> Audit {
    Arc::new(|_, _| {})
}

/// Starts two nodes that can connect to each other. The second exports the `App` module.
async fn nodes() -> (Node, Node) {
    let network = Memory::new();
    let builder = |name: &str, port| {
        let builder = Node::builder(name).cookie("secret").epmd(Epmd::None).transport(network.clone());
        builder.listen(Listen::Ports(port, port)).resolver(async |peer: NodeName| {
            let port = if peer.alive() == "a" { 1 } else { 2 };
            Ok(Route::port([127, 0, 0, 1].into(), port))
        })
    };
    let running = Arc::new(AtomicUsize::new(0));
    let entered = Arc::clone(&running);
    let app = Module::new("Elixir.App")
        .function("hello", || async { Ok(atom("world")) })
        .function("forever", move || {
            let guard = Guard::new(&entered);
            async move {
                std::future::pending::<()>().await;
                drop(guard);
                Ok(atom("never"))
            }
        })
        .function("running", move || {
            let running = running.load(Ordering::SeqCst);
            async move { Ok(running as u64) }
        });
    let a = builder("a@127.0.0.1", 1).start().await.expect("the node starts");
    let b = builder("b@127.0.0.1", 2).module(app).start().await.expect("the node starts");
    (a, b)
}

/// Counts a call as running until it is dropped.
struct Guard(Arc<AtomicUsize>);

impl Guard {
    fn new(count: &Arc<AtomicUsize>) -> Guard {
        count.fetch_add(1, Ordering::SeqCst);
        Guard(Arc::clone(count))
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

fn cells(sources: &[&str]) -> Outline {
    let cell = |(id, source): (usize, &&str)| CodeCell::new(CellId(id as u64), Language::Elixir, source);
    let cells = sources.iter().enumerate().map(cell).collect();
    Outline { setup: None, sections: vec![Section { id: SectionId(100), parent: None, cells }] }
}

/// Waits until a cell's state satisfies `condition`.
async fn until(engine: &Engine, cell: u64, condition: impl Fn(&CellState) -> bool) -> CellState {
    let found = async {
        loop {
            let update = engine.changes_since(0);
            if let Some(state) = update.cells.into_iter().find(|state| state.id == CellId(cell) && condition(state)) {
                return state;
            }
            engine.changed(update.number).await;
        }
    };
    match tokio::time::timeout(DEADLINE, found).await {
        Ok(state) => state,
        Err(_) => panic!("timed out waiting for cell {cell}: {:#?}", engine.changes_since(0)),
    }
}

async fn engine(node: &Node, target: &NodeName, outline: &Outline) -> Engine {
    let engine = Engine::new(node);
    engine.set_outline(outline);
    engine.attach(target, None);
    let state = tokio::time::timeout(DEADLINE, engine.attached()).await.expect("attaching finishes in time");
    assert_matches!(state, RuntimeState::Ready { .. });
    engine
}

fn run(engine: &Engine, scope: RunScope) {
    assert!(engine.run(scope, &no_audit()));
}

async fn idle(engine: &Engine) {
    tokio::time::timeout(DEADLINE, engine.idle()).await.expect("all cells finish in time");
}

fn result_text(state: &CellState) -> String {
    match state.output.as_ref().and_then(|output| output.result.as_ref()) {
        Some(Outcome::Value { text, .. }) => text.clone(),
        Some(Outcome::Failed(failure)) => format!("line {:?}: {}", failure.line, failure.message),
        Some(Outcome::Aborted(reason)) => format!("aborted: {reason}"),
        other => format!("{other:?}"),
    }
}

fn results(engine: &Engine) -> Vec<String> {
    engine.changes_since(0).cells.iter().map(result_text).collect()
}

#[tokio::test]
async fn cookie_applies_only_while_attached() {
    let (a, b) = nodes().await;
    let engine = Engine::new(&a);
    let attach = async |cookie: Option<&str>| {
        engine.attach(b.name(), cookie.map(Cookie::from));
        let state = tokio::time::timeout(DEADLINE, engine.attached()).await.expect("attaching finishes in time");
        matches!(state, RuntimeState::Ready { .. })
    };
    assert!(!attach(Some("typo")).await);
    assert!(attach(None).await, "the mistyped cookie is discarded");
    b.set_cookie(a.name(), "between us");
    a.disconnect(b.name());
    assert!(!attach(None).await);
    assert!(attach(Some("between us")).await);
    a.disconnect(b.name());
    engine.reconnect();
    let state = tokio::time::timeout(DEADLINE, engine.attached()).await.expect("attaching finishes in time");
    assert_matches!(state, RuntimeState::Ready { .. }, "reconnecting reuses the cookie: {state:?}");
}

#[tokio::test]
async fn cells_see_variables_bound_above() {
    let (a, b) = nodes().await;
    let engine = engine(&a, b.name(), &cells(&["x = App.hello()", "y = {x, 1}\nIO.puts(\"out\")\ny", "{x, y}"])).await;
    run(&engine, RunScope::Cell(CellId(2)));
    idle(&engine).await;
    assert_eq!(results(&engine), [":world", "{:world, 1}", "{:world, {:world, 1}}"]);
    let second = engine.changes_since(0).cells[1].clone();
    assert_eq!(second.output.expect("the cell has output").printed.retained(), "out\n");
    // Edit and rerun the first cell. The last cell keeps its output but becomes stale.
    engine.set_outline(&cells(&["x = 7", "y = {x, 1}", "{x, y}"]));
    run(&engine, RunScope::Cell(CellId(0)));
    idle(&engine).await;
    assert_eq!(results(&engine), ["7", "{:world, 1}", "{:world, {:world, 1}}"]);
    assert_eq!(engine.changes_since(0).cells[2].status, CellStatus::Stale);
    run(&engine, RunScope::Stale);
    idle(&engine).await;
    assert_eq!(results(&engine), ["7", "{7, 1}", "{7, {7, 1}}"]);
}

#[tokio::test]
async fn cancel_stops_remote_call() {
    let (a, b) = nodes().await;
    let engine = engine(&a, b.name(), &cells(&["x = 1", "App.forever()", "x"])).await;
    run(&engine, RunScope::All);
    let count = async || a.call::<u64>(b.name(), ("Elixir.App", "running"), ()).await.expect("the call succeeds");
    until(&engine, 1, |cell| cell.status == CellStatus::Evaluating).await;
    while count().await != 1 {
        tokio::task::yield_now().await;
    }
    engine.cancel(CellId(1));
    until(&engine, 1, |cell| cell.status == CellStatus::Aborted).await;
    assert_eq!(results(&engine)[1], "aborted: the cell was cancelled");
    assert_eq!(engine.changes_since(0).cells[2].status, CellStatus::Aborted);
    while count().await != 0 {
        tokio::task::yield_now().await;
    }
    // Variables bound above the cancelled cell survive.
    engine.set_outline(&cells(&["x = 1", "x + 1", "x"]));
    run(&engine, RunScope::Cell(CellId(1)));
    idle(&engine).await;
    assert_eq!(results(&engine)[1], "2");
}

#[tokio::test]
async fn busy_loop_stops_on_cancel_and_on_drop() {
    let (a, _b) = nodes().await;
    let engine = engine(&a, a.name(), &cells(&["Enum.reduce(1..100_000_000, 0, & &1 + &2)"])).await;
    run(&engine, RunScope::All);
    until(&engine, 0, |cell| cell.status == CellStatus::Evaluating).await;
    engine.cancel_all();
    until(&engine, 0, |cell| cell.status == CellStatus::Aborted).await;
    run(&engine, RunScope::All);
    until(&engine, 0, |cell| cell.status == CellStatus::Evaluating).await;
    let weak = Arc::downgrade(&engine.shared);
    drop(engine);
    let removed = async {
        while weak.strong_count() > 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(DEADLINE, removed).await.expect("the engine is freed");
}

#[tokio::test]
async fn variables_are_lost_when_node_stops() {
    let (a, b) = nodes().await;
    let engine = engine(&a, b.name(), &cells(&["x = 1", "App.forever()"])).await;
    run(&engine, RunScope::All);
    until(&engine, 1, |cell| cell.status == CellStatus::Evaluating).await;
    b.stop().await;
    let first = until(&engine, 0, |cell| cell.status == CellStatus::Stale).await;
    assert_eq!(result_text(&first), "1");
    let RuntimeState::Lost { node, message } = engine.changes_since(0).runtime else {
        panic!("not lost: {:?}", engine.changes_since(0))
    };
    assert_eq!(node.as_str(), "b@127.0.0.1");
    assert!(message.contains("reconnect"), "{message}");
    assert!(!engine.run(RunScope::All, &no_audit()), "cells cannot run without a node");
    engine.reconnect();
    let state = tokio::time::timeout(DEADLINE, engine.attached()).await.expect("attaching finishes in time");
    let RuntimeState::Failed { message, .. } = state else { panic!("{state:?}") };
    assert!(message.contains("doctor"), "{message}");
    // On another node, the cells run from scratch.
    engine.attach(a.name(), None);
    run(&engine, RunScope::Cell(CellId(0)));
    idle(&engine).await;
    assert_eq!(engine.changes_since(0).cells[0].status, CellStatus::Fresh);
}

#[tokio::test]
async fn failure_reports_line_and_aborts_cells_below() {
    let (a, b) = nodes().await;
    let sources = ["a = 1\n\nhd([])\n", "a = 1\nb =", "App.hello()\nApp.nope()", "Mix.install(:kino)", "1"];
    let engine = engine(&a, b.name(), &cells(&sources)).await;
    for cell in 0..sources.len() as u64 {
        run(&engine, RunScope::Cell(CellId(cell)));
        idle(&engine).await;
    }
    let results = results(&engine);
    assert!(results[0].starts_with("line Some(3): ** (ArgumentError)"), "{}", results[0]);
    assert!(results[1].starts_with("line Some(2): ** (TokenMissingError)"), "{}", results[1]);
    assert!(results[2].starts_with("line Some(2): ** (UndefinedFunctionError)"), "{}", results[2]);
    assert!(results[3].contains("Mix.install expects a list"), "{}", results[3]);
    assert_eq!(results[4], "1");
    run(&engine, RunScope::All);
    idle(&engine).await;
    assert_eq!(engine.changes_since(0).cells[4].status, CellStatus::Aborted);
}

#[tokio::test]
async fn headless_engine_rejects_input_requests() {
    let (a, b) = nodes().await;
    let engine = Engine::headless(&a);
    engine.set_outline(&cells(&["IO.gets(\"name? \")"]));
    engine.attach(b.name(), None);
    let state = tokio::time::timeout(DEADLINE, engine.attached()).await.expect("attaching finishes in time");
    assert_matches!(state, RuntimeState::Ready { .. });
    run(&engine, RunScope::All);
    idle(&engine).await;
    let cell = engine.changes_since(0).cells.remove(0);
    assert_eq!(result_text(&cell), "{:error, :enotsup}");
    assert!(cell.output.expect("the cell has output").printed.retained().contains("this run is not interactive"));
}

#[tokio::test]
async fn throttles_heavy_output_without_blocking_other_cells() {
    let (a, b) = nodes().await;
    let line = "x".repeat(1000);
    let mut outline = cells(&["1", &format!("for _ <- 1..100_000, do: IO.puts(\"{line}\")")]);
    let branch = vec![CodeCell::new(CellId(9), Language::Elixir, "App.hello()")];
    outline.sections.insert(0, Section { id: SectionId(99), parent: None, cells: Vec::new() });
    outline.sections.push(Section { id: SectionId(101), parent: Some(SectionId(99)), cells: branch });
    let engine = engine(&a, b.name(), &outline).await;
    run(&engine, RunScope::All);
    let flooded = |cell: &CellState| cell.output.as_ref().is_some_and(|output| output.printed.bytes > 1 << 20);
    until(&engine, 1, flooded).await;
    let branch = until(&engine, 9, |cell| cell.status == CellStatus::Fresh).await;
    assert_eq!(result_text(&branch), ":world");
    let flood = engine.changes_since(0).cells[1].clone();
    assert_eq!(flood.status, CellStatus::Evaluating, "the cell is throttled");
    engine.cancel(CellId(1));
    idle(&engine).await;
}

#[tokio::test]
async fn updates_contain_only_changed_cells() {
    let (a, b) = nodes().await;
    let engine = engine(&a, b.name(), &cells(&["x = 1", "x + 1"])).await;
    let start = engine.changes_since(0);
    assert_eq!(start.cells.len(), 2);
    assert!(engine.changes_since(start.number).cells.is_empty());
    run(&engine, RunScope::Cell(CellId(0)));
    tokio::time::timeout(DEADLINE, engine.changed(start.number)).await.expect("viewers are notified");
    idle(&engine).await;
    let update = engine.changes_since(start.number);
    assert_eq!(update.cells.iter().map(|cell| cell.id.0).collect::<Vec<_>>(), [0]);
    // A full snapshot agrees with the incremental update.
    assert_eq!(engine.changes_since(0).cells[0], update.cells[0]);
    let json = serde_json::to_value(&update).expect("valid JSON");
    assert_eq!(json["runtime"]["kind"], "rust");
    assert_eq!(json["cells"][0]["mark"], "fresh");
    assert_eq!(json["cells"][0]["output"]["result"]["value"]["text"], "1");
}

#[tokio::test]
async fn completes_variables_in_scope() {
    let (a, b) = nodes().await;
    let engine = engine(&a, b.name(), &cells(&["some_name = 1", "other_name = 2", "3"])).await;
    run(&engine, RunScope::Cell(CellId(1)));
    idle(&engine).await;
    let texts = async |cell, before| -> Vec<String> {
        engine.complete(CellId(cell), before).await.into_iter().map(|found| found.text).collect()
    };
    assert_eq!(texts(1, "some_").await, ["some_name"]);
    assert!(texts(0, "some_").await.is_empty(), "a cell's own variables are not in scope yet");
    assert!(texts(1, "other_").await.is_empty());
    assert_eq!(texts(2, "other_").await, ["other_name"]);
    assert_eq!(texts(2, "App.hel").await, ["App.hello"]);
}

#[tokio::test]
async fn initial_variables_are_visible_to_all_cells() {
    let (a, b) = nodes().await;
    let engine = Engine::new(&a);
    engine.set_outline(&cells(&["region <> \"!\"", "String.length(quoted)"]));
    engine.set_variables(vec![("region".into(), "eu".into()), ("quoted".into(), "a\"#{b}\n".into())]);
    engine.attach(b.name(), None);
    run(&engine, RunScope::All);
    idle(&engine).await;
    assert_eq!(results(&engine), ["\"eu!\"", "7"]);
}
