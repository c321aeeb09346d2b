//! Tests the Kino functions that the local evaluator implements itself, with a device that records what reaches it.

use std::assert_matches;
use std::sync::Arc;

use beamline::node::{ChildSpec, Listen, Node, Strategy, Supervisor};
use beamline::term::{Pid, Term, term};
use beamline_shell::console::{
    Context, Device, EvalOptions, EvalRequest, Evaluated, Evaluator, GroupLeader, Lane, Language, LibraryCall,
    LibraryReply,
};
use tokio::sync::mpsc;
use whole_clusters::{DEADLINE, wait_until};

/// Records printed text, and the last argument of each library call.
struct Recorder(mpsc::UnboundedSender<Term>);

impl Device for Recorder {
    fn print(&self, text: &str) {
        let _ = self.0.send(text.trim_end().into());
    }

    fn call(&self, call: LibraryCall<'_>) -> Option<LibraryReply> {
        let _ = self.0.send(call.arguments.last()?.clone());
        Some(LibraryReply::Value(Term::atom("ok")))
    }
}

struct Notebook {
    node: Node,
    evaluator: Evaluator,
    leader: GroupLeader,
    recorded: mpsc::UnboundedReceiver<Term>,
}

impl Notebook {
    async fn start() -> Notebook {
        let node = Node::builder("local@127.0.0.1").cookie("c").listen(Listen::Off).start().await.expect("a node");
        let (sender, recorded) = mpsc::unbounded_channel();
        let leader = GroupLeader::new(&node, Arc::new(Recorder(sender)));
        let evaluator = Evaluator::start(&node, node.name(), EvalOptions::notebook(), &leader, DEADLINE).await;
        Notebook { evaluator: evaluator.expect("an evaluator"), node, leader, recorded }
    }

    async fn run(&self, cell: u64, code: &str) -> Evaluated {
        let (language, lane, context) = (Language::Elixir, Lane(0), Context(cell));
        let request =
            EvalRequest { code, language, file: "cell", line: 1, width: 80, rows: 0, lane, context, above: None };
        self.evaluator.evaluate(&request, &self.leader).await
    }

    async fn next(&mut self) -> Term {
        tokio::time::timeout(DEADLINE, self.recorded.recv()).await.expect("output in time").expect("a device")
    }

    /// Runs a cell that subscribes to one control, and returns the subscriber.
    async fn listen(&mut self, cell: u64, code: &str) -> Pid {
        let result = self.run(cell, code).await;
        assert_matches!(result, Evaluated::Value { .. });
        let Term::Pid(pid) = self.next().await else { panic!("the listener should subscribe") };
        pid
    }
}

fn wait_for_exit(node: &Node, pid: &Pid) {
    wait_until("the listener exits", DEADLINE, || if node.is_alive(pid) { Err("it is alive") } else { Ok(()) });
}

#[tokio::test(flavor = "multi_thread")]
async fn listener_keeps_its_state_after_a_failure() {
    let mut notebook = Notebook::start().await;
    let code = "factor = 10
        Kino.Control.tagged_stream(add: %Kino.Control{id: 1})
        |> Kino.listen(0, fn {:add, 0}, _ -> :halt; {:add, n}, sum -> {:cont, IO.inspect(sum + n * factor)} end)";
    let pid = notebook.listen(1, code).await;
    for event in [term!({0, 1}), term!(:stray), term!({0, :wrong}), term!({0, 2}), term!({0, 0})] {
        notebook.node.send(&pid, &event).await.expect("a local send");
    }
    assert_eq!(notebook.next().await, term!("10"));
    assert!(notebook.next().await.to_string().contains("ArithmeticError"));
    assert_eq!(notebook.next().await, term!("30"));
    wait_for_exit(&notebook.node, &pid);
}

#[tokio::test(flavor = "multi_thread")]
async fn listeners_end_with_their_cell_or_control() {
    let mut notebook = Notebook::start().await;
    let code = "Kino.listen(%Kino.Control{id: 1}, fn _ -> IO.puts(:busy); Process.sleep(:infinity) end)";
    let mut pids = Vec::new();
    for cell in 0..4 {
        pids.push(notebook.listen(cell, code).await);
    }
    notebook.node.send(&pids[0], &term!({0, :click})).await.expect("a local send");
    assert_eq!(notebook.next().await, term!("busy"));
    notebook.run(0, ":rerun").await;
    notebook.evaluator.forget(&[Context(1)]).await;
    notebook.node.send(&pids[2], &term!({0, :topic_cleared, 1})).await.expect("a local send");
    pids[..3].iter().for_each(|pid| wait_for_exit(&notebook.node, pid));
    assert!(notebook.node.is_alive(&pids[3]));
    drop(notebook.evaluator);
    wait_for_exit(&notebook.node, &pids[3]);
}

#[tokio::test]
async fn animates_intervals_and_ranges() {
    let mut notebook = Notebook::start().await;
    for code in [
        "Kino.animate(5..1//-4, & &1)",
        "Kino.animate(1, 5, fn 2, _ -> :halt; _, n -> {:cont, n, n - 4} end)",
        "Kino.animate({:interval, 1}, &(5 - 4 * &1.iteration))",
    ] {
        assert_eq!(notebook.run(1, code).await, Evaluated::Silent);
        for expected in [term!([{:placeholder, false}]), term!(:ok), term!(5), term!(1)] {
            assert_eq!(notebook.next().await, expected, "{code}");
        }
    }
}

#[tokio::test]
async fn explains_calls_that_cannot_work() {
    let notebook = Notebook::start().await;
    for (code, expected) in [
        ("Kino.listen(:other, & &1)", "cannot listen to :other"),
        ("Kino.listen(1, fn -> 1 end)", "a function of arity 1"),
        ("Kino.Control.stream([1])", "cannot stream [1]"),
        ("for _ <- 0..100, do: Kino.listen(60_000, & &1)", "listeners in a cell exceeded the limit of 100"),
        ("Kino.Process.render_seq_trace(fn -> 1 end)", "attach to an Elixir node"),
        ("Kino.Process.sup_tree(self())", "not a running supervisor"),
    ] {
        let result = notebook.run(1, code).await;
        assert_matches!(&result, Evaluated::Failed { told, .. } if told.contains(expected), "{code}: {result:?}");
    }
}

#[tokio::test]
async fn draws_a_rust_supervision_tree() {
    let mut notebook = Notebook::start().await;
    let worker = |number| ChildSpec::process(format!("<{number}>"), |_me| std::future::pending::<()>());
    let pool = (0..160).map(worker).fold(Supervisor::new(Strategy::OneForOne), Supervisor::child);
    let root = Supervisor::new(Strategy::OneForOne).child(pool.as_child("pool")).start(&notebook.node).await;
    let root = root.expect("a supervisor");
    notebook.node.register("root", root.pid()).expect("a free name");
    notebook.run(1, "Kino.Process.sup_tree(:root, direction: :left_right)").await;
    let tree = notebook.next().await;
    for part in ["graph LR\np1[\":root<br/>", "p1 --> p2[\"pool", "p2 --> p3([\"#60;0#62;", "\"12 more processes"] {
        assert!(tree.as_str().expect("text").contains(part), "{part}: {tree}");
    }
}
