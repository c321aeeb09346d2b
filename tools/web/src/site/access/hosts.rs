//! `Host` and `Origin` checks. A malicious page can make a browser send requests to this machine, and a malicious
//! domain can be pointed at it (DNS rebinding). In both cases, the request carries a name that is not on the allow
//! list.

use std::net::IpAddr;

use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, Method, Uri, header};

/// The header in which a browser reports how the requesting page relates to this site.
pub(super) const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
/// The header in which a browser reports the kind of request, such as a navigation.
const SEC_FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");

/// A host name with an optional port. On the allow list, no port means any port.
#[derive(Debug, Clone, PartialEq, Eq)]
struct HostName {
    host: String,
    port: Option<u16>,
}

/// The host names that the site accepts.
#[derive(Debug, Clone)]
pub(crate) struct AllowedHosts {
    names: Vec<HostName>,
}

impl Default for AllowedHosts {
    /// Allows the loopback names.
    fn default() -> Self {
        let name = |host: &str| HostName { host: host.to_owned(), port: None };
        Self { names: ["localhost", "127.0.0.1", "[::1]"].map(name).to_vec() }
    }
}

impl AllowedHosts {
    /// Allows a host such as `ops.example.com`, optionally on one port only. Returns `false` if `text` is invalid.
    pub(crate) fn allow(&mut self, text: &str) -> bool {
        match parse_host(text) {
            Some(name) => self.names.push(name),
            None => return false,
        }
        true
    }

    /// Returns whether `host` is on the list or equals `local_ip`, the address that the client connected to.
    fn allows(&self, host: &HostName, local_ip: Option<IpAddr>) -> bool {
        let literal = |address: IpAddr| match address.to_canonical() {
            IpAddr::V4(v4) => v4.to_string(),
            IpAddr::V6(v6) => format!("[{v6}]"),
        };
        let is_match = |name: &HostName| name.host == host.host && name.port.is_none_or(|port| host.port == Some(port));
        self.names.iter().any(is_match) || local_ip.is_some_and(|address| literal(address) == host.host)
    }
}

/// The reason a request failed the host or origin check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum HostRejection {
    /// The `Host` header is missing, repeated or invalid.
    NoHost,
    /// The host is not allowed.
    Host(String),
    /// The request comes from another site.
    Origin,
}

/// Checks a request's host and origin, and returns the host.
pub(super) fn check(
    hosts: &AllowedHosts,
    local_ip: Option<IpAddr>,
    method: &Method,
    uri: &Uri,
    headers: &HeaderMap,
    is_stream: bool,
) -> Result<Authority, HostRejection> {
    let authority = single_header(headers, header::HOST)
        .and_then(|text| text.parse::<Authority>().ok())
        .ok_or(HostRejection::NoHost)?;
    let host = parse_host(authority.as_str()).ok_or(HostRejection::NoHost)?;
    // The request line can also name a host, which must match.
    if uri.authority().is_some_and(|other| parse_host(other.as_str()).as_ref() != Some(&host)) {
        return Err(HostRejection::Host(authority.host().to_owned()));
    }
    if !hosts.allows(&host, local_ip) {
        return Err(HostRejection::Host(authority.host().to_owned()));
    }
    let site = headers.get(SEC_FETCH_SITE).map(|site| site.as_bytes());
    let is_read = matches!(*method, Method::GET | Method::HEAD);
    if !is_read || is_stream {
        check_origin(&host, site, headers)?;
    } else if site == Some(b"cross-site") && headers.get(SEC_FETCH_MODE).is_none_or(|mode| mode != "navigate") {
        // Other sites can link to a page, but cannot embed it as an image or script.
        return Err(HostRejection::Origin);
    }
    Ok(authority)
}

/// Rejects cross-origin requests. Relies on `Sec-Fetch-Site` when the origin is masked as `null`.
fn check_origin(host: &HostName, site: Option<&[u8]>, headers: &HeaderMap) -> Result<(), HostRejection> {
    if site.is_some_and(|site| site != b"same-origin") {
        return Err(HostRejection::Origin);
    }
    let Some(origin) = headers.get(header::ORIGIN) else { return Ok(()) };
    let origin = origin.to_str().map_err(|_| HostRejection::Origin)?;
    if origin == "null" && site.is_some() {
        return Ok(());
    }
    let authority = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
    match authority.and_then(parse_host) {
        Some(name) if name == *host => Ok(()),
        _ => Err(HostRejection::Origin),
    }
}

