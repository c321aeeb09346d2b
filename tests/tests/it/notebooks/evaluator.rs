//! Tests the evaluator behind shells and notebooks on BEAM nodes: inherited contexts, concurrent lanes, interrupted
//! evaluations and lost nodes.

mod cleanup;
mod listeners;
mod local_notebooks;
mod other_nodes;
mod receives;

use std::assert_matches;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use beamline::node::{Epmd, Node};
use beamline_shell::console::{
    Context, Device, EvalOptions, EvalRequest, Evaluated, Evaluator, GroupLeader, Lane, Language, ReadLineFuture,
};
use whole_clusters::{Beam, DEADLINE, Otp, Program, for_each_otp, unique, wait_until};

for_each_otp!(
    contexts_inherit_bindings,
    interrupts_running_evaluations,
    reads_input_on_elixir_node,
    reads_input_on_erlang_node;
    long:
    forgets_a_context,
    device_throttles_output,
    interrupt_cancels_pending_input,
    reports_lost_node,
);

/// A device that counts print requests and applies backpressure.
#[derive(Default)]
struct SlowDevice {
    printed: AtomicUsize,
    pressure: Duration,
}

impl Device for SlowDevice {
    fn print(&self, _text: &str) {
        self.printed.fetch_add(1, Ordering::SeqCst);
    }

    fn pressure(&self) -> Duration {
        self.pressure
    }
}

/// A BEAM node with an attached evaluator.
struct Fixture {
    beam: Beam,
    node: Node,
    evaluator: Evaluator,
    leader: GroupLeader,
}

impl Fixture {
    async fn start(otp: Otp, epmd: &whole_clusters::Epmd, device: Arc<dyn Device>) -> Fixture {
        let name = unique("elixir");
        let beam = Beam::start(otp, &name, epmd.port(), "c");
        let target = name.parse().expect("a name");
        let node = Node::guest(&target).cookie("c").epmd(Epmd::on_port(epmd.port())).start().await.expect("a guest");
        let leader = GroupLeader::new(&node, device);
        let evaluator = Evaluator::start(&node, &target, EvalOptions::default(), &leader, DEADLINE).await;
        Fixture { beam, node, evaluator: evaluator.expect("the evaluator should start"), leader }
    }

    async fn run(&self, code: &str, lane: u64, context: u64, above: Option<u64>) -> Evaluated {
        self.run_as(Language::Elixir, code, lane, context, above).await
    }

    async fn run_as(&self, language: Language, code: &str, lane: u64, context: u64, above: Option<u64>) -> Evaluated {
        let request = EvalRequest {
            code,
            language,
            file: "notebook#1",
            line: 1,
            width: 80,
            rows: 10,
            lane: Lane(lane),
            context: Context(context),
            above: above.map(Context),
        };
        self.evaluator.evaluate(&request, &self.leader).await
    }

    /// Evaluates `code` and returns its value. Panics on any other outcome.
    async fn value(&self, code: &str, lane: u64, context: u64, above: Option<u64>) -> String {
        match self.run(code, lane, context, above).await {
            Evaluated::Value { text, .. } => text,
            other => panic!("{code} returned {other:?}"),
        }
    }
}

fn block_on<T>(test: impl Future<Output = T>) -> T {
    tokio::runtime::Runtime::new().expect("a runtime").block_on(test)
}

fn contexts_inherit_bindings(otp: Otp) {
    let epmd = whole_clusters::Epmd::erlang(otp);
    block_on(async {
        let fixture = Fixture::start(otp, &epmd, Arc::new(SlowDevice::default())).await;
        assert_eq!(fixture.value("x = 1\nimport Bitwise", 0, 1, None).await, "Bitwise");
        assert_eq!(fixture.value("y = x + 1; {x, y, 6 &&& 3}", 0, 2, Some(1)).await, "{1, 2, 2}");
        // A context does not see its sibling's bindings.
        assert_eq!(fixture.value("binding()", 1, 3, Some(1)).await, "[x: 1]");
        // A failed evaluation binds nothing and reports its line.
        let failed = fixture.run("z = 1\n\nraise \"no\"", 0, 4, Some(2)).await;
        let Evaluated::Failed { told: message, line } = failed else { panic!("{failed:?}") };
        assert_eq!((message.as_str(), line), ("** (RuntimeError) no", Some(3)));
        assert_eq!(fixture.value("binding() |> Enum.sort()", 0, 5, Some(4)).await, "[]");
        let inside = "defmodule M do\n  def f(x) do\n    1 / x\n  end\nend\n\nM.f(0)";
        let failed = fixture.run(inside, 0, 6, Some(1)).await;
        assert_matches!(failed, Evaluated::Failed { line: Some(3), .. });
        let unknown = fixture.run("a = 1\nunknown + a", 0, 6, Some(1)).await;
        assert_matches!(unknown, Evaluated::Failed { line: Some(2), .. });
        // A list of maps with the same keys becomes a table.
        let rows = fixture.run("for n <- 1..12, do: %{n: n, name: \"row #{n}\"}", 0, 7, None).await;
        let Evaluated::Value { table: Some(table), .. } = rows else { panic!("{rows:?}") };
        assert_eq!(
            (table.columns.as_slice(), table.rows.len(), table.total),
            (&["n".into(), "name".into()][..], 10, 12)
        );
        assert_eq!(table.rows[9], ["10", "row 10"]);
    });
}

