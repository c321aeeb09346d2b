//! The entries in Consul's responses, and the instances that they describe.

use serde::Deserialize;

use super::Expected;

/// One instance of the service.
pub(super) struct Instance {
    /// The part of its node name after the `@`.
    pub(super) host: String,
    /// The first of its checks that does not pass.
    pub(super) failing_check: Option<Check>,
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
    #[serde(default)]
    name: String,
    status: String,
}

impl Check {
    /// Says why an instance with this check is not dialed.
    pub(super) fn reason(&self) -> String {
        let name = if self.name.is_empty() { String::new() } else { format!(" {:?}", self.name) };
        format!(
            "its health check{name} is in the state `{}`; if that check waits for the cluster, set `passing = false`",
            self.status
        )
    }
}

impl HealthEntry {
    /// As in Consul's DNS, a service without an address is at its node.
    pub(super) fn into_instance(self, expected: Expected) -> Instance {
        let host = match expected {
            _ if !self.service.address.is_empty() => self.service.address,
            Expected::Ip => self.node.address,
            Expected::Host => self.node.node,
        };
        Instance { host, failing_check: self.checks.into_iter().flatten().find(|check| check.status != "passing") }
    }
}
