//! Finds the pods behind a headless Kubernetes service through its DNS addresses, like
//! `Cluster.Strategy.Kubernetes.DNS`. Requires the cargo feature `dns`.
//!
//! Use it when all nodes share a base name and use their pod's address as the host (`cluster-app@10.0.0.7`). It needs
//! no Kubernetes permissions, only a service with `clusterIP: None` that selects the pods. Set
//! `publishNotReadyAddresses: true` on the service to include pods that are not ready. Changes show up after the
//! cluster's DNS TTL, which is usually 5 or 30 s.
//!
//! ```toml
//! [topologies.k8s_dns]
//! strategy = "kubernetes.dns"
//! config.service = "beam-cluster"
//! config.application_name = "cluster-app"
//! ```
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `service` | none, required | the service name, either fully qualified or relative to a search domain; a pod's search domains include its namespace |
//! | `application_name` | none, required | the part of the node names before the `@` |
//! | `polling_interval` | 5000 | ms between an answer and the next query, or the answer's TTL if that is longer, up to 30 s |
//! | `nameserver`, `search`, `ndots`, `deadline`, `family` | | see [`dns`] |
//!
//! `LIBCLUSTER_STRATEGY=kubernetes.dns` selects the configuration above. Unlike libcluster, the strategy supports AAAA
//! and CNAME records, queries once per interval instead of twice, and keeps the last list when a lookup fails. Nodes
//! that are missing from an answer stay connected unless the topology sets `prune = true`.
//!
//! In Rust: `KubernetesDns::new("cluster-app", "beam-cluster")`.

use std::{sync::Arc, time::Duration};

use beamline_node::{Family, dns::DnsOptions};

use super::{Running, StartFailure, Strategy, dns};
use crate::{Reports, toml_file::Section};

/// The `kubernetes.dns` strategy. See the [module documentation](self) for details.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct KubernetesDns {
    /// The part of the node names before the `@`.
    pub application_name: String,
    /// The service's name.
    pub service: String,
    /// The minimum delay between an answer and the next query.
    pub polling_interval: Duration,
    /// The address family to query. `None` queries both.
    pub family: Option<Family>,
    /// The DNS resolver settings.
    pub options: DnsOptions,
}

impl KubernetesDns {
    pub(crate) const MODULE: &str = "Cluster.Strategy.Kubernetes.DNS";

    /// Creates a strategy that finds a node named `application_name` at each address of `service`.
    pub fn new(application_name: impl Into<String>, service: impl Into<String>) -> Self {
        Self {
            application_name: application_name.into(),
            service: service.into(),
            polling_interval: dns::DEFAULT_INTERVAL,
            family: None,
            options: DnsOptions::default(),
        }
    }

    pub(super) fn read(section: &mut Section<'_>) -> Option<Arc<dyn Strategy>> {
        let service = section.required_string("service", "a string such as \"beam-cluster\"");
        let application_name = dns::read_basename(section, "application_name");
        let mut config = Self::new("", "");
        config.polling_interval = section.milliseconds("polling_interval").unwrap_or(dns::DEFAULT_INTERVAL);
        config.family = dns::read_family(section);
        dns::read_servers(section, &mut config.options);
        dns::read_search(section, &mut config.options);
        Some(Arc::new(Self { service: service?, application_name: application_name?, ..config }))
    }
}

impl Strategy for KubernetesDns {
    fn name(&self) -> &str {
        Self::MODULE
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        dns::check_basename("application_name", &self.application_name)?;
        let config = self.clone();
        let lookup = dns::AddressLookup::new(dns::caching_client(&self.options), &self.service, self.family);
        Ok(Box::pin(async move {
            let query = async || lookup.nodes(&config.application_name).await;
            dns::poll(&reports, config.polling_interval, query).await;
        }))
    }

    fn prunes(&self) -> bool {
        false
    }
}
