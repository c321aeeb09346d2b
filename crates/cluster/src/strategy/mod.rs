//! Discovery strategies. Each module explains when to use its strategy and lists its configuration keys.
//!
//! The guide for users is the documentation of `beamline::cluster::strategy`.

pub mod authenticated_gossip;
#[cfg(feature = "__aws")]
pub mod aws;
mod batched_socket;
#[cfg(any(feature = "kubernetes", feature = "__http"))]
mod connector;
#[cfg(feature = "consul")]
pub mod consul;
#[cfg(any(feature = "kubernetes", feature = "__http"))]
mod describe;
#[cfg(feature = "dns")]
pub mod dns;
#[cfg(feature = "dns")]
pub mod dns_cluster;
#[cfg(feature = "dns")]
pub mod dns_poll;
#[cfg(feature = "ec2")]
pub mod ec2;
#[cfg(feature = "ecs")]
pub mod ecs;
pub mod epmd;
pub mod erlang_hosts;
pub mod gossip;
#[cfg(feature = "kubernetes")]
pub mod kubernetes;
#[cfg(feature = "dns")]
pub mod kubernetes_dns;
#[cfg(feature = "dns")]
pub mod kubernetes_dns_srv;
mod last_answers;
pub mod local_epmd;
#[cfg(feature = "postgres")]
pub mod postgres;
pub mod service;
#[cfg(feature = "__http")]
mod settings_file;

use std::{any::Any, error::Error, fmt, pin::Pin, sync::Arc, time::Duration};

pub use authenticated_gossip::AuthenticatedGossip;
#[cfg(feature = "consul")]
pub use consul::Consul;
#[cfg(feature = "dns")]
pub use dns_cluster::DnsCluster;
#[cfg(feature = "dns")]
pub use dns_poll::DnsPoll;
#[cfg(feature = "ec2")]
pub use ec2::Ec2;
#[cfg(feature = "ecs")]
pub use ecs::Ecs;
pub use epmd::Epmd;
pub use erlang_hosts::ErlangHosts;
pub use gossip::Gossip;
#[cfg(feature = "kubernetes")]
pub use kubernetes::Kubernetes;
#[cfg(feature = "dns")]
pub use kubernetes_dns::KubernetesDns;
#[cfg(feature = "dns")]
pub use kubernetes_dns_srv::KubernetesDnsSrv;
pub use local_epmd::LocalEpmd;
#[cfg(feature = "postgres")]
pub use postgres::Postgres;

use crate::{Reports, toml_file::Section};
use service::{Probe, ProbeContext};

/// The future that runs a strategy until the cluster is dropped. If it panics, the strategy is restarted after a delay.
pub type Running = Pin<Box<dyn Future<Output = ()> + Send>>;

/// An error from [`Strategy::start`].
pub type StartFailure = Box<dyn Error + Send + Sync>;

/// A method of discovering the nodes of a cluster. The module `beamline::cluster::strategy` has an example.
///
/// The [`Any`] bound lets you downcast a topology's strategy to its concrete type.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a discovery strategy",
    note = "implement `cluster::Strategy`, or use a built-in one: `Topology::new(\"app\", Epmd::new(hosts))`"
)]
pub trait Strategy: Any + fmt::Debug + Send + Sync {
    /// Returns the strategy's display name. Built-in strategies return the name of the matching Elixir module.
    fn name(&self) -> &str;

    /// Acquires any resources, such as a socket, and returns the future that runs the strategy. Must not wait for other
    /// nodes.
    ///
    /// # Errors
    /// Return an error only if the strategy cannot work at all. Report temporary failures from the future with
    /// [`Reports::failed`].
    fn start(&self, reports: Reports) -> Result<Running, StartFailure>;

    /// Returns whether nodes that are missing from an answer should be disconnected.
    /// [`Topology::prune`](crate::Topology::prune) overrides this.
    fn prunes(&self) -> bool {
        true
    }

    /// Returns how long a restarted node must be listed before it is connected.
    /// [`Topology::restart_delay`](crate::Topology::restart_delay) overrides this. It has no effect on strategies that
    /// only report announcements.
    ///
    /// | strategy | default |
    /// | --- | --- |
    /// | `epmd`, `local_epmd`, `erlang_hosts` | 10 s: some nodes may run without discovery and rely on being dialed |
    /// | `kubernetes` | 10 s: a pod is listed once it is ready |
    /// | DNS, `ec2`, `ecs`, `consul` and custom strategies | 30 s |
    /// | `authenticated_gossip`, `gossip`, `postgres` | none: nodes announce themselves |
    fn restart_delay(&self) -> Duration {
        DEFAULT_RESTART_DELAY
    }

