//! Finds one node at each address of a DNS name, like `Cluster.Strategy.DNSPoll`. Requires the cargo feature `dns`.
//!
//! Use it outside Kubernetes when all nodes are named `BASENAME@ADDRESS` and one DNS name lists their addresses.
//! Examples are Fly.io's `APP.internal` (IPv6), Docker's `tasks.SERVICE`, or a zone that you manage.
//!
//! ```toml
//! [topologies.fly]
//! strategy = "dns_poll"
//! config.query = "my-app.internal"
//! config.node_basename = "my-app"
//! config.polling_interval = 5000
//! ```
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `query` | none, required | the DNS name to query |
//! | `node_basename` | none, required | the part of the node names before the `@` |
//! | `polling_interval` | 5000 | ms between an answer and the next query; the TTL is ignored, because Docker's is ten minutes |
//! | `prune` | false | disconnect the nodes that answers no longer list, like the topology's own `prune`; libcluster's default is true |
//! | `nameserver`, `search`, `ndots`, `deadline`, `family` | | see [`dns`] |
//!
//! Like libcluster, the strategy uses both A and AAAA records (`my-app@fdaa::3`) and leaves out the local node. It
//! first queries the name unchanged, however few dots it has, and only tries the search domains if that name does not
//! exist (`ndots` defaults to 0). Unlike libcluster, it keeps the last list when a lookup fails. Nodes that are missing
//! from an answer stay connected unless you set `prune`.
//!
//! In Rust: `DnsPoll::new("my-app", "my-app.internal")`.

use std::{sync::Arc, time::Duration};

use beamline_node::{
    Family,
    dns::{Dns, DnsOptions},
};

use super::{Running, StartFailure, Strategy, dns};
use crate::{Reports, toml_file::Section};

/// The `dns_poll` strategy. See the [module documentation](self) for details.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DnsPoll {
    /// The part of the node names before the `@`.
    pub node_basename: String,
    /// The DNS name to query.
    pub query: String,
    /// The delay between an answer and the next query.
    pub polling_interval: Duration,
    /// Whether to disconnect the nodes that answers no longer list. [`Topology::prune`](crate::Topology::prune) overrides it.
    pub prune: bool,
    /// The address family to query. `None` queries both.
    pub family: Option<Family>,
    /// The DNS resolver settings.
    pub options: DnsOptions,
}

impl DnsPoll {
    pub(crate) const MODULE: &str = "Cluster.Strategy.DNSPoll";

    /// Creates a strategy that finds a node named `node_basename` at each address of `query`.
    pub fn new(node_basename: impl Into<String>, query: impl Into<String>) -> Self {
        let mut options = DnsOptions::default();
        options.ndots = Some(0);
        Self {
            node_basename: node_basename.into(),
            query: query.into(),
            polling_interval: dns::DEFAULT_INTERVAL,
            prune: false,
            family: None,
            options,
        }
    }

    pub(super) fn read(section: &mut Section<'_>) -> Option<Arc<dyn Strategy>> {
        let query = section.required_string("query", "a string such as \"my-app.internal\"");
        let node_basename = dns::read_basename(section, "node_basename");
        let mut config = Self::new("", "");
        config.polling_interval = section.milliseconds("polling_interval").unwrap_or(dns::DEFAULT_INTERVAL);
        config.prune = section.boolean("prune").unwrap_or(config.prune);
        config.family = dns::read_family(section);
        dns::read_servers(section, &mut config.options);
        dns::read_search(section, &mut config.options);
        Some(Arc::new(Self { query: query?, node_basename: node_basename?, ..config }))
    }
}

impl Strategy for DnsPoll {
    fn name(&self) -> &str {
        Self::MODULE
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        dns::check_basename("node_basename", &self.node_basename)?;
        let config = self.clone();
        let lookup = dns::AddressLookup::new(Dns::new(self.options.clone()), &self.query, self.family);
        Ok(Box::pin(async move {
            let query = async || {
                let mut names = lookup.nodes(&config.node_basename).await?;
                names.nodes.retain(|node| node != reports.own_name());
                Ok(names)
            };
            dns::poll(&reports, config.polling_interval, query).await;
        }))
    }

    fn prunes(&self) -> bool {
        self.prune
    }
}
