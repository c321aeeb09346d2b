//! Checks headless services, including those that StatefulSets refer to.

use crate::cli::k8s::finding::{Code, Finding};
use crate::cli::k8s::resource::{Located, Manifests, Workload, selects};

pub(super) fn check(manifests: &Manifests, findings: &mut Vec<Finding>) {
    for service in manifests.services.iter().filter(|service| service.is_headless && !service.has_ports) {
        findings.push(Finding::new(
            Code::NoPorts,
            &service.location,
            format!("headless service {} has no ports, so it has no SRV records", service.name),
            "ports: [{name: epmd, port: 4369}, {name: distribution, port: 9000}]",
        ));
    }
    for workload in manifests.workloads.iter().filter(|workload| workload.node.is_some()) {
        let named = [&workload.service_name, &workload.subdomain];
        for name in named.into_iter().flatten() {
            check_headless(manifests, workload, name, "it provides the pods' DNS names", findings);
        }
    }
}

/// Checks that the named service exists, is headless and selects the workload's pods.
pub(super) fn check_headless(
    manifests: &Manifests,
    workload: &Workload,
    name: &Located<String>,
    reason: &str,
    findings: &mut Vec<Finding>,
) {
    let Some(service) = manifests.service(&name.value, &workload.namespace) else {
        let elsewhere = manifests.services.iter().find(|service| service.name == name.value);
        findings.push(match elsewhere {
            Some(service) => Finding::new(
                Code::Namespace,
                &service.location,
                format!(
                    "service {} is in namespace {}, but {} is in {}",
                    service.name, service.namespace, workload.name, workload.namespace
                ),
                format!("metadata.namespace: {}", workload.namespace),
            ),
            None => Finding::new(
                Code::NoHeadlessService,
                &name.location,
                format!("service {:?} is not defined, but {} needs it because {reason}", name.value, workload.name),
                format!("add a Service {} with clusterIP: None that selects the pods", name.value),
            ),
        });
        return;
    };
    if !service.is_headless {
        findings.push(Finding::new(
            Code::NotHeadless,
            &service.location,
            format!("service {} is not headless, so DNS does not return the addresses of its pods", service.name),
            "clusterIP: None",
        ));
    }
    let selector = &service.selector;
    if !selector.value.is_empty() && !selects(&selector.value, &workload.labels.value) {
        findings.push(Finding::new(
            Code::ServiceSelectsNone,
            &selector.location,
            format!("service {} does not select the pods of {}", service.name, workload.name),
            "select a label that all node pods share",
        ));
    }
}
