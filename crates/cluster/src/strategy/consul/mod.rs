//! Finds the instances of a Consul service, like `libcluster_consul`. Requires the cargo feature `consul`.
//!
//! The strategy does not register this node. Its token needs `service:read` for the service, and `node:read` for the
//! Consul nodes that run it.
//!
//! ```toml
//! [topologies.shop]
//! strategy = "consul"             # or "Cluster.Strategy.Consul"
//! config.service.name = "shop"
//! config.node_basename = "shop"
//! ```
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `service.name` or `service.id` | none, required | the service; only the `agent` endpoint takes an ID |
//! | `service_name` | | the key of older `libcluster_consul` versions: the name, or for the `agent` endpoint the ID |
//! | `filter` | none | a Consul filter expression, such as `'"canary" in Service.Tags'` |
//! | `expected` | `"ip"` | `"host"` uses the name of the Consul node wherever its address would be used |
//! | `base_url` | `CONSUL_HTTP_ADDR`, else `"http://localhost:8500"` | the agent's address |
//! | `access_token` | the file `CONSUL_HTTP_TOKEN_FILE`, else `CONSUL_HTTP_TOKEN` | the ACL token |
//! | `list_using` | `"health"`, or `"agent"` for an ID | one or more of `"health"`, `"catalog"` and `"agent"`, or their Elixir modules |
//! | `passing` | `true` | whether to dial only instances whose checks pass; `libcluster_consul` defaults to `false` |
//! | `dc` or `datacenters` | the agent's | a datacenter, a list of them, or `"all"`; this replaces `Multisite` |
//! | `node_basename` | this node's | the part of the node names before the `@` |
//! | `node_name_template` | `"<%= node_basename %>@<%= ip %>"` | the node names; it can also use `<%= dc %>`, but no other EEx |
//! | `polling_interval` | 5000 | ms between an answer and the next query |
//! | `ssl_opts` | `CONSUL_CACERT`, `CONSUL_CLIENT_CERT`, `CONSUL_CLIENT_KEY`, `CONSUL_TLS_SERVER_NAME`, `CONSUL_HTTP_SSL_VERIFY` | see [`SslOptions`] |
//! | `disable_verify_ssl?` | `false` | whether to accept any certificate |
//! | `async_initial_connection?` | | accepted but ignored; see [`Cluster::joined`](crate::Cluster::joined) |
//! | `deadline` | 10000 | timeout in ms for one request |
//!
//! `CONSUL_HTTP_SSL` turns TLS on if it is `true`, `t` or `1`, in either case, even for an `http://` address. An unclear
//! value, such as `yes`, stops the start. `CONSUL_CAPATH` and `CONSUL_HTTP_AUTH` are ignored with a warning.
//!
//! A token file that is empty or cannot be read is an error, and no other token is tried.
//!
//! An instance with a check in the state `warning` or `critical` is not dialed, but keeps its connection until it is
//! deregistered. If that leaves no peer, the log names the check. The `catalog` endpoint and a lookup by ID report no checks. `CONSUL_NAMESPACE` and `CONSUL_PARTITION`
//! select where to look.
//!
//! `health` uses the service's address, or its node's if it has none. So does `catalog` with `service_name`. With
//! `service.name`, `catalog` always uses the node's address, like `libcluster_consul` 1.3.
//!
//! If one datacenter fails, the whole query fails and the last list stays in effect. See [`service`](super::service)
//! for retries and limits.
//!
//! In Rust: `Consul::new("shop")`.

mod catalog;
mod entry;
mod settings;
mod template;

use std::{sync::Arc, time::Duration};

use super::{
    Running, StartFailure, Strategy,
    service::{
        DEFAULT_DEADLINE, Probe, ProbeContext, SecretText, SslOptions,
        poll::{self, DEFAULT_INTERVAL},
    },
};
use crate::{Reports, toml_file::Section};
use catalog::Catalog;
use template::NameTemplate;

/// The `consul` strategy. The fields match `libcluster_consul`'s keys. See the [module documentation](self) for their
/// defaults.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Consul {
    /// The service's name.
    pub service_name: String,
    /// The agent's address.
    pub base_url: Option<String>,
    /// The ACL token.
    pub access_token: Option<SecretText>,
    /// The APIs to query. Their results are combined.
    pub list_using: Vec<Endpoint>,
    /// Whether to dial only instances whose checks pass.
    pub passing: bool,
    /// The datacenters to query. An empty list means the agent's, and the name `all` means every datacenter.
    pub datacenters: Vec<String>,
    /// The part of the node names before the `@`.
    pub node_basename: Option<String>,
    /// The template for node names.
    pub node_name_template: String,
    /// The delay between an answer and the next query.
    pub polling_interval: Duration,
    /// The TLS settings for an `https` address.
    pub ssl_opts: Option<SslOptions>,
    /// The time limit for one request.
    pub deadline: Duration,
    /// A Consul filter expression that selects instances.
    pub filter: Option<String>,
    key: ServiceKey,
    expected: Expected,
    disable_verify_ssl: bool,
}