fn forgets_a_context(otp: Otp) {
    let epmd = whole_clusters::Epmd::erlang(otp);
    block_on(async {
        let fixture = Fixture::start(otp, &epmd, Arc::new(SlowDevice::default())).await;
        assert_eq!(fixture.value("x = 1", 0, 1, None).await, "1");
        fixture.evaluator.forget(&[Context(1)]).await;
        assert_eq!(fixture.value("binding()", 0, 2, Some(1)).await, "[]");
    });
}

fn interrupts_running_evaluations(otp: Otp) {
    let epmd = whole_clusters::Epmd::erlang(otp);
    block_on(async {
        let mut fixture = Fixture::start(otp, &epmd, Arc::new(SlowDevice::default())).await;
        assert_eq!(fixture.value("x = 1", 0, 1, None).await, "1");
        let sleeps = "Process.register(self(), :sleeper); Process.sleep(:infinity)";
        let spins = "Process.register(self(), :spinner); f = fn f -> f.(f) end; f.(f)";
        for (code, name) in [(sleeps, "sleeper"), (spins, "spinner")] {
            let other = fixture.run("receive do :go -> x end", 1, 3, Some(1));
            let (mut running, mut other) = (std::pin::pin!(fixture.run(code, 0, 2, Some(1))), std::pin::pin!(other));
            let registered = async {
                while fixture.value(&format!("Process.whereis(:{name}) != nil"), 2, 9, None).await == "false" {}
            };
            tokio::select! {
                outcome = &mut running => panic!("{code} returned {outcome:?}"),
                outcome = &mut other => panic!("the evaluation finished early: {outcome:?}"),
                () = registered => {}
            }
            fixture.evaluator.interrupt(Lane(0)).await;
            let outcome = tokio::time::timeout(DEADLINE, running).await.expect("the evaluation should stop in time");
            assert_matches!(outcome, Evaluated::Ended(_));
            assert_eq!(fixture.value(&format!("Process.whereis(:{name})"), 2, 9, None).await, "nil");
            // The other lane keeps running, and its context is intact.
            fixture.evaluator.interrupt(Lane(1)).await;
            assert_matches!(other.await, Evaluated::Ended(_));
            assert_eq!(fixture.value("x", 0, 2, Some(1)).await, "1");
        }
        // Stopping the local node also kills its remote evaluations.
        let sleeping = fixture.run("Process.register(self(), :sleeper); Process.sleep(:infinity)", 0, 2, None);
        let registered = async { while fixture.value("Process.whereis(:sleeper)", 2, 9, None).await == "nil" {} };
        tokio::select! {
            outcome = sleeping => panic!("the evaluation finished early: {outcome:?}"),
            () = registered => {}
        }
        fixture.node.stop().await;
        fixture.beam.eval_until("Process.whereis(:sleeper)", "nil");
    });
}

fn device_throttles_output(otp: Otp) {
    let epmd = whole_clusters::Epmd::erlang(otp);
    block_on(async {
        let pressure = Duration::from_millis(50);
        let device = Arc::new(SlowDevice { pressure, ..SlowDevice::default() });
        let shared: Arc<SlowDevice> = Arc::clone(&device);
        let fixture = Fixture::start(otp, &epmd, shared).await;
        let started = Instant::now();
        let flood = fixture.run("Stream.repeatedly(fn -> IO.puts(\"flood\") end) |> Stream.run()", 0, 1, None);
        let others = async {
            while device.printed.load(Ordering::SeqCst) < 10 {
                assert_eq!(fixture.value("1 + 1", 1, 2, None).await, "2");
            }
        };
        tokio::select! {
            outcome = flood => panic!("the evaluation finished early: {outcome:?}"),
            () = others => {}
        }
        let max_prints = started.elapsed().as_millis() / pressure.as_millis() + 1;
        assert!(device.printed.load(Ordering::SeqCst) as u128 <= max_prints, "the output was not throttled");
        fixture.evaluator.interrupt(Lane(0)).await;
    });
}

