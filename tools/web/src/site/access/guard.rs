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

use super::hosts::{self, Foreign, SEC_FETCH_SITE};
use super::{Access, Refusal, cookie, headers, login};
use crate::site::ask::{Form, form_of};
use crate::site::server::Arrival;
use crate::site::{BODY_LIMIT, Power, Problem, Site, Visitor};

/// The time limit for receiving a request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum body size for an unauthenticated client.
const ANONYMOUS_BODY_LIMIT: usize = 8 * 1024;
/// The header in which scripts send the CSRF token.
const FORM_TOKEN_HEADER: &str = "x-form-token";

/// Checks a request, and adds the security headers to its response.
pub(crate) async fn guard(State(site): State<Site>, request: Request, next: Next) -> Response {
    let form = form_of(request.headers());
    let response = match admit(&site, request).await {
        Ok(Decision::Forward(request)) => next.run(request).await,
        Ok(Decision::Respond(response)) => response,
        Err(refusal) => refuse(&site, refusal, form),
    };
    headers::seal(response)
}

enum Decision {
    Forward(Request),
    Respond(Response),
}

/// The client information that is available before authentication.
pub(super) struct Caller {
    pub(super) authority: Authority,
    pub(super) from: Option<IpAddr>,
    pub(super) is_secure: bool,
    /// Whether the browser followed a link from another site, in which case it withholds the session cookie.
    pub(super) is_led: bool,
}

