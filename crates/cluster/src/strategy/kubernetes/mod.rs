//! Finds pods through the Kubernetes API, like `Cluster.Strategy.Kubernetes`. Requires the cargo feature `kubernetes`.
//!
//! Use it when the pods' service account is allowed to read pods or endpoints. It notices new and deleted pods
//! immediately, and only needs a headless service in `hostname` mode. If you cannot grant that permission, use one of
//! the DNS strategies.
//!
//! `LIBCLUSTER_STRATEGY=kubernetes` selects the set-up from `docs/deploy/kubernetes.md`: a StatefulSet whose nodes are named
//! `cluster-app@POD.beam-cluster.NAMESPACE.svc.cluster.local`. It is equivalent to this file:
//!
//! ```toml
//! [topologies.k8s]
//! strategy = "Cluster.Strategy.Kubernetes"
//!
//! [topologies.k8s.config]
//! mode = "hostname"
//! kubernetes_ip_lookup_mode = "pods"
//! kubernetes_service_name = "beam-cluster"
//! kubernetes_node_basename = "cluster-app"
//! kubernetes_selector = "cluster=beam"
//! ```
//!
//! For a Deployment whose nodes are named `app@POD_IP`, use this configuration and Role:
//!
//! ```toml
//! [topologies.k8s]
//! strategy = "kubernetes"
//! config.kubernetes_ip_lookup_mode = "pods"
//! config.kubernetes_node_basename = "app"
//! config.kubernetes_selector = "app=my-app"
//! ```
//!
//! ```yaml
//! kind: Role
//! apiVersion: rbac.authorization.k8s.io/v1
//! metadata: {name: read-pods}
//! rules:
//! - {apiGroups: [""], resources: [pods], verbs: [get, list, watch]}
//! ```
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `kubernetes_node_basename` | none, required | the part of the node names before the `@` |
//! | `kubernetes_selector` | none, required | the label selector; it matches pods in lookup mode `pods`, and services otherwise; slices also have the label `kubernetes.io/service-name`; `""` selects all |
//! | `mode` | `"ip"` | `"ip"`: `BASE@10.0.0.1`; `"hostname"`: `BASE@POD.SERVICE.NAMESPACE.svc.CLUSTER.local`; `"dns"`: `BASE@10-0-0-1.NAMESPACE.pod.CLUSTER.local` |
//! | `kubernetes_ip_lookup_mode` | `"endpoints"` | the resource to list: `"endpoints"`, `"pods"` or `"endpoint_slices"`, which can also be spelt `"endpointslices"` here |
//! | `kubernetes_service_name` | none; required by `hostname` | the headless service |
//! | `kubernetes_cluster_name` | `"cluster"` | the cluster's domain without `.local` |
//! | `kubernetes_namespace` | from the service account or the kubeconfig context | the namespace to search |
//! | `kubernetes_master` | `KUBERNETES_SERVICE_HOST`, else `"kubernetes.default.svc"` | the API host; the cluster domain (`CLUSTER_DOMAIN`, or derived from the cluster name) is appended unless the host already ends with it, ends with a dot, or is an IP address |
//! | `kubernetes_service_account_path` | `"/var/run/secrets/kubernetes.io/serviceaccount"` | the directory with `token`, `ca.crt` and `namespace`; reread before every request |
//! | `kubernetes_trusted_peer_cert_file` | none | a PEM file of self-signed certificates, one of which the API must present; it replaces `ca.crt` |
//! | `wait_for_ready` | true | `false` also lists pods that are not Ready yet, as libcluster does with `pods`; use it if a readiness probe waits for the cluster (not in libcluster) |
//! | `kubernetes_use_cached_resources` | false | allow lists from the API server's cache (`resourceVersion=0`), which reduces its load |
//! | `polling_interval` | 5000 | ms between requests, with 10% jitter; when watching, the delay after a failure |
//! | `deadline` | 15000 | timeout in ms for an API request; the connect timeout is a third of it (not in libcluster) |
//! | `kubeconfig` | none | a kubeconfig file to use instead of the service account (not in libcluster) |
//!
//! `CLUSTER_DOMAIN` replaces `cluster.local` in node names, unless you change `kubernetes_cluster_name` or the local node's
//! own name has the domain `cluster.local`.
//!
//! Outside a pod there is no service account directory, so the strategy uses `KUBECONFIG` or `~/.kube/config`. Like
//! `kubectl`, it skips the files in `KUBECONFIG` that are missing. If the directory exists or is configured, a missing or
//! empty token is an error, and no kubeconfig replaces it.
//! A cluster's `proxy-url` can be `http`, `https` or `socks5`, with a user and password. `HTTPS_PROXY` is not used.
//! The kubeconfig and the files that it names are reread before every request. Each can have 64 MiB.
//!
//! | kubeconfig key | treatment |
//! | --- | --- |
//! | `certificate-authority`, `client-certificate`, `client-key` | They apply. If the `-data` key is also set, it wins, with a warning. A certificate needs its key. A key without a certificate is ignored with a warning if the user has other credentials. |
//! | `tls-server-name`, `provideClusterInfo` | They apply. |
//! | `insecure-skip-tls-verify` | It is refused if it is true. |
//! | `disable-compression` | Compression is off with either value. |
//! | `tokenFile` | It wins over `token`. Unlike with `kubectl`, an empty or unreadable file is an error. |
//! | `server` with `http://` | It must be on this machine. Unlike `kubectl`, the strategy sends it the credentials, with a warning. |
//! | an empty value | It counts as unset. |
//! | an unknown key of the cluster or the user | It is ignored with a warning. |
//!
//! # Which pods are listed
//!
//! A running pod with an address is listed from the first time it is Ready until it is deleted or stops. It stays
//! listed while temporarily unready, so an outage that makes all pods unready does not split the cluster. A terminating
//! pod is no longer dialed and stops dialing others. It stays connected while it runs, because it may have work to
//! finish.
//!
//! A pod that leaves the list stays connected unless the topology sets `prune = true`. Endpoints omit terminating pods,
//! so with that setting, use `pods` or `endpoint_slices` if your pods take a long time to stop.
//!
//! If endpoints are forbidden, gone or match nothing, the lookup mode `endpoints` tries endpoint slices. A Role needs
//! only one of the two.
//!
//! For dual-stack pods, `pods` and `endpoint_slices` use the address family in the local node's name. If that name has no
//! address, `pods` uses a pod's first address, and `endpoint_slices` IPv4. In `hostname` mode, pods without a hostname are
//! skipped. `beamline cluster status` names the skipped pods, with the reasons. A node without peers also logs them.
//!
//! # Watching and polling
//!
//! If the account has the `watch` permission, changes arrive as they happen. A closed watch resumes where it left off,
//! or lists everything again if the gap was too long. Without that permission, the strategy lists every
//! `polling_interval`, like libcluster. It retries the watch after 1, 2, 4 and 8 lists, and then after every 12.
//!
//! # Failures and security
//!
//! If a request fails (unreachable API, bad token, missing permission or unknown namespace), the last list is kept and
//! the reason is logged once. The API's certificate is always verified. No key turns this off, and a kubeconfig that
//! does is rejected. Plain HTTP is only allowed to the local machine, for `kubectl proxy`.
//!
//! With `kubernetes_trusted_peer_cert_file`, the API's certificate must equal one in that file. It must also be within its
//! dates, have the API's host as an alternative name, and allow a server to sign. The file is reread before every request,
//! and no connection is reused, so two entries allow a rotation. If the file is missing or holds anything but certificates,
//! no token is sent. The API's host then defaults to `kubernetes.default.svc.cluster.local`, as in libcluster.
//!
//! # Using `k8s-openapi` in your program
//!
//! Select its `earliest` feature, because a build can only enable one of its version features.

