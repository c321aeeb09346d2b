//! Signing in and out: the token or password form, and starting and ending sessions.

use axum::extract::Request;
use axum::http::header::{REFRESH, SET_COOKIE};
use axum::http::{Method, Uri};
use axum::response::{IntoResponse, Redirect, Response};
use maud::html;
use serde::Deserialize;

use super::guard::{ClientInfo, read_anonymous_body};
use super::{AccessError, cookie, headers};
use crate::site::request::{Format, response_format};
use crate::site::{Permissions, Problem, Site, Visitor, layout};

pub(super) const PATH: &str = "/login";
pub(super) const LOGOUT_PATH: &str = "/logout";

#[derive(Deserialize)]
struct LoginForm {
    #[serde(default)]
    secret: String,
    #[serde(default)]
    next: String,
}

/// Handles a request to the sign-in page from an unauthenticated client.
pub(super) async fn handle_anonymous(
    site: &Site,
    client: &ClientInfo,
    request: Request,
) -> Result<Response, AccessError> {
    if let Some(secret) = super::guard::token_of(request.uri()) {
        return Ok(sign_in(site, client, site.access().authenticate(client, &secret)?, "/"));
    }
    if request.method() != Method::POST {
        return Ok(form(site, &next_of(request.uri()), None));
    }
    let format = response_format(request.headers());
    let bytes = read_anonymous_body(request).await?;
    let fields: LoginForm = match serde_urlencoded::from_bytes(&bytes) {
        Ok(fields) => fields,
        Err(error) => return Ok(Problem::bad_request(error.to_string()).respond(site, format)),
    };
    match site.access().authenticate(client, fields.secret.trim()) {
        Ok(permissions) => Ok(sign_in(site, client, permissions, &fields.next)),
        Err(error) if format == Format::Html => Ok(form(site, &fields.next, Some(&error))),
        Err(error) => Err(error),
    }
}

/// Starts a new session and redirects to `next`.
pub(super) fn sign_in(site: &Site, client: &ClientInfo, permissions: Permissions, next: &str) -> Response {
    let sessions = &site.access().sessions;
    let (visitor, secret) = sessions.start(permissions);
    let name = cookie::name(&client.authority);
    let cookie = cookie::start(&name, &secret, site.base(), client.is_secure, sessions.timeouts());
    tracing::info!(target: "beamline::audit", visitor = %visitor.name, from = ?client.from, power = %permissions, "session started");
    let mut response = redirect(site, client, local_path(next));
    response.headers_mut().extend(cookie.map(|cookie| (SET_COOKIE, cookie)));
    response
}

/// Redirects to a path within the site.
///
/// After a cross-site navigation, the browser withholds the session cookie from the whole redirect chain. In that case
/// this serves a page that refreshes to the target, which starts a same-site navigation.
pub(super) fn redirect(site: &Site, client: &ClientInfo, path: &str) -> Response {
    let to = site.path(path);
    if !client.is_cross_site {
        return Redirect::to(&to).into_response();
    }
    let body = html! { p { a href=(to) { "Continue" } } };
    ([(REFRESH, format!("0; url={to}"))], layout::unauthenticated(site, "Sign in", &body)).into_response()
}

/// Ends the visitor's session.
pub(super) fn sign_out(site: &Site, client: &ClientInfo, visitor: &Visitor) -> Response {
    if let Some(key) = visitor.session {
        site.access().sessions.end(key);
    }
    let mut response = Redirect::to(&site.path(PATH)).into_response();
    let cookie = cookie::end(&cookie::name(&client.authority), site.base(), client.is_secure);
    response.headers_mut().extend(cookie.map(|cookie| (SET_COOKIE, cookie)));
    response
}

/// Renders the sign-in page, with the error from the previous attempt if there was one.
pub(super) fn form(site: &Site, next: &str, error: Option<&AccessError>) -> Response {
    let prompt = if site.access().credentials.has_password() { "Password" } else { "Token" };
    let body = html! {
        section.login {
            h1 { "Beamline" }
            @if let Some(error) = error {
                p.bad role="alert" { "Cannot sign in: " (error) "; " (error.advice()) "." }
            }
            form method="post" action=(site.path(PATH)) {
                input type="hidden" name="next" value=(local_path(next));
                label for="secret" { (prompt) }
                input #secret type="password" name="secret" autocomplete="current-password" required autofocus;
                button type="submit" { "Sign in" }
            }
            @if !site.access().credentials.has_password() {
                p.hint { "The sign-in link was printed in the terminal where you started this site." }
            }
        }
    };
    let status = error.map_or(axum::http::StatusCode::OK, AccessError::status);
    let mut response = (status, layout::unauthenticated(site, "Sign in", &body)).into_response();
    if let Some(error) = error {
        headers::add_rejection_headers(&mut response, error);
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
