//! Checks a node container's ports and its choice of strategy.

use std::net::IpAddr;

use super::NodeCheck;
use crate::k8s::container::{Evidence, NameSource};
use crate::k8s::discovery::{Strategy, Topology};
use crate::k8s::finding::Code;
use crate::k8s::project::Project;
use crate::k8s::variables::{is_known, manifest_syntax};
use crate::k8s::yaml::Located;

const CHOICES: &str = "set LIBCLUSTER_STRATEGY to kubernetes.dns, kubernetes or authenticated_gossip";

impl NodeCheck<'_> {
    pub(super) fn ports(&mut self) {
        let (name, node) = (&self.workload.name, self.node);
        if let Some(Located { value: (min, max), location }) = &node.listen_ports {
            if let Some(port) = (*min..=*max).find(|port| !node.ports.contains(port)) {
                let text = format!("{name} listens on port {port}, which its container does not declare");
                self.report(Code::PortNotExposed, location, text, format!("ports: - containerPort: {port}"));
            }
        // A release can fix its port inside the image.
        } else if node.name_source == NameSource::Flag {
            let text =
                format!("{name} listens on a random port, so port forwarding and network policies cannot target it");
            let fix = "--erl '-kernel inet_dist_listen_min 9000 inet_dist_listen_max 9000'";
            self.report(Code::PortNotFixed, &node.location, text, fix);
        }
    }

    /// Reports settings with which only the node's own pod can connect to it.
    pub(super) fn loopback(&mut self) {
        let name = &self.workload.name;
        let node = self.node;
        let is_loopback = |address: &str| address.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
        if let Some(Located { value, location }) = node.variables.get("ERL_EPMD_ADDRESS")
            && !value.trim().is_empty()
            && value.split([',', ' ']).filter(|address| !address.is_empty()).all(is_loopback)
        {
            // Nodes with a fixed port may not use epmd at all.
            self.with_certainty(self.topology.is_some() && node.listen_ports.is_none(), |check| {
                let text = format!("the epmd of {name} only listens on loopback, so other pods cannot find its node");
                check.report(Code::Loopback, location, text, "remove ERL_EPMD_ADDRESS, or add $(POD_IP) to it");
            });
        }
        if let Some(Located { value, location }) = &node.interface
            && (value.starts_with("{127,") || value == "{0,0,0,0,0,0,0,1}" || value == "loopback")
        {
            self.with_certainty(self.topology.is_some(), |check| {
                let text = format!("{name} only listens on loopback, so other pods cannot connect to it");
                check.report(Code::Loopback, location, text, "remove inet_dist_use_interface");
            });
        }
    }

    /// Returns the topologies that the node uses, as far as they are known.
    pub(super) fn topologies(&mut self, project: &Project) -> Vec<Topology> {
        let (name, node) = (&self.workload.name, self.node);
        let from_project = || project.topologies.iter().map(|topology| topology.expand(&node.variables)).collect();
        if project.is_authoritative {
            self.is_assumed = node.evidence < Evidence::Name;
            return from_project();
        }
        if node.has_config {
            let text = format!("cannot check discovery for {name}: its topologies are in a configuration file");
            self.report(Code::Strategy, &node.location, text, "pass that file with --config FILE");
            return Vec::new();
        }
        if node.has_built_in_settings && node.dns_query.is_none() && !project.topologies.is_empty() {
            self.is_assumed = true;
            return from_project();
        }
        // A release that names itself gives this variable its own meaning.
        if let Some(variable) = node.variables.get("LIBCLUSTER_STRATEGY").filter(|_| node.evidence == Evidence::Name) {
            return self.preset(variable).into_iter().collect();
        }
        if node.dns_query.is_none() && !node.has_built_in_settings && !node.variables.is_incomplete {
            let text = format!("{name} has no discovery strategy, so it will not look for peers");
            self.report(Code::Strategy, &node.location, text, CHOICES);
        }
        node.dns_query.iter().map(Topology::from_query).collect()
    }

    fn preset(&mut self, Located { value, location }: &Located<String>) -> Option<Topology> {
        let text = match (Strategy::named(value), &self.node.dns_query) {
            _ if !is_known(value) => return None,
            (Some(Strategy::DnsCluster), Some(query)) => return Some(Topology::from_query(query)),
            (Some(strategy @ (Strategy::Kubernetes | Strategy::Dns | Strategy::Gossip)), _) => {
                return Some(Topology::preset(strategy, location));
            }
            (Some(_), _) => format!("with the strategy {value}, a pod only finds itself"),
            (None, _) => {
                format!("{} uses the unknown strategy {value:?}, so it will not look for peers", self.workload.name)
            }
        };
        self.report(Code::Strategy, location, text, CHOICES);
        None
    }

    /// Describes which of the node's settings were found, so that an incomplete check is not mistaken for a pass.
    pub(super) fn summary(&self) -> String {
        let name = match (self.node.base(), self.node.computed_host()) {
            (None, None) => "node name not checked".to_owned(),
            (base, host) => format!("node {}@{}", base.unwrap_or("?"), manifest_syntax(host.unwrap_or("?"))),
        };
        let discovery = match &self.topology {
            None => "discovery not checked, because no known topology was found; if it is elsewhere, use --config"
                .to_owned(),
            Some(topology) if topology.has_unknown_target() => {
                format!(
                    "discovery only partly checked, because {} uses run-time values or an unknown strategy",
                    topology.location
                )
            }
            Some(topology) => format!("discovery from {}", topology.location),
        };
        let unchecked: String = self.unchecked.iter().map(|setting| format!(", {setting} not checked")).collect();
        format!("{} {}: {name}, {discovery}{unchecked}", self.workload.kind, self.workload.name)
    }

    pub(super) fn is_complete(&self) -> bool {
        let has_name = self.node.base().is_some() && self.node.computed_host().is_some();
        let has_discovery = self.topology.as_ref().is_some_and(|topology| !topology.has_unknown_target());
        has_name && has_discovery && self.unchecked.is_empty()
    }
}
