//! The command line of the `beamline` program.

mod connection;
mod doctor;
#[cfg(feature = "cli")]
mod notebook;

use std::path::PathBuf;

use beamline::flags::{NodeFlags, TopologyFlags};
use clap::{Args, Parser, Subcommand, ValueEnum};

pub(crate) use self::connection::*;
pub(crate) use self::doctor::*;
#[cfg(feature = "cli")]
pub(crate) use self::notebook::*;
use super::bindings::BindingsArguments;
use super::certs::CertsCommand;
use super::selector::Selector;
#[cfg(feature = "cli")]
pub(crate) use super::{
    client::ClientArguments,
    observer::ObserverArguments,
    site::arguments::{DashboardArguments, SiteArguments},
};

const MAIN_HELP: &str = "\
Examples:
  beamline rpc app_b@127.0.0.1 'AppB.hello()'   Evaluate an expression
  beamline rpc @all 'Node.self()' --via app_a   Evaluate it on every node
  beamline shell --remsh app_b@127.0.0.1        Open a remote shell
  beamline nodes app_a                          List the peers of a local node
  beamline observer app_a                       Monitor from the terminal
  beamline dashboard app_a --open               Monitor from a browser
  beamline notebook ops.livemd --node app_a     Open a notebook on app_a
  beamline node --name me@127.0.0.1             Run a node until Ctrl-C
  beamline doctor app_b@127.0.0.1               Diagnose connection problems
  beamline env                                  Show environment settings

Exit codes:
  0   Success
  1   The expression failed
  2   Invalid arguments
  69  Node unreachable
  75  Timed out
  77  Cookie rejected
  78  Local configuration error";

const RPC_HELP: &str = "\
Examples:
  beamline rpc app_a 'Node.list()'              Evaluate on a local node
  beamline rpc app_a 'Node.list()' -o json      Print the result as JSON
  beamline rpc app@db1 < script.exs             Read the expression from stdin
  beamline rpc @all 'Node.self()' --via app_a   Evaluate on every node
  beamline rpc @app=shop 'node()' --via app_a   Evaluate wherever shop runs";

const SHELL_HELP: &str = "\
Examples:
  beamline shell --remsh app@db1       Open a shell on a running node
  beamline shell --name me@127.0.0.1   Start a new node with a shell";

/// Inspect, debug and join clusters of Rust, Elixir and Erlang nodes
#[derive(Debug, Parser)]
#[command(name = "beamline", version, after_help = MAIN_HELP, arg_required_else_help = true)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Evaluate an Elixir expression on a node and print the result
    #[command(after_help = RPC_HELP)]
    Rpc(RpcArguments),
    /// Open an interactive shell on a remote node or a new local node
    #[command(visible_alias = "remsh", after_help = SHELL_HELP)]
    Shell(Box<ShellArguments>),
    /// List the nodes that a node is connected to
    Nodes(TargetArguments),
    /// Check whether a node is reachable (prints pong or pang)
    Ping(TargetArguments),
    /// Write typed Rust or Elixir calls for a module on a node
    Bindings(BindingsArguments),
    /// Inspect peer discovery on a node
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Diagnose why a node is unreachable or does not join its cluster
    Doctor(Box<DoctorArguments>),
    /// Monitor a cluster in the terminal
    #[cfg(feature = "cli")]
    Observer(Box<ObserverArguments>),
    #[cfg(feature = "cli")]
    #[command(flatten)]
    Monitor(super::monitor::MonitorCommand),
    #[cfg(feature = "cli")]
    #[command(flatten)]
    Watch(super::watch::WatchCommand),
    /// Monitor a cluster in the browser
    #[cfg(feature = "cli")]
    Dashboard(Box<DashboardArguments>),
    /// Edit and run Livebook notebooks
    #[cfg(feature = "cli")]
    Notebook(Box<NotebookArguments>),
    /// Check Kubernetes manifests for clustering mistakes
    #[command(subcommand, name = "k8s")]
    K8s(K8sCommand),
    /// Create certificates for TLS between nodes
    #[command(subcommand)]
    Certs(CertsCommand),
    /// Run a standalone node until you press Ctrl-C
    Node(NodeArguments),
    /// Show the settings that a node reads from the environment
    Env(EnvArguments),
    /// Run or query the Erlang port mapper (takes the same options as epmd)
    #[command(disable_help_flag = true)]
    Epmd {
        /// See `beamline epmd -help`
        #[arg(allow_hyphen_values = true, trailing_var_arg = true)]
        arguments: Vec<String>,
    },
    #[cfg(feature = "cli")]
    #[command(flatten)]
    Generate(super::generate::GenerateCommand),
}

/// The arguments of `beamline env`.
#[derive(Debug, Args)]
pub(crate) struct EnvArguments {
    /// Output format
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value = "text")]
    pub(crate) output: EnvFormat,
}

/// The output format of `env`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum EnvFormat {
    /// Human-readable table
    Text,
    /// One JSON document
    Json,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show discovery settings, the last result, and the state of each peer
    Status(TargetArguments),
}

#[derive(Debug, Subcommand)]
pub(crate) enum K8sCommand {
    /// Find mistakes that would prevent nodes from connecting (exits with 1 on errors)
    Check(K8sCheckArguments),
}

