//! `beamline cluster status NODE`: prints the discovery status of a node.

mod libcluster;

use std::time::Duration;

use beamline_cluster::MODULE;
use beamline_console::Kind;
use beamline_node::CallError;
use beamline_term::{Atom, Term, escape_controls};
use clap::Subcommand;

use crate::error::CliError;
use crate::exit::Exit;
use crate::guest::{TargetArguments, with_guest};
use crate::output::print;

#[derive(Debug, Subcommand)]
pub(super) enum ClusterCommand {
    /// Show discovery settings, the last result, and the state of each peer
    Status(TargetArguments),
}

/// Queries the node and prints each of its topologies.
pub(super) async fn run(ClusterCommand::Status(target): &ClusterCommand) -> Result<Exit, CliError> {
    let timeout = target.connection.timeout;
    with_guest(&target.node, &target.connection, async |node, peer| {
        let report = match node.call::<Vec<Term>>(peer, (MODULE, "status"), ()).timeout(timeout).await {
            Ok(topologies) if topologies.is_empty() => vec!["no topologies".to_owned()],
            Ok(topologies) => topologies.iter().flat_map(lines).collect(),
            Err(CallError::Raised { reason, .. }) if reason.is_atom("undef") => {
                if Kind::of(node, peer, timeout).await? == Kind::Rust {
                    let message = format!("{peer} has no discovery status. Check that its program starts a `Cluster`.");
                    return Err(CliError::new(Exit::Failure, message));
                }
                libcluster::status(node, peer, timeout).await?
            }
            Err(error) => return Err(error.into()),
        };
        for line in report {
            print(&escape_controls(&line));
        }
        Ok(Exit::Ok)
    })
    .await
}

/// Formats one topology: its last discovery result, any errors, then its peers.
fn lines(topology: &Term) -> Vec<String> {
    let mut lines =
        vec![format!("{} ({}): {}", text(topology, "topology"), text(topology, "strategy"), last_result(topology))];
    if let Some(error) = get(topology, "last_error").filter(|error| error.as_map().is_some()) {
        lines.push(format!("  failed {} ago (last result kept): {}", age(error), text(error, "reason")));
    }
    for rejected in get(topology, "rejected").and_then(Term::as_list).into_iter().flat_map(|list| list.iter()) {
        lines.push(format!("  rejected {} ago: {}", age(&rejected), text(&rejected, "reason")));
    }
    for skipped in get(topology, "skipped").and_then(Term::as_list).into_iter().flat_map(|list| list.iter()) {
        lines.push(format!("  skipped {}: {}", text(&skipped, "name"), text(&skipped, "reason")));
    }
    for peer in get(topology, "peers").and_then(Term::as_list).into_iter().flat_map(|peers| peers.iter()) {
        let peer = &*peer;
        let node = text(peer, "node");
        let keeper = text(peer, "kept_for");
        if !matches!(keeper, "" | "nil") {
            lines.push(format!("  {node} connected, no longer listed, kept while {keeper} keeps it"));
            continue;
        }
        let state = match text(peer, "state") {
            "connected_hidden" => "connected, hidden",
            state => state,
        };
        let next = milliseconds(peer, "next").map(|time| match state {
            "leaving" => format!(", disconnecting in {}", format_duration(time)),
            _ => format!(", retrying in {}", format_duration(time)),
        });
        let failure = Some(text(peer, "last_failure")).filter(|failure| *failure != "nil" && !failure.is_empty());
        let failure = failure.map(|failure| format!(": {failure}"));
        lines.push(format!("  {node} {state}{}{}", next.unwrap_or_default(), failure.unwrap_or_default()));
    }
    lines
}

fn last_result(topology: &Term) -> String {
    let section = |key| get(topology, key).filter(|value| value.as_map().is_some());
    match (section("last_answer"), section("last_sighting")) {
        (Some(answer), _) => {
            let count = get(answer, "nodes").and_then(Term::as_list).map_or(0, |nodes| nodes.len());
            format!("{count} {}, updated {} ago", if count == 1 { "node" } else { "nodes" }, age(answer))
        }
        (None, Some(announcement)) => format!("last discovered a node {} ago", age(announcement)),
        (None, None) => "no results yet".to_owned(),
    }
}

fn get<'t>(term: &'t Term, key: &str) -> Option<&'t Term> {
    term.as_map()?.get_atom(key)
}

fn text<'t>(term: &'t Term, key: &str) -> &'t str {
    get(term, key).and_then(|value| value.as_str().or_else(|| value.as_atom().map(Atom::as_str))).unwrap_or_default()
}

fn milliseconds(term: &Term, key: &str) -> Option<Duration> {
    get(term, key)?.as_u64().map(Duration::from_millis)
}

fn age(term: &Term) -> String {
    milliseconds(term, "age").map_or_else(|| "?".to_owned(), format_duration)
}

fn format_duration(time: Duration) -> String {
    format!("{:.1}s", time.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use beamline_term::term;

    use super::*;

    #[test]
    fn formats_topology_status() {
        let status = term!(%{
            topology: "fixed",
            strategy: "Cluster.Strategy.Epmd",
            last_answer: %{nodes: [:"a@h", :"b@h"], age: 1500},
            last_error: %{reason: "no DNS", age: 200},
            rejected: [%{reason: "another secret", age: 60000}],
            skipped: [%{name: "shop-1", reason: "it is terminating"}],
            last_sighting: nil,
            peers: [
                %{node: :"a@h", state: :connected_hidden, next: nil, last_failure: nil},
                %{node: :"b@h", state: :waiting, next: 2000, last_failure: "it is down"},
                %{node: :"c@h", state: :leaving, next: 100, last_failure: nil},
                %{node: :"d@h", state: :leaving, next: nil, kept_for: :"a@h", last_failure: nil}
            ]
        });
        let expected = [
            "fixed (Cluster.Strategy.Epmd): 2 nodes, updated 1.5s ago",
            "  failed 0.2s ago (last result kept): no DNS",
            "  rejected 60.0s ago: another secret",
            "  skipped shop-1: it is terminating",
            "  a@h connected, hidden",
            "  b@h waiting, retrying in 2.0s: it is down",
            "  c@h leaving, disconnecting in 0.1s",
            "  d@h connected, no longer listed, kept while a@h keeps it",
        ];
        assert_eq!(lines(&status), expected);
        // A malformed reply must not cause a panic.
        assert_eq!(lines(&term!(:junk)), [" (): no results yet"]);
    }
}
