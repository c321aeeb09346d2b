//! Signing in and out: the token or password form, and starting and ending sessions.

use axum::extract::Request;
use axum::http::header::{REFRESH, SET_COOKIE};
use axum::http::{Method, Uri};
use axum::response::{IntoResponse, Redirect, Response};
use maud::html;
use serde::Deserialize;

use super::guard::{Caller, take_stranger};
use super::{Refusal, cookie, headers};
use crate::site::ask::{Form, form_of};
use crate::site::{Power, Problem, Site, Visitor, frame};

pub(super) const PATH: &str = "/login";
pub(super) const LEAVE: &str = "/logout";

#[derive(Deserialize)]
struct LoginForm {
    #[serde(default)]
    secret: String,
    #[serde(default)]
    next: String,
}

/// Handles a request to the sign-in page from an unauthenticated client.
pub(super) async fn stranger(site: &Site, caller: &Caller, request: Request) -> Result<Response, Refusal> {
    if let Some(secret) = super::guard::token_of(request.uri()) {
        return Ok(begin(site, caller, site.access().open(caller, &secret)?, "/"));
    }
    if request.method() != Method::POST {
        return Ok(form(site, &next_of(request.uri()), None));
    }
    let format = form_of(request.headers());
    let bytes = take_stranger(request).await?;
    let fields: LoginForm = match serde_urlencoded::from_bytes(&bytes) {
        Ok(fields) => fields,
        Err(error) => return Ok(Problem::bad_address(error.to_string()).respond(site, format)),
    };
    match site.access().open(caller, fields.secret.trim()) {
        Ok(power) => Ok(begin(site, caller, power, &fields.next)),
        Err(refusal) if format == Form::Html => Ok(form(site, &fields.next, Some(&refusal))),
        Err(refusal) => Err(refusal),
    }
}

/// Starts a new session and redirects to `next`.
pub(super) fn begin(site: &Site, caller: &Caller, power: Power, next: &str) -> Response {
    let sessions = &site.access().sessions;
    let (visitor, secret) = sessions.begin(power);
    let name = cookie::name(&caller.authority);
    let cookie = cookie::begin(&name, &secret, site.base(), caller.is_secure, sessions.lifetime());
    tracing::info!(target: "beamline::audit", visitor = %visitor.name, from = ?caller.from, power = %power, "session started");
    let mut response = lead(site, caller, local_path(next));
    response.headers_mut().extend(cookie.map(|cookie| (SET_COOKIE, cookie)));
    response
}

/// Redirects to a path within the site.
///
/// After a cross-site navigation, the browser withholds the session cookie from the whole redirect chain. In that case
/// this serves a page that refreshes to the target, which starts a same-site navigation.
pub(super) fn lead(site: &Site, caller: &Caller, path: &str) -> Response {
    let to = site.path(path);
    if !caller.is_led {
        return Redirect::to(&to).into_response();
    }
    let body = html! { p { a href=(to) { "Continue" } } };
    ([(REFRESH, format!("0; url={to}"))], frame::outside(site, "Sign in", &body)).into_response()
}

/// Ends the visitor's session.
pub(super) fn leave(site: &Site, caller: &Caller, visitor: &Visitor) -> Response {
    if let Some(key) = visitor.session {
        site.access().sessions.end(key);
    }
    let mut response = Redirect::to(&site.path(PATH)).into_response();
    let cookie = cookie::end(&cookie::name(&caller.authority), site.base(), caller.is_secure);
    response.headers_mut().extend(cookie.map(|cookie| (SET_COOKIE, cookie)));
    response
}

/// Renders the sign-in page, with the error from the previous attempt if there was one.
pub(super) fn form(site: &Site, next: &str, refusal: Option<&Refusal>) -> Response {
    let prompt = if site.access().keys.has_password() { "Password" } else { "Token" };
    let body = html! {
        section.login {
            h1 { "Beamline" }
            @if let Some(refusal) = refusal {
                p.bad role="alert" { "Cannot sign in: " (refusal) "; " (refusal.advice()) "." }
            }
            form method="post" action=(site.path(PATH)) {
                input type="hidden" name="next" value=(local_path(next));
                label for="secret" { (prompt) }
                input #secret type="password" name="secret" autocomplete="current-password" required autofocus;
                button type="submit" { "Sign in" }
            }
            @if !site.access().keys.has_password() {
                p.hint { "The sign-in link was printed in the terminal where you started this site." }
            }
        }
    };
    let status = refusal.map_or(axum::http::StatusCode::OK, Refusal::status);
    let mut response = (status, frame::outside(site, "Sign in", &body)).into_response();
    if let Some(refusal) = refusal {
        headers::explain(&mut response, refusal);
    }
    response
}

/// Returns the path to redirect to after signing in.
pub(super) fn next_of(uri: &Uri) -> String {
    #[derive(Deserialize)]
    struct NextParam {
        #[serde(default)]
        next: String,
    }
    let params = serde_urlencoded::from_str::<NextParam>(uri.query().unwrap_or_default());
    local_path(&params.map(|params| params.next).unwrap_or_default()).to_owned()
}

/// Returns `next` if it is a path within this site, and `/` otherwise. This prevents open redirects.
fn local_path(next: &str) -> &str {
    let is_path = next.starts_with('/') && !next.starts_with("//") && next.bytes().all(|byte| byte.is_ascii_graphic());
    if is_path && !next.contains('\\') && !next.starts_with(PATH) { next } else { "/" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_open_redirects() {
        assert_eq!(local_path("/n/a@b/processes?sort=memory"), "/n/a@b/processes?sort=memory");
        for foreign in ["https://evil.example", "//evil.example", "/\\evil.example", "/a\nb", "", "/login?next=/", "x"]
        {
            assert_eq!(local_path(foreign), "/", "{foreign}");
        }
    }
}
