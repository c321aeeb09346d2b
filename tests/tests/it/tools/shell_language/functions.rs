//! The functions of `tools/elixir/shell-language.md`, on a Rust node.

use beamline_elixir::{Event, Session, documentation};
use whole_clusters::{Beam, Epmd, Otp, Program, for_each_otp, unique};

use super::{cell, remsh, rpc, shell};

for_each_otp!(; long: every_function_works_in_a_remote_shell, send_reaches_other_nodes, remote_shell_sends_as_its_client);

/// The examples of these functions do not call them, because they need a node. Each entry is true if they work.
const NEED_A_NODE: [&str; 12] = [
    "is_pid(self())",
    "node() == Node.self()",
    "node(Process.whereis(:rex)) == node()",
    "make_ref() != make_ref()",
    "Enum.random(7..8) in [7, 8]",
    "apply(AppA, :hello, []) == :world",
    "send(self(), :hello) == :hello",
    "send(:rex, :hello) == :hello",
    "send({:rex, node()}, :hello) == :hello",
    "send(Process.whereis(:rex), :hello) == :hello",
    ":erlang.send(:rex, :hello) == :hello",
    "Process.send(:rex, :hello, []) == :ok",
];

/// Code that must fail, and a part of its error.
const FAILURES: [(&str, &str); 6] = [
    ("raise \"no\"", "(RuntimeError) no"),
    ("throw(:no)", "(throw) :no"),
    ("exit(:no)", "(exit) :no"),
    ("send(:nobody, 1)", "invalid destination: :nobody"),
    ("send(\"rex\", 1)", "invalid destination: \"rex\""),
    ("IO.inspect(self(), 1, [])", "only :stdio and :stderr are supported"),
];

/// Returns code that runs the example of every function, and lists those whose result differs from the bare evaluator's.
fn all_examples() -> String {
    let mut checks = Vec::from(NEED_A_NODE.map(str::to_owned));
    for doc in documentation() {
        let mut session = Session::new();
        let mut evaluation = session.start(&format!("inspect(({}))", doc.example)).expect("a valid example");
        let expected = loop {
            if let Event::Done(result) = evaluation.resume() {
                break result.expect("a working example");
            }
        };
        checks.push(format!("inspect(({})) == {expected}", doc.example));
    }
    let pairs = checks.iter().enumerate().map(|(index, check)| format!("{{{index}, {check}}}"));
    format!("{{:wrong, for({{index, false}} <- [{}], do: index)}}\n", Vec::from_iter(pairs).join(", "))
}

#[track_caller]
fn check_functions(mut evaluate: impl FnMut(&str) -> String) {
    let printed = evaluate(&all_examples());
    assert!(printed.contains("{:wrong, []}"), "{printed}");
    for (code, error) in FAILURES {
        let printed = evaluate(&format!("{code}\n"));
        assert!(printed.contains(error), "{code}: {printed}");
    }
}

#[test]
fn every_function_works_in_shell_rpc_and_notebook() {
    let epmd = Epmd::beamline();
    let name = unique("app_a");
    let _node = Program::app(epmd.port(), "app_a", &name);
    for place in [shell, rpc, cell] {
        check_functions(|code| place(&epmd, &name, code));
    }
}

fn every_function_works_in_a_remote_shell(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let name = unique("app_a");
    let _node = Program::app(epmd.port(), "app_a", &name);
    let mut client = Beam::start(otp, &unique("visitor"), epmd.port(), "c");
    check_functions(|code| remsh(&mut client, &name, code));
}

fn send_reaches_other_nodes(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let name = unique("app_a");
    let node = Program::app(epmd.port(), "app_a", &name);
    let mut beam = Beam::start(otp, &unique("elixir"), epmd.port(), "c");
    beam.eval("Process.register(spawn(fn -> Process.sleep(:infinity) end), :inbox)");
    for (number, place) in [shell, rpc, cell].into_iter().enumerate() {
        place(&epmd, &name, &format!("send({{:inbox, {}}}, {number})", beam.atom()));
        // The target's `user` logs what it is asked to print.
        place(
            &epmd,
            &name,
            &format!("send(:user, {{:io_request, self(), 1, {{:put_chars, :unicode, \"no. {number}\"}}}})"),
        );
        node.wait_for_log(&format!("no. {number}"));
    }
    assert_eq!(beam.eval("Process.info(Process.whereis(:inbox), :messages)"), "{:messages, [0, 1, 2]}");
    let printed = rpc(&epmd, &name, "send({:inbox, :\"gone@127.0.0.1\"}, 1)");
    assert!(printed.contains("cannot send to {:inbox, :\"gone@127.0.0.1\"}: "), "{printed}");
}

/// A message from the node itself would pass its access rules.
fn remote_shell_sends_as_its_client(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let name = unique("app_a");
    let node = Program::app(epmd.port(), "app_a", &name);
    let mut client = Beam::start(otp, &unique("visitor"), epmd.port(), "c");
    client.eval("tracer = spawn(fn -> Process.sleep(:infinity) end); Process.register(tracer, :tracer)");
    client.eval(":erlang.trace(:new_processes, true, [:send, tracer: Process.whereis(:tracer)])");
    let message = "{:io_request, self(), 1, {:put_chars, :unicode, \"from a guest\"}}";
    let printed =
        remsh(&mut client, &name, &format!("send(:user, {message})\nsend({{:rex, :\"other@127.0.0.1\"}}, 1)\n"));
    assert!(printed.contains(&format!("a remote shell on {name} cannot reach other@127.0.0.1")), "{printed}");
    node.wait_for_log("from a guest");
    let sent = "for {:trace, _, :send, _, {:user, node}} <- elem(Process.info(Process.whereis(:tracer), :messages), 1), do: node";
    client.eval_until(sent, &format!("[:{name:?}]"));
}
