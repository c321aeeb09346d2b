//! Derives a node name from a pod, like libcluster.

use std::net::IpAddr;

use beamline_proto::NodeName;

use super::{Kubernetes, Mode, objects::Member};

/// Returns whether `text` is valid as the part of a node name before the `@`.
pub(super) fn is_basename(text: &str) -> bool {
    format!("{text}@h").parse::<NodeName>().is_ok()
}

/// Returns the name of the node in a pod, or `None` if the pod has no valid name in the configured mode.
pub(super) fn name(config: &Kubernetes, domain: &str, member: &Member) -> Option<NodeName> {
    let base = &config.node_basename;
    let Member { address, hostname, namespace, .. } = member;
    let name = match config.mode {
        Mode::Ip => format!("{base}@{address}"),
        Mode::Hostname => {
            let hostname = hostname.as_deref()?;
            let service = config.service_name.as_deref()?;
            format!("{base}@{hostname}.{service}.{namespace}.svc.{domain}")
        }
        Mode::Dns => format!("{base}@{}.{namespace}.pod.{domain}", dashed(*address)),
    };
    name.parse().ok()
}

/// Returns the domain in node names. `variable` is the value of `CLUSTER_DOMAIN`.
///
/// libcluster only uses that variable for the API's address, so it yields to signs that the nodes have libcluster's names.
pub(super) fn domain(config: &Kubernetes, own: &NodeName, variable: Option<&str>) -> String {
    let usual = format!("{}.local", config.cluster_name);
    let has_usual_name = ["svc", "pod"].iter().any(|kind| own.host().ends_with(&format!(".{kind}.{usual}")));
    match variable.map(|domain| domain.trim_matches('.')) {
        Some(domain) if !domain.is_empty() && config.cluster_name == "cluster" && !has_usual_name => domain.to_owned(),
        _ => usual,
    }
}

/// Returns the address in a name of the modes `ip` and `dns`.
pub(super) fn address_in(name: &NodeName) -> Option<IpAddr> {
    let host = name.host();
    if !host.contains(".pod.") {
        return host.parse().ok();
    }
    let (label, _) = host.split_once('.')?;
    [".", ":"].iter().find_map(|separator| label.replace('-', separator).parse().ok())
}

/// Formats an address as a DNS label.
fn dashed(address: IpAddr) -> String {
    address.to_string().replace(['.', ':'], "-")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::strategy::kubernetes::objects::PodState;

    fn member(address: &str, hostname: Option<&str>) -> Member {
        Member {
            name: String::new(),
            address: address.parse().unwrap(),
            hostname: hostname.map(str::to_owned),
            namespace: "ns".to_owned(),
            uid: String::new(),
            state: PodState::Ready,
        }
    }

    #[test]
    fn builds_names_in_each_mode() {
        let mut config = Kubernetes::preset();
        let mut name_in = |mode, member: &Member| {
            config.mode = mode;
            name(&config, "cluster.local", member).map(|name| name.to_string())
        };
        let pod = member("10.0.0.7", Some("app-a-0"));
        assert_eq!(name_in(Mode::Ip, &pod).as_deref(), Some("cluster-app@10.0.0.7"));
        let hostname = "cluster-app@app-a-0.beam-cluster.ns.svc.cluster.local";
        assert_eq!(name_in(Mode::Hostname, &pod).as_deref(), Some(hostname));
        assert_eq!(name_in(Mode::Dns, &pod).as_deref(), Some("cluster-app@10-0-0-7.ns.pod.cluster.local"));
        let ipv6_pod = member("fd00::7", None);
        assert_eq!(name_in(Mode::Ip, &ipv6_pod).as_deref(), Some("cluster-app@fd00::7"));
        assert_eq!(name_in(Mode::Dns, &ipv6_pod).as_deref(), Some("cluster-app@fd00--7.ns.pod.cluster.local"));
        assert_eq!(name_in(Mode::Hostname, &ipv6_pod), None);
    }

    #[test]
    fn validates_basename() {
        assert!(is_basename("cluster-app") && is_basename("a.b_c"));
        assert!(!is_basename("") && !is_basename("a@b") && !is_basename("a\0"));
    }

    #[test]
    fn cluster_domain_applies_unless_the_nodes_have_libclusters_names() {
        for (cluster_name, own, variable, expected) in [
            ("cluster", "a@p.s.ns.svc.prod.test", "prod.test.", "prod.test"),
            ("cluster", "a@p.s.ns.svc.eu.cluster.local", "eu.cluster.local", "eu.cluster.local"),
            ("cluster", "a@10.0.0.1", "", "cluster.local"),
            ("cluster", "a@p.s.ns.svc.cluster.local", "prod.test", "cluster.local"),
            ("other", "a@10.0.0.1", "prod.test", "other.local"),
        ] {
            let config = Kubernetes { cluster_name: cluster_name.to_owned(), ..Kubernetes::preset() };
            assert_eq!(domain(&config, &own.parse().unwrap(), Some(variable)), expected, "{own}");
        }
    }
}
