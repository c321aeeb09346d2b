//! Starts a command's node, reports failures, and waits for shutdown signals.

use beamline::flags::{FlagError, NodeFlags};
use beamline::node::tool_name::ToolName;
use beamline::node::{CallError, Cause, Limits, Node, NodeBuilder, NodeName, StartError};

use super::exit::{Exit, fail};
use super::remote::{call_exit_code, format_call_error};

/// Starts a guest of `host`. Without `--name` or `--sname`, it takes the first name of `tool` that the host accepts.
///
/// On failure, prints the error and returns the exit code.
pub(crate) async fn start_guest(
    flags: &NodeFlags,
    host: &NodeName,
    tool: &'static str,
    limits: Limits,
) -> Result<Node, Exit> {
    let builder = |name| flags.guest(host).map(|builder| builder.limits(limits.clone()).guest_name(name));
    // Ignore a name from the environment, which usually belongs to the host.
    if flags.name.is_some() || flags.sname.is_some() {
        return start(flags.node_name().and_then(builder)).await;
    }
    let mut name = ToolName::reserve(tool);
    loop {
        let builder = builder(name.node_name(host.is_long())).map_err(|error| fail(&error, Exit::Config))?;
        match builder.start().await {
            Ok(node) => {
                name.keep();
                return Ok(node);
            }
            Err(StartError::Guest(error)) if matches!(error.cause(), Cause::NameClash) && name.advance() => {}
            Err(error) => return Err(report_start_error(error)),
        }
    }
}

/// Starts the node. On failure, prints the error and returns the exit code.
pub(crate) async fn start(builder: Result<NodeBuilder, FlagError>) -> Result<Node, Exit> {
    let builder = builder.map_err(|error| fail(&error, Exit::Config))?;
    builder.start().await.map_err(report_start_error)
}

fn report_start_error(error: StartError) -> Exit {
    match error {
        StartError::Guest(error) => report_call_error(&CallError::Connect(error)),
        error => fail(&error, Exit::Config),
    }
}

/// Prints a failed call's error and returns the matching exit code.
pub(crate) fn report_call_error(error: &CallError) -> Exit {
    eprintln!("{}", format_call_error(error));
    call_exit_code(error)
}

/// Waits for Ctrl-C or SIGTERM.
pub(crate) async fn interrupted() {
    #[cfg(unix)]
    {
        use tokio::signal::unix::{SignalKind, signal};
        if let Ok(mut terminate) = signal(SignalKind::terminate()) {
            tokio::select! {
                _ = tokio::signal::ctrl_c() => {}
                _ = terminate.recv() => {}
            }
            return;
        }
    }
    // If no signal handler can be installed, run until the process is killed.
    if tokio::signal::ctrl_c().await.is_err() {
        std::future::pending::<()>().await;
    }
}
