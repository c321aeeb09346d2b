//! Requests for single objects in the account's own namespace. The lease store makes them.

use std::time::Duration;

use http::Method;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

use super::api::{Api, MAX_RESPONSE_SIZE, percent_encode};
use super::{Kubernetes, KubernetesError};

/// The longest pause that the server can ask for.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(30);

/// A client with the credentials of the pod's service account, or else of the kubeconfig.
///
/// Its methods take an API `group` such as `/apis/apps/v1`, and a `resource` such as `deployments/shop`.
pub struct KubernetesApi {
    /// It is only locked while the credentials are read, so a request that hangs holds up no other.
    api: Mutex<Api>,
    not_before: Mutex<Instant>,
}

impl Default for KubernetesApi {
    fn default() -> KubernetesApi {
        KubernetesApi { api: Mutex::new(Api::new(Kubernetes::new("", ""))), not_before: Mutex::new(Instant::now()) }
    }
}

impl KubernetesApi {
    /// Reads an object.
    pub async fn get(&self, group: &str, resource: &str) -> Result<Value, KubernetesError> {
        self.request(Method::GET, group, resource, None).await
    }

    /// Creates an object.
    pub async fn create(&self, group: &str, resource: &str, object: &Value) -> Result<Value, KubernetesError> {
        self.request(Method::POST, group, resource, Some(object)).await
    }

    /// Applies a JSON merge patch to an object.
    pub async fn patch(&self, group: &str, resource: &str, patch: &Value) -> Result<Value, KubernetesError> {
        self.request(Method::PATCH, group, resource, Some(patch)).await
    }

    async fn request(
        &self,
        method: Method,
        group: &str,
        resource: &str,
        body: Option<&Value>,
    ) -> Result<Value, KubernetesError> {
        let not_before = *self.not_before.lock().await;
        sleep_until(not_before).await;
        let api = self.api.lock().await.refreshed_copy().await?;
        let path = format!("{group}/namespaces/{}/{resource}", percent_encode(api.namespace()));
        let result = api.exchange(method, &path, body.map(Value::to_string), MAX_RESPONSE_SIZE).await;
        let mut not_before = self.not_before.lock().await;
        *not_before = (Instant::now() + api.take_retry_after().min(MAX_RETRY_AFTER)).max(*not_before);
        result
    }
}
