//! The entries in Consul's responses, and the instances that they describe.

use serde::Deserialize;

use super::Expected;

/// One instance of the service.
pub(super) struct Instance {
    /// The part of its node name after the `@`.
    pub(super) host: String,
    pub(super) is_passing: bool,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct HealthEntry {
    /// The agent's APIs leave this out.
    #[serde(default)]
    pub(super) node: Located,
    pub(super) service: Located,
    pub(super) checks: Option<Vec<Check>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct CatalogEntry {
    #[serde(default)]
    pub(super) node: String,
    pub(super) address: String,
    pub(super) service_address: String,
}

/// A node or a service.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Located {
    /// The name of a node.
    #[serde(default)]
    pub(super) node: String,
    pub(super) address: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Check {
    status: String,
}

impl HealthEntry {
    /// As in Consul's DNS, a service without an address is at its node.
    pub(super) fn into_instance(self, expected: Expected) -> Instance {
        let host = match expected {
            _ if !self.service.address.is_empty() => self.service.address,
            Expected::Ip => self.node.address,
            Expected::Host => self.node.node,
        };
        Instance { host, is_passing: self.checks.iter().flatten().all(|check| check.status == "passing") }
    }
}
