//! The session cookie. Its name includes the port, because browsers share cookies between all ports of a host.

use axum::http::HeaderValue;
use axum::http::uri::Authority;

use super::sessions::SessionTimeouts;

/// Returns the cookie name for the port that the browser connected to.
pub(super) fn name(authority: &Authority) -> String {
    format!("beamline_{}", authority.port_u16().unwrap_or(80))
}

/// Returns the values of all cookies called `name`, in the order they were sent.
pub(super) fn find<'a>(header: &'a str, name: &str) -> impl Iterator<Item = &'a str> {
    header.split(';').filter_map(move |pair| pair.trim().strip_prefix(name)?.strip_prefix('='))
}

/// Returns the `Set-Cookie` value that starts a session.
pub(super) fn start(
    name: &str,
    secret: &str,
    base: &str,
    is_secure: bool,
    timeouts: SessionTimeouts,
) -> Option<HeaderValue> {
    set(name, secret, base, is_secure, timeouts.absolute.as_secs())
}

/// Returns the `Set-Cookie` value that clears the cookie.
pub(super) fn end(name: &str, base: &str, is_secure: bool) -> Option<HeaderValue> {
    set(name, "", base, is_secure, 0)
}

fn set(name: &str, value: &str, base: &str, is_secure: bool, age: u64) -> Option<HeaderValue> {
    let path = if base.is_empty() { "/" } else { base };
    let secure = if is_secure { "; Secure" } else { "" };
    let text = format!("{name}={value}; Path={path}; Max-Age={age}; HttpOnly; SameSite=Strict{secure}");
    HeaderValue::try_from(text).ok()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn formats_set_cookie_header() {
        let authority: Authority = "localhost:4040".parse().unwrap();
        let name = name(&authority);
        let timeouts = SessionTimeouts { idle: Duration::from_secs(1), absolute: Duration::from_secs(60) };
        let set = start(&name, "secret", "", false, timeouts).unwrap();
        assert_eq!(set, "beamline_4040=secret; Path=/; Max-Age=60; HttpOnly; SameSite=Strict");
        let set = end(&name, "/beamline", true).unwrap();
        assert_eq!(set, "beamline_4040=; Path=/beamline; Max-Age=0; HttpOnly; SameSite=Strict; Secure");
    }

    #[test]
    fn ignores_cookies_for_other_ports() {
        let found: Vec<_> = find("beamline_40401=x; a=b; beamline_4040=y;beamline_4040=z", "beamline_4040").collect();
        assert_eq!(found, ["y", "z"]);
    }
}
