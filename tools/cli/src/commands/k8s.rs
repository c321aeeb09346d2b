//! `beamline k8s check`: prints the mistakes in manifests that would prevent nodes from connecting.

use std::path::PathBuf;

use beamline_k8s::Report;
use beamline_term::escape_controls;
use clap::{Args, Subcommand};

use crate::error::CliError;
use crate::exit::Exit;
use crate::output::print;

#[derive(Debug, Subcommand)]
pub(super) enum K8sCommand {
    /// Find mistakes that would prevent nodes from connecting (exits with 1 on errors)
    Check(K8sCheckArguments),
}

/// The arguments of `beamline k8s check`.
#[derive(Debug, Args)]
pub(super) struct K8sCheckArguments {
    /// Folder of .yaml and .yml manifests, a single file, or - for standard input
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Mix project, Elixir file or TOML file with the nodes' topologies [default: read from the manifests and the Mix
    /// project that contains them]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

pub(super) fn run(K8sCommand::Check(arguments): &K8sCommand) -> Result<Exit, CliError> {
    let report = beamline_k8s::report(&arguments.folder, arguments.config.as_deref());
    let Report { findings, notes, is_complete } = report.map_err(|message| CliError::new(Exit::Config, message))?;
    for note in &notes {
        eprintln!("{}", escape_controls(note));
    }
    for finding in &findings {
        print(&finding.to_string());
    }
    if findings.is_empty() {
        let verdict = if is_complete { "no problems found" } else { "no findings, but some settings were not checked" };
        eprintln!("{}: {verdict}", arguments.folder.display());
        return Ok(Exit::Ok);
    }
    let errors = findings.iter().filter(|finding| finding.is_error()).count();
    let pluralise = |count, noun| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    eprintln!("{}, {}", pluralise(errors, "error"), pluralise(findings.len() - errors, "warning"));
    Ok(if errors > 0 { Exit::Failure } else { Exit::Ok })
}
