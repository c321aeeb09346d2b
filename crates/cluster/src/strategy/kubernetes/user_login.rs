//! The API client of a tool that a person runs in place of `kubectl`.

use std::path::PathBuf;
use std::time::SystemTime;

use kube::Client;

use super::access::{CredentialFiles, Session, kubeconfigs};
use super::kubeconfig::CurrentContext;
use super::{Kubernetes, KubernetesError};

/// A client with the credentials of one context of the user's kubeconfig. Unlike discovery, it respects `HTTPS_PROXY`.
pub struct UserLogin {
    session: Session,
    context: String,
}

impl UserLogin {
    /// Logs in to this context, or to the current one. Call this on a blocking thread, because it can run a plugin.
    pub fn open(kubeconfig: Option<PathBuf>, context: Option<&str>) -> Result<UserLogin, KubernetesError> {
        let paths = kubeconfig.map_or_else(kubeconfigs, |path| vec![path]);
        if paths.is_empty() {
            let reason = "KUBECONFIG is not set, and ~/.kube/config does not exist".to_owned();
            return Err(KubernetesError::Kubeconfig { reason });
        }
        let mut context = CurrentContext::select(&paths, context)?;
        context.is_for_person = true;
        let name = context.name().to_owned();
        let session = CredentialFiles::Kubeconfig { paths, context }.open(&Kubernetes::new("", ""))?;
        Ok(UserLogin { session, context: name })
    }

    /// Returns the client.
    pub fn client(&self) -> &Client {
        &self.session.client
    }

    /// Returns when the credential from a plugin ends. The caller must then log in again.
    pub fn expires(&self) -> Option<SystemTime> {
        self.session.expires
    }

    /// Returns the name of the context.
    pub fn context(&self) -> &str {
        &self.context
    }

    /// Returns the context's namespace.
    pub fn namespace(&self) -> &str {
        &self.session.namespace
    }

    /// Returns the server's address, for messages.
    pub fn server(&self) -> &str {
        &self.session.server
    }

    /// Describes a failed request without revealing secrets.
    pub fn describe_error(&self, error: &kube::Error) -> String {
        self.session.describe_error(error)
    }
}