mod access;
mod api;
mod error;
mod kubeconfig;
mod member_index;
mod names;
pub(crate) mod namespaced;
mod objects;
mod pinned;
mod plugin;
mod proxy;
mod run;
mod stream;
mod tls;
pub(crate) mod user_login;
mod watch_state;

use std::{collections::BTreeSet, path::PathBuf, sync::Arc, time::Duration};

use beamline_proto::NodeName;

pub use error::KubernetesError;

use super::{Running, SHORT_RESTART_DELAY, StartFailure, Strategy, service::Listing};
use crate::{Reports, toml_file::Section};

/// The directory where Kubernetes mounts a pod's service account.
pub const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// The format of the host part of node names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum Mode {
    /// The pod's IP address.
    #[default]
    Ip,
    /// The pod's hostname under the headless service.
    Hostname,
    /// The pod's IP address, written with dashes, under the `pod` domain.
    Dns,
}

/// The Kubernetes resource to list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum Lookup {
    /// The service's endpoints.
    #[default]
    Endpoints,
    /// The pods.
    Pods,
    /// The service's endpoint slices, which replace endpoints as of Kubernetes 1.33.
    EndpointSlices,
}

/// The `kubernetes` strategy. The fields correspond to libcluster's keys. See the [module documentation](self) for
/// details.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Kubernetes {
    /// The part of the node names before the `@`.
    pub node_basename: String,
    /// The label selector, in the syntax of `kubectl get --selector`.
    pub selector: String,
    /// The format of the host part of node names.
    pub mode: Mode,
    /// The resource to list.
    pub ip_lookup_mode: Lookup,
    /// The headless service, for [`Mode::Hostname`].
    pub service_name: Option<String>,
    /// The cluster's domain without `.local`.
    pub cluster_name: String,
    /// The namespace to search. `None` uses the namespace of the service account or the kubeconfig context.
    pub namespace: Option<String>,
    /// The API host, with an optional port. `None` uses the address from the pod's environment.
    pub master: Option<String>,
    /// The directory that contains `token`, `ca.crt` and `namespace`.
    pub service_account_path: PathBuf,
    /// A PEM file of self-signed certificates, one of which the API must present. It replaces `ca.crt`.
    pub trusted_peer_cert_file: Option<PathBuf>,
    /// Whether a pod is only listed once it has been Ready.
    pub wait_for_ready: bool,
    /// Whether lists may come from the API server's cache.
    pub use_cached_resources: bool,
    /// The delay between requests when polling.
    pub polling_interval: Duration,
    /// The timeout for an API request. The connect timeout is a third of it.
    pub deadline: Duration,
    /// A kubeconfig file to use instead of the service account.
    pub kubeconfig: Option<PathBuf>,
}