fn single_header(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    let mut values = headers.get_all(name).iter();
    let value = values.next()?;
    if values.next().is_some() { None } else { value.to_str().ok() }
}

fn parse_host(text: &str) -> Option<HostName> {
    let authority: Authority = text.parse().ok()?;
    if authority.as_str().contains('@') || authority.host().is_empty() {
        return None;
    }
    let port = authority.as_str()[authority.host().len()..].strip_prefix(':');
    let port = port.map(|port| port.parse()).transpose().ok()?;
    // A trailing dot names the same host.
    let host = authority.host().trim_end_matches('.').to_ascii_lowercase();
    (!host.is_empty()).then_some(HostName { host, port })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(
        method: Method,
        uri: &str,
        headers: &[(&'static str, &str)],
        is_stream: bool,
    ) -> Result<(), HostRejection> {
        let mut hosts = AllowedHosts::default();
        assert!(hosts.allow("Ops.example.com"));
        assert!(hosts.allow("strict.example.com:444"));
        assert!(!hosts.allow("user@host") && !hosts.allow("a b") && !hosts.allow(""));
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, value.parse().unwrap());
        }
        let local_ip = Some("192.0.2.7".parse().unwrap());
        check(&hosts, local_ip, &method, &uri.parse().unwrap(), &map, is_stream).map(|_| ())
    }

    fn host(host: &str) -> bool {
        checked(Method::GET, "/", &[("host", host)], false).is_ok()
    }

    #[test]
    fn accepts_only_allowed_hosts() {
        for own in ["localhost", "LOCALHOST:4040", "127.0.0.1:1", "[::1]:4040", "ops.example.com", "ops.example.com.:8"]
        {
            assert!(host(own), "{own}");
        }
        assert!(host("192.0.2.7:4040"), "the local address of the connection is allowed");
        assert!(host("strict.example.com:444") && !host("strict.example.com") && !host("strict.example.com:443"));
        for foreign in
            ["evil.example", "localhost.evil.example", "192.0.2.8", "x@localhost", "127.0.0.1:99999", "127.0.0.1:x"]
        {
            assert!(!host(foreign), "{foreign}");
        }
        assert_eq!(checked(Method::GET, "/", &[], false), Err(HostRejection::NoHost));
        let two = [("host", "localhost"), ("host", "evil.example")];
        assert_eq!(checked(Method::GET, "/", &two, false), Err(HostRejection::NoHost));
        let absolute = checked(Method::GET, "http://evil.example/", &[("host", "localhost")], false);
        assert_eq!(absolute, Err(HostRejection::Host("localhost".to_owned())));
    }

    #[test]
    fn posts_and_streams_require_same_origin() {
        let is_allowed = |headers: &[(&'static str, &str)], is_stream: bool| {
            let headers = [&[("host", "localhost:4040")], headers].concat();
            let method = if is_stream { Method::GET } else { Method::POST };
            checked(method, "/", &headers, is_stream).is_ok()
        };
        for is_stream in [false, true] {
            assert!(is_allowed(&[], is_stream), "not a browser");
            assert!(is_allowed(&[("origin", "http://localhost:4040")], is_stream));
            assert!(is_allowed(&[("origin", "null"), ("sec-fetch-site", "same-origin")], is_stream));
            for origin in
                ["http://localhost", "http://localhost:4041", "https://evil.example", "null", "localhost:4040"]
            {
                assert!(!is_allowed(&[("origin", origin)], is_stream), "{origin}");
            }
            for site in ["cross-site", "same-site", "none"] {
                assert!(!is_allowed(&[("sec-fetch-site", site)], is_stream), "{site}");
            }
            let inconsistent = [("origin", "http://evil.example"), ("sec-fetch-site", "same-origin")];
            assert!(!is_allowed(&inconsistent, is_stream));
        }
    }

    #[test]
    fn allows_cross_site_navigation_but_not_embedding() {
        let is_allowed = |mode: &str| {
            let headers = [("host", "localhost"), ("sec-fetch-site", "cross-site"), ("sec-fetch-mode", mode)];
            checked(Method::GET, "/", &headers, false).is_ok()
        };
        assert!(is_allowed("navigate"));
        assert!(!is_allowed("no-cors") && !is_allowed("cors"));
    }
}
