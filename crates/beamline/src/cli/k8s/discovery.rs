//! Reads the nodes' discovery settings from `LIBCLUSTER_STRATEGY` or a configuration file.

use std::fs;
use std::path::Path;
use std::rc::Rc;

use beamline::cluster::{ConfigError, Topologies};
use beamline::node::ErrorChain;
use toml::de::{DeTable, DeValue};

use super::resource::{Labels, Located};
use super::yaml::Location;

/// A discovery strategy and the location where it is configured.
#[derive(Debug, Clone)]
pub(super) struct Discovery {
    pub(super) location: Location,
    pub(super) strategy: Strategy,
}

/// A strategy's settings for finding and naming nodes.
#[derive(Debug, Clone)]
pub(super) enum Strategy {
    Gossip,
    /// Queries the Kubernetes API.
    Kubernetes {
        base: Located<String>,
        selector: Located<String>,
        /// `None` means the pod's namespace.
        namespace: Option<Located<String>>,
        /// The service used in node names in mode `hostname`.
        service: Option<Located<String>>,
        mode: Mode,
        /// The resource to list: `pods`, `endpoints` or `endpointslices`.
        resource: String,
        cluster_name: String,
    },
    /// Looks up the A records of a headless service.
    Dns {
        base: Located<String>,
        service: Located<String>,
    },
    /// Looks up the SRV records of a headless service.
    DnsSrv {
        base: Located<String>,
        service: Located<String>,
        namespace: Located<String>,
    },
    /// A strategy that is unrelated to Kubernetes.
    Other,
}

/// The format of the host in node names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Ip,
    Hostname,
    Dns,
}

impl Discovery {
    /// Returns the preset topology for a `LIBCLUSTER_STRATEGY` value, or `None` if the value is unknown.
    pub(super) fn from_variable(variable: &Located<String>) -> Option<Self> {
        let located = |value: &str| Located { value: value.to_owned(), location: variable.location.clone() };
        let strategy = match variable.value.strip_prefix("Elixir.").unwrap_or(&variable.value) {
            "gossip" | "Cluster.Strategy.Gossip" => Strategy::Gossip,
            "local_epmd" | "Cluster.Strategy.LocalEpmd" | "dns_cluster" | "DNSCluster" => Strategy::Other,
            "kubernetes" | "Cluster.Strategy.Kubernetes" => Strategy::Kubernetes {
                base: located("cluster-app"),
                selector: located("cluster=beam"),
                namespace: None,
                service: Some(located("beam-cluster")),
                mode: Mode::Hostname,
                resource: "pods".to_owned(),
                cluster_name: "cluster".to_owned(),
            },
            "kubernetes.dns" | "Cluster.Strategy.Kubernetes.DNS" => {
                Strategy::Dns { base: located("cluster-app"), service: located("beam-cluster") }
            }
            _ => return None,
        };
        Some(Self { location: variable.location.clone(), strategy })
    }

    /// Reads the topologies from a configuration file.
    pub(super) fn from_file(path: &Path) -> Result<Vec<Self>, String> {
        let name = path.display().to_string();
        match Topologies::from_file(path) {
            // A strategy that this build cannot run can still be checked. Any other error is fatal.
            Ok(_) => {}
            Err(error @ ConfigError::Read { .. }) => return Err(ErrorChain(&error).to_string()),
            Err(error) => {
                let text = ErrorChain(&error).to_string();
                if !text.lines().all(|line| line.contains("is not in this ")) {
                    return Err(text);
                }
            }
        }
        let text = fs::read_to_string(path).map_err(|error| format!("cannot read {name}: {error}"))?;
        Self::from_toml(&text, &name)
    }

    pub(super) fn from_toml(text: &str, name: &str) -> Result<Vec<Self>, String> {
        let document = DeTable::parse(text).map_err(|error| format!("{name}: {}", error.message()))?;
        let file = ConfigFile { text, name: name.into() };
        let topologies = document.get_ref().get("topologies").and_then(|topologies| topologies.get_ref().as_table());
        let topologies = topologies.into_iter().flatten();
        Ok(topologies.filter_map(|(name, topology)| file.topology(name.span().start, topology.get_ref())).collect())
    }
}

struct ConfigFile<'t> {
    text: &'t str,
    name: Rc<str>,
}

impl ConfigFile<'_> {
    fn location(&self, offset: usize) -> Location {
        Location { file: self.name.clone(), line: 1 + self.text[..offset].matches('\n').count() }
    }

    fn topology(&self, offset: usize, topology: &DeValue<'_>) -> Option<Discovery> {
        let strategy = topology.get("strategy")?.get_ref().as_str()?;
        let config = topology.get("config").map(toml::Spanned::get_ref);
        let optional = |key: &str| {
            let value = config?.get(key)?;
            let text = value.get_ref().as_str()?.to_owned();
            Some(Located { value: text, location: self.location(value.span().start) })
        };
        // Missing required keys were already reported when the file was loaded.
        let required =
            |key| optional(key).unwrap_or_else(|| Located { value: String::new(), location: self.location(offset) });
        let text = |key: &str| optional(key).map(|located| located.value);
        let strategy = match strategy.strip_prefix("Elixir.").unwrap_or(strategy) {
            "gossip" | "Cluster.Strategy.Gossip" => Strategy::Gossip,
            "kubernetes" | "Cluster.Strategy.Kubernetes" => Strategy::Kubernetes {
                base: required("kubernetes_node_basename"),
                selector: required("kubernetes_selector"),
                namespace: optional("kubernetes_namespace"),
                service: optional("kubernetes_service_name"),
                mode: match text("mode").as_deref() {
                    Some("hostname") => Mode::Hostname,
                    Some("dns") => Mode::Dns,
                    _ => Mode::Ip,
                },
                resource: text("kubernetes_ip_lookup_mode").unwrap_or_else(|| "endpoints".to_owned()),
                cluster_name: text("kubernetes_cluster_name").unwrap_or_else(|| "cluster".to_owned()),
            },
            "kubernetes.dns" | "Cluster.Strategy.Kubernetes.DNS" => {
                Strategy::Dns { base: required("application_name"), service: required("service") }
            }
            "kubernetes.dns_srv" | "Cluster.Strategy.Kubernetes.DNSSRV" => Strategy::DnsSrv {
                base: required("application_name"),
                service: required("service"),
                namespace: required("namespace"),
            },
            _ => Strategy::Other,
        };
        Some(Discovery { location: self.location(offset), strategy })
    }
}

/// Parses an equality selector such as `a=b,c=d`. Returns `None` if the selector uses other operators.
pub(super) fn parse_selector(selector: &str) -> Option<Labels> {
    let parts = selector.split(',').map(str::trim).filter(|part| !part.is_empty());
    let pairs = parts.map(|part| {
        let (key, value) = part.split_once("==").or_else(|| part.split_once('='))?;
        let (key, value) = (key.trim(), value.trim());
        (!key.ends_with('!') && !key.contains(' ')).then(|| (key.to_owned(), value.to_owned()))
    });
    pairs.collect()
}