/// A device that supplies prepared input lines and records the prompts.
#[derive(Default)]
struct ScriptedInput {
    lines: Mutex<VecDeque<&'static str>>,
    prompts: Mutex<Vec<String>>,
}

impl Device for ScriptedInput {
    fn print(&self, _text: &str) {}

    fn read_line(self: Arc<Self>, prompt: String) -> ReadLineFuture {
        self.prompts.lock().expect("should not panic").push(prompt);
        let line = self.lines.lock().expect("should not panic").pop_front();
        Box::pin(std::future::ready(line.map(|line| format!("{line}\n"))))
    }
}

fn reads_input_on_elixir_node(otp: Otp) {
    let epmd = whole_clusters::Epmd::erlang(otp);
    block_on(async {
        let device = Arc::new(ScriptedInput::default());
        let fixture = Fixture::start(otp, &epmd, Arc::<ScriptedInput>::clone(&device)).await;
        let queue_input = |lines: &[&'static str]| device.lines.lock().expect("should not panic").extend(lines);
        queue_input(&["Žofie", "yes", "{a,", "1}.", "42"]);
        let code = "a = IO.gets(\"who? \")
            b = {IO.getn(\"\", 2), IO.read(:line)}
            {:ok, c} = :io.read(:term)
            {:ok, [d]} = :io.fread(\"\", ~c\"~d\")
            {a, b, c, d, IO.gets(\"last? \")}";
        let expected = r#"{"Žofie\n", {"ye", "s\n"}, {:a, 1}, 42, :eof}"#;
        assert_eq!(fixture.value(code, 0, 1, None).await, expected);
        // Reading a term prompts once per line.
        let prompts = ["who? ", "", "term", "term", "", "last? "].map(str::to_owned);
        assert_eq!(*device.prompts.lock().expect("should not panic"), prompts);
        // Erlang code gets charlists, as in the Erlang shell.
        queue_input(&["Ann", "yes"]);
        let read =
            fixture.run_as(Language::Erlang, "{io:get_line(\"who? \"), io:get_chars(\"\", 2)}", 0, 1, None).await;
        assert_matches!(&read, Evaluated::Value { text, .. } if text == r#"{"Ann\n","ye"}"#);
    });
}

/// Starts a node without Elixir, and returns its name.
pub(crate) fn start_erlang(otp: Otp, epmd: &whole_clusters::Epmd) -> (String, Program) {
    let name = unique("erlang");
    let mut erl = otp.command("erl");
    erl.args(["-name", &name, "-setcookie", "c", "-noinput", "-start_epmd", "false"]);
    erl.env("ERL_EPMD_PORT", epmd.port().to_string());
    let erl = Program::spawn(erl);
    wait_until("the node responds", DEADLINE, || {
        let output = Program::run("beamline", epmd.port(), &["ping", &name, "--cookie", "c"]);
        if output.status.success() { Ok(()) } else { Err("no reply") }
    });
    (name, erl)
}

fn reads_input_on_erlang_node(otp: Otp) {
    let epmd = whole_clusters::Epmd::erlang(otp);
    let (name, _erl) = start_erlang(otp, &epmd);
    block_on(async {
        let target = name.parse().expect("a name");
        let node = Node::guest(&target).cookie("c").epmd(Epmd::on_port(epmd.port())).start().await.expect("a guest");
        let device = Arc::new(ScriptedInput::default());
        let leader = GroupLeader::new(&node, Arc::<ScriptedInput>::clone(&device));
        let evaluator = Evaluator::start(&node, &target, EvalOptions::default(), &leader, DEADLINE).await;
        let evaluator = evaluator.expect("the evaluator should start");
        device.lines.lock().expect("should not panic").extend(["Ann", "yes", "{a, 1}."]);
        for (language, code, expected) in [
            (Language::Erlang, "{io:get_line(\"who? \"), io:get_chars(\"\", 2)}.", r#"{"Ann\n","ye"}"#),
            // A remote function call reads the rest of the line.
            (Language::Elixir, ":file.read_line(:standard_io)", r#"{:ok, "s\n"}"#),
            (Language::Elixir, "{:io.read(~c\"term\"), IO.gets(\"\")}", "{{:ok, {:a, 1}}, :eof}"),
        ] {
            let (lane, context) = (Lane(0), Context(1));
            let request = EvalRequest {
                code,
                language,
                file: "notebook#1",
                line: 1,
                width: 80,
                rows: 0,
                lane,
                context,
                above: None,
            };
            let read = evaluator.evaluate(&request, &leader).await;
            assert_matches!(&read, Evaluated::Value { text, .. } if text == expected, "{code}: {read:?}");
        }
    });
}

/// A device that never replies to an input request.
#[derive(Default)]
struct BlockedInput {
    printed: AtomicUsize,
    is_reading: AtomicBool,
}

/// A guard that marks an input request as pending until it is dropped.
struct PendingRead(Arc<BlockedInput>);

impl Drop for PendingRead {
    fn drop(&mut self) {
        self.0.is_reading.store(false, Ordering::SeqCst);
    }
}

impl Device for BlockedInput {
    fn print(&self, _text: &str) {
        self.printed.fetch_add(1, Ordering::SeqCst);
    }

    fn read_line(self: Arc<Self>, _prompt: String) -> ReadLineFuture {
        self.is_reading.store(true, Ordering::SeqCst);
        let pending = PendingRead(self);
        Box::pin(async move {
            let _pending = pending;
            std::future::pending().await
        })
    }
}

fn interrupt_cancels_pending_input(otp: Otp) {
    let epmd = whole_clusters::Epmd::erlang(otp);
    block_on(async {
        let device = Arc::new(BlockedInput::default());
        let fixture = Fixture::start(otp, &epmd, Arc::<BlockedInput>::clone(&device)).await;
        let prints = "me = self()
            spawn(fn -> Stream.repeatedly(fn -> IO.puts(\"background\") end) |> Enum.take(3); send(me, :printed) end)";
        let code = format!("{prints}\nIO.gets(\"never? \")");
        let others = async {
            // Other processes can print while the input request is pending.
            while device.printed.load(Ordering::SeqCst) < 3 || !device.is_reading.load(Ordering::SeqCst) {
                assert_eq!(fixture.value("1 + 1", 1, 2, None).await, "2");
            }
        };
        let mut reading = std::pin::pin!(fixture.run(&code, 0, 1, None));
        tokio::select! {
            outcome = &mut reading => panic!("the evaluation finished early: {outcome:?}"),
            () = others => {}
        }
        fixture.evaluator.interrupt(Lane(0)).await;
        assert_matches!(reading.await, Evaluated::Ended(_));
        // The group leader serves further requests.
        assert_eq!(fixture.value("IO.puts(\"after\")", 0, 1, None).await, ":ok");
        assert!(!device.is_reading.load(Ordering::SeqCst), "the input request should be cancelled");
    });
}

fn reports_lost_node(otp: Otp) {
    let epmd = whole_clusters::Epmd::erlang(otp);
    block_on(async {
        let mut fixture = Fixture::start(otp, &epmd, Arc::new(SlowDevice::default())).await;
        let evaluator = fixture.evaluator.clone();
        let running = tokio::spawn({
            let (evaluator, leader) =
                (evaluator.clone(), GroupLeader::new(&fixture.node, Arc::new(SlowDevice::default())));
            async move {
                let request = EvalRequest {
                    code: "Process.register(self(), :sleeper); Process.sleep(:infinity)",
                    language: Language::Elixir,
                    file: "notebook#1",
                    line: 1,
                    width: 80,
                    rows: 0,
                    lane: Lane(0),
                    context: Context(1),
                    above: None,
                };
                evaluator.evaluate(&request, &leader).await
            }
        });
        fixture.beam.eval_until("is_pid(Process.whereis(:sleeper))", "true");
        fixture.beam.kill();
        let outcome = tokio::time::timeout(DEADLINE, running)
            .await
            .expect("the loss should be reported in time")
            .expect("should not panic");
        assert_eq!(outcome, Evaluated::Lost);
        tokio::time::timeout(DEADLINE, evaluator.lost()).await.expect("the loss should be reported in time");
    });
}
