//! The replies of our I/O servers: a Rust node's `user`, and the group leaders of the tools.

use whole_clusters::{Beam, Epmd, Otp, Program, Terminal, for_each_otp, unique};

use super::{cell, rpc, shell};

for_each_otp!(
    user_follows_the_protocol,
    tools_follow_the_protocol;
    long:
    shell_keeps_options_and_formats_prompts,
    pending_read_delays_no_other_request,
);

/// A function that returns the requests to which a device without a terminal gives the wrong reply.
const WRONG_REPLIES: &str = include_str!("io_protocol.exs");

/// From OTP 29, `io_ansi` first tries a request of its own, and prints plain text if the server does not know it.
fn print_in_colour(otp: Otp, device: &str) -> String {
    match otp.release() {
        29.. => format!(r#":ok = :io_ansi.fwrite({device}, [:red, "plain text\n"], [], [])"#),
        _ => format!(r#":ok = :io.fwrite({device}, "plain text\n", [])"#),
    }
}

fn user_follows_the_protocol(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let name = unique("app_a");
    let node = Program::app(epmd.port(), "app_a", &name);
    let mut beam = Beam::start(otp, &unique("elixir"), epmd.port(), "c");
    let user = format!(":erpc.call(:{name:?}, Process, :whereis, [:user])");
    assert_eq!(beam.eval(&format!("({WRONG_REPLIES}).({user})")), "[]");
    let reads = format!(r#"[IO.gets({user}, ""), IO.getn({user}, "", 1), :io.read({user}, "")]"#);
    assert_eq!(beam.eval(&reads), "[:eof, :eof, :eof]");
    beam.eval(&print_in_colour(otp, &user));
    node.wait_for_log("plain text");
}

fn tools_follow_the_protocol(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let beam = Beam::start(otp, &unique("elixir"), epmd.port(), "c");
    let print = print_in_colour(otp, ":standard_io");
    let code = format!("({print}; {{:wrong, ({WRONG_REPLIES}).(Process.group_leader())}})");
    for place in [shell, rpc] {
        assert_eq!(place(&epmd, beam.name(), &code), "plain text\n{:wrong, []}\n");
    }
    assert_eq!(cell(&epmd, beam.name(), &code), "passed {:wrong, []}");
}

fn shell_keeps_options_and_formats_prompts(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let beam = Beam::start(otp, &unique("elixir"), epmd.port(), "c");
    let lines = ":io.setopts([:list])\n:io.get_line({:format, \"~w? \", [7]}) |> is_list()\nanswer\n";
    assert_eq!(shell(&epmd, beam.name(), lines), ":ok\n7? true\n");
}

fn pending_read_delays_no_other_request(otp: Otp) {
    let epmd = Epmd::erlang(otp);
    let beam = Beam::start(otp, &unique("elixir"), epmd.port(), "c");
    let mut shell = Terminal::beamline(epmd.port(), &["shell", beam.name(), "--cookie", "c"]);
    shell.wait_for(")1> ");
    shell.press(
        "send(Process.group_leader(), {:io_request, self(), :mine, {:get_line, :unicode, \"name? \"}}); \
         IO.inspect({:io.columns(), :io.request(:nonsense), :io.requests([:nl])}); \
         receive do: ({:io_reply, :mine, line} -> line)\r",
    );
    shell.wait_for("{{:ok, 100}, {:error, :request}, :ok}");
    shell.press("Ann\r");
    shell.wait_for("\"Ann\\n\"");
}