impl Kubernetes {
    pub(crate) const MODULE: &str = "Cluster.Strategy.Kubernetes";

    /// Creates a strategy with default settings, which finds a node `BASENAME@IP` at each endpoint of the services that
    /// match `selector`.
    pub fn new(node_basename: impl Into<String>, selector: impl Into<String>) -> Self {
        Self {
            node_basename: node_basename.into(),
            selector: selector.into(),
            mode: Mode::default(),
            ip_lookup_mode: Lookup::default(),
            service_name: None,
            cluster_name: "cluster".to_owned(),
            namespace: None,
            master: None,
            service_account_path: SERVICE_ACCOUNT.into(),
            trusted_peer_cert_file: None,
            wait_for_ready: true,
            use_cached_resources: false,
            polling_interval: Duration::from_secs(5),
            deadline: Duration::from_secs(15),
            kubeconfig: None,
        }
    }

    /// Returns the preset for `LIBCLUSTER_STRATEGY=kubernetes`.
    pub(crate) fn preset() -> Self {
        Self {
            mode: Mode::Hostname,
            ip_lookup_mode: Lookup::Pods,
            service_name: Some("beam-cluster".to_owned()),
            ..Self::new("cluster-app", "cluster=beam")
        }
    }

    /// Queries the API once and returns the nodes that the node `own` would discover. This is meant for tools.
    ///
    /// # Errors
    /// Returns the error that a running node would log, for example if the API is unreachable, permission is denied, or
    /// the selector matches nothing.
    pub async fn list_nodes(&self, own: &NodeName) -> Result<BTreeSet<NodeName>, KubernetesError> {
        Ok(self.listing(own).await?.nodes.into_iter().collect())
    }

