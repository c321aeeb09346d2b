//! Errors of the Kubernetes strategy. The same cause always produces the same message, so that it is only logged once.

use std::{io, path::PathBuf, time::Duration};

/// An error from listing nodes through the Kubernetes API. The last list stays in effect.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KubernetesError {
    /// The mode is `hostname`, but no service name is configured.
    #[error("kubernetes strategy is selected with mode hostname, but kubernetes_service_name is not configured!")]
    NoService,
    /// The base name is not valid in a node name.
    #[error("invalid kubernetes_node_basename {basename:?}: expected the part of a node name before the `@`")]
    Basename {
        /// The invalid value.
        basename: String,
    },
    /// Neither a service account nor a kubeconfig was found.
    #[error("cannot access the Kubernetes API: found no token at {token:?} and no kubeconfig")]
    NoAccess {
        /// The expected path of the token.
        token: PathBuf,
    },
    /// A service account file or the kubeconfig cannot be read.
    #[error("cannot read the Kubernetes credentials file {path:?}")]
    File {
        /// The path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The CA file contains no certificate.
    #[error("cannot verify the Kubernetes API: {path:?} contains no PEM certificate")]
    NoCertificate {
        /// The path of the file.
        path: PathBuf,
    },
    /// The file of trusted certificates cannot be used.
    #[error("cannot verify the Kubernetes API with kubernetes_trusted_peer_cert_file {path:?}: {reason}")]
    TrustedCertificates {
        /// The path of the file.
        path: PathBuf,
        /// A description of the problem.
        reason: String,
    },
    /// Both trusted certificates and a kubeconfig are configured.
    #[error(
        "kubernetes_trusted_peer_cert_file only applies to the service account; remove `kubeconfig`, or set \
         certificate-authority in that file instead"
    )]
    TrustWithKubeconfig,
    /// The kubeconfig, or something it refers to, is invalid.
    #[error("cannot access the Kubernetes API with this kubeconfig: {reason}")]
    Kubeconfig {
        /// A description of the problem.
        reason: String,
    },
    /// Reading the credential files or running the credential plugin timed out.
    #[error(
        "cannot load the Kubernetes credentials: timed out after {} s; check whether the kubeconfig's credential \
         plugin hangs",
        after.as_secs_f32()
    )]
    NoCredentials {
        /// The timeout that expired.
        after: Duration,
    },
    /// The API address is invalid.
    #[error("invalid Kubernetes API address {server:?}")]
    Address {
        /// The invalid address.
        server: String,
    },
    /// The kubeconfig turns off certificate verification.
    #[error(
        "cannot send a token to an unverified server: the kubeconfig sets insecure-skip-tls-verify; set \
         certificate-authority for {server} instead"
    )]
    Unverified {
        /// The API address.
        server: String,
    },
    /// The API address uses plain HTTP and is not on this machine.
    #[error("cannot send a token to {server}: plain HTTP is only allowed to this machine; use https")]
    Plain {
        /// The API address.
        server: String,
    },
    /// The API rejected the credentials (401).
    #[error("cannot query kubernetes (401 Unauthorized): {server} rejected {credentials}")]
    Unauthorized {
        /// The API address.
        server: String,
        /// A description of the credentials that were sent.
        credentials: String,
    },
    /// The account lacks permission (403).
    #[error("cannot query kubernetes (unauthorized): {message}; a Role must allow get, list and watch")]
    Forbidden {
        /// The API's message, which names the account, the action and the namespace.
        message: String,
    },
    /// The API returned another error status.
    #[error("cannot query kubernetes ({status}): {message}")]
    Status {
        /// The HTTP status code.
        code: u16,
        /// The status as text, such as `404 Not Found`.
        status: String,
        /// The API's message.
        message: String,
    },
    /// The connection failed or was interrupted.
    #[error("request to kubernetes failed!: {server}: {reason}")]
    Unreachable {
        /// The API address.
        server: String,
        /// The root cause.
        reason: String,
    },
    /// The request timed out.
    #[error("request to kubernetes failed!: {server} did not respond within {} s", after.as_secs())]
    Silent {
        /// The API address.
        server: String,
        /// The timeout that expired.
        after: Duration,
    },
    /// The response could not be parsed.
    #[error("cannot parse the Kubernetes API's response for {what}: {reason}")]
    Answer {
        /// The request path.
        what: String,
        /// The parser's error message.
        reason: String,
    },
    /// The API does not support endpoint slices.
    #[error("this Kubernetes API does not support endpointslices; set kubernetes_ip_lookup_mode = \"endpoints\"")]
    NoSlices,
    /// The list is empty because the namespace does not exist.
    #[error("the namespace {namespace:?} does not exist in this Kubernetes cluster")]
    NoNamespace {
        /// The missing namespace.
        namespace: String,
    },
    /// The selector has never matched anything.
    #[error("no {what} in the namespace {namespace:?} match kubernetes_selector {selector:?}")]
    NobodySelected {
        /// The resource type: `pods`, `endpoints` or `endpointslices`.
        what: &'static str,
        /// The namespace that was searched.
        namespace: String,
        /// The label selector.
        selector: String,
    },
    /// The mode is `hostname`, but no listed pod has a hostname.
    #[error(
        "cannot build node names in hostname mode: none of the {count} pods has a hostname; run them as a \
         StatefulSet or use another mode"
    )]
    NoHostname {
        /// The number of listed pods.
        count: usize,
    },
}

impl KubernetesError {
    /// Returns whether the server is reachable but overloaded or failing internally.
    pub(super) fn is_busy(&self) -> bool {
        matches!(self, Self::Status { code: 429 | 500.., .. })
    }
}
