//! Checks every strategy except gossip by running it once, as a node would, without connecting to the nodes it finds.

use std::time::Duration;

use beamline_cluster::strategy::service::{ExternalError, Listing, ProbeContext};
use beamline_cluster::{Cluster, Connector, LocalEpmd, Topologies, Topology};
#[cfg(feature = "kubernetes")]
use beamline_cluster::{Kubernetes, strategy::kubernetes::KubernetesError};
use beamline_node::{ConnectError, ErrorChain, NodeName};
use tokio::time::{Instant, sleep};

use super::super::{Context, Outcome, is_local_address};
use super::listing;
use crate::Finding;

/// The interval at which to poll for the strategy's first result.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) async fn run(topology: &Topology, context: &Context<'_>) -> Outcome {
    let local_name = local_name(context);
    if let Some(probe) = topology.strategy().probe(probe_context(context)) {
        return match probe.await {
            Ok(listing) => listing::check(topology, context, &listing).await,
            Err(error) => service_finding(topology.name(), &error).into(),
        };
    }
    #[cfg(feature = "kubernetes")]
    if let Some(kubernetes) = (topology.strategy() as &dyn std::any::Any).downcast_ref::<Kubernetes>() {
        let result = tokio::time::timeout(context.options.step_timeout(), kubernetes.listing(&local_name)).await;
        return match result {
            Ok(Ok(listing)) => listing::check(topology, context, &listing).await,
            Ok(Err(error)) => kubernetes_finding(topology.name(), &error).into(),
            Err(_) => {
                let message = format!("{}: the Kubernetes API request timed out", topology.name());
                Finding::new("BL623", message).fix("check that this machine can reach the API server").into()
            }
        };
    }
    // `LocalEpmd` appends the local node's host to names from the local epmd, so it cannot find remote nodes.
    let is_local = (topology.strategy() as &dyn std::any::Any).is::<LocalEpmd>();
    if is_local && !context.addresses.iter().any(|address| is_local_address(*address)) {
        return super::not_discovered(topology.name(), context, &[]).into();
    }
    let topologies = Topologies::from_iter([topology.clone()]).with_epmd_port(context.options.epmd_port);
    let cluster = match Cluster::builder(&DryRunConnector(local_name), topologies).start().await {
        Ok(cluster) => cluster,
        Err(error) => return Finding::new("BL626", ErrorChain(&error).to_string()).into(),
    };
    let deadline = Instant::now() + context.options.step_timeout();
    while Instant::now() < deadline {
        for status in cluster.status().topologies {
            if let Some((reason, _)) = status.last_error {
                return Finding::new("BL623", format!("{}: {reason}", topology.name())).into();
            }
            if let Some((nodes, _)) = status.last_answer {
                return listing::check(topology, context, &Listing { nodes, skipped: status.skipped }).await;
            }
            if status.last_sighting.is_some() {
                return Outcome::default().fact(format!("{}: the strategy is finding nodes", topology.name()));
            }
        }
        sleep(POLL_INTERVAL).await;
    }
    let message = format!("{}: the strategy returned no result in time", topology.name());
    let fix = "check that this machine reaches the DNS server or the service that the strategy asks";
    Finding::new("BL623", message).warning().fix(fix).into()
}

/// Returns the node name to run the strategy with. Some strategies derive peer names from its host.
fn local_name(context: &Context<'_>) -> NodeName {
    let generated = || format!("beamline_doctor@{}", context.target.host()).parse();
    context.options.own.clone().or_else(|| generated().ok()).unwrap_or_else(|| context.target.clone())
}

fn probe_context(context: &Context<'_>) -> ProbeContext {
    let mut probe = ProbeContext::new(context.target.clone());
    probe.own = context.options.own.clone().unwrap_or(probe.own);
    probe.cookie = context.cookie.clone().or_else(|| Some(context.options.cookies.used.as_ref()?.cookie.clone()));
    probe
}

fn service_finding(topology: &str, error: &ExternalError) -> Finding {
    let finding = |code| Finding::new(code, format!("{topology}: {error}"));
    match error {
        ExternalError::Forbidden { permission, .. } => finding("BL622").fix(format!("grant {permission}")),
        ExternalError::Credentials { .. } => {
            finding("BL622").fix("run the doctor on the node's machine, as its user and with its environment")
        }
        ExternalError::Empty { .. } => finding("BL624").fix("compare the topology with that of the running nodes"),
        ExternalError::Setting { key, .. } => finding("BL626").fix(format!("correct `{key}` in the topology")),
        _ => finding("BL623").fix("check the service's address and health, and that this machine can reach it"),
    }
}

#[cfg(feature = "kubernetes")]
fn kubernetes_finding(topology: &str, error: &KubernetesError) -> Finding {
    let message = format!("{topology}: {}", ErrorChain(error));
    match error {
        KubernetesError::Forbidden { .. } => Finding::new("BL622", message)
            .fix("add a Role and RoleBinding that let the pods' service account get, list and watch the resource")
            .fix("find what the manifests are missing: beamline k8s check DIR"),
        KubernetesError::Unauthorized { .. } => {
            Finding::new("BL622", message).fix("check that the token is for this cluster and has not expired")
        }
        KubernetesError::NobodySelected { .. } | KubernetesError::NoHostname { .. } => Finding::new("BL624", message)
            .fix("compare kubernetes_selector with the labels: kubectl get pods --show-labels"),
        _ => Finding::new("BL623", message).fix("check the API server address, the namespace and the configuration"),
    }
}

/// A stand-in for a node that never opens a connection.
#[derive(Clone)]
struct DryRunConnector(NodeName);

impl Connector for DryRunConnector {
    type Error = ConnectError;

    fn name(&self) -> &NodeName {
        &self.0
    }

    fn is_connected(&self, _node: &NodeName) -> bool {
        true
    }

    fn changes(&self) -> impl Future<Output = ()> + Send + 'static {
        std::future::pending()
    }

    async fn connect(&self, _node: &NodeName) -> Result<(), ConnectError> {
        Ok(())
    }

    async fn disconnect(&self, _node: &NodeName) -> Result<bool, ConnectError> {
        Ok(false)
    }
}
