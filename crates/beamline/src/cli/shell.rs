//! `beamline shell`: an interactive shell with the same flags as `iex`. Without `--remsh`, it runs on a new local node.

use beamline::flags::NodeFlags;
use beamline::node::{Cookie, Limits};
use beamline::registry::NodeRegistry;
use beamline_console::{Shell, ShellError};

use super::arguments::ShellArguments;
use super::exit::{Exit, fail};
use super::start::{report_call_error, start, start_guest};
use super::targets::full_name;

/// Runs the shell until Ctrl-D.
pub(crate) async fn shell(arguments: ShellArguments) -> Exit {
    let mut target = None;
    if let Some(name) = &arguments.remsh {
        match full_name(name, &arguments.ports).await {
            Ok(name) => target = Some(name),
            Err(error) => {
                eprintln!("{error}");
                return Exit::Usage;
            }
        }
    }
    let flags = NodeFlags {
        name: arguments.name,
        sname: arguments.sname,
        cookie: arguments.cookie.cookie.map(|cookie| Cookie::from(cookie.as_str())),
        cookie_file: arguments.cookie.cookie_file,
        hidden: arguments.hidden || target.is_some(),
        erl: arguments.ports.erl,
        epmd_port: arguments.ports.epmd_port,
        peer_port: arguments.ports.peer_port,
    };
    let is_nameless = flags.name.is_none() && flags.sname.is_none();
    if target.is_none() && is_nameless {
        eprintln!("no node given; pass --remsh NODE to connect to a node, or --name NAME@HOST to start one");
        return Exit::Usage;
    }
    let started = match &target {
        // A guest does not listen or register with epmd.
        Some(target) if is_nameless => start_guest(&flags, target, "shell", Limits::default()).await,
        _ => start(flags.builder()).await,
    };
    let node = match started {
        Ok(node) => node,
        Err(exit) => return exit,
    };
    NodeRegistry::new(&node).export();
    let mut shell = Shell::new();
    if let Some(target) = target {
        shell = shell.at(target);
    }
    if arguments.no_history {
        shell = shell.history(None);
    }
    let result = shell.run(&node).await;
    node.stop().await;
    match result {
        Ok(()) => Exit::Ok,
        Err(ShellError::Call(error)) => report_call_error(&error),
        Err(error @ ShellError::Lost(_)) => fail(&error, Exit::Unreachable),
        Err(error) => fail(&error, Exit::Config),
    }
}
