//! The middleware that every request passes through. It checks the host and origin, then the token or session. For
//! requests that change state, it also checks the body size and the CSRF token.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, COOKIE};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method, Uri};
use axum::middleware::Next;
use axum::response::Response;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use subtle::ConstantTimeEq;

use super::hosts::{self, HostRejection, SEC_FETCH_SITE};
use super::{Access, AccessError, cookie, headers, login};
use crate::site::request::{Format, response_format};
use crate::site::server::ConnectionInfo;
use crate::site::{BODY_LIMIT, Permissions, Problem, Site, Visitor};

/// The time limit for receiving a request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum body size for an unauthenticated client.
const ANONYMOUS_BODY_LIMIT: usize = 8 * 1024;
/// The header in which scripts send the CSRF token.
const FORM_TOKEN_HEADER: &str = "x-form-token";

/// Checks a request, and adds the security headers to its response.
pub(crate) async fn guard(State(site): State<Site>, request: Request, next: Next) -> Response {
    let format = response_format(request.headers());
    let response = match admit(&site, request).await {
        Ok(Decision::Forward(request)) => next.run(request).await,
        Ok(Decision::Respond(response)) => response,
        Err(error) => reject(&site, error, format),
    };
    headers::add_security_headers(response)
}

enum Decision {
    Forward(Request),
    Respond(Response),
}

/// The client information that is available before authentication.
pub(super) struct ClientInfo {
    pub(super) authority: Authority,
    pub(super) from: Option<IpAddr>,
    pub(super) is_secure: bool,
    /// Whether the browser followed a link from another site, in which case it withholds the session cookie.
    pub(super) is_cross_site: bool,
}

async fn admit(site: &Site, mut request: Request) -> Result<Decision, AccessError> {
    let access = site.access();
    let info = request.extensions().get::<Arc<ConnectionInfo>>().cloned();
    let format = response_format(request.headers());
    let authority = hosts::check(
        &access.hosts,
        info.as_ref().map(|info| info.local.ip()),
        request.method(),
        request.uri(),
        request.headers(),
        format == Format::Events,
    )?;
    let client = access.client(authority, info.as_deref(), request.headers());
    if is_public(request.uri().path()) {
        return Ok(Decision::Forward(request));
    }
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    // Submitting the sign-in form always starts a new session, even if one exists.
    let is_sign_in = request.uri().path() == login::PATH && request.method() == Method::POST;
    let visitor = match access.visitor(&client, request.headers())?.filter(|_| !is_sign_in) {
        Some(visitor) => visitor,
        None if request.uri().path() == login::PATH => {
            return Ok(Decision::Respond(login::handle_anonymous(site, &client, request).await?));
        }
        None if is_read && format == Format::Html => {
            return sign_in_from_url(site, &client, request.uri()).map(Decision::Respond);
        }
        None => return Err(AccessError::Unauthenticated),
    };
    if let Some(info) = info {
        info.mark_authenticated();
    }
    // Redirect even when already signed in, to keep the token out of the browser's history.
    if is_read && format == Format::Html && token_of(request.uri()).is_some() {
        return sign_in_from_url(site, &client, request.uri()).map(Decision::Respond);
    }
    if !is_read {
        request = verify_form(request, &visitor).await?;
    }
    if request.uri().path() == login::LOGOUT_PATH && request.method() == Method::POST {
        return Ok(Decision::Respond(login::sign_out(site, &client, &visitor)));
    }
    if request.uri().path() == login::PATH {
        return Ok(Decision::Respond(login::redirect(site, &client, &login::next_of(request.uri()))));
    }
    request.extensions_mut().insert(visitor);
    Ok(Decision::Forward(request))
}

/// Returns whether a path needs no authentication. The sign-in page needs the assets, and load balancers need the
/// health check.
fn is_public(path: &str) -> bool {
    path.starts_with("/assets/") || path == "/public/health"
}

/// Starts a session and strips the token if the URL has one. Otherwise, redirects to the sign-in page.
fn sign_in_from_url(site: &Site, client: &ClientInfo, uri: &Uri) -> Result<Response, AccessError> {
    let Some(token) = token_of(uri) else {
        let target = uri.path_and_query().map_or("/", |target| target.as_str());
        let query = serde_urlencoded::to_string([("next", target)]).unwrap_or_default();
        return Ok(login::redirect(site, client, &format!("{}?{query}", login::PATH)));
    };
    let permissions = site.access().authenticate(client, &token)?;
    Ok(login::sign_in(site, client, permissions, &without_token(uri)))
}

pub(super) fn token_of(uri: &Uri) -> Option<String> {
    pairs(uri).into_iter().find(|(name, _)| name == "token").map(|(_, token)| token)
}

fn without_token(uri: &Uri) -> String {
    let kept: Vec<_> = pairs(uri).into_iter().filter(|(name, _)| name != "token").collect();
    match serde_urlencoded::to_string(&kept) {
        Ok(query) if !query.is_empty() => format!("{}?{query}", uri.path()),
        _ => uri.path().to_owned(),
    }
}

fn pairs(uri: &Uri) -> Vec<(String, String)> {
    serde_urlencoded::from_str(uri.query().unwrap_or_default()).unwrap_or_default()
}

