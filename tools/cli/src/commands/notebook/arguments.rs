//! The command line of `beamline notebook`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};

use crate::client::ClientArguments;
use crate::connection::{CookieArguments, NameArguments, PortArguments, parse_duration};
use crate::error::CliError;
use crate::site::SiteArguments;

const NOTEBOOK_RUN_HELP: &str = "\
Exit codes:
  0   All cells succeeded
  1   A cell failed
  2   Invalid arguments
  69  Node unreachable or connection lost
  75  Timed out
  77  Cookie rejected
  78  Local configuration error
  130 Stopped by Ctrl-C or SIGTERM; the report is still printed";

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
  74  A notebook could not be saved; the error names a copy with your edits
  75  Timed out
  77  Cookie rejected
  78  Local configuration error";

#[derive(Debug, Subcommand)]
pub(crate) enum NotebookCommand {
    /// Run every cell of a notebook without a browser
    #[command(after_help = NOTEBOOK_RUN_HELP)]
    Run(Box<NotebookRunArguments>),
}

/// The arguments of `beamline notebook run`.
#[derive(Debug, Args)]
pub(crate) struct NotebookRunArguments {
    /// The .livemd file to run. The file is not modified
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Run the cells on this node, given as NAME@HOST or just NAME for a local node [default: a temporary node]
    #[arg(long, value_name = "NODE", env = "BEAMLINE_NODE")]
    pub(crate) node: Option<String>,
    /// Where the cells run
    #[arg(long, value_enum, default_value = "attached")]
    pub(crate) runtime: NotebookRuntime,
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

/// The kind of node that runs a notebook's cells.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum NotebookRuntime {
    /// A running node. Mix.install only checks its packages
    Attached,
    /// A new Elixir process for each notebook. Mix.install installs packages
    Standalone,
}

/// The output format of `notebook run`. It does not affect the exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum NotebookFormat {
    /// The notebook, including cell outputs
    Livemd,
    /// One JSON document
    Json,
    /// JUnit XML, for CI
    Junit,
    /// One self-contained web page, including charts
    Html,
}

/// Parses `NAME=TEXT`.
fn parse_binding(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=TEXT")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// The arguments of `beamline notebook`.
#[derive(Debug, Args)]
#[command(after_help = NOTEBOOK_HELP, args_conflicts_with_subcommands = true)]
pub(crate) struct NotebookArguments {
    #[command(subcommand)]
    pub(crate) command: Option<NotebookCommand>,
    #[command(flatten)]
    pub(crate) serve: ServeArguments,
}

/// The arguments for serving notebooks to a browser.
#[derive(Debug, Args)]
pub(crate) struct ServeArguments {
    /// A .livemd file, a folder of notebooks, or @new to create a notebook
    #[arg(value_name = "FILE|FOLDER|@new", default_value = ".")]
    pub(crate) path: String,
    /// Attach notebooks to this node, given as NAME@HOST or just NAME for a local node [default: choose in the browser]
    #[arg(long, value_name = "NODE", env = "BEAMLINE_NODE")]
    pub(crate) node: Option<String>,
    /// Where the cells run
    #[arg(long, value_enum, default_value = "attached")]
    pub(crate) runtime: NotebookRuntime,
    #[command(flatten)]
    pub(crate) client: ClientArguments,
    #[command(flatten)]
    pub(crate) site: SiteArguments,
}

/// Returns the node to attach to. A standalone runtime overrides `BEAMLINE_NODE`, but contradicts `--node`.
pub(super) fn attached_node(runtime: NotebookRuntime, node: Option<&str>) -> Result<Option<&str>, CliError> {
    let is_from_environment = |node: &str| std::env::var("BEAMLINE_NODE").is_ok_and(|default| default == node);
    match (runtime, node.filter(|node| !node.is_empty())) {
        (NotebookRuntime::Attached, node) => Ok(node),
        (NotebookRuntime::Standalone, Some(node)) if !is_from_environment(node) => Err(CliError::usage(
            "cannot use --node with --runtime standalone, which starts its own node; remove one of them",
        )),
        (NotebookRuntime::Standalone, _) => Ok(None),
    }
}

/// Returns the folder that contains a file.
pub(super) fn folder_of(file: &Path) -> &Path {
    file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
