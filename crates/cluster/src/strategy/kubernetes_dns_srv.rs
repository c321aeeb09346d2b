//! Finds the pods of a Kubernetes StatefulSet through its service's SRV records, like
//! `Cluster.Strategy.Kubernetes.DNSSRV`. Requires the cargo feature `dns`.
//!
//! Use it when all nodes share a base name and use their pod's stable DNS name as the host
//! (`cluster-app@app-a-0.beam-cluster.default.svc.cluster.local`). The service must be headless and declare a port. Any
//! port will do, but without one the service has no SRV records.
//!
//! ```toml
//! [topologies.k8s_dns_srv]
//! strategy = "kubernetes.dns_srv"
//! config.service = "beam-cluster"
//! config.namespace = "default"
//! config.application_name = "cluster-app"
//! ```
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `service` | none, required | the service's name, or `_PORT._tcp.SERVICE` for the records of one named port |
//! | `namespace` | none, required | the service's namespace |
//! | `application_name` | none, required | the part of the node names before the `@` |
//! | `polling_interval` | 5000 | ms between an answer and the next query, or the answer's TTL if that is longer, up to 30 s |
//! | `nameserver`, `deadline` | | see [`dns`] |
//!
//! The strategy queries `SERVICE.NAMESPACE.svc.cluster.local`. Set `CLUSTER_DOMAIN` to replace `cluster.local`.
//! Priorities, weights and ports are ignored. Unlike libcluster, it keeps the last list when a lookup fails. Nodes that
//! are missing from an answer stay connected unless the topology sets `prune = true`.
//!
//! In Rust: `KubernetesDnsSrv::new("cluster-app", "beam-cluster", "default")`.

use std::{sync::Arc, time::Duration};

use beamline_node::dns::DnsOptions;

use super::{Running, StartFailure, Strategy, dns};
use crate::{Reports, toml_file::Section};

/// The environment variable that overrides the cluster domain.
pub const DOMAIN_VARIABLE: &str = "CLUSTER_DOMAIN";

const DEFAULT_DOMAIN: &str = "cluster.local.";

/// The `kubernetes.dns_srv` strategy. See the [module documentation](self) for details.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct KubernetesDnsSrv {
    /// The part of the node names before the `@`.
    pub application_name: String,
    /// The service's name.
    pub service: String,
    /// The service's namespace.
    pub namespace: String,
    /// The cluster domain, such as `cluster.local`.
    pub cluster_domain: String,
    /// The minimum delay between an answer and the next query.
    pub polling_interval: Duration,
    /// The DNS resolver settings. The query is fully qualified, so search domains are not used.
    pub options: DnsOptions,
}

impl KubernetesDnsSrv {
    pub(crate) const MODULE: &str = "Cluster.Strategy.Kubernetes.DNSSRV";

    /// Creates a strategy that finds a node named `application_name` in each pod of `service`. The cluster domain comes
    /// from `CLUSTER_DOMAIN` and defaults to `cluster.local`.
    pub fn new(application_name: impl Into<String>, service: impl Into<String>, namespace: impl Into<String>) -> Self {
        let domain = std::env::var(DOMAIN_VARIABLE).ok().filter(|domain| !domain.is_empty());
        Self {
            application_name: application_name.into(),
            service: service.into(),
            namespace: namespace.into(),
            cluster_domain: domain.unwrap_or_else(|| DEFAULT_DOMAIN.to_owned()),
            polling_interval: dns::DEFAULT_INTERVAL,
            options: DnsOptions::default(),
        }
    }

    pub(super) fn read(section: &mut Section<'_>) -> Option<Arc<dyn Strategy>> {
        let service = section.required_string("service", "a string such as \"beam-cluster\"");
        let namespace = section.required_string("namespace", "a string such as \"default\"");
        let application_name = dns::read_basename(section, "application_name");
        let mut config = Self::new("", "", "");
        config.polling_interval = section.milliseconds("polling_interval").unwrap_or(dns::DEFAULT_INTERVAL);
        dns::read_servers(section, &mut config.options);
        Some(Arc::new(Self { service: service?, namespace: namespace?, application_name: application_name?, ..config }))
    }

    /// Returns the fully qualified name of the SRV records.
    fn record(&self) -> String {
        let domain = self.cluster_domain.trim_matches('.');
        format!("{}.{}.svc.{domain}.", self.service, self.namespace)
    }
}

impl Strategy for KubernetesDnsSrv {
    fn name(&self) -> &str {
        Self::MODULE
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        dns::check_basename("application_name", &self.application_name)?;
        let config = self.clone();
        let client = dns::caching_client(&self.options);
        let record = self.record();
        Ok(Box::pin(async move {
            let query = async || dns::names(&config.service, &config.application_name, client.targets(&record).await);
            dns::poll(&reports, config.polling_interval, query).await;
        }))
    }

    fn prunes(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_name_uses_cluster_domain() {
        let mut config = KubernetesDnsSrv::new("cluster-app", "beam-cluster", "default");
        for (domain, expected) in [
            ("cluster.local.", "beam-cluster.default.svc.cluster.local."),
            ("example.org", "beam-cluster.default.svc.example.org."),
        ] {
            config.cluster_domain = domain.to_owned();
            assert_eq!(config.record(), expected);
        }
    }
}
