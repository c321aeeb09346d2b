//! The nodes' discovery settings, from variables or a configuration file.

use std::collections::BTreeMap;
use std::path::Path;

use beamline_cluster::{ConfigError, Topologies};
use beamline_node::ErrorChain;
use toml::de::DeTable;

use super::finding::Finding;
use super::source::Source;
use super::variables::{Variables, is_known};
use super::yaml::{Located, Location};

/// The options of the topologies that `LIBCLUSTER_STRATEGY` selects.
const PRESET: [(&str, &str); 7] = [
    ("kubernetes_node_basename", "cluster-app"),
    ("kubernetes_selector", "cluster=beam"),
    ("kubernetes_service_name", "beam-cluster"),
    ("kubernetes_ip_lookup_mode", "pods"),
    ("mode", "hostname"),
    ("application_name", "cluster-app"),
    ("service", "beam-cluster"),
];

/// A discovery strategy and its options, which can refer to variables in shell syntax.
#[derive(Debug, Clone)]
pub(crate) struct Topology {
    pub(crate) location: Location,
    pub(crate) strategy: Strategy,
    pub(crate) options: BTreeMap<String, Located<String>>,
    /// The settings in Elixir code that libcluster does not accept. Their options count as unknown.
    pub(crate) rejected: Vec<Finding>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Strategy {
    /// Queries the Kubernetes API.
    Kubernetes,
    /// Looks up the A records of a headless service.
    Dns,
    /// Looks up the SRV records of a headless service.
    DnsSrv,
    /// Looks up the addresses of any DNS name.
    DnsCluster,
    /// Either kind of gossip.
    Gossip,
    LocalEpmd,
    /// Only running the project's code would reveal the strategy, or what it does.
    Computed,
}

impl Strategy {
    /// Returns `None` for a strategy that cannot be checked.
    pub(crate) fn named(name: &str) -> Option<Self> {
        Some(match name.strip_prefix("Elixir.").unwrap_or(name) {
            "kubernetes" | "Cluster.Strategy.Kubernetes" => Self::Kubernetes,
            "kubernetes.dns" | "Cluster.Strategy.Kubernetes.DNS" => Self::Dns,
            "kubernetes.dns_srv" | "Cluster.Strategy.Kubernetes.DNSSRV" => Self::DnsSrv,
            "dns_cluster" | "DNSCluster" | "dns_poll" | "Cluster.Strategy.DNSPoll" => Self::DnsCluster,
            "gossip" | "Cluster.Strategy.Gossip" => Self::Gossip,
            "authenticated_gossip" | "Cluster.Strategy.AuthenticatedGossip" => Self::Gossip,
            "local_epmd" | "Cluster.Strategy.LocalEpmd" => Self::LocalEpmd,
            _ => return None,
        })
    }

    /// Returns whether the strategy finds pods through Kubernetes resources.
    pub(crate) fn uses_resources(self) -> bool {
        !matches!(self, Self::Gossip | Self::LocalEpmd)
    }
}

impl Topology {
    /// Returns the topology for a `LIBCLUSTER_STRATEGY` value.
    pub(crate) fn preset(strategy: Strategy, location: &Location) -> Self {
        let options = PRESET.map(|(key, value)| (key.to_owned(), location.with(value.to_owned())));
        Self { location: location.clone(), strategy, options: options.into(), rejected: Vec::new() }
    }

    /// Returns the topology for a `DNS_CLUSTER_QUERY` value.
    pub(crate) fn from_query(query: &Located<String>) -> Self {
        let options = [("query".to_owned(), query.clone())].into();
        Self { location: query.location.clone(), strategy: Strategy::DnsCluster, options, rejected: Vec::new() }
    }

    /// Reads the topologies from a Beamline configuration file.
    pub(crate) fn from_toml(path: &Path) -> Result<Vec<Self>, String> {
        if let Err(error) = Topologies::from_file(path) {
            let text = ErrorChain(&error).to_string();
            // A strategy that this build cannot run can still be checked. Any other error is fatal.
            if matches!(error, ConfigError::Read { .. }) || !text.lines().all(|line| line.contains("is not in this ")) {
                return Err(text);
            }
        }
        let file = Source::read(path)?;
        let document = DeTable::parse(&file.text).map_err(|error| format!("{}: {}", file.name, error.message()))?;
        let topologies = document.get_ref().get("topologies").and_then(|topologies| topologies.get_ref().as_table());
        let topologies = topologies.into_iter().flatten().filter_map(|(name, topology)| {
            let strategy = Strategy::named(topology.get_ref().get("strategy")?.get_ref().as_str()?)?;
            let config = topology.get_ref().get("config").and_then(|config| config.get_ref().as_table());
            let options = config.into_iter().flatten().filter_map(|(key, value)| {
                let text = value.get_ref().as_str()?.to_owned();
                Some((key.get_ref().to_string(), file.location(value.span().start).with(text)))
            });
            Some(Self {
                location: file.location(name.span().start),
                strategy,
                options: options.collect(),
                rejected: Vec::new(),
            })
        });
        Ok(topologies.collect())
    }

    /// Returns the topology as a node with these variables sees it.
    pub(crate) fn expand(&self, variables: &Variables) -> Self {
        let mut topology = self.clone();
        for option in topology.options.values_mut() {
            option.value = variables.expand_as_shell(&option.value);
        }
        topology
    }

    /// Returns an option if it is set and its value is known.
    pub(crate) fn option(&self, key: &str) -> Option<&Located<String>> {
        self.options.get(key).filter(|option| is_known(&option.value))
    }

    /// Returns an option or its default, or `None` if the option's value is unknown.
    pub(crate) fn option_or<'t>(&'t self, key: &str, default: &'t str) -> Option<&'t str> {
        Some(self.options.get(key).map_or(default, |option| &option.value)).filter(|value| is_known(value))
    }

    /// Returns the part before the `@` of the names that the strategy connects to.
    pub(crate) fn base(&self) -> Option<&str> {
        let key = match self.strategy {
            Strategy::Kubernetes => "kubernetes_node_basename",
            Strategy::Dns | Strategy::DnsSrv => "application_name",
            _ => "node_basename",
        };
        self.option(key).map(|base| base.value.as_str())
    }

    /// Returns whether the strategy looks up a selector or a DNS name that the files do not determine.
    pub(crate) fn has_unknown_target(&self) -> bool {
        self.strategy.uses_resources() && self.target().is_none()
    }

    /// Returns the selector or the DNS name that the strategy looks up.
    pub(crate) fn target(&self) -> Option<&Located<String>> {
        self.option(match self.strategy {
            Strategy::Kubernetes => "kubernetes_selector",
            Strategy::Dns | Strategy::DnsSrv => "service",
            _ => "query",
        })
    }
}
