//! Checks node names against the pods' DNS names and against the names that the strategy generates.

use super::service::check_headless;
use crate::cli::k8s::discovery::{Discovery, Mode, Strategy, parse_selector};
use crate::cli::k8s::finding::{Code, Finding};
use crate::cli::k8s::resource::{
    Labels, Located, Manifests, NodeContainer, POD_IP, POD_NAME, POD_NAMESPACE, Workload, format_labels, selects,
};

/// A host of the form POD.SERVICE.NAMESPACE.svc.DOMAIN.
struct ServiceHost<'n> {
    pod: &'n str,
    service: &'n str,
    namespace: &'n str,
    domain: &'n str,
}

impl<'n> ServiceHost<'n> {
    fn parse(host: &'n str) -> Option<Self> {
        // The pod name placeholder itself contains a dot.
        let (pod, rest) = if let Some(rest) = host.strip_prefix(POD_NAME) {
            (POD_NAME, rest.strip_prefix('.')?)
        } else {
            host.split_once('.')?
        };
        let (service, rest) = rest.split_once('.')?;
        let (namespace, domain) = rest.split_once(".svc.")?;
        Some(Self { pod, service, namespace, domain })
    }
}

/// Checks that the host in the node name resolves to the pod.
pub(super) fn check(manifests: &Manifests, workload: &Workload, node: &NodeContainer, findings: &mut Vec<Finding>) {
    let location = &node.name.location;
    let host = node.host();
    let mut add = |code, text: String, fix: String| {
        findings.push(Finding::new(code, location, text, fix).for_workload(&workload.name));
    };
    if host == POD_IP || host.contains(".pod.") {
        return;
    }
    let Some(service) = service_of(workload) else {
        let text = format!(
            "the pods of {} {} have no DNS names, so other nodes cannot resolve {host:?}",
            workload.kind, workload.name
        );
        add(Code::Host, text, format!("--name {}@$(POD_IP), or a StatefulSet with a headless service", node.base()));
        return;
    };
    let domain = format!("{}.{}.svc.cluster.local", service.value, workload.namespace);
    let suggestion = format!("--name {}@$(POD_NAME).{domain}", node.base());
    let Some(parts) = ServiceHost::parse(host) else {
        add(Code::Host, format!("{host:?} is not the DNS name of a pod of {}", workload.name), suggestion);
        return;
    };
    if parts.pod != POD_NAME && workload.kind != "Pod" {
        add(Code::Host, format!("all pods of {} get the same host, {host:?}", workload.name), suggestion);
    } else if parts.service != service.value {
        let text = format!(
            "the node name uses service {}, but {} has serviceName {}",
            parts.service, workload.name, service.value
        );
        add(Code::Host, text, suggestion);
        // Either service could be the intended one, so check this one too.
        let named = Located { value: parts.service.to_owned(), location: location.clone() };
        if manifests.service(parts.service, &workload.namespace).is_none() {
            check_headless(manifests, workload, &named, "the node names use it", findings);
        }
    } else if parts.namespace != workload.namespace && parts.namespace != POD_NAMESPACE {
        let text = format!(
            "the node name uses namespace {}, but {} is in {}",
            parts.namespace, workload.name, workload.namespace
        );
        add(Code::Namespace, text, suggestion);
    }
}

/// Returns the name of the service that gives the pods their DNS names.
fn service_of(workload: &Workload) -> Option<&Located<String>> {
    workload.subdomain.as_ref().or(workload.service_name.as_ref().filter(|_| workload.kind == "StatefulSet"))
}

/// Checks that the strategy finds the pods and generates their actual node names.
pub(super) fn check_discovery(
    manifests: &Manifests,
    workload: &Workload,
    node: &NodeContainer,
    discovery: &Discovery,
    findings: &mut Vec<Finding>,
) {
    match &discovery.strategy {
        Strategy::Other => {}
        Strategy::Gossip => findings.push(
            Finding::new(
                Code::Multicast,
                &discovery.location,
                format!("{} uses multicast gossip, which many Kubernetes networks do not support", workload.name),
                "use kubernetes or kubernetes.dns; if multicast works, annotate the pods with beamline/checked: K16",
            )
            .for_workload(&workload.name),
        ),
        Strategy::Kubernetes { base, selector, service, mode, cluster_name, .. } => {
            check_basename(workload, node, base, findings);
            check_host_format(workload, node, *mode, findings);
            if *mode == Mode::Hostname {
                check_service_name(manifests, workload, node, service.as_ref(), cluster_name, findings);
            }
            if let Some(labels) = parse_selector(&selector.value) {
                if !selects(&labels, &workload.labels.value) {
                    let text = format!(
                        "the strategy selects {}, which does not match the pods of {}",
                        selector.value, workload.name
                    );
                    let fix = format!("add {} to spec.template.metadata.labels", selector.value);
                    findings.push(Finding::new(Code::StrategySelectsNone, &workload.labels.location, text, fix));
                }
                check_non_node_pods(manifests, &labels, "the strategy's selector", base, findings);
            }
        }
        Strategy::Dns { base, service } => {
            check_basename(workload, node, base, findings);
            check_host_format(workload, node, Mode::Ip, findings);
            check_dns_service(manifests, workload, service, base, findings);
        }
        Strategy::DnsSrv { base, service, namespace } => {
            check_basename(workload, node, base, findings);
            check_host_format(workload, node, Mode::Hostname, findings);
            check_dns_service(manifests, workload, service, base, findings);
            if namespace.value != workload.namespace {
                let text = format!(
                    "the strategy queries namespace {}, but {} is in {}",
                    namespace.value, workload.name, workload.namespace
                );
                let fix = format!("namespace = {:?}", workload.namespace);
                findings.push(Finding::new(Code::Namespace, &namespace.location, text, fix));
            }
        }
    }
}

