//! The manifest checks, with one module per topic.

mod access;
mod labels;
mod name;
mod node;
mod service;

use super::finding::Finding;
use super::object::Folder;
use super::wanted::Wanted;

/// Runs every check. If `config` is given, all nodes use those topologies regardless of their environment variables.
pub(super) fn all(folder: &Folder, config: Option<&[Wanted]>) -> Vec<Finding> {
    let mut findings = Vec::new();
    labels::check(folder, &mut findings);
    service::check(folder, &mut findings);
    for (workload, node) in folder.nodes() {
        node::check(workload, node, &mut findings);
        if !node.is_known() {
            continue;
        }
        name::check(folder, workload, node, &mut findings);
        let from_env: Vec<Wanted>;
        let wanted = match config {
            Some(config) => config,
            None => {
                from_env = node::strategy(workload, node, &mut findings).into_iter().collect();
                &from_env
            }
        };
        for wanted in wanted {
            name::check_wanted(folder, workload, node, wanted, &mut findings);
            access::check(folder, workload, wanted, &mut findings);
        }
    }
    node::cookies(folder, &mut findings);
    findings
}
