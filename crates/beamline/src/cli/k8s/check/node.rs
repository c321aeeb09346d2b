//! Checks a node container's strategy, ports and cookie.

use crate::cli::k8s::finding::{Code, Finding};
use crate::cli::k8s::object::{Folder, Node, Spot, Workload};
use crate::cli::k8s::wanted::{Wanted, Way};

pub(super) fn check(workload: &Workload, node: &Node, findings: &mut Vec<Finding>) {
    match &node.listens {
        None => findings.push(
            Finding::new(
                Code::PortNotFixed,
                &node.place,
                format!(
                    "{} listens on a random port, so port forwarding and network policies cannot target it",
                    workload.name
                ),
                "--erl '-kernel inet_dist_listen_min 9000 inet_dist_listen_max 9000'",
            )
            .about(&workload.name),
        ),
        Some(listens) => {
            let (min, max) = listens.value;
            if !(min..=max).all(|port| node.ports.contains(&port)) {
                findings.push(
                    Finding::new(
                        Code::PortNotExposed,
                        &listens.place,
                        format!("{} listens on port {min}, which its container does not declare", workload.name),
                        format!("ports: - containerPort: {min}"),
                    )
                    .about(&workload.name),
                );
            }
        }
    }
}

/// Returns the discovery settings that the node's `LIBCLUSTER_STRATEGY` selects.
pub(super) fn strategy(workload: &Workload, node: &Node, findings: &mut Vec<Finding>) -> Option<Wanted> {
    let choices = "set LIBCLUSTER_STRATEGY to gossip, kubernetes or kubernetes.dns";
    // A configuration file takes precedence over the variable.
    if node.has_config {
        let text = format!("cannot check discovery for {}: its topologies are in a configuration file", workload.name);
        findings.push(
            Finding::new(Code::Strategy, &node.place, text, "pass that file with --config FILE").about(&workload.name),
        );
        return None;
    }
    let Some(strategy) = &node.strategy else {
        // An Elixir release has its topologies in its built-in configuration.
        if !node.is_release && !node.has_more && !node.has_query {
            let text = format!("{} has no discovery strategy, so it will not look for peers", workload.name);
            findings.push(Finding::new(Code::Strategy, &node.place, text, choices).about(&workload.name));
        }
        return None;
    };
    if is_reference(strategy) {
        return None;
    }
    let wanted = Wanted::of_variable(strategy);
    match wanted.as_ref().map(|wanted| &wanted.way) {
        None => {
            let text = format!(
                "{} uses the unknown strategy {:?}, so it will not look for peers",
                workload.name, strategy.value
            );
            findings.push(Finding::new(Code::Strategy, &strategy.place, text, choices).about(&workload.name));
        }
        Some(Way::Other) => {
            let text = format!("with the strategy {}, a pod only finds itself", strategy.value);
            findings.push(Finding::new(Code::Strategy, &strategy.place, text, choices).about(&workload.name));
        }
        Some(_) => {}
    }
    wanted
}

/// Returns whether a value comes from a Secret or ConfigMap, so that its contents are unknown.
fn is_reference(value: &Spot<String>) -> bool {
    value.value.starts_with('<')
}

/// Checks that all nodes use the same cookie. Cookies are never printed.
pub(super) fn cookies(folder: &Folder, findings: &mut Vec<Finding>) {
    let fix = "set BEAMLINE_COOKIE from the same secretKeyRef for every node";
    // Compare literal cookies with literals, and references with references.
    let mut first = [None, None];
    for (workload, node) in folder.nodes() {
        let Some(cookie) = &node.cookie else {
            if node.has_more || node.is_release {
                continue;
            }
            let text = format!("{} sets no cookie, so it depends on its image having one", workload.name);
            findings.push(Finding::new(Code::Cookie, &node.place, text, fix).about(&workload.name));
            continue;
        };
        if cookie.value.starts_with("<file") {
            continue;
        }
        let first = &mut first[usize::from(is_reference(cookie))];
        let (other, expected) = first.get_or_insert((workload, cookie.value.clone()));
        if *expected != cookie.value {
            let text = format!("{} and {} use different cookies", workload.name, other.name);
            findings.push(Finding::new(Code::Cookie, &cookie.place, text, fix).about(&workload.name));
        }
    }
}
