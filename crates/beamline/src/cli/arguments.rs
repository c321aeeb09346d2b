//! The command line of the `beamline` program.

use std::path::PathBuf;
use std::time::Duration;

use beamline::flags::{ErlFlags, NodeFlags, TopologyFlags};
use beamline::node::{Cookie, Environment, EnvironmentError, Tls};
use clap::{Args, Parser, Subcommand, ValueEnum};

use super::bindings::BindingsArguments;
use super::certs::CertsCommand;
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
  beamline rpc @all 'Node.self()' --via app_a   Evaluate on every node";

const SHELL_HELP: &str = "\
Examples:
  beamline shell --remsh app@db1       Open a shell on a running node
  beamline shell --name me@127.0.0.1   Start a new node with a shell";

const DOCTOR_HELP: &str = "\
Checks, in order: config, name, dns, epmd, tcp, handshake, cookie, mesh, strategy.
When a check fails, the checks that depend on it are skipped.

Examples:
  beamline doctor                      Check every node on this machine
  beamline doctor app@db1 app@db2      Check two nodes and their connection
  beamline doctor app@db1 --wait 60s   Retry until the node passes
  beamline doctor --explain BL501      Explain a diagnostic code

Exit codes:
  0  No errors (there may be warnings)
  1  Errors found
  2  Invalid arguments
  3  The checks could not finish";

#[cfg(feature = "cli")]
const NOTEBOOK_RUN_HELP: &str = "\
Exit codes:
  0   All cells succeeded
  1   A cell failed
  2   Invalid arguments
  69  Node unreachable or connection lost
  75  Timed out
  77  Cookie rejected
  78  Local configuration error";

#[cfg(feature = "cli")]
const NOTEBOOK_HELP: &str = "\
Opening a notebook does not run its cells. Anyone with the printed link can run
code on every node that accepts the cookie.

Examples:
  beamline notebook ops.livemd --node app_a --open   Open a notebook on app_a
  beamline notebook notebooks/                       Browse a folder
  beamline notebook @new                             Create a notebook here
  beamline notebook run check.livemd --node app_a    Run without a browser

Exit codes:
  2   Invalid arguments
  69  Node unreachable
  75  Timed out
  77  Cookie rejected
  78  Local configuration error";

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
    /// Inspect peer discovery on a Beamline node
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Diagnose why a node is unreachable or does not join its cluster
    Doctor(Box<DoctorArguments>),
    /// Monitor a cluster in the terminal
    #[cfg(feature = "cli")]
    Observer(Box<ObserverArguments>),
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

#[cfg(feature = "cli")]
#[derive(Debug, Subcommand)]
pub(crate) enum NotebookCommand {
    /// Run every cell of a notebook without a browser
    #[command(after_help = NOTEBOOK_RUN_HELP)]
    Run(Box<NotebookRunArguments>),
}

#[derive(Debug, Subcommand)]
pub(crate) enum K8sCommand {
    /// Find mistakes that would prevent nodes from connecting (exits with 1 on errors)
    Check(K8sCheckArguments),
}

/// The arguments of `beamline doctor`.
#[derive(Debug, Args)]
#[command(after_help = DOCTOR_HELP)]
pub(crate) struct DoctorArguments {
    /// Nodes to check, as NAME@HOST or just NAME for a local node. If you list several, they must be connected to each
    /// other [default: all nodes registered with the local epmd]
    #[arg(value_name = "NODE", env = "BEAMLINE_NODE")]
    pub(crate) nodes: Vec<String>,
    #[command(flatten)]
    pub(crate) cookie: CookieArguments,
    /// Connect as a hidden node with this name, to test whether the name is accepted
    #[arg(long, value_name = "NAME@HOST")]
    pub(crate) name: Option<String>,
    /// Like --name, but with a short host name. The host defaults to this machine
    #[arg(long, value_name = "NAME", conflicts_with = "name")]
    pub(crate) sname: Option<String>,
    #[command(flatten)]
    pub(crate) ports: PortArguments,
    #[command(flatten)]
    pub(crate) topologies: TopologyFlags,
    /// Time limit for each node. A single step may take a quarter of it
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = parse_duration)]
    pub(crate) timeout: Duration,
    /// Retry for up to this long, until there are no errors
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) wait: Option<Duration>,
    /// Output format
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value = "text")]
    pub(crate) output: ReportFormat,
    /// Also show details of checks that passed
    #[arg(short, long)]
    pub(crate) verbose: bool,
    /// Report only these checks. Takes a comma-separated list of names (dns), codes (BL501) or code prefixes (BL5)
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    pub(crate) only: Vec<String>,
    /// Skip these checks. Takes the same values as --only
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    pub(crate) skip: Vec<String>,
    /// Use ASCII instead of Unicode symbols
    #[arg(long)]
    pub(crate) ascii: bool,
    /// Explain a diagnostic code, such as BL501, and exit
    #[arg(long, value_name = "CODE", conflicts_with = "list")]
    pub(crate) explain: Option<String>,
    /// List all diagnostic codes and exit
    #[arg(long)]
    pub(crate) list: bool,
}

