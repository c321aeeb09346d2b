//! The `nodes` and `ping` commands, and the code shared by all commands that query one node.
//!
//! These commands connect as a guest, with a name that the target assigns, and disconnect after the reply.

use std::io::Write;

use beamline::flags::short_host;
use beamline::node::{CallError, Cause, ErrorChain, Limits, Node, StartError};
use beamline::proto::NodeName;
use beamline::term::Atom;
use serde::Serialize;
use tokio::time::{Instant, timeout_at};

use super::arguments::{Target, Way, tool_flags};
use super::exit::{Exit, fail};
use super::nodes::{full_name, with_host};
use super::start::failed;

/// Runs `beamline nodes NODE`.
pub(crate) async fn nodes(target: &Target) -> Exit {
    ask(&target.node, &target.way, async |node, peer| {
        let names: Vec<Atom> = node.call(peer, ("erlang", "nodes"), ()).timeout(target.way.timeout).await?;
        names.iter().for_each(|name| print(name.as_str()));
        Ok(())
    })
    .await
}

/// Runs `beamline ping NODE`.
pub(crate) async fn ping(target: &Target) -> Exit {
    let exit = ask(&target.node, &target.way, async |node, peer| {
        node.ping(peer).await?;
        print("pong");
        Ok(())
    })
    .await;
    if !matches!(exit, Exit::Ok | Exit::Usage | Exit::Config) {
        print("pang");
    }
    exit
}

/// Writes a line to stdout.
pub(super) fn print(line: &str) {
    write(&format!("{line}\n"));
}

/// Writes a value to stdout as one line of JSON.
pub(super) fn print_json(value: &impl Serialize) {
    print(&serde_json::to_string(value).expect("output types serialise to JSON"));
}

/// Writes to stdout. A closed pipe (`| head`) is ignored. Any other error exits with status 1, so that truncated output
/// is not mistaken for success.
pub(super) fn write(text: &str) {
    let mut out = std::io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            eprintln!("cannot write to stdout: {error}");
            std::process::exit(1);
        }
        _ => {}
    }
}

/// Connects to `target` as a guest, runs `request`, and prints any error.
pub(super) async fn ask<F>(target: &str, way: &Way, request: F) -> Exit
where
    F: AsyncFnOnce(&Node, &NodeName) -> Result<(), CallError>,
{
    // `--timeout` covers everything, including resolving the name and connecting.
    let deadline = Instant::now() + way.timeout;
    // If resolving uses up the time, the timeout message still needs a node name.
    let found = timeout_at(deadline, full_name(target, &way.ports)).await;
    let peer = match found.unwrap_or_else(|_| with_host(target, &short_host())) {
        Ok(peer) => peer,
        Err(problem) => {
            eprintln!("{problem}");
            return Exit::Usage;
        }
    };
    let mut limits = Limits::default();
    // Let a slow connection step time out before the overall deadline, so that the error can name the step.
    limits.setup_time = limits.setup_time.min(way.timeout * 4 / 5);
    let builder = match tool_flags(&way.cookie, &way.ports).guest(&peer) {
        Ok(builder) => builder.limits(limits),
        Err(error) => return fail(&error, Exit::Config),
    };
    let timed_out = |_| {
        let after = way.timeout;
        eprintln!("no reply from {peer} within {after:?}; increase --timeout, or run: beamline doctor {peer}");
        Exit::Timeout
    };
    let node = match timeout_at(deadline, builder.start()).await {
        Ok(Ok(node)) => node,
        Ok(Err(StartError::Guest(error))) => return failed(&CallError::Connect(error)),
        Ok(Err(error)) => return fail(&error, Exit::Config),
        Err(elapsed) => return timed_out(elapsed),
    };
    let result = timeout_at(deadline, request(&node, &peer)).await;
    node.stop().await;
    match result {
        Ok(Ok(())) => Exit::Ok,
        Ok(Err(error)) => failed(&error),
        Err(elapsed) => timed_out(elapsed),
    }
}

/// Formats a failed call. Exceptions are formatted as Elixir prints them.
pub(super) fn told(error: &CallError) -> String {
    let reason = match error {
        CallError::Raised { reason, .. } => reason,
        CallError::NodeDown { node } | CallError::Timeout { node, .. } | CallError::NotSent { node, .. } => {
            return format!("{}; run: beamline doctor {node}", ErrorChain(error));
        }
        _ => return ErrorChain(error).to_string(),
    };
    let exception = reason.as_map().and_then(|map| {
        let message = map.get_atom("message")?.as_str()?;
        Some((map.struct_name()?.as_str(), message))
    });
    match exception {
        Some((name, message)) => format!("** ({}) {message}", name.strip_prefix("Elixir.").unwrap_or(name)),
        None if reason.is_atom("undef") => {
            "** (UndefinedFunctionError) the node does not export a function with that name and arity".to_owned()
        }
        None => format!("** (error) {reason}"),
    }
}

pub(super) fn exit_of(error: &CallError) -> Exit {
    match error {
        CallError::Connect(error) => match error.cause() {
            Cause::Cookie { .. } => Exit::Cookie,
            Cause::TimedOut { .. } => Exit::Timeout,
            _ => Exit::Unreachable,
        },
        CallError::NodeDown { .. } => Exit::Unreachable,
        CallError::Timeout { .. } | CallError::NotSent { .. } => Exit::Timeout,
        _ => Exit::Remote,
    }
}