/// Buffers the body of a state-changing request and verifies its CSRF token.
async fn verify_form(request: Request, visitor: &Visitor) -> Result<Request, AccessError> {
    let (parts, body) = request.into_parts();
    let bytes = read_body(&parts.headers, body, BODY_LIMIT).await?;
    // Browsers attach cookies automatically but not bearer tokens, so only sessions need CSRF protection.
    if visitor.session.is_some() {
        let sent = match parts.headers.get(FORM_TOKEN_HEADER) {
            Some(token) => token.to_str().unwrap_or_default().to_owned(),
            None => token_in_form(&parts.headers, &bytes).unwrap_or_default(),
        };
        if !bool::from(sent.as_bytes().ct_eq(visitor.form_token.as_bytes())) {
            return Err(AccessError::InvalidFormToken);
        }
    }
    Ok(Request::from_parts(parts, Body::from(bytes)))
}

fn token_in_form(headers: &HeaderMap, bytes: &[u8]) -> Option<String> {
    let kind = headers.get(CONTENT_TYPE)?.to_str().ok()?;
    if !kind.starts_with("application/x-www-form-urlencoded") {
        return None;
    }
    let pairs: Vec<(String, String)> = serde_urlencoded::from_bytes(bytes).ok()?;
    pairs.into_iter().find(|(name, _)| name == "form_token").map(|(_, token)| token)
}

pub(super) async fn read_anonymous_body(request: Request) -> Result<Bytes, AccessError> {
    let (parts, body) = request.into_parts();
    read_body(&parts.headers, body, ANONYMOUS_BODY_LIMIT).await
}

async fn read_body(headers: &HeaderMap, body: Body, limit: usize) -> Result<Bytes, AccessError> {
    let declared = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    if declared.is_some_and(|length| length > limit) {
        return Err(AccessError::TooLarge { limit });
    }
    let incomplete = AccessError::IncompleteBody { seconds: BODY_TIMEOUT.as_secs() };
    match tokio::time::timeout(BODY_TIMEOUT, Limited::new(body, limit).collect()).await {
        Ok(Ok(collected)) => Ok(collected.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(AccessError::TooLarge { limit }),
        Ok(Err(_)) | Err(_) => Err(incomplete),
    }
}

fn reject(site: &Site, error: AccessError, format: Format) -> Response {
    if format == Format::Html && matches!(error, AccessError::InvalidSecret | AccessError::Throttled { .. }) {
        return login::form(site, "/", Some(&error));
    }
    let mut response = Problem::from(error.clone()).respond(site, format);
    headers::add_rejection_headers(&mut response, &error);
    response
}

impl Access {
    /// Identifies the visitor by bearer token or cookie. Returns `None` for an anonymous client, and fails on a wrong
    /// token.
    fn visitor(&self, client: &ClientInfo, headers: &HeaderMap) -> Result<Option<Arc<Visitor>>, AccessError> {
        if self.is_preauthenticated {
            // The embedding application has authenticated the request. Forms still need a CSRF token, so all visitors
            // share one session.
            return Ok(Some(Arc::clone(&self.shared_visitor)));
        }
        if let Some(value) = headers.get(AUTHORIZATION) {
            let token = value.to_str().ok().and_then(|text| text.strip_prefix("Bearer "));
            let permissions = self.authenticate(client, token.ok_or(AccessError::InvalidSecret)?.trim())?;
            return Ok(Some(Arc::new(Visitor::bearer(permissions))));
        }
        let name = cookie::name(&client.authority);
        let cookies = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
        Ok(cookies.flat_map(|text| cookie::find(text, &name)).find_map(|secret| self.sessions.find(secret)))
    }

    /// Checks a token or password and returns the permissions it grants.
    pub(super) fn authenticate(&self, client: &ClientInfo, secret: &str) -> Result<Permissions, AccessError> {
        // Tokens cannot be guessed, so a valid one bypasses the throttle.
        if let Some(permissions) = self.credentials.token(secret) {
            return Ok(permissions);
        }
        if let Some(wait) = self.throttle.wait(client.from) {
            return Err(AccessError::Throttled { seconds: wait.as_secs() + 1 });
        }
        match self.credentials.password(secret) {
            Some(permissions) => {
                self.throttle.reset(client.from);
                Ok(permissions)
            }
            None => {
                self.throttle.record_failure(client.from);
                tracing::warn!(target: "beamline::audit", from = ?client.from, "rejected an invalid token or password");
                Err(AccessError::InvalidSecret)
            }
        }
    }

    fn client(&self, authority: Authority, info: Option<&ConnectionInfo>, headers: &HeaderMap) -> ClientInfo {
        let mut from = info.map(|info| info.peer.ip());
        let mut is_secure = false;
        if self.trusts_proxy {
            let last = |name: &str| headers.get_all(name).iter().next_back()?.to_str().ok()?.rsplit(',').next();
            from = last("x-forwarded-for").and_then(|address| address.trim().parse().ok()).or(from);
            is_secure = last("x-forwarded-proto").is_some_and(|proto| proto.trim() == "https");
        }
        ClientInfo {
            authority,
            from,
            is_secure,
            is_cross_site: headers.get(SEC_FETCH_SITE).is_some_and(|site| site == "cross-site"),
        }
    }
}

impl From<HostRejection> for AccessError {
    fn from(foreign: HostRejection) -> Self {
        match foreign {
            HostRejection::NoHost => AccessError::NoHost,
            HostRejection::Host(host) => AccessError::HostNotAllowed { host },
            HostRejection::Origin => AccessError::CrossOrigin,
        }
    }
}
