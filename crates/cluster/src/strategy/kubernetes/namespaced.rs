//! Requests for single objects in the account's own namespace. The lease store makes them.

use http::Method;
use serde_json::Value;

use super::api::{Api, MAX_RESPONSE_SIZE, percent_encode};
use super::{Kubernetes, KubernetesError};

/// A client with the credentials of the pod's service account, or else of the kubeconfig.
///
/// Its methods take an API `group` such as `/apis/apps/v1`, and a `resource` such as `deployments/shop`.
pub struct KubernetesApi(Api);

impl Default for KubernetesApi {
    fn default() -> KubernetesApi {
        KubernetesApi(Api::new(Kubernetes::new("", "")))
    }
}

impl KubernetesApi {
    /// Reads an object.
    pub async fn get(&mut self, group: &str, resource: &str) -> Result<Value, KubernetesError> {
        self.request(Method::GET, group, resource, None).await
    }

    /// Creates an object.
    pub async fn create(&mut self, group: &str, resource: &str, object: &Value) -> Result<Value, KubernetesError> {
        self.request(Method::POST, group, resource, Some(object)).await
    }

    /// Applies a JSON merge patch to an object.
    pub async fn patch(&mut self, group: &str, resource: &str, patch: &Value) -> Result<Value, KubernetesError> {
        self.request(Method::PATCH, group, resource, Some(patch)).await
    }

    async fn request(
        &mut self,
        method: Method,
        group: &str,
        resource: &str,
        body: Option<&Value>,
    ) -> Result<Value, KubernetesError> {
        self.0.refresh().await?;
        let path = format!("{group}/namespaces/{}/{resource}", percent_encode(self.0.namespace()));
        self.0.exchange(method, &path, body.map(Value::to_string), MAX_RESPONSE_SIZE).await
    }
}