/// The output format of `doctor`. It does not affect the exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum ReportFormat {
    /// Human-readable report
    Text,
    /// One line per finding
    Short,
    /// One JSON document
    Json,
}

/// The arguments of `beamline k8s check`.
#[derive(Debug, Args)]
pub(crate) struct K8sCheckArguments {
    /// Folder that contains the .yaml and .yml manifests
    #[arg(value_name = "DIR")]
    pub(crate) folder: PathBuf,
    /// Discovery configuration that the nodes use [default: LIBCLUSTER_STRATEGY in the manifests]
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

/// The arguments of `beamline notebook run`.
#[cfg(feature = "cli")]
#[derive(Debug, Args)]
pub(crate) struct NotebookRunArguments {
    /// The .livemd file to run. The file is not modified
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Run the cells on this node, given as NAME@HOST or just NAME for a local node [default: a temporary node]
    #[arg(long, value_name = "NODE", env = "BEAMLINE_NODE")]
    pub(crate) node: Option<String>,
    /// Define a string variable for all cells. Can be repeated
    #[arg(long = "set", value_name = "NAME=TEXT", value_parser = parse_binding)]
    pub(crate) set: Vec<(String, String)>,
    /// Print the results to stdout in this format [default: no output]
    #[arg(short, long, value_enum, value_name = "FORMAT")]
    pub(crate) output: Option<NotebookFormat>,
    /// Time limit for the whole notebook, such as 30s or 10m [default: no limit]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) timeout: Option<Duration>,
    #[command(flatten)]
    pub(crate) name: NameArguments,
    #[command(flatten)]
    pub(crate) cookie: CookieArguments,
    #[command(flatten)]
    pub(crate) ports: PortArguments,
}

/// The output format of `notebook run`. It does not affect the exit code.
#[cfg(feature = "cli")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum NotebookFormat {
    /// The notebook, including cell outputs
    Livemd,
    /// One JSON document
    Json,
    /// JUnit XML, for CI
    Junit,
}

/// Parses `NAME=TEXT`.
#[cfg(feature = "cli")]
fn parse_binding(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=TEXT")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// The arguments of `beamline notebook`.
#[cfg(feature = "cli")]
#[derive(Debug, Args)]
#[command(after_help = NOTEBOOK_HELP, args_conflicts_with_subcommands = true)]
pub(crate) struct NotebookArguments {
    #[command(subcommand)]
    pub(crate) command: Option<NotebookCommand>,
    #[command(flatten)]
    pub(crate) serve: ServeArguments,
}

/// The arguments for serving notebooks to a browser.
#[cfg(feature = "cli")]
#[derive(Debug, Args)]
pub(crate) struct ServeArguments {
    /// A .livemd file, a folder of notebooks, or @new to create a notebook
    #[arg(value_name = "FILE|FOLDER|@new", default_value = ".")]
    pub(crate) path: String,
    /// Attach notebooks to this node, given as NAME@HOST or just NAME for a local node [default: choose in the browser]
    #[arg(long, value_name = "NODE", env = "BEAMLINE_NODE")]
    pub(crate) node: Option<String>,
    #[command(flatten)]
    pub(crate) client: ClientArguments,
    #[command(flatten)]
    pub(crate) site: SiteArguments,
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
    /// Target node, as NAME@HOST or just NAME for a local node. Use @all for every node in a cluster
    #[arg(value_name = "NODE")]
    pub(crate) node: String,
    /// Elixir expression, such as 'Enum.sort(Node.list())' [default: read from stdin]
    #[arg(value_name = "EXPR")]
    pub(crate) expression: Option<String>,
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    pub(crate) output: ValueFormat,
    /// With @all, get the list of cluster members from this node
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

/// The arguments that control the connection to the target node.
#[derive(Debug, Args)]
pub(crate) struct ConnectArguments {
    #[command(flatten)]
    pub(crate) name: NameArguments,
    #[command(flatten)]
    pub(crate) cookie: CookieArguments,
    #[command(flatten)]
    pub(crate) ports: PortArguments,
    /// Total time limit for connecting and getting the reply, such as 500ms, 5s or 1m
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = parse_duration)]
    pub(crate) timeout: Duration,
}

/// The flags that name the node of a short-lived command.
#[derive(Debug, Args)]
pub(crate) struct NameArguments {
    /// Connect as a hidden node with this name [default: a name that the target assigns, or a random one]
    #[arg(long, value_name = "NAME@HOST")]
    pub(crate) name: Option<String>,
    /// Like --name, but with a short host name. The host defaults to this machine
    #[arg(long, value_name = "NAME", conflicts_with = "name")]
    pub(crate) sname: Option<String>,
}

