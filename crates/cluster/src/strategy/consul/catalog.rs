//! Queries Consul's HTTP API for a service's addresses. Consul returns each list whole, without pages.

use beamline_proto::NodeName;
use beamline_util::text::decode;
use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use tracing::warn;

use super::{
    Consul, Endpoint, NameTemplate, ServiceKey,
    entry::{CatalogEntry, HealthEntry, Instance, Located},
    settings::{Settings, TOKEN_FILE, invalid_url, tokens},
};
use crate::{
    reports::Answer,
    strategy::service::{
        ExternalError,
        http::{Attempts, HttpClient, parse_json, status_error},
        poll::Directory,
        variable,
    },
    strategy::settings_file,
};

const SERVICE: &str = "Consul";
/// The characters that need an escape in a URL.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

pub(super) struct Catalog {
    config: Consul,
    base_url: String,
    template: NameTemplate,
    http: HttpClient,
}

impl Catalog {
    pub(super) fn new(config: &Consul, own: &NodeName) -> Result<Self, ExternalError> {
        let Settings { base_url, tls, warnings, overridden } = Settings::new(config, &variable)?;
        for warning in warnings {
            warn!("connecting to {SERVICE}: {warning}");
        }
        for setting in overridden {
            setting.log();
        }
        Ok(Self {
            base_url,
            template: NameTemplate::new(config, own.alive())?,
            http: HttpClient::new(SERVICE, tls, config.deadline),
            config: config.clone(),
        })
    }

    /// Returns the instances that one endpoint lists in `dc`. An empty `dc` means the agent's datacenter.
    async fn instances(&self, endpoint: Endpoint, dc: &str) -> Result<Vec<Instance>, ExternalError> {
        let name = utf8_percent_encode(&self.config.service_name, RESERVED);
        let query = self.query(dc);
        let by_name = self.config.key == ServiceKey::Name;
        let entries: Vec<HealthEntry> = match endpoint {
            Endpoint::Health => self.get_list(&format!("health/service/{name}?{query}")).await?,
            Endpoint::Catalog => {
                let entries: Vec<CatalogEntry> = self.get_list(&format!("catalog/service/{name}?{query}")).await?;
                let without_checks = |entry: CatalogEntry| HealthEntry {
                    node: Located { node: entry.node, address: entry.address },
                    service: Located {
                        address: if by_name { String::new() } else { entry.service_address },
                        ..Located::default()
                    },
                    checks: None,
                };
                entries.into_iter().map(without_checks).collect()
            }
            Endpoint::Agent => {
                let path = if by_name { "agent/health/service/name" } else { "agent/service" };
                match self.get(&format!("{path}/{name}?{}", self.query(""))).await? {
                    response if response.status() == StatusCode::NOT_FOUND => Vec::new(),
                    response if by_name => self.parse(&response)?,
                    response => vec![HealthEntry { service: self.parse(&response)?, ..HealthEntry::default() }],
                }
            }
        };
        Ok(entries.into_iter().map(|entry| entry.into_instance(self.config.expected)).collect())
    }

    fn query(&self, dc: &str) -> String {
        let parameters = [
            ("dc", Some(dc.to_owned()).filter(|dc| !dc.is_empty())),
            ("filter", self.config.filter.clone()),
            ("ns", variable("CONSUL_NAMESPACE")),
            ("partition", variable("CONSUL_PARTITION")),
        ];
        let mut pairs = Vec::new();
        for (name, value) in parameters {
            pairs.extend(value.map(|value| format!("{name}={}", utf8_percent_encode(&value, RESERVED))));
        }
        pairs.join("&")
    }

    async fn get_list<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>, ExternalError> {
        let response = self.get(path).await?;
        let list: Vec<T> = self.parse(&response)?;
        // Consul hides the entries that a token cannot read, instead of refusing the query.
        let is_filtered = response.headers().get("x-consul-results-filtered-by-acls").is_some_and(|is| is == "true");
        if list.is_empty() && is_filtered { Err(self.forbidden()) } else { Ok(list) }
    }

    /// Sends a request, with retries. Returns a response whose status is a success or a client error other than 429.
    async fn get(&self, path: &str) -> Result<Response<Bytes>, ExternalError> {
        let mut attempts = Attempts::default();
        loop {
            let mut request = Request::get(format!("{}/v1/{path}", self.base_url));
            if let Some(token) = self.token().await? {
                request = request.header("x-consul-token", token);
            }
            let error = match self.http.send(request.body(Bytes::new()).map_err(|_| invalid_url())?).await {
                // The agent's health API sends its list with 429 or 503 if a check is not passing.
                Ok(mut response) if path.starts_with("agent/health/") && is_health_report(&response) => {
                    *response.status_mut() = StatusCode::OK;
                    return Ok(response);
                }
                Ok(response) => match status_error(SERVICE, &response, &String::from_utf8_lossy(response.body())) {
                    ExternalError::Query { .. } => return Ok(response),
                    error => error,
                },
                Err(error) => error,
            };
            attempts.back_off(error).await?;
        }
    }

