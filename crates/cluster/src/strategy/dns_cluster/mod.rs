//! Finds all nodes at the addresses that a DNS query returns, regardless of their names. Works with Phoenix
//! applications that use the Elixir package `dns_cluster`. Requires the cargo feature `dns`.
//!
//! Use it on Fly.io, Kubernetes or ECS when node names end in an IP address (`shop-01HQ3@fdaa:0:1::2`). The part before
//! the `@` can change with every deployment, because the strategy gets the names from epmd at each address. To start
//! it, set the same variable that Phoenix applications use:
//!
//! ```sh
//! DNS_CLUSTER_QUERY=shop.internal app --name prices@$FLY_PRIVATE_IP --cookie secret
//! ```
//!
//! ```toml
//! [topologies.fly]
//! strategy = "dns_cluster"
//! config.query = ["shop.internal", "billing.internal"]
//! config.node_prefix = "shop-"
//! ```
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `query` | none, required | the name to query, or a list of names and `[basename, name]` pairs; the variable may have several names, separated by commas |
//! | `interval` | 5000 | ms from the start of one poll to the start of the next |
//! | `resource_types` | `["a", "aaaa", "srv"]` | the record types to query; SRV targets are resolved |
//! | `node_prefix` | none | join only nodes whose name starts with this |
//! | `node_pattern` | none | join only nodes whose name matches this, where `*` matches any text: `"*-web"` |
//! | `node_basename` | none | skip epmd and join the node with this name at each address; for nodes that run on a fixed port without epmd |
//! | `epmd_port` | the program's setting, else `ERL_EPMD_PORT`, else 4369 | the epmd port at each address |
//! | `epmd_timeout` | 2000 | timeout in ms for each epmd query |
//! | `nameserver`, `search`, `ndots`, `deadline` | | see [`dns`] |
//!
//! `query`, `interval` and `resource_types` are the Elixir package's options. Its `connect_timeout` and `log` are
//! accepted but ignored: connections are always logged at the `info` level. The three `node_` keys apply to the part of
//! a name before the `@`, and you can only set one of them.
//!
//! A pair is the package's `{basename, query}`. With `query = ["shop.internal", ["billing", "billing.internal"]]`, only
//! `billing` is joined at the addresses of the second name, regardless of the `node_` keys.
//!
//! A node can also be named by host, such as `shop@shop-0.internal`. The strategy learns that name from the first
//! handshake at the node's address, or from an existing connection with that address. This node needs a long name itself,
//! because it first dials the address. In a release, set `RELEASE_DISTRIBUTION=name`.
//!
//! Nodes that are missing from an answer stay connected unless the topology sets `prune = true`. If an epmd does not
//! respond, its last reply is used. The strategy queries up to 128 epmds at once and resolves up to 1024 SRV targets.
//!
//! The temporary nodes that an Elixir release starts for its `rpc` and `remote` commands are skipped. Nodes that cannot
//! join because they have a short name or a different cookie are logged once and retried with backoff.
//!
//! In Rust: `DnsCluster::new("shop.internal")`.

mod query;
mod selection;

use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use beamline_node::{
    ErrorChain,
    dns::DnsOptions,
    epmd::{Client, Listed},
};
use tokio::time::Instant;

pub use selection::NodeSelection;

use self::query::Queries;
use super::{
    Running, StartFailure, Strategy,
    dns::{self, LookupError},
    last_answers::LastAnswers,
};
use crate::{
    Reports,
    reports::{Answer, clamp_interval},
    toml_file::Section,
};

const EPMD_TIMEOUT: Duration = Duration::from_secs(2);

/// Like Erlang's resolver, try the search domains first only for names without a dot.
const NDOTS: usize = 1;

/// The `dns_cluster` strategy. See the [module documentation](self) for details.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DnsCluster {
    /// The names to query.
    pub queries: Vec<String>,
    /// The time from the start of one poll to the start of the next.
    pub interval: Duration,
    /// The record types to query.
    pub resource_types: Vec<ResourceType>,
    /// The filter that selects the nodes to connect to.
    pub nodes: NodeSelection,
    /// The epmd port at each address. `None` uses the same port as this program's nodes.
    pub epmd_port: Option<u16>,
    /// The timeout for each epmd query.
    pub epmd_timeout: Duration,
    /// The DNS resolver settings.
    pub options: DnsOptions,
    /// Further names to query, each after the base name of the one node to join at its addresses.
    pairs: Vec<(String, String)>,
}

/// A DNS record type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ResourceType {
    /// IPv4 addresses.
    A,
    /// IPv6 addresses.
    Aaaa,
    /// Service records, whose target hosts are then resolved.
    Srv,
}

impl DnsCluster {
    pub(crate) const MODULE: &str = "DNSCluster";

    /// Creates a strategy that finds all nodes at the addresses of `query`.
    pub fn new(query: impl Into<String>) -> Self {
        let mut options = DnsOptions::default();
        options.ndots = Some(NDOTS);
        Self {
            queries: vec![query.into()],
            interval: dns::DEFAULT_INTERVAL,
            resource_types: vec![ResourceType::A, ResourceType::Aaaa, ResourceType::Srv],
            nodes: NodeSelection::All,
            epmd_port: None,
            epmd_timeout: EPMD_TIMEOUT,
            options,
            pairs: Vec::new(),
        }
    }

