//! What code does in each place that evaluates it: `shell`, `rpc`, a Rust node's remote shell and a notebook.

mod continuations;
mod functions;
mod io_protocol;

use std::io::{Seek, Write};
use std::process::Command;

use whole_clusters::{Beam, Epmd, Program, path};

use crate::notebooks::notebook;

/// Runs a command with this input, and returns all that it prints.
fn piped(mut command: Command, input: &str) -> String {
    let mut file = tempfile::tempfile().expect("a file");
    file.write_all(input.as_bytes()).expect("room for the input");
    file.rewind().expect("a seekable file");
    let output = command.stdin(file).output().expect("should run");
    String::from_utf8([output.stdout, output.stderr].concat()).expect("text")
}

/// Pipes lines into `beamline shell`.
fn shell(epmd: &Epmd, node: &str, lines: &str) -> String {
    let mut command = Command::new(path("beamline"));
    command.args(["shell", node, "--cookie", "c"]).env("ERL_EPMD_PORT", epmd.port().to_string());
    piped(command, lines)
}

fn rpc(epmd: &Epmd, node: &str, code: &str) -> String {
    let output = Program::run("beamline", epmd.port(), &["rpc", node, code, "--cookie", "c", "--timeout", "60s"]);
    String::from_utf8([output.stdout, output.stderr].concat()).expect("text")
}

/// Runs a notebook with one cell, and returns the cell's status and the first line of its result.
fn cell(epmd: &Epmd, node: &str, code: &str) -> String {
    let file = notebook::notebook(&format!("# Test\n\n## Code\n\n```elixir\n{code}\n```\n"));
    let output = notebook::run(epmd.port(), &file, &["--node", node, "--cookie", "c", "-o", "json"]);
    notebook::summaries(&notebook::json(&output)).concat()
}

/// Opens a Rust node's remote shell as `iex --remsh` does, with a `StringIO` of these lines as its terminal.
fn remsh(client: &mut Beam, node: &str, lines: &str) -> String {
    let input = Vec::from_iter(lines.bytes().map(|byte| byte.to_string())).join(",");
    let hex = client.eval(&format!(
        r#"{{:ok, device}} = StringIO.open(:erlang.list_to_binary([{input}]));
           own = Process.group_leader();
           Process.group_leader(self(), device);
           session = Process.monitor(:erpc.call(:{node:?}, IEx, :start, [[], nil]));
           Process.group_leader(self(), own);
           receive do: ({{:DOWN, ^session, _, _, _}} -> :ok);
           device |> StringIO.flush() |> Base.encode16()"#
    ));
    let digits = hex.trim_matches('"').as_bytes().chunks(2);
    let bytes = digits.map(|pair| u8::from_str_radix(str::from_utf8(pair).expect("text"), 16).expect("hex"));
    String::from_utf8(bytes.collect()).expect("text")
}