async fn admit(site: &Site, mut request: Request) -> Result<Decision, Refusal> {
    let access = site.access();
    let arrival = request.extensions().get::<Arc<Arrival>>().cloned();
    let form = form_of(request.headers());
    let authority = hosts::check(
        &access.hosts,
        arrival.as_ref().map(|arrival| arrival.local.ip()),
        request.method(),
        request.uri(),
        request.headers(),
        form == Form::Events,
    )?;
    let caller = access.caller(authority, arrival.as_deref(), request.headers());
    if is_public(request.uri().path()) {
        return Ok(Decision::Forward(request));
    }
    let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
    // Submitting the sign-in form always starts a new session, even if one exists.
    let is_sign_in = request.uri().path() == login::PATH && request.method() == Method::POST;
    let visitor = match access.visitor(&caller, request.headers())?.filter(|_| !is_sign_in) {
        Some(visitor) => visitor,
        None if request.uri().path() == login::PATH => {
            return Ok(Decision::Respond(login::stranger(site, &caller, request).await?));
        }
        None if is_read && form == Form::Html => {
            return sign_in_from_url(site, &caller, request.uri()).map(Decision::Respond);
        }
        None => return Err(Refusal::NoEntry),
    };
    if let Some(arrival) = arrival {
        arrival.is_known();
    }
    // Redirect even when already signed in, to keep the token out of the browser's history.
    if is_read && form == Form::Html && token_of(request.uri()).is_some() {
        return sign_in_from_url(site, &caller, request.uri()).map(Decision::Respond);
    }
    if !is_read {
        request = verify_form(request, &visitor).await?;
    }
    if request.uri().path() == login::LEAVE && request.method() == Method::POST {
        return Ok(Decision::Respond(login::leave(site, &caller, &visitor)));
    }
    if request.uri().path() == login::PATH {
        return Ok(Decision::Respond(login::lead(site, &caller, &login::next_of(request.uri()))));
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
fn sign_in_from_url(site: &Site, caller: &Caller, uri: &Uri) -> Result<Response, Refusal> {
    let Some(token) = token_of(uri) else {
        let target = uri.path_and_query().map_or("/", |target| target.as_str());
        let query = serde_urlencoded::to_string([("next", target)]).unwrap_or_default();
        return Ok(login::lead(site, caller, &format!("{}?{query}", login::PATH)));
    };
    let power = site.access().open(caller, &token)?;
    Ok(login::begin(site, caller, power, &without_token(uri)))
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
async fn verify_form(request: Request, visitor: &Visitor) -> Result<Request, Refusal> {
    let (parts, body) = request.into_parts();
    let bytes = read_body(&parts.headers, body, BODY_LIMIT).await?;
    // Browsers attach cookies automatically but not bearer tokens, so only sessions need CSRF protection.
    if visitor.session.is_some() {
        let sent = match parts.headers.get(FORM_TOKEN_HEADER) {
            Some(token) => token.to_str().unwrap_or_default().to_owned(),
            None => token_in_form(&parts.headers, &bytes).unwrap_or_default(),
        };
        if !bool::from(sent.as_bytes().ct_eq(visitor.form_token.as_bytes())) {
            return Err(Refusal::ForgedForm);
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

pub(super) async fn take_stranger(request: Request) -> Result<Bytes, Refusal> {
    let (parts, body) = request.into_parts();
    read_body(&parts.headers, body, ANONYMOUS_BODY_LIMIT).await
}

async fn read_body(headers: &HeaderMap, body: Body, limit: usize) -> Result<Bytes, Refusal> {
    let declared = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    if declared.is_some_and(|length| length > limit) {
        return Err(Refusal::TooLarge { limit });
    }
    let unfinished = Refusal::Unfinished { seconds: BODY_TIMEOUT.as_secs() };
    match tokio::time::timeout(BODY_TIMEOUT, Limited::new(body, limit).collect()).await {
        Ok(Ok(collected)) => Ok(collected.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(Refusal::TooLarge { limit }),
        Ok(Err(_)) | Err(_) => Err(unfinished),
    }
}

fn refuse(site: &Site, refusal: Refusal, form: Form) -> Response {
    if form == Form::Html && matches!(refusal, Refusal::WrongSecret | Refusal::BackOff { .. }) {
        return login::form(site, "/", Some(&refusal));
    }
    let mut response = Problem::from(refusal.clone()).respond(site, form);
    headers::explain(&mut response, &refusal);
    response
}

impl Access {
    /// Identifies the visitor by bearer token or cookie. Returns `None` for an anonymous client, and fails on a wrong
    /// token.
    fn visitor(&self, caller: &Caller, headers: &HeaderMap) -> Result<Option<Arc<Visitor>>, Refusal> {
        if self.is_open {
            // The embedding application has authenticated the request. Forms still need a CSRF token, so all visitors
            // share one session.
            return Ok(Some(Arc::clone(&self.shared)));
        }
        if let Some(value) = headers.get(AUTHORIZATION) {
            let token = value.to_str().ok().and_then(|text| text.strip_prefix("Bearer "));
            let power = self.open(caller, token.ok_or(Refusal::WrongSecret)?.trim())?;
            return Ok(Some(Arc::new(Visitor::bearer(power))));
        }
        let name = cookie::name(&caller.authority);
        let cookies = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
        Ok(cookies.flat_map(|text| cookie::find(text, &name)).find_map(|secret| self.sessions.find(secret)))
    }

    /// Checks a token or password and returns the permissions it grants.
    pub(super) fn open(&self, caller: &Caller, secret: &str) -> Result<Power, Refusal> {
        // Tokens cannot be guessed, so a valid one bypasses the throttle.
        if let Some(power) = self.keys.token(secret) {
            return Ok(power);
        }
        if let Some(wait) = self.throttle.wait(caller.from) {
            return Err(Refusal::BackOff { seconds: wait.as_secs() + 1 });
        }
        match self.keys.password(secret) {
            Some(power) => {
                self.throttle.right(caller.from);
                Ok(power)
            }
            None => {
                self.throttle.wrong(caller.from);
                tracing::warn!(target: "beamline::audit", from = ?caller.from, "rejected an invalid token or password");
                Err(Refusal::WrongSecret)
            }
        }
    }

    fn caller(&self, authority: Authority, arrival: Option<&Arrival>, headers: &HeaderMap) -> Caller {
        let mut from = arrival.map(|arrival| arrival.peer.ip());
        let mut is_secure = false;
        if self.trusts_proxy {
            let last = |name: &str| headers.get_all(name).iter().next_back()?.to_str().ok()?.rsplit(',').next();
            from = last("x-forwarded-for").and_then(|address| address.trim().parse().ok()).or(from);
            is_secure = last("x-forwarded-proto").is_some_and(|proto| proto.trim() == "https");
        }
        Caller {
            authority,
            from,
            is_secure,
            is_led: headers.get(SEC_FETCH_SITE).is_some_and(|site| site == "cross-site"),
        }
    }
}

impl From<Foreign> for Refusal {
    fn from(foreign: Foreign) -> Self {
        match foreign {
            Foreign::NoHost => Refusal::NoHost,
            Foreign::Host(host) => Refusal::ForeignHost { host },
            Foreign::Origin => Refusal::ForeignOrigin,
        }
    }
}
