//! Checks a node container's strategy, ports and cookie.

use crate::cli::k8s::discovery::{Discovery, Strategy};
use crate::cli::k8s::finding::{Code, Finding};
use crate::cli::k8s::resource::{Located, Manifests, NodeContainer, Workload};

pub(super) fn check(workload: &Workload, node: &NodeContainer, findings: &mut Vec<Finding>) {
    match &node.listen_ports {
        None => findings.push(
            Finding::new(
                Code::PortNotFixed,
                &node.location,
                format!(
                    "{} listens on a random port, so port forwarding and network policies cannot target it",
                    workload.name
                ),
                "--erl '-kernel inet_dist_listen_min 9000 inet_dist_listen_max 9000'",
            )
            .for_workload(&workload.name),
        ),
        Some(listen_ports) => {
            let (min, max) = listen_ports.value;
            if !(min..=max).all(|port| node.ports.contains(&port)) {
                findings.push(
                    Finding::new(
                        Code::PortNotExposed,
                        &listen_ports.location,
                        format!("{} listens on port {min}, which its container does not declare", workload.name),
                        format!("ports: - containerPort: {min}"),
                    )
                    .for_workload(&workload.name),
                );
            }
        }
    }
}

/// Returns the discovery settings that the node's `LIBCLUSTER_STRATEGY` selects.
pub(super) fn strategy(workload: &Workload, node: &NodeContainer, findings: &mut Vec<Finding>) -> Option<Discovery> {
    let choices = "set LIBCLUSTER_STRATEGY to gossip, kubernetes or kubernetes.dns";
    // A configuration file takes precedence over the variable.
    if node.has_config {
        let text = format!("cannot check discovery for {}: its topologies are in a configuration file", workload.name);
        findings.push(
            Finding::new(Code::Strategy, &node.location, text, "pass that file with --config FILE")
                .for_workload(&workload.name),
        );
        return None;
    }
    let Some(strategy) = &node.strategy else {
        // An Elixir release has its topologies in its built-in configuration.
        if !node.is_release && !node.has_env_from && !node.has_dns_query {
            let text = format!("{} has no discovery strategy, so it will not look for peers", workload.name);
            findings.push(Finding::new(Code::Strategy, &node.location, text, choices).for_workload(&workload.name));
        }
        return None;
    };
    if is_reference(strategy) {
        return None;
    }
    let discovery = Discovery::from_variable(strategy);
    match discovery.as_ref().map(|discovery| &discovery.strategy) {
        None => {
            let text = format!(
                "{} uses the unknown strategy {:?}, so it will not look for peers",
                workload.name, strategy.value
            );
            findings.push(Finding::new(Code::Strategy, &strategy.location, text, choices).for_workload(&workload.name));
        }
        Some(Strategy::Other) => {
            let text = format!("with the strategy {}, a pod only finds itself", strategy.value);
            findings.push(Finding::new(Code::Strategy, &strategy.location, text, choices).for_workload(&workload.name));
        }
        Some(_) => {}
    }
    discovery
}

/// Returns whether a value comes from a Secret or ConfigMap, so that its contents are unknown.
fn is_reference(value: &Located<String>) -> bool {
    value.value.starts_with('<')
}

/// Checks that all nodes use the same cookie. Cookies are never printed.
pub(super) fn cookies(manifests: &Manifests, findings: &mut Vec<Finding>) {
    let fix = "set BEAMLINE_COOKIE from the same secretKeyRef for every node";
    // Compare literal cookies with literals, and references with references.
    let mut first = [None, None];
    for (workload, node) in manifests.nodes() {
        let Some(cookie) = &node.cookie else {
            if node.has_env_from || node.is_release {
                continue;
            }
            let text = format!("{} sets no cookie, so it depends on its image having one", workload.name);
            findings.push(Finding::new(Code::Cookie, &node.location, text, fix).for_workload(&workload.name));
            continue;
        };
        if cookie.value.starts_with("<file") {
            continue;
        }
        let first = &mut first[usize::from(is_reference(cookie))];
        let (other, expected) = first.get_or_insert((workload, cookie.value.clone()));
        if *expected != cookie.value {
            let text = format!("{} and {} use different cookies", workload.name, other.name);
            findings.push(Finding::new(Code::Cookie, &cookie.location, text, fix).for_workload(&workload.name));
        }
    }
}