    /// Returns a single query for `beamline doctor`, which must not announce the local node. If this returns `None`, the
    /// doctor starts the strategy and waits for its first report.
    #[doc(hidden)]
    fn probe(&self, _context: ProbeContext) -> Option<Probe> {
        None
    }
}

/// The default time that a restarted node must be listed before it is connected. By then most applications have
/// started, and those that run discovery have already connected.
pub(crate) const DEFAULT_RESTART_DELAY: Duration = Duration::from_secs(30);

/// The restart delay for strategies that only list ready nodes, or whose nodes may run without discovery.
const SHORT_RESTART_DELAY: Duration = Duration::from_secs(10);

/// A function that builds a strategy from its `config` table.
type ConfigReader = fn(&mut Section<'_>) -> Option<Arc<dyn Strategy>>;

/// A strategy that a configuration can refer to by name.
pub(crate) struct BuiltIn {
    /// The short name, as used in `LIBCLUSTER_STRATEGY`.
    pub(crate) short: &'static str,
    /// The Elixir module.
    pub(crate) module: &'static str,
    /// The configuration reader, or the missing cargo feature if the strategy is not in this build.
    pub(crate) read: Result<ConfigReader, &'static str>,
}

const fn built_in(short: &'static str, module: &'static str, read: Result<ConfigReader, &'static str>) -> BuiltIn {
    BuiltIn { short, module, read }
}

/// Expands to the `read` field of a feature-gated strategy.
macro_rules! with_feature {
    ($feature:literal, $strategy:path) => {{
        #[cfg(feature = $feature)]
        let read = Ok(<$strategy>::read as ConfigReader);
        #[cfg(not(feature = $feature))]
        let read = Err($feature);
        read
    }};
}

/// libcluster's strategies except Rancher, whose platform is discontinued, and those of other Elixir packages.
pub(crate) const BUILT_IN: [BuiltIn; 14] = [
    built_in("epmd", Epmd::MODULE, Ok(Epmd::read)),
    built_in("local_epmd", LocalEpmd::MODULE, Ok(LocalEpmd::read)),
    built_in("erlang_hosts", ErlangHosts::MODULE, Ok(ErlangHosts::read)),
    built_in("gossip", Gossip::MODULE, Ok(Gossip::read)),
    built_in("authenticated_gossip", AuthenticatedGossip::MODULE, Ok(AuthenticatedGossip::read)),
    built_in("kubernetes", "Cluster.Strategy.Kubernetes", with_feature!("kubernetes", Kubernetes)),
    built_in("kubernetes.dns", "Cluster.Strategy.Kubernetes.DNS", with_feature!("dns", KubernetesDns)),
    built_in("kubernetes.dns_srv", "Cluster.Strategy.Kubernetes.DNSSRV", with_feature!("dns", KubernetesDnsSrv)),
    built_in("dns_poll", "Cluster.Strategy.DNSPoll", with_feature!("dns", DnsPoll)),
    built_in("dns_cluster", "DNSCluster", with_feature!("dns", DnsCluster)),
    built_in("postgres", "LibclusterPostgres.Strategy", with_feature!("postgres", Postgres)),
    built_in("ec2", "ClusterEC2.Strategy.Tags", with_feature!("ec2", Ec2)),
    built_in("ecs", "ClusterEcs.Strategy", with_feature!("ecs", Ecs)),
    built_in("consul", "Cluster.Strategy.Consul", with_feature!("consul", Consul)),
];

impl BuiltIn {
    /// Looks up a strategy by short name or by module name, with or without the `Elixir.` prefix.
    pub(crate) fn named(name: &str) -> Option<&'static BuiltIn> {
        let name = name.strip_prefix("Elixir.").unwrap_or(name);
        BUILT_IN.iter().find(|built_in| name == built_in.short || name == built_in.module)
    }

    /// Returns the short names of the strategies in this build.
    pub(crate) fn available() -> impl Iterator<Item = &'static str> {
        BUILT_IN.iter().filter(|built_in| built_in.read.is_ok()).map(|built_in| built_in.short)
    }
}