    /// Queries the API once for `beamline doctor`, which also shows the pods that are left out.
    #[doc(hidden)]
    pub async fn listing(&self, own: &NodeName) -> Result<Listing, KubernetesError> {
        run::list_nodes(self, own).await
    }

    /// Refuses trusted certificates that would have no effect.
    fn check_trust(&self) -> Result<(), KubernetesError> {
        match (&self.trusted_peer_cert_file, &self.kubeconfig) {
            (Some(_), Some(_)) => Err(KubernetesError::TrustWithKubeconfig),
            _ => Ok(()),
        }
    }

    pub(super) fn read(section: &mut Section<'_>) -> Option<Arc<dyn Strategy>> {
        let basename = section.required_string("kubernetes_node_basename", "the part of a node name before the `@`");
        let selector = section.required("kubernetes_selector", "a label selector such as \"cluster=beam\"", |value| {
            value.as_str().map(str::to_owned)
        });
        let modes = [("ip", Mode::Ip), ("hostname", Mode::Hostname), ("dns", Mode::Dns)];
        let mode = section.choice("mode", &modes).unwrap_or_default();
        let lookups = [
            ("endpoints", Lookup::Endpoints),
            ("pods", Lookup::Pods),
            ("endpoint_slices", Lookup::EndpointSlices),
            ("endpointslices", Lookup::EndpointSlices),
        ];
        let ip_lookup_mode = section.choice("kubernetes_ip_lookup_mode", &lookups).unwrap_or_default();
        let service_name = match mode {
            Mode::Hostname => {
                let expected = "the name of the headless service (required in \"hostname\" mode)";
                Some(section.required_string("kubernetes_service_name", expected))
            }
            Mode::Ip | Mode::Dns => section.string("kubernetes_service_name").map(Some),
        };
        let default = Self::new(basename.clone().unwrap_or_default(), selector.clone().unwrap_or_default());
        let config = Self {
            mode,
            ip_lookup_mode,
            cluster_name: section.string("kubernetes_cluster_name").unwrap_or(default.cluster_name),
            namespace: section.string("kubernetes_namespace").filter(|namespace| !namespace.is_empty()),
            master: section.string("kubernetes_master"),
            service_account_path: section
                .string("kubernetes_service_account_path")
                .map_or(default.service_account_path, PathBuf::from),
            trusted_peer_cert_file: section.string("kubernetes_trusted_peer_cert_file").map(PathBuf::from),
            wait_for_ready: section.boolean("wait_for_ready").unwrap_or(default.wait_for_ready),
            use_cached_resources: section.boolean("kubernetes_use_cached_resources").unwrap_or_default(),
            polling_interval: section.milliseconds("polling_interval").unwrap_or(default.polling_interval),
            deadline: section.deadline().unwrap_or(default.deadline),
            kubeconfig: section.string("kubeconfig").map(PathBuf::from),
            service_name: service_name.clone().flatten(),
            ..default
        };
        if let Err(error) = config.check_trust() {
            section.invalid("kubernetes_trusted_peer_cert_file", &error.to_string());
        }
        if basename.is_some() && !names::is_basename(&config.node_basename) {
            section.invalid(
                "kubernetes_node_basename",
                "invalid base name: expected the part of a node name before the `@`",
            );
            return None;
        }
        (basename.is_some() && selector.is_some() && service_name != Some(None)).then(|| Arc::new(config) as _)
    }
}

impl Strategy for Kubernetes {
    fn name(&self) -> &str {
        Self::MODULE
    }

    fn restart_delay(&self) -> Duration {
        SHORT_RESTART_DELAY
    }

    fn prunes(&self) -> bool {
        false
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        if self.mode == Mode::Hostname && self.service_name.is_none() {
            return Err(KubernetesError::NoService.into());
        }
        if !names::is_basename(&self.node_basename) {
            return Err(KubernetesError::Basename { basename: self.node_basename.clone() }.into());
        }
        self.check_trust()?;
        let config = self.clone();
        Ok(Box::pin(run::run(config, reports)))
    }
}

#[cfg(test)]
mod tests;
