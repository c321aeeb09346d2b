//! The Elixir node that joins the six Rust nodes. The demo continues without it if Elixir is missing or does not work.

use std::process::Command;

use super::tool::quote;
use super::{Demo, EPMD_PORT, HOST, Node, StartError};
use crate::run::on_path;

pub(super) const NAME: &str = "elixir1@127.0.0.1";

/// The start of the line in which `node.exs` prints the result of its call.
const RESULT_PREFIX: &str = "result: ";

/// Starts the node, and shows a call in each direction. Returns whether the node has joined.
pub(super) fn present(demo: &mut Demo, nodes: &[Node]) -> Result<bool, StartError> {
    if !on_path("elixir") {
        println!("Elixir is not on the PATH, so no Elixir node joins this cluster.\n");
        return Ok(false);
    }
    let call = format!(":erpc.call(:\"app_b1@{HOST}\", AppB, :hello, [])");
    let result = match start(demo, nodes, &call) {
        Ok(result) => result,
        Err(StartError::Interrupted) => return Err(StartError::Interrupted),
        Err(StartError::Failed(_)) => {
            demo.processes.stop(NAME);
            println!("The Elixir node could not join; see {}\n", demo.folder.log_file(NAME).display());
            return Ok(false);
        }
    };
    println!("The Elixir node {NAME} has joined. It calls Rust:\n\n  iex> {call}\n  {result}\n");
    let call = r#"Greeter.hello("Rust")"#;
    let result = demo.tool.rpc(NAME, call)?;
    println!(
        "The `beamline` program is a Rust node too. It calls Elixir:\n\n  $ beamline rpc {NAME} '{call}'\n  {result}\n"
    );
    Ok(true)
}

/// Starts the node, and returns the result of `call` once the node is connected to all the others.
fn start(demo: &mut Demo, nodes: &[Node], call: &str) -> Result<String, StartError> {
    let script = demo.folder.write("node.exs", include_str!("node.exs"))?;
    let mut command = Command::new("elixir");
    // Without a cookie, the VM would create `~/.erlang.cookie`. The script replaces this one with the demo's.
    command.args(["--cookie", "unset", "--no-halt"]).arg(script).arg(NAME).arg(demo.folder.cookie_file()).arg(call);
    command.args(nodes.iter().map(|node| &node.name));
    let line = demo.start_and_wait_for_line(NAME, &mut command, RESULT_PREFIX)?;
    Ok(line[RESULT_PREFIX.len()..].to_owned())
}

/// Returns the command that opens the real `iex` on a Rust node, without listening on any port.
pub(super) fn iex_line(demo: &Demo, node: &str) -> String {
    let epmd =
        if demo.epmd_port == EPMD_PORT { String::new() } else { format!("env ERL_EPMD_PORT={} ", demo.epmd_port) };
    let cookie_file = quote(&demo.folder.cookie_file().display().to_string());
    format!("{epmd}iex --name me@{HOST} --remsh {node} --erl '-dist_listen false' --cookie \"$(cat {cookie_file})\"")
}
