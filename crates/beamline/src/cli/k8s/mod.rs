//! `beamline k8s check DIR`: finds mistakes in manifests that would prevent nodes from connecting. It only reads files,
//! so it works without a Kubernetes cluster.
//!
//! [`yaml`] parses the files and keeps line numbers, [`resource`] extracts the relevant resources, [`discovery`] reads
//! the discovery settings, and [`check`](mod@check) compares the resources with those settings.

mod check;
mod discovery;
mod finding;
mod resource;
mod yaml;

use std::path::Path;

use super::arguments::K8sCheckArguments;
use super::exit::Exit;
use super::output::print;
use discovery::Discovery;
use finding::{Finding, Severity};

/// Runs the checks and prints the findings.
pub(crate) fn check(arguments: &K8sCheckArguments) -> Exit {
    let findings = match findings(&arguments.folder, arguments.config.as_deref()) {
        Ok(findings) => findings,
        Err(error) => {
            eprintln!("{error}");
            return Exit::Config;
        }
    };
    for finding in &findings {
        finding.to_string().lines().for_each(print);
    }
    if findings.is_empty() {
        eprintln!("{}: no problems found", arguments.folder.display());
        return Exit::Ok;
    }
    let errors = findings.iter().filter(|finding| finding.severity == Severity::Error).count();
    let pluralise = |count, noun| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    eprintln!("{}, {}", pluralise(errors, "error"), pluralise(findings.len() - errors, "warning"));
    if errors > 0 { Exit::Failure } else { Exit::Ok }
}

/// Returns all findings for a folder, sorted by file and line.
fn findings(folder: &Path, config: Option<&Path>) -> Result<Vec<Finding>, String> {
    let documents = yaml::read_folder(folder)?;
    let manifests = resource::Manifests::parse(&documents);
    if manifests.nodes().next().is_none() {
        return Err("no workload starts a node: none sets --name NAME@HOST, --sname or RELEASE_NODE".to_owned());
    }
    let config = config.map(Discovery::from_file).transpose()?;
    let mut findings = check::all(&manifests, config.as_deref());
    findings.retain(|finding| !manifests.is_suppressed(finding));
    findings.sort_by(|one, other| one.sort_key().cmp(&other.sort_key()));
    // One mistake is often reported once for each workload that it affects.
    findings.dedup_by(|one, other| one.sort_key() == other.sort_key());
    Ok(findings)
}

#[cfg(test)]
mod tests;
