//! `beamline k8s check`: prints the mistakes in manifests that would prevent nodes from connecting.

use std::path::PathBuf;

use crate::k8s::Report;
use beamline_term::escape_controls;
use clap::{Args, Subcommand};
use serde_json::json;

use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{JsonArguments, print, print_json};

const DETAILS: &str = "\
Errors:
  K01       A workload's selector does not match its pods
  K03       A service does not select the pods
  K04, K05  A service is missing or is not headless, its DNS name is malformed,
            or the pods do not use the cluster's DNS
  K06       The host in the node name does not resolve to the pod. A name that
            cannot be worked out is a warning
  K07, K08  The strategy expects another base name or host format, or a release
            has another RELEASE_DISTRIBUTION than name. If it has none, that is
            a warning, because the image can set it
  K09, K10  The service account has no role, the pods do not get its token, or
            the role does not allow `list`
  K11       Namespaces differ
  K17       The strategy is missing or unsuitable, or libcluster does not accept
            one of its values
  K18       A cookie is missing, or cookies differ
  K19       The strategy's selector does not match the pods or, for endpoints,
            their service's labels
  K20       The node or its epmd only listens on loopback
  K21       The nodes disagree about epmd, its port or TLS, or a node has no
            epmd or does not listen

Warnings:
  K02       Two workloads select the same pods
  K12, K13  The distribution port is random, or is not declared
  K14       Discovery finds a pod that runs no node
  K15       A headless service has no ports
  K16       Gossip needs multicast

  K21 reads the flags in the manifests. It is a warning if the image may have
  further ones, or if the nodes can still connect in one direction.

Nodes:
  A container counts as a node if it has a node name, port 4369, or a variable
  such as RELEASE_COOKIE or PHX_HOST. If none does, the command checks the
  containers that get their pod's IP address. Failing that, it checks those
  behind a headless service, or all containers if it has found a topology. It
  exits with 78 if the manifests contain no node or cannot be read.

Settings:
  The node name comes from --name, --sname, RELEASE_NODE or -name in ERL_AFLAGS,
  or from the project's rel/env.sh.eex, rel/vm.args.eex or rel/vm.args. As in a
  release, env.sh wins over the manifest's RELEASE_NODE.

  Discovery comes from DNS_CLUSTER_QUERY, LIBCLUSTER_STRATEGY or
  LIVEBOOK_CLUSTER, or from the project's
  config/{runtime,releases,prod,config}.exs and the top two levels of lib/, also
  under apps/.

  If exactly one ConfigMap has an env.sh, vm.args or runtime.exs, that file
  takes precedence over the project's.

Limits:
  Variables over 4096 bytes and selectors with operators other than = are not
  checked. A file can be nested 100 levels deep, and its anchors and aliases can
  expand to 64 MiB.";

#[derive(Debug, Subcommand)]
pub(super) enum K8sCommand {
    /// Find mistakes that would prevent nodes from connecting (exits with 1 on errors)
    #[command(after_long_help = DETAILS)]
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
    #[command(flatten)]
    output: JsonArguments,
}

pub(super) fn run(K8sCommand::Check(arguments): &K8sCommand) -> Result<Exit, CliError> {
    let report = crate::k8s::report(&arguments.folder, arguments.config.as_deref());
    let Report { findings, notes, is_complete } = report.map_err(|message| CliError::new(Exit::Config, message))?;
    for note in &notes {
        eprintln!("{}", escape_controls(note));
    }
    if arguments.output.is_json() {
        let weight = |is_error| if is_error { "error" } else { "warning" };
        let rows = findings.iter().map(|it| json!({ "weight": weight(it.is_error()), "text": it.to_string() }));
        print_json(&json!({ "findings": Vec::from_iter(rows), "notes": notes, "is_complete": is_complete }));
    } else {
        for finding in &findings {
            print(&finding.to_string());
        }
    }
    if findings.is_empty() {
        let verdict = match is_complete {
            true => "no problems found in these settings; whether the program starts its discovery is not checked",
            false => "no findings, but some settings were not checked",
        };
        eprintln!("{}: {verdict}", arguments.folder.display());
        return Ok(Exit::Ok);
    }
    let errors = findings.iter().filter(|finding| finding.is_error()).count();
    let pluralise = |count, noun| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    eprintln!("{}, {}", pluralise(errors, "error"), pluralise(findings.len() - errors, "warning"));
    Ok(if errors > 0 { Exit::Failure } else { Exit::Ok })
}
