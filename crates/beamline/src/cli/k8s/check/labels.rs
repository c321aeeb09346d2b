//! Checks that selectors match pod labels.

use crate::cli::k8s::finding::{Code, Finding};
use crate::cli::k8s::resource::{Manifests, Workload, format_labels, selects};

pub(super) fn check(manifests: &Manifests, findings: &mut Vec<Finding>) {
    for workload in &manifests.workloads {
        let Some(selector) = &workload.selector else { continue };
        let pod_labels = &workload.labels.value;
        if !selects(&selector.value, pod_labels) {
            let text = format!(
                "{} {} selects {}, but its pods are labelled {}, so the API will reject it",
                workload.kind,
                workload.name,
                format_labels(&selector.value),
                format_labels(pod_labels)
            );
            findings.push(Finding::new(
                Code::OwnSelector,
                &selector.location,
                text,
                format!("add {} to spec.template.metadata.labels", format_labels(&selector.value)),
            ));
        }
        let overlaps = manifests.workloads.iter().find(|other| {
            other.name != workload.name
                && other.namespace == workload.namespace
                && other.selector.is_some()
                && selects(&selector.value, &other.labels.value)
        });
        if let Some(other) = overlaps {
            let unique_labels: Vec<String> = pod_labels
                .iter()
                .filter(|(key, value)| other.labels.value.get(*key) != Some(value))
                .map(|(key, value)| format!("{key}: {value}"))
                .collect();
            let text = format!(
                "{} {} selects {}, which also matches the pods of {} {}",
                workload.kind,
                workload.name,
                format_labels(&selector.value),
                other.kind,
                other.name
            );
            let fix = match unique_labels.first() {
                Some(label) => format!("select a label that is unique to this workload: {label}"),
                None => "add a unique label to the pods and select it".to_owned(),
            };
            findings.push(Finding::new(Code::Overlap, &selector.location, text, fix));
        }
    }
    for service in manifests.services.iter().filter(|service| !service.selector.value.is_empty()) {
        let selector = &service.selector;
        let same_namespace = |workload: &&Workload| workload.namespace == service.namespace;
        if manifests
            .workloads
            .iter()
            .filter(same_namespace)
            .any(|workload| selects(&selector.value, &workload.labels.value))
        {
            continue;
        }
        let elsewhere = manifests.workloads.iter().find(|workload| selects(&selector.value, &workload.labels.value));
        let finding = match elsewhere {
            Some(workload) => Finding::new(
                Code::Namespace,
                &service.location,
                format!(
                    "service {} is in namespace {}, but the {} pods that it selects are in {}",
                    service.name, service.namespace, workload.name, workload.namespace
                ),
                format!("metadata.namespace: {}", workload.namespace),
            ),
            None => Finding::new(
                Code::ServiceSelectsNone,
                &selector.location,
                format!(
                    "service {} selects {}, which matches no pod in these manifests",
                    service.name,
                    format_labels(&selector.value)
                ),
                "change the selector or the pod labels so that they match",
            ),
        };
        // Node names only depend on headless services. Other services may select pods that are defined elsewhere.
        findings.push(if service.is_headless { finding } else { finding.warning() });
    }
}