/// The key that named the service. `libcluster_consul` changed its queries when it replaced `service_name`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ServiceKey {
    ServiceName,
    Name,
    Id,
}

/// The part of a Consul node that becomes the host in a node name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expected {
    Ip,
    Host,
}

/// A Consul API that lists a service's instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Endpoint {
    /// `/v1/health/service/NAME`, which includes the state of their checks.
    Health,
    /// `/v1/catalog/service/NAME`, which lists all instances.
    Catalog,
    /// `/v1/agent/service/ID`, which returns one instance that is registered with the agent. With the key
    /// `service.name`, it lists all of the agent's instances.
    Agent,
}

impl Endpoint {
    fn named(name: &str) -> Option<Self> {
        match name.trim_start_matches("Elixir.").trim_start_matches("Cluster.Strategy.Consul.") {
            "health" | "Health" => Some(Self::Health),
            "catalog" | "Catalog" => Some(Self::Catalog),
            "agent" | "Agent" => Some(Self::Agent),
            _ => None,
        }
    }
}

impl Consul {
    /// Creates a strategy that finds a node with this node's base name at each healthy instance of the service.
    pub fn new(service_name: impl Into<String>) -> Self {
        Self {
            service_name: service_name.into(),
            base_url: None,
            access_token: None,
            list_using: vec![Endpoint::Health],
            passing: true,
            datacenters: Vec::new(),
            node_basename: None,
            node_name_template: "<%= node_basename %>@<%= ip %>".to_owned(),
            polling_interval: DEFAULT_INTERVAL,
            ssl_opts: None,
            deadline: DEFAULT_DEADLINE,
            filter: None,
            key: ServiceKey::ServiceName,
            expected: Expected::Ip,
            disable_verify_ssl: false,
        }
    }

    pub(super) fn read(section: &mut Section<'_>) -> Option<Arc<dyn Strategy>> {
        let default = Self::new("");
        let service = read_service(section);
        let is_id = matches!(service, Some((ServiceKey::Id, _)));
        let default_endpoints = if is_id { vec![Endpoint::Agent] } else { default.list_using };
        section.ignore("async_initial_connection?");
        let endpoints = "one or more of \"health\", \"catalog\" and \"agent\"";
        let [dc, datacenters] = ["dc", "datacenters"]
            .map(|key| section.list(key, "a datacenter, a list of them, or \"all\"", |name| Some(name.to_owned())));
        let config = Self {
            base_url: section.string("base_url"),
            access_token: section.secret("access_token").map(SecretText::from),
            list_using: section.list("list_using", endpoints, Endpoint::named).unwrap_or(default_endpoints),
            passing: section.boolean("passing").unwrap_or(default.passing),
            datacenters: datacenters.or(dc).unwrap_or_default(),
            node_basename: section.string("node_basename"),
            node_name_template: section.string("node_name_template").unwrap_or(default.node_name_template),
            polling_interval: section.milliseconds("polling_interval").unwrap_or(DEFAULT_INTERVAL),
            ssl_opts: super::service::read_ssl_options(section, "ssl_opts"),
            deadline: section.deadline().unwrap_or(DEFAULT_DEADLINE),
            filter: section.string("filter"),
            expected: section
                .choice("expected", &[("ip", Expected::Ip), ("host", Expected::Host)])
                .unwrap_or(default.expected),
            disable_verify_ssl: section.boolean("disable_verify_ssl?").unwrap_or(default.disable_verify_ssl),
            key: service.as_ref()?.0,
            service_name: service?.1,
        };
        if is_id && config.list_using.iter().any(|endpoint| *endpoint != Endpoint::Agent) {
            section.invalid("list_using", "only the agent can look up a service by its ID; use `service.name`");
            return None;
        }
        super::service::check(section, NameTemplate::new(&config, "app"))?;
        Some(Arc::new(config))
    }
}

fn read_service(section: &mut Section<'_>) -> Option<(ServiceKey, String)> {
    let Some(mut table) = section.section("service") else {
        let name = section.required_string("service_name", "the name of a Consul service")?;
        return Some((ServiceKey::ServiceName, name));
    };
    let keys = (table.string("name"), table.string("id"), section.string("service_name"));
    table.finish();
    match keys {
        (Some(name), None, None) => Some((ServiceKey::Name, name)),
        (None, Some(id), None) => Some((ServiceKey::Id, id)),
        _ => {
            section.invalid("service", "set only one of `service.name`, `service.id` and `service_name`");
            None
        }
    }
}

impl Strategy for Consul {
    fn name(&self) -> &str {
        "Cluster.Strategy.Consul"
    }

    fn prunes(&self) -> bool {
        false
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        Ok(poll::run(Catalog::new(self, reports.own_name())?, reports, self.polling_interval))
    }

    fn probe(&self, context: ProbeContext) -> Option<Probe> {
        Some(poll::probe(Catalog::new(self, &context.own)))
    }
}
