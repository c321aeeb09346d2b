//! The command line of `beamline doctor`.

use std::time::Duration;

use beamline::flags::TopologyFlags;
use beamline::node::NodeName;
use clap::Args;

use super::{CookieArguments, PortArguments, parse_duration};

const DOCTOR_HELP: &str = "\
Checks, in order: config, name, dns, epmd, tcp, handshake, cookie, mesh, strategy, impact.
When a check fails, the checks that depend on it are skipped.

Examples:
  beamline doctor                      Check every node on this machine
  beamline doctor app@db1 app@db2      Check two nodes and their connection
  beamline doctor app@db1 --wait 60s   Retry until the node passes
  beamline doctor --only impact        Check whether a Rust node would harm the cluster
  beamline doctor --explain BL501      Explain a diagnostic code

Exit codes:
  0  No errors (there may be warnings)
  1  Errors found
  2  Invalid arguments
  3  The checks could not finish";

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
    /// Check whether a hash ring would give keys to a Rust node with this name. Can be repeated
    #[arg(long, value_name = "NAME@HOST")]
    pub(crate) rust_node: Vec<NodeName>,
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
