//! Starts a command's node, reports failures, and waits for shutdown signals.

use beamline::flags::{FlagError, NodeFlags};
use beamline::node::{CallError, Node, NodeBuilder, NodeName, StartError};

use super::exit::{Exit, fail};
use super::remote::{call_exit_code, format_call_error};

/// Configures a guest of `host`, with the name from `--name` or `--sname` if there is one.
pub(crate) fn guest_builder(flags: &NodeFlags, host: &NodeName) -> Result<NodeBuilder, FlagError> {
    let builder = flags.guest(host)?;
    // Ignore a name from the environment, which usually belongs to the host.
    let is_named = flags.name.is_some() || flags.sname.is_some();
    Ok(if is_named { builder.guest_name(flags.node_name()?) } else { builder })
}

/// Starts the node. On failure, prints the error and returns the exit code.
pub(crate) async fn start(builder: Result<NodeBuilder, FlagError>) -> Result<Node, Exit> {
    let builder = builder.map_err(|error| fail(&error, Exit::Config))?;
    match builder.start().await {
        Ok(node) => Ok(node),
        Err(StartError::Guest(error)) => Err(report_call_error(&CallError::Connect(error))),
        Err(error) => Err(fail(&error, Exit::Config)),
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