    /// Parses a `DNS_CLUSTER_QUERY` value: one or more names, separated by commas. Returns `None` if it contains no
    /// name.
    pub fn from_variable(value: &str) -> Option<Self> {
        let queries = value.split(',').map(str::trim).filter(|query| !query.is_empty()).map(str::to_owned);
        let queries: Vec<_> = queries.collect();
        (!queries.is_empty()).then(|| Self { queries, ..Self::new("") })
    }

    pub(super) fn read(section: &mut Section<'_>) -> Option<Arc<dyn Strategy>> {
        let expected = "a name such as \"my-app.internal\", or a list of names and [basename, name] pairs";
        let entries = section.required_list_with_pairs("query", expected, |base, name| {
            let is_valid =
                !name.trim().is_empty() && base.is_none_or(|base| dns::check_basename("query", base).is_ok());
            is_valid.then(|| (base.map(str::to_owned), name.trim().to_owned()))
        });
        let mut config = Self { queries: Vec::new(), ..Self::new("") };
        config.interval = section.milliseconds("interval").unwrap_or(config.interval);
        let expected = "a list of \"a\", \"aaaa\" and \"srv\"";
        if let Some(types) = section.list("resource_types", expected, ResourceType::named) {
            config.resource_types = types;
        }
        config.nodes = NodeSelection::read(section);
        config.epmd_port = section.port("epmd_port");
        config.epmd_timeout = section.milliseconds("epmd_timeout").unwrap_or(config.epmd_timeout);
        // Accepted but ignored: the connect timeout is configured on the node.
        section.milliseconds("connect_timeout");
        section.ignore("log");
        dns::read_servers(section, &mut config.options);
        dns::read_search(section, &mut config.options);
        for (base, name) in entries? {
            match base {
                Some(base) => config.pairs.push((base, name)),
                None => config.queries.push(name),
            }
        }
        Some(Arc::new(config))
    }
}

impl ResourceType {
    fn named(name: &str) -> Option<Self> {
        match name {
            "a" => Some(Self::A),
            "aaaa" => Some(Self::Aaaa),
            "srv" => Some(Self::Srv),
            _ => None,
        }
    }
}

impl Strategy for DnsCluster {
    fn name(&self) -> &str {
        Self::MODULE
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        if let NodeSelection::Basename(base) = &self.nodes {
            dns::check_basename("node_basename", base)?;
        }
        let mut poller = Poller::new(self.clone(), &reports);
        Ok(Box::pin(async move {
            loop {
                let started = Instant::now();
                match poller.poll().await {
                    Ok(answer) => reports.answer_with(answer).await,
                    Err(error) => reports.failed_with(&error).await,
                }
                reports.pause(clamp_interval(poller.config.interval).saturating_sub(started.elapsed())).await;
            }
        }))
    }

    fn prunes(&self) -> bool {
        false
    }
}

/// The state kept between polls.
#[derive(Debug)]
struct Poller {
    config: DnsCluster,
    epmd_port: u16,
    queries: Queries,
    /// The nodes last listed by the epmd at each address.
    nodes: LastAnswers<IpAddr, Vec<Listed>>,
}

impl Poller {
    fn new(config: DnsCluster, reports: &Reports) -> Self {
        Self {
            epmd_port: config.epmd_port.unwrap_or(reports.epmd_port()),
            queries: Queries::new(&config, reports.topology()),
            nodes: LastAnswers::default(),
            config,
        }
    }

    /// Returns the nodes that belong to the cluster.
    async fn poll(&mut self) -> Result<Answer, LookupError> {
        let default_base = match &self.config.nodes {
            NodeSelection::Basename(base) => Some(base),
            _ => None,
        };
        let mut answer = Answer { is_polled: true, names_are_guessed: true, ..Answer::default() };
        let mut addresses = BTreeSet::new();
        for (base, address) in self.queries.poll().await? {
            match base.as_ref().or(default_base) {
                Some(base) => answer.nodes.extend(dns::name(base, &dns::erlang_address(address))),
                None => drop(addresses.insert(address)),
            }
        }
        let port = self.epmd_port;
        let time_limit = self.config.epmd_timeout;
        let query = |address: IpAddr| {
            let client = Client::new(SocketAddr::new(address, port)).deadline(time_limit);
            async move { client.names().await.map_err(|error| ErrorChain(&error).to_string()) }
        };
        let any_replied = self.nodes.refresh(&addresses, time_limit, query).await;
        if !any_replied && answer.nodes.is_empty() {
            let hosts = addresses.into_iter().map(dns::erlang_address).collect();
            return Err(LookupError::NoEpmd { hosts, port });
        }
        for (address, listed) in self.nodes.iter() {
            addresses.remove(address);
            self.config.nodes.add_nodes(&mut answer, &dns::erlang_address(*address), listed);
        }
        for address in addresses {
            answer.skipped.insert(dns::erlang_address(address), format!("no epmd responds there on port {port}"));
        }
        // A pair can name a node that the filter leaves out.
        for node in &answer.nodes {
            answer.skipped.remove(node.as_str());
        }
        answer.failed_queries = self.queries.failing().map(str::to_owned).collect();
        Ok(answer)
    }
}
