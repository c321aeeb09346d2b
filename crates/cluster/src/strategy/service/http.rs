//! An HTTP client with a deadline and a size limit, and the rules for retrying its requests.

use std::{sync::Mutex, time::Duration};

use beamline_util::backoff::{Backoff, jittered};
use beamline_util::lock;
use bytes::Bytes;
use http::{Request, Response, StatusCode, header::RETRY_AFTER};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{client::legacy::Client, rt::TokioExecutor};
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};

use super::{ExternalError, SslOptions};
use crate::strategy::connector::{TcpConnector, tcp_connector};
use crate::strategy::describe::{display_address, root_cause};

const MAX_RESPONSE_BYTES: usize = 32 << 20;
/// How much of a service's error message is kept.
const MAX_MESSAGE_CHARS: usize = 300;
const MAX_ATTEMPTS: u32 = 3;
/// The longest first delay after a failure and after throttling. Each doubles with further attempts.
const FAILURE_DELAY: Duration = Duration::from_millis(100);
const THROTTLE_DELAY: Duration = Duration::from_secs(1);
/// A request is not retried if the service asks for a longer delay. The next poll waits for it instead.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(5);

type Pool = Client<HttpsConnector<TcpConnector>, Full<Bytes>>;

/// A client for one service.
#[derive(Debug)]
pub(crate) struct HttpClient {
    service: &'static str,
    tls: SslOptions,
    deadline: Duration,
    /// Created by the first request, and dropped after a failed one so that the TLS files are read again.
    pool: Mutex<Option<Pool>>,
}

impl HttpClient {
    pub(crate) fn new(service: &'static str, tls: SslOptions, deadline: Duration) -> Self {
        Self { service, tls, deadline, pool: Mutex::default() }
    }

    /// Sends a request and reads the whole response, whatever its status.
    pub(crate) async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, ExternalError> {
        let service = self.service;
        let address = display_address(request.uri());
        let kept = lock(&self.pool).take();
        let pool = match kept {
            Some(pool) => pool,
            None => self.new_pool().await?,
        };
        let exchange = async {
            let (head, body) = pool.request(request.map(Full::new)).await?.into_parts();
            let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await?.to_bytes();
            Ok::<_, Box<dyn std::error::Error + Send + Sync>>(Response::from_parts(head, body))
        };
        match timeout(self.deadline, exchange).await {
            Ok(Ok(response)) => {
                *lock(&self.pool) = Some(pool);
                Ok(response)
            }
            Ok(Err(error)) if error.is::<LengthLimitError>() => {
                let reason = format!("the response exceeds {} MiB", MAX_RESPONSE_BYTES >> 20);
                Err(ExternalError::Query { service, reason })
            }
            Ok(Err(error)) => Err(ExternalError::Unreachable { service, address, reason: root_cause(&*error) }),
            Err(_) => Err(ExternalError::TimedOut { service, address, after: self.deadline }),
        }
    }

    async fn new_pool(&self) -> Result<Pool, ExternalError> {
        let mut tcp = tcp_connector();
        tcp.set_connect_timeout(Some(self.deadline / 3));
        let mut builder =
            HttpsConnectorBuilder::new().with_tls_config(beamline_util::tls::load(&self.tls).await?).https_or_http();
        if let Some(name) = beamline_util::tls::server_name(&self.tls) {
            let invalid =
                |_| ExternalError::Setting { key: "ssl_opts", reason: format!("{name:?} is not a host name") };
            builder = builder
                .with_server_name_resolver(FixedServerNameResolver::new(name.to_owned().try_into().map_err(invalid)?));
        }
        Ok(Client::builder(TokioExecutor::new()).build(builder.enable_http1().wrap_connector(tcp)))
    }
}

/// Classifies a failed response by its status alone. `message` is the service's explanation.
pub(crate) fn status_error(service: &'static str, response: &Response<Bytes>, message: &str) -> ExternalError {
    let status = response.status();
    let reason = match message.trim() {
        "" => status.to_string(),
        message => format!("{status} ({})", message.chars().take(MAX_MESSAGE_CHARS).collect::<String>()),
    };
    match status {
        StatusCode::TOO_MANY_REQUESTS => throttled(service, response),
        _ if status.is_server_error() => ExternalError::Unavailable { service, reason },
        _ => ExternalError::Query { service, reason },
    }
}

pub(crate) fn throttled(service: &'static str, response: &Response<Bytes>) -> ExternalError {
    let seconds = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse().ok());
    ExternalError::Throttled { service, retry_after: seconds.map(Duration::from_secs) }
}

#[cfg_attr(not(any(feature = "consul", feature = "ecs")), expect(dead_code))]
pub(crate) fn parse_json<T: DeserializeOwned>(service: &'static str, body: &[u8]) -> Result<T, ExternalError> {
    serde_json::from_slice(body)
        .map_err(|error| ExternalError::Query { service, reason: format!("unexpected response: {error}") })
}

/// The failed attempts of one request.
#[derive(Default)]
pub(crate) struct Attempts {
    failures: u32,
    /// The last backoff, before jitter.
    backoff: Duration,
}

impl Attempts {
    /// Waits before the next attempt, or returns `error` if there should be none.
    pub(crate) async fn back_off(&mut self, error: ExternalError) -> Result<(), ExternalError> {
        self.failures += 1;
        let delay = match &error {
            _ if self.failures >= MAX_ATTEMPTS => None,
            ExternalError::Throttled { retry_after: None, .. } => Some(self.next_delay(THROTTLE_DELAY)),
            ExternalError::Throttled { retry_after, .. } => retry_after.filter(|delay| *delay <= MAX_RETRY_AFTER),
            ExternalError::Unavailable { .. } | ExternalError::Unreachable { .. } => {
                Some(self.next_delay(FAILURE_DELAY))
            }
            _ => None,
        };
        sleep(delay.ok_or(error)?).await;
        Ok(())
    }

    fn next_delay(&mut self, first: Duration) -> Duration {
        self.backoff = Backoff::new(first, MAX_RETRY_AFTER).after(self.backoff);
        jittered(&mut rand::rng(), self.backoff)
    }
}
