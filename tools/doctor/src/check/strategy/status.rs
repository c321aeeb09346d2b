//! Checks the discovery status that a node returns from `Beamline.Cluster.status()`. Only Beamline nodes export it.

use beamline_cluster::MODULE;
use beamline_cluster::internal::FAILED_QUERY;
use beamline_node::NodeName;
use beamline_term::{Atom, Term};

use super::super::{Context, Outcome};
use super::MAX_SHOWN;
use crate::{Finding, Severity};

/// Queries the target's status. `explained` is true if an earlier finding already explains why it has no peers.
pub(super) async fn run(context: &Context<'_>, explained: bool) -> Outcome {
    let Some(guest) = &context.guest else { return Outcome::empty() };
    let call = guest.call::<Vec<Term>>(context.target, (MODULE, "status"), ()).timeout(context.options.step_timeout());
    match call.await {
        Ok(topologies) if !topologies.is_empty() => diagnose(context, &topologies, explained),
        // A BEAM node, or one without discovery.
        _ => Outcome::empty(),
    }
}

fn diagnose(context: &Context<'_>, topologies: &[Term], explained: bool) -> Outcome {
    let mut outcome = Outcome::default();
    for topology in topologies {
        let name = text(topology, "topology");
        if let Some(error) = get(topology, "last_error").filter(|error| error.as_map().is_some()) {
            let message = format!("discovery is failing on {} for the topology {name:?}", context.target);
            outcome.findings.push(
                Finding::new("BL627", message)
                    .evidence("says", text(error, "reason"))
                    .fix(format!("beamline cluster status {}", context.target)),
            );
        }
        for query in list(topology, "skipped").iter().filter(|skipped| text(skipped, "reason") == FAILED_QUERY) {
            let message = format!("{} cannot resolve {}", context.target, text(query, "name"));
            let fix = "check that the name is spelt correctly, and that its nodes are running";
            outcome.findings.push(Finding::new("BL627", message).warning().fix(fix));
        }
        for peer in list(topology, "peers") {
            let (node, state) = (text(&peer, "node"), text(&peer, "state"));
            let failure = text(&peer, "last_failure");
            // A node that has only announced itself may belong to another cluster.
            let should_connect = !matches!(state, "connected" | "connected_hidden" | "heard" | "leaving");
            if !should_connect || matches!(failure, "" | "nil") {
                continue;
            }
            outcome.findings.push(
                Finding::new("BL628", format!("{} discovered {node}, but cannot connect to it", context.target))
                    .evidence("says", failure)
                    .fix(format!("run `beamline doctor {node}` on the machine of {}", context.target)),
            );
        }
        outcome.facts.push(format!("{name} ({})", text(topology, "strategy")));
    }
    if context.peer_count == 0 && !explained && outcome.findings.is_empty() {
        outcome.findings.push(no_peers_finding(context, topologies));
    }
    outcome
}

/// Builds the finding for a node that has no peers when no other finding explains why.
fn no_peers_finding(context: &Context<'_>, topologies: &[Term]) -> Finding {
    let mut finding =
        Finding::new("BL629", format!("{} runs discovery, but is not connected to any other node", context.target));
    for topology in topologies {
        for rejected in list(topology, "rejected") {
            finding = finding.evidence("heard", text(&rejected, "reason"));
        }
        for peer in list(topology, "peers") {
            let failure = text(&peer, "last_failure");
            if !matches!(failure, "" | "nil") {
                finding = finding.evidence("failed", failure);
            }
        }
    }
    if finding.evidence.is_empty() {
        let mut fix = "check that other nodes are running with the same strategy and settings";
        for skipped in topologies.iter().flat_map(|topology| list(topology, "skipped")).take(MAX_SHOWN) {
            finding = finding.evidence("skipped", format!("{}: {}", text(&skipped, "name"), text(&skipped, "reason")));
            if text(&skipped, "name").parse::<NodeName>().is_ok_and(|peer| peer.is_long() != context.target.is_long()) {
                fix = "give every node a long name, with --name or RELEASE_DISTRIBUTION=name";
            }
        }
        return finding.fix(fix);
    }
    finding.evidence.truncate(MAX_SHOWN);
    finding.weight = Severity::Error;
    finding.fix("use the same secret and cookie on every node in the cluster")
}

fn get<'t>(term: &'t Term, key: &str) -> Option<&'t Term> {
    term.as_map()?.get_atom(key)
}

fn list(term: &Term, key: &str) -> Vec<Term> {
    get(term, key).and_then(Term::as_list).map(|list| list.to_vec()).unwrap_or_default()
}

fn text<'t>(term: &'t Term, key: &str) -> &'t str {
    get(term, key).and_then(|value| value.as_str().or_else(|| value.as_atom().map(Atom::as_str))).unwrap_or_default()
}
