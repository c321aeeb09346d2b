//! Checks that a node's topologies find its pods.

use super::NodeCheck;
use crate::k8s::discovery::{Strategy, Topology};
use crate::k8s::finding::{Code, Finding};
use crate::k8s::labels::{Labels, format_labels, parse_selector, selects};
use crate::k8s::resource::{Service, Workload};
use crate::k8s::variables::is_known;
use crate::k8s::yaml::Location;

/// The label that names the service of an endpoint slice.
const SERVICE_LABEL: &str = "kubernetes.io/service-name";

impl NodeCheck<'_> {
    /// Checks the topology that fits the node best. One is enough, because the others may find other applications.
    pub(super) fn discovery(&mut self, topologies: &[Topology]) {
        let attempts = topologies.iter().map(|topology| {
            let mut attempt = Self::new(self.manifests, self.workload, self.node);
            attempt.strategy(topology);
            (topology, attempt)
        });
        let attempts: Vec<_> = attempts.collect();
        // These are mistakes in any topology, but only certain to matter in the one that the node uses.
        let rejected = topologies.iter().flat_map(|topology| &topology.rejected);
        self.findings.extend(rejected.map(|finding| finding.clone().warning_if(true)));
        if !self.is_assumed {
            let findings = attempts.iter().flat_map(|(_, attempt)| &attempt.findings);
            self.findings.extend(findings.filter(|finding| finding.code.affects_whole_topology()).cloned());
        }
        let best = attempts.into_iter().min_by_key(|(topology, attempt)| {
            // A node is named after its release by default.
            let expected = self.node.base().or(self.node.release.as_deref());
            let is_for_others = topology.base().zip(expected).is_some_and(|(one, other)| one != other);
            (!topology.strategy.uses_resources(), is_for_others, attempt.errors(), topology.has_unknown_target())
        });
        if let Some((topology, attempt)) = best {
            self.topology = Some(topology.clone());
            self.discovered = attempt.discovered;
            self.findings.extend(attempt.findings);
            self.unchecked.extend(attempt.unchecked);
        }
    }

    fn strategy(&mut self, topology: &Topology) {
        self.findings.extend_from_slice(&topology.rejected);
        match topology.strategy {
            Strategy::Kubernetes => self.api_lookup(topology),
            Strategy::Dns => self.service_lookup(topology, "ip"),
            Strategy::DnsSrv => {
                self.service_lookup(topology, "hostname");
                self.queried_namespace(topology, "namespace");
            }
            Strategy::DnsCluster => {
                let Some(queries) = topology.target() else {
                    return;
                };
                for query in queries.value.split(',') {
                    self.dns_query(topology, query.trim(), &queries.location);
                }
            }
            Strategy::Gossip => {
                let name = &self.workload.name;
                let text = format!("{name} uses multicast gossip, which many Kubernetes networks do not support");
                let fix = "use kubernetes or kubernetes.dns; \
                           if multicast works, annotate the pods with beamline/checked: K16";
                self.report(Code::Multicast, &topology.location, text, fix);
            }
            Strategy::LocalEpmd | Strategy::Computed => {}
        }
    }

    fn api_lookup(&mut self, topology: &Topology) {
        let mode = topology.option_or("mode", "ip");
        self.generated_name(topology, mode);
        if mode == Some("hostname") {
            if let Some(service) = topology.option("kubernetes_service_name") {
                self.subdomain(&service.value, &service.location);
            } else if !topology.options.contains_key("kubernetes_service_name") {
                let text = "in the mode hostname, the strategy finds no nodes without kubernetes_service_name";
                let fix = "set kubernetes_service_name to the name of the headless service";
                // Another configuration file can add the key.
                self.findings.push(Finding::new(Code::Mode, &topology.location, text, fix).warning_if(true));
            }
            if let Some(cluster_name) = topology.option_or("kubernetes_cluster_name", "cluster") {
                self.domain(topology, cluster_name);
            }
        }
        if !topology.options.contains_key("kubernetes_service_account_path") {
            self.token();
        }
        let queried = self.queried_namespace(topology, "kubernetes_namespace");
        let Some(resource) = topology.option_or("kubernetes_ip_lookup_mode", "endpoints") else {
            return;
        };
        let Workload { namespace, account, .. } = self.workload;
        let falls_back = resource == "endpoints"
            && self.runs_in_beamline(topology)
            && self.manifests.permissions.can_list(namespace, &account.value, &queried, "endpointslices");
        // Slices have their service's labels too, so the fallback finds whatever the endpoints would.
        let resource = if falls_back || resource == "endpoint_slices" { "endpointslices" } else { resource };
        self.access(&queried, resource);
        match topology.target().and_then(|selector| parse_selector(&selector.value)) {
            Some(selector) if resource == "pods" => self.pod_selector(selector),
            Some(selector) => self.endpoint_selector(&selector, resource),
            None => {}
        }
    }

    /// Returns whether the files show that Beamline runs the topology, and not libcluster.
    pub(super) fn runs_in_beamline(&self, topology: &Topology) -> bool {
        match topology.location.file.rsplit('.').next() {
            Some("ex" | "exs") => false,
            Some("toml") => true,
            _ => self.node.has_config || !self.node.has_built_in_settings,
        }
    }

    /// Returns the domain in the node's `CLUSTER_DOMAIN` if that is known, and otherwise the usual one.
    pub(super) fn cluster_domain(&self) -> String {
        let domain = self.node.variables.text("CLUSTER_DOMAIN").map(|domain| domain.trim_matches('.'));
        domain.filter(|domain| !domain.is_empty() && is_known(domain)).unwrap_or("cluster.local").to_owned()
    }

    /// Returns the namespace that the strategy queries, and checks that the pods are in it.
    fn queried_namespace(&mut self, topology: &Topology, key: &str) -> String {
        let Workload { name, namespace, .. } = self.workload;
        let Some(other) = topology.option(key).filter(|other| other.value != *namespace) else {
            return namespace.clone();
        };
        let text = format!("the strategy queries namespace {}, but {name} is in {namespace}", other.value);
        let fix = format!("set {key} to {namespace:?}");
        self.findings.push(Finding::namespace([&other.value, namespace], &other.location, text, fix));
        other.value.clone()
    }

    fn pod_selector(&mut self, selector: Labels) {
        let Workload { name, labels, .. } = self.workload;
        if !selects(&selector, &labels.value) {
            let selector = format_labels(&selector);
            let text = format!("the strategy selects {selector}, which does not match the pods of {name}");
            let fix = format!("add {selector} to spec.template.metadata.labels");
            self.report(Code::StrategySelectsNone, &labels.location, text, fix);
        }
        self.discovered.push(selector);
    }

    /// Endpoints and endpoint slices have the labels of their service, not those of its pods.
    fn endpoint_selector(&mut self, selector: &Labels, resource: &str) {
        let NodeCheck { manifests, workload, .. } = *self;
        let matches = |service: &&Service| {
            let mut labels = service.labels.value.clone();
            if resource == "endpointslices" {
                labels.insert(SERVICE_LABEL.to_owned(), service.name.clone());
                labels.insert(
                    "endpointslice.kubernetes.io/managed-by".to_owned(),
                    "endpointslice-controller.k8s.io".to_owned(),
                );
            }
            selects(selector, &labels)
        };
        self.discovered
            .extend(manifests.services_of(workload).filter(matches).map(|service| service.selector.value.clone()));
        if !self.discovered.is_empty() {
            return;
        }
        let selected_service = selector.get(SERVICE_LABEL);
        let (name, selector) = (&workload.name, format_labels(selector));
        let text =
            format!("the strategy lists {resource} labelled {selector}, but no service of {name} has these labels");
        let (location, fix) = match manifests.services_of(workload).min_by_key(|service| !service.is_headless) {
            Some(service) if selected_service.is_some() && resource == "endpoints" => {
                let fix = "only slices have that label, so set kubernetes_ip_lookup_mode to endpoint_slices";
                (&service.labels.location, fix.to_owned())
            }
            Some(service) if selected_service.is_some_and(|selected| *selected != service.name) => {
                (&service.labels.location, format!("select {SERVICE_LABEL}={}", service.name))
            }
            Some(service) => (&service.labels.location, format!("add {selector} to the service's metadata.labels")),
            None => (&workload.labels.location, format!("add a Service labelled {selector} that selects the pods")),
        };
        let finding = Finding::new(Code::StrategySelectsNone, location, text, fix);
        self.findings.push(finding.warning_if(!manifests.has_all_services()));
    }

    fn service_lookup(&mut self, topology: &Topology, mode: &str) {
        self.generated_name(topology, Some(mode));
        let namespace = &self.workload.namespace;
        let Some(target) = topology.target() else { return };
        let mut query = target.value.as_str();
        // An SRV query can ask for one named port, as in `_web._tcp.shop`.
        if topology.strategy == Strategy::DnsSrv
            && let Some((port, service)) = query.strip_prefix('_').and_then(|rest| rest.split_once("._tcp."))
        {
            self.unchecked.push(format!("the service's port {port}"));
            query = service;
        }
        if let Some((name, namespace)) = self.service_name(query, namespace, &target.location)
            && let Some(service) = self.own_service(name, namespace, &target.location)
        {
            self.discovered.push(service.selector.value.clone());
        }
    }

    /// Returns the service and the namespace in a DNS name. Any other name is reported as wrong or as not checked.
    fn service_name<'n>(
        &mut self,
        query: &'n str,
        namespace: &'n str,
        location: &Location,
    ) -> Option<(&'n str, &'n str)> {
        let service = parse_service(query, namespace);
        let is_in_cluster = query.trim_end_matches('.').ends_with(".cluster.local");
        if query.contains([':', '/', ' ']) {
            let text = format!("{query:?} is not a DNS name");
            self.report(Code::NoHeadlessService, location, text, "use only the name, without a scheme or a port");
            return None;
        } else if service.is_none() && is_in_cluster && !query.contains(".svc.") && !query.contains(".pod.") {
            let text = format!("Kubernetes has no DNS records for {query:?}");
            let fix = format!("use SERVICE.NAMESPACE.svc.{}", self.cluster_domain());
            self.report(Code::NoHeadlessService, location, text, fix);
        } else if service.is_none() {
            self.unchecked.push(format!("the DNS name {query}"));
        }
        service
    }

    /// Checks a name that `dns_cluster` looks up. It can belong to another application, which this node joins.
    fn dns_query(&mut self, topology: &Topology, query: &str, location: &Location) {
        let NodeCheck { manifests, workload, .. } = *self;
        let Some((name, namespace)) = self.service_name(query, &workload.namespace, location) else {
            return;
        };
        // `shop.internal` looks like SERVICE.NAMESPACE, but need not be a service.
        let is_service = namespace == workload.namespace || query.contains(".svc");
        let belongs_here = manifests.closest_service(name, namespace).is_some()
            || name.starts_with(&workload.name)
            || manifests.services_of(workload).any(|service| service.is_headless);
        self.with_certainty(is_service && belongs_here, |check| {
            if check.headless_service(name, namespace, location).is_some_and(|service| check.is_selected_by(service)) {
                check.generated_name(topology, Some("ip"));
            }
        });
    }
}

/// Splits a service's DNS name into its name and namespace. Returns `None` for a name outside the cluster.
fn parse_service<'n>(dns_name: &'n str, own_namespace: &'n str) -> Option<(&'n str, &'n str)> {
    let mut parts = dns_name.split_terminator('.');
    let service = (parts.next()?, parts.next().unwrap_or(own_namespace));
    matches!(parts.next(), None | Some("svc")).then_some(service)
}