fn check_basename(workload: &Workload, node: &NodeContainer, base: &Located<String>, findings: &mut Vec<Finding>) {
    if node.base() == base.value {
        return;
    }
    let text = format!(
        "the nodes of {} are named {}@.., but the strategy connects to {}@..",
        workload.name,
        node.base(),
        base.value
    );
    let fix = format!("--name {}@{}", base.value, manifest_syntax(node.host()));
    findings.push(Finding::new(Code::BaseName, &node.name.location, text, fix).for_workload(&workload.name));
}

/// Replaces the placeholders in a host with the variables that a manifest would use.
fn manifest_syntax(host: &str) -> String {
    host.replace(POD_IP, "$(POD_IP)").replace(POD_NAME, "$(POD_NAME)").replace(POD_NAMESPACE, "$(POD_NAMESPACE)")
}

fn check_host_format(workload: &Workload, node: &NodeContainer, mode: Mode, findings: &mut Vec<Finding>) {
    let host = node.host();
    let (matches, names, suggestion) = match mode {
        Mode::Ip => (host == POD_IP, "IP addresses", format!("{}@$(POD_IP)", node.base())),
        Mode::Hostname => (
            ServiceHost::parse(host).is_some(),
            "host names",
            format!("{}@$(POD_NAME).SERVICE.NAMESPACE.svc.cluster.local", node.base()),
        ),
        Mode::Dns => (host.contains(".pod."), "10-0-0-1.NAMESPACE.pod.cluster.local", "mode = \"ip\"".to_owned()),
    };
    if matches {
        return;
    }
    let text = format!(
        "the strategy builds node names from {names}, but the nodes of {} are named {}",
        workload.name,
        manifest_syntax(&node.name.value)
    );
    let fix = if mode == Mode::Dns { suggestion } else { format!("--name {suggestion}") };
    findings.push(Finding::new(Code::Mode, &node.name.location, text, fix).for_workload(&workload.name));
}

/// Checks that node names use the strategy's service and domain, as mode `hostname` requires.
fn check_service_name(
    manifests: &Manifests,
    workload: &Workload,
    node: &NodeContainer,
    service: Option<&Located<String>>,
    cluster_name: &str,
    findings: &mut Vec<Finding>,
) {
    let Some(service) = service else { return };
    check_headless(manifests, workload, service, "the strategy uses it in node names", findings);
    if let Some(service_name) = &workload.service_name
        && service_name.value != service.value
    {
        let text = format!(
            "{} has serviceName {}, but the strategy uses service {}",
            workload.name, service_name.value, service.value
        );
        findings.push(
            Finding::new(Code::Host, &service_name.location, text, format!("serviceName: {}", service.value))
                .for_workload(&workload.name),
        );
    }
    let domain = format!("{cluster_name}.local");
    if let Some(host) = ServiceHost::parse(node.host()).filter(|host| host.domain != domain) {
        let text = format!("the node name uses domain {}, but the strategy uses {domain}", host.domain);
        let fix = format!("use --name ..svc.{domain}, or set kubernetes_cluster_name");
        findings.push(Finding::new(Code::Host, &node.name.location, text, fix).for_workload(&workload.name));
    }
}

/// Checks the service that a DNS strategy looks up, and the pods that it selects.
fn check_dns_service(
    manifests: &Manifests,
    workload: &Workload,
    service: &Located<String>,
    base: &Located<String>,
    findings: &mut Vec<Finding>,
) {
    // A name with dots includes a namespace or is fully qualified.
    let name = service.value.split('.').next().unwrap_or_default();
    let name = Located { value: name.to_owned(), location: service.location.clone() };
    check_headless(manifests, workload, &name, "the strategy looks it up in DNS", findings);
    if let Some(service) = manifests.service(&name.value, &workload.namespace) {
        check_non_node_pods(
            manifests,
            &service.selector.value,
            &format!("the service {}", service.name),
            base,
            findings,
        );
    }
}

/// Reports pods that discovery finds but that do not run a node.
fn check_non_node_pods(
    manifests: &Manifests,
    selector: &Labels,
    subject: &str,
    base: &Located<String>,
    findings: &mut Vec<Finding>,
) {
    for other in manifests.workloads.iter().filter(|other| other.node.is_none()) {
        if selects(selector, &other.labels.value) {
            let text = format!(
                "{subject} also matches {} {}, which does not appear to run a node, so every node will keep trying to \
                 connect to {}@.. there",
                other.kind, other.name, base.value
            );
            let fix = format!("remove {} from its labels", format_labels(selector));
            findings.push(Finding::new(Code::NonNodePod, &other.labels.location, text, fix).for_workload(&other.name));
        }
    }
}
