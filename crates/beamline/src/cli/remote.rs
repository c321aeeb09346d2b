//! The `nodes` and `ping` commands, and the code shared by all commands that query one node.
//!
//! These commands connect as a guest and disconnect after the reply.

use beamline::flags::short_host;
use beamline::node::{CallError, Cause, ErrorChain, Limits, Node};
use beamline::proto::NodeName;
use beamline::term::{Atom, escape_controls};
use tokio::time::{Instant, timeout_at};

use super::arguments::{ConnectArguments, TargetArguments, tool_flags};
use super::exit::Exit;
use super::output::print;
use super::start::{report_call_error, start_guest};
use super::targets::{full_name, with_host};

/// Runs `beamline nodes NODE`.
pub(crate) async fn nodes(target: &TargetArguments) -> Exit {
    with_guest(&target.node, &target.connection, async |node, peer| {
        let names: Vec<Atom> = node.call(peer, ("erlang", "nodes"), ()).timeout(target.connection.timeout).await?;
        names.iter().for_each(|name| print(&escape_controls(name.as_str())));
        Ok(())
    })
    .await
}

/// Runs `beamline ping NODE`.
pub(crate) async fn ping(target: &TargetArguments) -> Exit {
    let exit = with_guest(&target.node, &target.connection, async |node, peer| {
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

/// Connects to `target` as a guest, runs `request`, and prints any error.
pub(super) async fn with_guest<F>(target: &str, connection: &ConnectArguments, request: F) -> Exit
where
    F: AsyncFnOnce(&Node, &NodeName) -> Result<(), CallError>,
{
    // `--timeout` covers everything, including resolving the name and connecting.
    let deadline = Instant::now() + connection.timeout;
    // If resolving uses up the time, the timeout message still needs a node name.
    let found = timeout_at(deadline, full_name(target, &connection.ports)).await;
    let peer = match found.unwrap_or_else(|_| with_host(target, &short_host())) {
        Ok(peer) => peer,
        Err(error) => {
            eprintln!("{error}");
            return Exit::Usage;
        }
    };
    let mut limits = Limits::default();
    // Let a slow connection step time out before the overall deadline, so that the error can name the step.
    limits.setup_time = limits.setup_time.min(connection.timeout * 4 / 5);
    let flags = tool_flags(&connection.name, &connection.cookie, &connection.ports);
    let timed_out = |_| {
        let after = connection.timeout;
        eprintln!("no reply from {peer} within {after:?}; increase --timeout, or run: beamline doctor {peer}");
        Exit::Timeout
    };
    let node = match timeout_at(deadline, start_guest(&flags, &peer, "rpc", limits)).await {
        Ok(Ok(node)) => node,
        Ok(Err(exit)) => return exit,
        Err(elapsed) => return timed_out(elapsed),
    };
    let result = timeout_at(deadline, request(&node, &peer)).await;
    node.stop().await;
    match result {
        Ok(Ok(())) => Exit::Ok,
        Ok(Err(error)) => report_call_error(&error),
        Err(elapsed) => timed_out(elapsed),
    }
}

/// Formats a failed call on one line. Exceptions are formatted as Elixir prints them.
pub(super) fn format_call_error(error: &CallError) -> String {
    escape_controls(&describe(error)).into_owned()
}

fn describe(error: &CallError) -> String {
    let reason = match error {
        CallError::Raised { reason, .. } => reason,
        CallError::NodeDown { node } | CallError::Timeout { node, .. } | CallError::NotSent { node, .. } => {
            return format!("{}; run: beamline doctor {node}", ErrorChain(error));
        }
        CallError::Refused { node, reason } if *reason == "notsup" => {
            return format!("{node} does not support function calls (notsup); it may be a C or Java node");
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

pub(super) fn call_exit_code(error: &CallError) -> Exit {
    match error {
        CallError::Connect(error) => match error.cause() {
            Cause::Cookie { .. } => Exit::Cookie,
            Cause::TimedOut { .. } => Exit::Timeout,
            _ => Exit::Unreachable,
        },
        CallError::NodeDown { .. } => Exit::Unreachable,
        CallError::Timeout { .. } | CallError::NotSent { .. } => Exit::Timeout,
        _ => Exit::Failure,
    }
}
