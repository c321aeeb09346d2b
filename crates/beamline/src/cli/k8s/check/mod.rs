//! The manifest checks, with one module per topic.

mod access;
mod labels;
mod name;
mod node;
mod service;

use super::discovery::Discovery;
use super::finding::Finding;
use super::resource::Manifests;

/// Runs every check. If `config` is given, all nodes use those topologies regardless of their environment variables.
pub(super) fn all(manifests: &Manifests, config: Option<&[Discovery]>) -> Vec<Finding> {
    let mut findings = Vec::new();
    labels::check(manifests, &mut findings);
    service::check(manifests, &mut findings);
    for (workload, node) in manifests.nodes() {
        node::check(workload, node, &mut findings);
        if !node.has_known_name() {
            continue;
        }
        name::check(manifests, workload, node, &mut findings);
        let from_env: Vec<Discovery>;
        let discovery = match config {
            Some(config) => config,
            None => {
                from_env = node::strategy(workload, node, &mut findings).into_iter().collect();
                &from_env
            }
        };
        for discovery in discovery {
            name::check_discovery(manifests, workload, node, discovery, &mut findings);
            access::check(manifests, workload, discovery, &mut findings);
        }
    }
    node::cookies(manifests, &mut findings);
    findings
}
