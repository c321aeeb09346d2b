//! Checks that evaluated code can print, read and log on the other nodes that it calls.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use beamline::node::{Epmd, Listen, Node, NodeName};
use beamline_shell::console::{Context, EvalOptions, EvalRequest, Evaluated, Evaluator, GroupLeader, Lane, Language};
use whole_clusters::{Beam, DEADLINE, Otp, Program, for_each_otp, unique, wait_until};

use super::{BlockedInput, Fixture, ScriptedInput, SlowDevice, block_on, start_erlang};

for_each_otp!(
    rpc_shows_what_a_second_node_prints,
    second_node_reads_and_logs,
    remote_execution_cell_prints;
    long:
    interrupt_cancels_the_input_of_a_second_node,
    erlang_node_gets_a_new_relay_after_a_reconnect,
    killed_tool_leaves_no_relay,
);

/// Counts the processes that interpret an Erlang script.
const RELAYS: &str =
    "Enum.count(Process.list(), &(Process.info(&1, :initial_call) == {:initial_call, {:erl_eval, :expr, 3}}))";

fn rpc_shows_what_a_second_node_prints(otp: Otp) {
    let epmd = whole_clusters::Epmd::erlang(otp);
    let (erlang, _erl) = start_erlang(otp, &epmd);
    let mut web = Beam::start(otp, &unique("web"), epmd.port(), "c");
    let mut worker = Beam::start(otp, &unique("worker"), epmd.port(), "c");
    let print = format!(r#"[{}, :io, :format, ["half~s~n", ["way"]]]"#, worker.atom());
    for (target, expression) in [
        (web.name(), format!("apply(:erpc, :call, {print})")),
        // For an Erlang node, the tool makes the outer call itself.
        (erlang.as_str(), format!(":rpc.call(node(), :erpc, :call, {print})")),
        (erlang.as_str(), format!(":rpc.call({}, :erpc, :call, {print})", web.atom())),
    ] {
        let arguments = ["rpc", target, &expression, "--cookie", "c", "--timeout", "60s"];
        let output = Program::run("beamline", epmd.port(), &arguments);
        assert_eq!(String::from_utf8_lossy(&output.stdout), "halfway\n:ok\n", "{expression}: {output:?}");
    }
    web.eval_until(RELAYS, "0");
    assert_eq!(worker.eval("Node.list(:hidden)"), "[]");
}

fn second_node_reads_and_logs(otp: Otp) {
    let epmd = whole_clusters::Epmd::erlang(otp);
    let worker = Beam::start(otp, &unique("worker"), epmd.port(), "c");
    let second = worker.atom();
    block_on(async {
        let device = Arc::new(ScriptedInput::default());
        let fixture = Fixture::start(otp, &epmd, Arc::<ScriptedInput>::clone(&device)).await;
        device.lines.lock().expect("should not panic").extend(["Ann", "{a,", "1}."]);
        let read = format!(r#"{{:erpc.call({second}, IO, :gets, [""]), :erpc.call({second}, :io, :read, [:term])}}"#);
        assert_eq!(fixture.value(&read, 0, 1, None).await, r#"{"Ann\n", {:ok, {:a, 1}}}"#);

        let log = format!(r#":logger.error("first node"); :erpc.call({second}, :logger, :error, ["second node"])"#);
        assert_eq!(fixture.value(&log, 0, 1, None).await, ":ok");
        wait_until("the first node logs both events", DEADLINE, || {
            let log = fixture.beam.log();
            if log.contains("first node") && log.contains("second node") { Ok(()) } else { Err(log) }
        });
    });
}

fn remote_execution_cell_prints(otp: Otp) {
    let epmd = whole_clusters::Epmd::erlang(otp);
    let worker = Beam::start(otp, &unique("worker"), epmd.port(), "c");
    block_on(async {
        let device = Arc::new(SlowDevice::default());
        let mut fixture = Fixture::start(otp, &epmd, Arc::<SlowDevice>::clone(&device)).await;
        let target = fixture.evaluator.target().clone();
        let notebook = Evaluator::start(&fixture.node, &target, EvalOptions::notebook(), &fixture.leader, DEADLINE);
        fixture.evaluator = notebook.await.expect("the evaluator should start");
        let code = format!(r#"Kino.RPC.eval_string({}, "IO.puts(1)")"#, worker.atom());
        assert_eq!(fixture.value(&code, 0, 1, None).await, ":ok");
        assert_eq!(device.printed.load(Ordering::SeqCst), 1);
    });
}

fn interrupt_cancels_the_input_of_a_second_node(otp: Otp) {
    let epmd = whole_clusters::Epmd::erlang(otp);
    let worker = Beam::start(otp, &unique("worker"), epmd.port(), "c");
    block_on(async {
        let device = Arc::new(BlockedInput::default());
        let fixture = Fixture::start(otp, &epmd, Arc::<BlockedInput>::clone(&device)).await;
        let is_reading = |expected: bool| {
            wait_until("the read starts or ends", DEADLINE, || {
                if device.is_reading.load(Ordering::SeqCst) == expected { Ok(()) } else { Err("it has not") }
            });
        };
        fixture.value(&format!(r#"Node.spawn_link({}, IO, :gets, ["never? "])"#, worker.atom()), 0, 1, None).await;
        is_reading(true);
        let waiting = fixture.run("Process.sleep(:infinity)", 0, 1, None);
        let (outcome, ()) = tokio::join!(biased; waiting, fixture.evaluator.interrupt(Lane(0)));
        assert_matches!(outcome, Evaluated::Ended(_));
        is_reading(false);
    });
}

fn erlang_node_gets_a_new_relay_after_a_reconnect(otp: Otp) {
    let epmd = whole_clusters::Epmd::erlang(otp);
    let (name, _erl) = start_erlang(otp, &epmd);
    let worker = Beam::start(otp, &unique("worker"), epmd.port(), "c");
    let target: NodeName = name.parse().expect("a name");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let (node, leader, evaluator) = runtime.block_on(async {
        // A guest would stop with its connection.
        let builder = Node::builder(unique("tool")).cookie("c").listen(Listen::Off);
        let node = builder.epmd(Epmd::on_port(epmd.port())).start().await.expect("a node");
        let leader = GroupLeader::new(&node, Arc::new(ScriptedInput::default()));
        let evaluator = Evaluator::start(&node, &target, EvalOptions::default(), &leader, DEADLINE).await;
        (node, leader, evaluator.expect("the evaluator should start"))
    });
    let code = format!("erpc:call('{}', io, nl, []).", worker.name());
    let request = EvalRequest {
        code: &code,
        language: Language::Erlang,
        file: "notebook#1",
        line: 1,
        width: 80,
        rows: 0,
        lane: Lane(0),
        context: Context(1),
        above: None,
    };
    for _ in 0..2 {
        wait_until("the second node prints", DEADLINE, || {
            match runtime.block_on(evaluator.evaluate(&request, &leader)) {
                Evaluated::Value { text, .. } if text == "ok" => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
        assert!(runtime.block_on(async { node.disconnect(&target) }));
    }
}

fn killed_tool_leaves_no_relay(otp: Otp) {
    let epmd = whole_clusters::Epmd::erlang(otp);
    let mut web = Beam::start(otp, &unique("web"), epmd.port(), "c");
    let arguments = ["rpc", web.name(), "Process.sleep(:infinity)", "--cookie", "c", "--timeout", "600s"];
    let mut tool = Program::start("beamline", epmd.port(), &arguments, &[]);
    web.eval_until(RELAYS, "1");
    tool.kill();
    web.eval_until(RELAYS, "0");
}