/// The cookie flags. The fallbacks are BEAMLINE_COOKIE, RELEASE_COOKIE and ~/.erlang.cookie, in that order.
#[derive(Debug, Args)]
pub(crate) struct CookieArguments {
    /// Cluster cookie. Other users can see it in the process list, so prefer --cookie-file
    #[arg(long, value_name = "COOKIE")]
    pub(crate) cookie: Option<String>,
    /// Read the cookie from this file, which must not be world-readable [default: ~/.erlang.cookie]
    #[arg(long, value_name = "FILE", conflicts_with = "cookie")]
    pub(crate) cookie_file: Option<PathBuf>,
}

/// The flags that control how a node's port is found and connected to.
#[derive(Debug, Args)]
pub(crate) struct PortArguments {
    /// Port that epmd listens on [default: 4369]
    #[arg(long, value_name = "PORT", env = "ERL_EPMD_PORT")]
    pub(crate) epmd_port: Option<u16>,
    /// Skip epmd and connect to nodes on this port
    #[arg(long, value_name = "PORT")]
    pub(crate) peer_port: Option<u16>,
    /// Flags in erl syntax, such as '-proto_dist inet_tls -ssl_dist_optfile FILE'. ERL_AFLAGS is read too
    #[arg(long, value_name = "FLAGS", allow_hyphen_values = true)]
    pub(crate) erl: Option<ErlFlags>,
}

impl PortArguments {
    /// Merges `--erl` with the environment's flags.
    fn erl_flags(&self) -> Result<ErlFlags, EnvironmentError> {
        Ok(self.erl.clone().unwrap_or_default().or(Environment::read()?.flags().clone()))
    }

    /// Returns the port from `--peer-port` or `-erl_epmd_port`.
    pub(crate) fn fixed_port(&self) -> Option<u16> {
        self.peer_port.or_else(|| self.erl_flags().ok()?.erl_epmd_port)
    }

    /// Loads the TLS settings, if the flags request TLS.
    pub(crate) fn tls(&self) -> beamline::Result<Option<Tls>> {
        Ok(Tls::from_flags(&self.erl_flags()?)?)
    }
}

/// Parses a duration such as `500ms`, `5s` or `1m`. A number without a unit is in seconds.
pub(super) fn parse_duration(text: &str) -> Result<Duration, String> {
    let digits = text.trim_end_matches(|character: char| character.is_ascii_alphabetic());
    let number: u64 = digits.parse().map_err(|_| "expected a duration such as 500ms, 5s or 1m".to_owned())?;
    match &text[digits.len()..] {
        "ms" => Ok(Duration::from_millis(number)),
        "" | "s" => Ok(Duration::from_secs(number)),
        "m" => Ok(Duration::from_secs(number.saturating_mul(60))),
        unit => Err(format!("unknown unit {unit:?}; use ms, s or m")),
    }
}

/// Returns the flags for a command's hidden, unnamed client node.
pub(crate) fn tool_flags(name: &NameArguments, cookie: &CookieArguments, ports: &PortArguments) -> NodeFlags {
    NodeFlags {
        name: name.name.clone(),
        sname: name.sname.clone(),
        cookie: cookie.cookie.as_deref().map(Cookie::from),
        cookie_file: cookie.cookie_file.clone(),
        hidden: true,
        erl: ports.erl.clone(),
        epmd_port: ports.epmd_port,
        peer_port: ports.peer_port,
    }
}

#[cfg(test)]
mod tests {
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
            .filter_map(|line| line.split_whitespace().next())
            .collect();
        let optional = if cfg!(feature = "cli") { &["observer", "dashboard", "notebook"][..] } else { &[] };
        let before = ["rpc", "shell", "nodes", "ping", "bindings", "cluster", "doctor"];
        assert_eq!(commands, [&before, optional, &["k8s", "certs", "node", "env", "epmd", "help"]].concat());
        assert!(help.contains("beamline rpc app_b@127.0.0.1 'AppB.hello()'"), "{help}");
    }

    #[test]
    fn parses_command_lines() {
        let read = |line: &str| Arguments::try_parse_from(line.split_whitespace());
        let Command::Rpc(rpc) = read("beamline rpc b AppB.hello --timeout 500ms --cookie c").unwrap().command else {
            panic!("expected the rpc command");
        };
        assert_eq!((rpc.node.as_str(), rpc.expression.as_deref()), ("b", Some("AppB.hello")));
        assert_eq!(rpc.output, ValueFormat::Elixir);
        assert_eq!(rpc.connection.timeout, Duration::from_millis(500));
        let Command::Epmd { arguments } = read("beamline epmd -port 1 -names").unwrap().command else {
            panic!("expected the epmd command");
        };
        assert_eq!(arguments, ["-port", "1", "-names"]);
        assert!(read("beamline node").is_err());
        assert!(read("beamline ping b --timeout soon").is_err());
    }
}