    fn parse<T: DeserializeOwned>(&self, response: &Response<Bytes>) -> Result<T, ExternalError> {
        let message = || String::from_utf8_lossy(response.body());
        match response.status() {
            status if status.is_success() => parse_json(SERVICE, response.body()),
            StatusCode::FORBIDDEN if message().contains("Permission denied") => Err(self.forbidden()),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                Err(invalid_token("the token is unknown or has expired; check `access_token` or CONSUL_HTTP_TOKEN"))
            }
            _ => Err(status_error(SERVICE, response, &message())),
        }
    }

    /// Returns the ACL token. Its file is read each time, because tokens are rotated.
    async fn token(&self) -> Result<Option<HeaderValue>, ExternalError> {
        let mut in_file = None;
        if let Some(path) = variable(TOKEN_FILE).filter(|_| self.config.access_token.is_none()) {
            let text = settings_file::load(&path).await.and_then(|bytes| decode(&bytes).exact());
            let text = text.map_err(|error| invalid_token(&format!("cannot read the token file {path:?}: {error}")))?;
            // The variable's token, or the agent's default one, would be another identity.
            if text.trim().is_empty() {
                return Err(invalid_token(&format!("the token file {path:?} is empty; fill it or unset {TOKEN_FILE}")));
            }
            in_file = Some(text);
        }
        let Some((_, token)) = tokens(&self.config, in_file.as_deref(), &variable).into_iter().next() else {
            return Ok(None);
        };
        let mut header = HeaderValue::from_bytes(token.as_bytes())
            .map_err(|_| invalid_token("the token contains control characters"))?;
        header.set_sensitive(true);
        Ok(Some(header))
    }

    fn forbidden(&self) -> ExternalError {
        ExternalError::Forbidden { service: SERVICE, permission: self.permissions() }
    }

    fn permissions(&self) -> String {
        format!("service:read for {:?} and node:read for its nodes", self.config.service_name)
    }
}

impl Directory for Catalog {
    async fn list(&mut self) -> Result<Answer, ExternalError> {
        let datacenters = match self.config.datacenters.as_slice() {
            [] => vec![String::new()],
            [name] if name == "all" => self.get_list("catalog/datacenters").await?,
            names => names.to_vec(),
        };
        let mut answer = Answer::default();
        for dc in &datacenters {
            for endpoint in &self.config.list_using {
                for Instance { host, failing_check } in self.instances(*endpoint, dc).await? {
                    match (self.template.name(&host, dc), failing_check.filter(|_| self.config.passing)) {
                        (Some(node), None) => drop(answer.nodes.insert(node)),
                        // A failing check often means that a database is down, and the node itself is still needed.
                        (Some(node), Some(check)) => answer.hold(node, check.reason()),
                        (None, _) => {
                            let reason = "its address does not form a node name".to_owned();
                            answer.skipped.insert(format!("the instance at {host:?}"), reason);
                        }
                    }
                }
            }
        }
        for node in &answer.nodes {
            answer.draining.remove(node);
            answer.skipped.remove(node.as_str());
        }
        if !answer.is_empty() {
            return Ok(answer);
        }
        // Older versions never reveal that they have hidden entries, and newer ones not to anonymous clients.
        let reason = format!(
            "the service {:?} has no instance with an address; if Consul uses ACLs, set a token that has {}",
            self.config.service_name,
            self.permissions()
        );
        Err(ExternalError::Empty { service: SERVICE, reason })
    }
}

fn is_health_report(response: &Response<Bytes>) -> bool {
    matches!(response.status(), StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE)
        && response.body().trim_ascii_start().starts_with(b"[")
}

fn invalid_token(reason: &str) -> ExternalError {
    ExternalError::Credentials { service: SERVICE, reason: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn token_can_have_any_letters() {
        let mut config = Consul::new("shop");
        config.access_token = Some("h\u{f6}sh".into());
        let catalog = Catalog::new(&config, &"shop@127.0.0.1".parse().unwrap()).unwrap();
        assert_eq!(catalog.token().await.unwrap().unwrap().as_bytes(), "h\u{f6}sh".as_bytes());
    }
}
