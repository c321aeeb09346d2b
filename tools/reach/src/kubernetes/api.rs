//! Requests to the Kubernetes API with the user's rights, and the explanations of their failures.

use std::sync::{Arc, Mutex, PoisonError};

use beamline_cluster::internal::UserLogin;
use beamline_node::ErrorChain;
use futures_util::AsyncBufRead;
use http::Request;
use kube::client::Connection;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;

use crate::dialer::in_time;
use crate::{ErrorKind, ReachError};

const LOG_IN: &str = "log in again, and check that `kubectl get pods` works";

/// The permission that a request needs.
#[derive(Clone, Copy)]
pub(super) struct Rule {
    /// The API group, which is empty for the core group.
    pub(super) group: &'static str,
    /// The resource, or `resource/subresource`.
    pub(super) resource: &'static str,
    pub(super) verbs: &'static [&'static str],
}

/// A client for one namespace.
pub(super) struct Api {
    login: Mutex<Arc<UserLogin>>,
    pub(super) context: String,
    pub(super) namespace: String,
}

impl Api {
    pub(super) async fn open(context: Option<&str>, namespace: Option<&str>) -> Result<Api, ReachError> {
        let login = log_in(context.map(str::to_owned)).await?;
        let context = login.context().to_owned();
        let namespace = namespace.unwrap_or(login.namespace()).to_owned();
        Ok(Api { login: Mutex::new(Arc::new(login)), context, namespace })
    }

    /// Reads the credentials again. The context and the server stay, even if the user has switched to others.
    pub(super) async fn renew_login(&self) {
        if let Ok(login) = log_in(Some(self.context.clone())).await
            && login.server() == self.login().server()
        {
            *self.login.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(login);
        }
    }

    /// Reads an object, or the list of all objects if `name` is empty.
    pub(super) async fn get<T: DeserializeOwned>(&self, rule: Rule, name: &str) -> Result<T, ReachError> {
        self.query(rule, name, "").await
    }

    pub(super) async fn query<T: DeserializeOwned>(
        &self,
        rule: Rule,
        name: &str,
        query: &str,
    ) -> Result<T, ReachError> {
        let login = self.login();
        let request = self.request(rule, name, query)?;
        let text =
            async { login.client().request_text(request).await.map_err(|error| self.explain(rule, name, &error)) };
        let text = in_time(&format!("the Kubernetes API at {}", login.server()), text).await?;
        // The parser's message could quote a secret.
        serde_json::from_str(&text).map_err(|_| {
            let cause = format!("cannot parse the {} from {}", rule.resource, login.server());
            ReachError::new(ErrorKind::Unreachable, cause, "check that the kubeconfig names a Kubernetes API")
        })
    }

    pub(super) async fn stream(&self, rule: Rule, query: &str) -> Result<impl AsyncBufRead + use<>, ReachError> {
        let request = self.request(rule, "", query)?;
        self.login().client().request_stream(request).await.map_err(|error| self.explain(rule, "", &error))
    }

    pub(super) async fn websocket(&self, rule: Rule, pod: &str, query: &str) -> Result<Connection, ReachError> {
        let request = self.request(rule, pod, query)?;
        self.login().client().connect(request).await.map_err(|error| self.explain(rule, pod, &error))
    }

    pub(super) fn scope(&self) -> String {
        format!("namespace {} of context {}", self.namespace, self.context)
    }

    fn login(&self) -> Arc<UserLogin> {
        Arc::clone(&self.login.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn request(&self, rule: Rule, name: &str, query: &str) -> Result<Request<Vec<u8>>, ReachError> {
        let root = if rule.group.is_empty() { "/api".to_owned() } else { format!("/apis/{}", rule.group) };
        let (resource, subresource) = rule.resource.split_once('/').unwrap_or((rule.resource, ""));
        let path =
            format!("{root}/v1/namespaces/{}/{resource}/{}/{subresource}", encode(&self.namespace), encode(name));
        let request = Request::get(format!("{}?{query}", path.trim_end_matches('/'))).body(Vec::new());
        request.map_err(|error| ReachError::new(ErrorKind::Usage, error, "check the names"))
    }

    fn explain(&self, rule: Rule, name: &str, error: &kube::Error) -> ReachError {
        let Rule { group, resource, verbs } = rule;
        let login = self.login();
        let scope = self.scope();
        match error {
            kube::Error::Api(status) if status.code == 401 => {
                let cause = format!("the login of context {} has expired or is invalid", self.context);
                ReachError::new(ErrorKind::Denied, cause, LOG_IN)
            }
            kube::Error::Api(status) if status.code == 403 => ReachError::new(
                ErrorKind::Denied,
                format!("you may not use {resource} in {scope}: {}", status.message),
                format!(
                    "add this rule to your Role: {{apiGroups: [{group:?}], resources: [{resource:?}], verbs: {verbs:?}}}"
                ),
            ),
            kube::Error::Api(status) if status.code == 404 => {
                let kind = resource.split('/').next().unwrap_or(resource);
                let cause = format!("there is no {} {name} in {scope}", kind.trim_end_matches('s'));
                let fix = format!("check the name with `kubectl get {kind}`, or pass --namespace or --context");
                ReachError::new(ErrorKind::NotFound, cause, fix)
            }
            kube::Error::Api(status) => ReachError::new(
                ErrorKind::Unreachable,
                format!(
                    "the request for {resource} {name} failed with status {}: {:.300}",
                    status.code, status.message
                ),
                "check that the pod is running, and that any proxy in front of the API allows WebSockets",
            ),
            _ => ReachError::new(
                ErrorKind::Unreachable,
                format!("cannot use the Kubernetes API at {}: {}", login.server(), login.describe_error(error)),
                "check your network or VPN, and your login, with `kubectl get pods`",
            ),
        }
    }
}

/// There is no time limit, because a credential plugin can wait for the user.
async fn log_in(context: Option<String>) -> Result<UserLogin, ReachError> {
    let fix = "check the context with `kubectl config get-contexts`, and log in again if your login has expired";
    match tokio::task::spawn_blocking(move || UserLogin::open(context.as_deref())).await {
        Ok(login) => login.map_err(|error| ReachError::new(ErrorKind::Config, ErrorChain(&error), fix)),
        Err(_) => Err(ReachError::new(ErrorKind::Config, "cannot use the kubeconfig's credentials", LOG_IN)),
    }
}

/// Encodes one segment of a path, or one value of a query.
pub(super) fn encode(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.');
    utf8_percent_encode(text, RESERVED).to_string()
}