/// The arguments of `beamline k8s check`.
#[derive(Debug, Args)]
pub(crate) struct K8sCheckArguments {
    /// Folder of .yaml and .yml manifests, a single file, or - for standard input
    #[arg(value_name = "DIR")]
    pub(crate) folder: PathBuf,
    /// Mix project, Elixir file or TOML file with the nodes' topologies [default: read from the manifests and the Mix
    /// project that contains them]
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
}

/// The arguments of `beamline shell`, which match the flags of `iex`.
#[derive(Debug, Args)]
pub(crate) struct ShellArguments {
    /// Open the shell on this node, given as NAME@HOST or just NAME for a local node
    #[arg(long, value_name = "NODE")]
    pub(crate) remsh: Option<String>,
    /// Name of the shell's node, with a full host name or IP address [default with --remsh: assigned by the remote
    /// node]
    #[arg(long, value_name = "NAME@HOST")]
    pub(crate) name: Option<String>,
    /// Like --name, but with a short host name. The host defaults to this machine
    #[arg(long, value_name = "NAME", conflicts_with = "name")]
    pub(crate) sname: Option<String>,
    #[command(flatten)]
    pub(crate) cookie: CookieArguments,
    /// Run as a hidden node, which does not appear in Node.list(). Implied by --remsh
    #[arg(long)]
    pub(crate) hidden: bool,
    #[command(flatten)]
    pub(crate) ports: PortArguments,
    /// Do not save the command history
    #[arg(long)]
    pub(crate) no_history: bool,
}

/// The arguments of `beamline node`.
#[derive(Debug, Args)]
pub(crate) struct NodeArguments {
    #[command(flatten)]
    pub(crate) flags: NodeFlags,
    #[command(flatten)]
    pub(crate) topologies: TopologyFlags,
}

/// The arguments of commands that query a single node.
#[derive(Debug, Args)]
pub(crate) struct TargetArguments {
    /// Target node, as NAME@HOST or just NAME for a local node
    #[arg(value_name = "NODE", env = "BEAMLINE_NODE")]
    pub(crate) node: String,
    #[command(flatten)]
    pub(crate) connection: ConnectArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RpcArguments {
    /// Target node, as NAME@HOST or just NAME for a local node. For several nodes, use @all, @elixir, @rust or
    /// @app=NAME
    #[arg(value_name = "NODE")]
    pub(crate) node: Selector,
    /// Elixir expression, such as 'Enum.sort(Node.list())' [default: read from stdin]
    #[arg(value_name = "EXPR")]
    pub(crate) expression: Option<String>,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    pub(crate) output: ValueFormat,
    /// Also show the fields that a struct's Inspect implementation hides, as `-o erlang` always does
    #[arg(long)]
    pub(crate) raw: bool,
    /// For several nodes, get the list of cluster members from this node
    #[arg(long, value_name = "NODE", env = "BEAMLINE_NODE")]
    pub(crate) via: Option<String>,
    #[command(flatten)]
    pub(crate) connection: ConnectArguments,
}

/// The output format of `rpc`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub(crate) enum ValueFormat {
    /// Elixir syntax, like inspect/1
    #[default]
    Elixir,
    /// Erlang syntax, like ~p
    Erlang,
    /// JSON, with atoms and binaries as strings and tuples as arrays
    Json,
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use clap::{CommandFactory, Parser as _};

    use super::*;

    #[test]
    fn clap_definition_is_valid() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn help_shows_summary_commands_and_examples() {
        let help = Arguments::command().render_help().to_string();
        let first: Vec<&str> = help.lines().take(3).collect();
        assert_eq!(first[0], "Inspect, debug and join clusters of Rust, Elixir and Erlang nodes");
        assert_eq!(first[2], "Usage: beamline <COMMAND>");
        let commands: Vec<&str> = help
            .lines()
            .skip_while(|line| *line != "Commands:")
            .skip(1)
            .take_while(|line| !line.is_empty())
            .filter(|line| !line.starts_with("   "))
            .filter_map(|line| line.split_whitespace().next())
            .collect();
        let expected = if cfg!(feature = "cli") {
            "rpc shell nodes ping bindings cluster doctor observer top record logs trace dashboard notebook k8s certs \
             node env epmd completions man help"
        } else {
            "rpc shell nodes ping bindings cluster doctor k8s certs node env epmd help"
        };
        assert_eq!(commands.join(" "), expected);
        assert!(help.contains("beamline rpc app_b@127.0.0.1 'AppB.hello()'"), "{help}");
    }

    #[test]
    fn parses_command_lines() {
        let read = |line: &str| Arguments::try_parse_from(line.split_whitespace());
        let Command::Rpc(rpc) = read("beamline rpc b AppB.hello --timeout 500ms --cookie c").unwrap().command else {
            panic!("expected the rpc command");
        };
        assert_eq!((rpc.node.node(), rpc.expression.as_deref()), (Some("b"), Some("AppB.hello")));
        assert_eq!(rpc.output, ValueFormat::Elixir);
        assert_eq!(rpc.connection.timeout, Duration::from_millis(500));
        let Command::Epmd { arguments } = read("beamline epmd -port 1 -names").unwrap().command else {
            panic!("expected the epmd command");
        };
        assert_eq!(arguments, ["-port", "1", "-names"]);
        assert!(read("beamline rpc @elxir 1").is_err() && read("beamline rpc @app= 1").is_err());
        assert!(read("beamline node").is_err());
        assert!(read("beamline ping b --timeout soon").is_err());
    }
}
