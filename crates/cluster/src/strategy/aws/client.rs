//! Sends signed requests to an AWS API, and keeps its credentials fresh.

use std::{mem, sync::Arc};

use bytes::Bytes;
use http::{Request, Uri, header::CONTENT_TYPE};
use reqsign_aws_v4::{Credential, IMDSv2RegionProvider, RequestSigner};
use reqsign_core::{Context, SignRequest, SigningCredential, hash::hex_sha256};
use tokio::time::timeout;
use tracing::warn;

use super::{AwsOptions, context, credentials::CredentialSources, failure, profile, settings};
use crate::strategy::service::{
    ExternalError, SslOptions,
    http::{Attempts, HttpClient},
    variable,
};

const MAX_PAGES: usize = 1000;

/// The domains of the regions that are not under `amazonaws.com`, by the start of their names.
const DOMAINS: [(&str, &str); 6] = [
    ("cn-", "amazonaws.com.cn"),
    ("eusc-", "amazonaws.eu"),
    ("us-iso-", "c2s.ic.gov"),
    ("us-isob-", "sc2s.sgov.gov"),
    ("us-isof-", "csp.hci.ic.gov"),
    ("eu-isoe-", "cloud.adc-e.uk"),
];

/// The parts of the protocol that differ between AWS services.
pub(crate) struct Api {
    /// The name in messages, such as `EC2`.
    pub(crate) service: &'static str,
    /// The name in host names, signatures and permissions, such as `ec2`.
    pub(crate) id: &'static str,
    pub(crate) content_type: &'static str,
    /// The start of the `X-Amz-Target` header, for an API that names the action there.
    pub(crate) target: Option<&'static str>,
    /// Returns the code and the message of an error response.
    pub(crate) parse_error: fn(&[u8]) -> Option<(String, String)>,
}

/// A client for one API in one region.
pub(crate) struct AwsClient {
    api: &'static Api,
    options: AwsOptions,
    http: Arc<HttpClient>,
    context: Context,
    sources: CredentialSources,
    credential: Option<Credential>,
    /// The code of the latest error response.
    last_code: Option<String>,
    /// Whether the profile's ignored keys have been looked for.
    has_checked_profile: bool,
}

impl AwsClient {
    pub(crate) fn new(api: &'static Api, mut options: AwsOptions) -> Self {
        let mut tls = SslOptions::default();
        tls.cacertfile = variable("AWS_CA_BUNDLE").map(Into::into);
        let http = Arc::new(HttpClient::new(api.service, tls, options.deadline));
        let context = context::new(http.clone());
        for warning in settings::ignored_variables(&variable) {
            warn!("connecting to {}: {warning}", api.service);
        }
        for setting in settings::resolve(api.service, &mut options, &variable) {
            setting.log();
        }
        let sources = CredentialSources::default();
        Self { api, options, http, context, sources, credential: None, last_code: None, has_checked_profile: false }
    }

    /// Calls `action`, with retries, and returns the body of the response.
    pub(crate) async fn call(&mut self, action: &str, body: Bytes) -> Result<Bytes, ExternalError> {
        // A file that cannot be read is reported where the region or the credentials depend on it.
        if !mem::replace(&mut self.has_checked_profile, true)
            && let Ok(profile) = profile::load(&self.context).await
        {
            for warning in settings::ignored_keys(&|key| profile.get(key).map(str::to_owned)) {
                warn!("connecting to {}: {warning}", self.api.service);
            }
        }
        let mut attempts = Attempts::default();
        loop {
            let had_credential = self.credential.is_some();
            match self.call_once(action, body.clone()).await {
                Ok(body) => return Ok(body),
                Err(error @ ExternalError::Credentials { .. }) => {
                    // Credentials can be revoked or replaced before they expire, so try once with fresh ones.
                    self.credential = None;
                    if !had_credential {
                        return Err(error);
                    }
                }
                Err(error) => attempts.back_off(error).await?,
            }
        }
    }

    /// Returns whether the latest call failed with this error code.
    #[cfg(feature = "ecs")]
    pub(crate) fn failed_with(&self, code: &str) -> bool {
        self.last_code.as_deref() == Some(code)
    }

    async fn call_once(&mut self, action: &str, body: Bytes) -> Result<Bytes, ExternalError> {
        self.last_code = None;
        let region = self.region().await?;
        let endpoint = self.endpoint(&region)?;
        let credential = self.credential().await?;
        let request = self.sign(endpoint, &region, &credential, action, body).await;
        // The signer's errors can quote a header.
        let request = request.map_err(|_| self.credentials_error("the keys contain invalid characters"))?;
        let response = self.http.send(request).await?;
        if response.status().is_success() {
            return Ok(response.into_body());
        }
        let (code, message) = (self.api.parse_error)(response.body()).unwrap_or_default();
        let error = failure::classify(self.api, action, &response, &code, &message);
        self.last_code = Some(code);
        Err(error)
    }

    async fn sign(
        &self,
        endpoint: Uri,
        region: &str,
        credential: &Credential,
        action: &str,
        body: Bytes,
    ) -> reqsign_core::Result<Request<Bytes>> {
        let mut request = Request::post(endpoint)
            .header(CONTENT_TYPE, self.api.content_type)
            .header("x-amz-content-sha256", hex_sha256(self.context.crypto_provider()?, &body)?);
        if let Some(target) = self.api.target {
            request = request.header("x-amz-target", format!("{target}.{action}"));
        }
        let (mut head, body) = request.body(body)?.into_parts();
        RequestSigner::new(self.api.id, region).sign_request(&self.context, &mut head, Some(credential), None).await?;
        Ok(Request::from_parts(head, body))
    }

