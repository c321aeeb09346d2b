//! `beamline shell`: an interactive shell with the same flags as `iex`. Without `--remsh`, it runs on a new local node.

use beamline_app::flags::NodeFlags;
use beamline_app::flags::internal::unlogged_builder;
use beamline_groups::registry::NodeRegistry;
use beamline_node::{Cookie, Visibility};
use beamline_shell::console::{Shell, ShellError};
use clap::Args;

use crate::connection::{CookieArguments, PortArguments};
use crate::error::CliError;
use crate::exit::Exit;
use crate::reach;
use crate::start::{start_guest, start_tool};
use crate::targets::full_name;

const SHELL_HELP: &str = "\
Examples:
  beamline shell app@db1               Open a shell on a running node
  beamline shell --k8s deploy/shop     Open a shell on a node in Kubernetes
  beamline shell --name me@127.0.0.1   Start a new node with a shell";

const SHELL_DETAILS: &str = "\
Keys:
  Tab        Complete a module, function, variable or node name
  Ctrl-R     Search the history
  Alt-Enter  Start a new line
  Ctrl-O     Edit in $VISUAL or $EDITOR
  Ctrl-C     Cancel the running expression, also at a prompt of IO.gets
  Ctrl-D     Exit, or return :eof at a prompt of IO.gets

  A line that starts with an operator, such as |> Enum.sort(), continues the
  previous line. As in IEx, it does not run after a failure or a match.
  A line with only #iex:break discards an incomplete expression.
  If stdin is not a terminal, the shell evaluates the expressions from it in
  order. It respects NO_COLOR and TERM=dumb.

History:
  The history is in $XDG_STATE_HOME/beamline/history, by default under
  ~/.local/state, in a folder that only you can read. Lines that start with a
  space are not saved.

On an Elixir node:
  Variables, imports and v() are stored in a process that exits with the shell.
  If the node has IEx, that provides completion and the helpers. From Elixir
  1.15, compiler warnings and errors appear with the result. Elixir 1.14 prints
  them to the node's stderr.

On a Rust or Erlang node:
  h lists the helpers, such as v(), i, flush(), exports and pid. The shell keeps
  the last 20 values and 1000 messages.

  On an Erlang node, you can also use GenServer.call and the functions in Node,
  Process, Port and System that wrap an Erlang function. The node searches its
  disk for the Elixir module only on the first call to each function in a
  session.

Without NODE:
  A node's own shell can also use functions that peers cannot call:
  Node.connect, Node.disconnect, Node.ping and :global.whereis_name.
  :rpc.call and :erpc.call go directly from the shell to any node. The node
  stops when its shell exits.";

/// The arguments of `beamline shell`, which match the flags of `iex`.
#[derive(Debug, Args)]
#[command(after_help = SHELL_HELP)]
#[command(after_long_help = format!("{SHELL_HELP}\n\n{SHELL_DETAILS}"))]
pub(super) struct ShellArguments {
    /// Open the shell on this node, given as NAME@HOST or just NAME for a local node
    #[arg(value_name = "NODE", conflicts_with = "remsh")]
    node: Option<String>,
    /// The same as NODE
    #[arg(long, value_name = "NODE")]
    remsh: Option<String>,
    /// Name of the shell's node, with a full host name or IP address [default with NODE: assigned by the remote
    /// node]
    #[arg(long, value_name = "NAME@HOST")]
    name: Option<String>,
    /// Like --name, but with a short host name. The host defaults to this machine
    #[arg(long, value_name = "NAME", conflicts_with = "name")]
    sname: Option<String>,
    #[command(flatten)]
    cookie: CookieArguments,
    /// Run as a hidden node, which does not appear in Node.list(). Implied by NODE
    #[arg(long)]
    hidden: bool,
    #[command(flatten)]
    ports: PortArguments,
    /// Do not save the command history
    #[arg(long)]
    no_history: bool,
}

/// Runs the shell until Ctrl-D.
pub(super) async fn run(arguments: ShellArguments) -> Result<Exit, CliError> {
    let any_member = reach::enter(&arguments.cookie, &arguments.ports).await?.map(|_| "");
    let named = arguments.node.or(arguments.remsh);
    reach::require_clear_target(named.as_deref()).await?;
    let target = match named.as_deref().or(any_member) {
        Some(name) => Some(full_name(name, &arguments.ports).await.map_err(CliError::usage)?),
        None => None,
    };
    let flags = NodeFlags {
        name: arguments.name,
        sname: arguments.sname,
        cookie: arguments.cookie.cookie.map(|cookie| Cookie::from(cookie.as_str())),
        cookie_file: arguments.cookie.cookie_file,
        hidden: arguments.hidden || target.is_some(),
        visibility: None,
        erl: arguments.ports.erl,
        epmd_port: arguments.ports.epmd_port,
        peer_port: arguments.ports.peer_port,
    };
    let is_nameless = flags.name.is_none() && flags.sname.is_none();
    if target.is_none() && is_nameless {
        return Err(CliError::usage(
            "no node given; pass --remsh NODE to connect to a node, or --name NAME@HOST to start one",
        ));
    }
    let node = match &target {
        // A guest does not listen or register with epmd.
        Some(target) if is_nameless => start_guest(&flags, target, "shell", reach::limits()).await?,
        _ => {
            // The shell stands in for `iex`, whose `Node.list()` and NodeRegistry include BEAM nodes.
            let builder = unlogged_builder(&reach::with_cookie(flags))?.default_visibility(Visibility::Visible);
            start_tool(builder.limits(reach::limits())).await?
        }
    };
    NodeRegistry::new(&node).export();
    let mut shell = Shell::new();
    if let Some(target) = target {
        reach::connect_to_peers(&node, &target, reach::PEER_WAIT).await;
        shell = shell.at(target);
    }
    if arguments.no_history {
        shell = shell.history(None);
    }
    let result = shell.run(&node).await;
    node.stop().await;
    match result {
        Ok(()) => Ok(Exit::Ok),
        Err(ShellError::Call(error)) => Err(error.into()),
        Err(error @ ShellError::Lost(_)) => Err(CliError::caused_by(Exit::Unreachable, &error)),
        Err(error) => Err(CliError::config(error)),
    }
}