    /// Returns the region, which is looked up only once.
    pub(crate) async fn region(&mut self) -> Result<String, ExternalError> {
        let invalid = |reason| ExternalError::Setting { key: "region", reason };
        if self.options.region.is_none() {
            let profile = profile::load(&self.context).await.map_err(|problem| self.credentials_error(&problem))?;
            self.options.region = profile.region().map(str::to_owned);
        }
        if self.options.region.is_none() {
            self.options.region = IMDSv2RegionProvider::new().resolve_region(&self.context).await.map_err(|error| {
                invalid(format!(
                    "it is not set, and the instance's metadata is unavailable ({error}); set it or AWS_REGION"
                ))
            })?;
        }
        match self.options.region.clone() {
            Some(region) if !region.is_empty() && region.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') => {
                Ok(region)
            }
            Some(other) => Err(invalid(format!("{other:?} is not a region such as \"eu-central-1\""))),
            None => {
                Err(invalid("it is not set, and the instance's metadata is turned off; set it or AWS_REGION".into()))
            }
        }
    }

    fn endpoint(&self, region: &str) -> Result<Uri, ExternalError> {
        let url = self.options.endpoint_url.clone().unwrap_or_else(|| default_endpoint(self.api.id, region));
        url.parse().ok().filter(|uri: &Uri| matches!(uri.scheme_str(), Some("http" | "https"))).ok_or_else(|| {
            ExternalError::Setting { key: "endpoint_url", reason: "it is not an http or https URL".into() }
        })
    }

    async fn credential(&mut self) -> Result<Credential, ExternalError> {
        if let Some(credential) = self.credential.clone().filter(Credential::is_valid) {
            return Ok(credential);
        }
        let problem = match timeout(self.options.deadline, self.sources.load(&self.context)).await {
            Ok(Ok(credential)) => return Ok(self.credential.insert(credential).clone()),
            Ok(Err(problem)) => problem,
            Err(_) => "loading the credentials timed out".to_owned(),
        };
        // The old credentials may still work.
        self.credential.clone().ok_or_else(|| self.credentials_error(&problem))
    }

    fn credentials_error(&self, reason: &str) -> ExternalError {
        ExternalError::Credentials { service: self.api.service, reason: reason.to_owned() }
    }

    /// Reads an item of the instance's metadata through IMDSv2. Returns `None` if that fails.
    #[cfg(feature = "ec2")]
    pub(crate) async fn instance_metadata(&self, item: &str) -> Option<String> {
        let is_set = |name, value| variable(name).is_some_and(|found| found.eq_ignore_ascii_case(value));
        let endpoint = match variable("AWS_EC2_METADATA_SERVICE_ENDPOINT") {
            _ if is_set("AWS_EC2_METADATA_DISABLED", "true") => return None,
            Some(endpoint) => endpoint.trim_end_matches('/').to_owned(),
            None if is_set("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE", "IPv6") => "http://[fd00:ec2::254]".to_owned(),
            None => "http://169.254.169.254".to_owned(),
        };
        let fetch = async |request: http::request::Builder| {
            let response = self.http.send(request.body(Bytes::new()).ok()?).await.ok()?;
            response.status().is_success().then(|| String::from_utf8_lossy(response.body()).into_owned())
        };
        let token = Request::put(format!("{endpoint}/latest/api/token")).header("content-length", "0");
        let token = fetch(token.header("x-aws-ec2-metadata-token-ttl-seconds", "60")).await?;
        fetch(Request::get(format!("{endpoint}/latest/meta-data/{item}")).header("x-aws-ec2-metadata-token", token))
            .await
    }
}

fn default_endpoint(service: &str, region: &str) -> String {
    let special = DOMAINS.iter().find(|(start, _)| region.starts_with(start));
    let domain = special.map_or("amazonaws.com", |(_, domain)| domain);
    format!("https://{service}.{region}.{domain}/")
}

/// The position in a paged listing. A page can be empty and still have a successor.
#[derive(Default)]
pub(crate) struct Pages {
    /// The token that requests the next page.
    pub(crate) token: Option<String>,
    count: usize,
}

impl Pages {
    /// Takes the token of the latest page, and returns whether another page follows.
    pub(crate) fn advance(&mut self, api: &Api, token: Option<String>) -> Result<bool, ExternalError> {
        self.token = token.filter(|token| !token.is_empty());
        self.count += 1;
        if self.token.is_some() && self.count >= MAX_PAGES {
            let reason = format!("the listing has more than {MAX_PAGES} pages");
            return Err(ExternalError::Query { service: api.service, reason });
        }
        Ok(self.token.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The domains are those of botocore 1.45.8.
    #[test]
    fn uses_the_domain_of_the_regions_partition() {
        for (region, expected) in [
            ("eu-west-1", "https://ec2.eu-west-1.amazonaws.com/"),
            ("us-gov-west-1", "https://ec2.us-gov-west-1.amazonaws.com/"),
            ("cn-north-1", "https://ec2.cn-north-1.amazonaws.com.cn/"),
            ("eusc-de-east-1", "https://ec2.eusc-de-east-1.amazonaws.eu/"),
            ("us-iso-east-1", "https://ec2.us-iso-east-1.c2s.ic.gov/"),
            ("us-isob-east-1", "https://ec2.us-isob-east-1.sc2s.sgov.gov/"),
            ("us-isof-south-1", "https://ec2.us-isof-south-1.csp.hci.ic.gov/"),
            ("eu-isoe-west-1", "https://ec2.eu-isoe-west-1.cloud.adc-e.uk/"),
        ] {
            assert_eq!(default_endpoint("ec2", region), expected);
        }
    }
}
