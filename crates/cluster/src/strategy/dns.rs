//! Behaviour and settings shared by the DNS strategies: [`KubernetesDns`], [`KubernetesDnsSrv`], [`DnsPoll`] and
//! [`DnsCluster`]. Requires the cargo feature `dns`.
//!
//! A node that is missing from an answer stays connected unless the topology sets `prune = true`. Many servers return
//! only some of the members (8 for AWS Cloud Map, 3 for Consul), and a node may still be busy after its record is
//! removed.
//!
//! Each strategy repeats its query after `polling_interval`. All pods share one DNS service, so the Kubernetes
//! strategies also wait for the answer's TTL to expire, up to 30 s.
//!
//! A failed lookup (no such name, no records, a server error or a timeout) keeps the last list and is logged once. If
//! only the IPv4 query or only the IPv6 query fails, the last known addresses of that family are kept. "No such name"
//! is never cached.
//!
//! With `prune = true`, set `grace_period` to more than the time your pods take to stop. Kubernetes removes a pod from
//! DNS as soon as its deletion starts, even if it still has work to finish.
//!
//! Beamline adds these keys to libcluster's:
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `nameserver` | from `/etc/resolv.conf` | a server or list of servers, such as `"10.96.0.10"`, `"127.0.0.1:5353"` or `"[::1]:53"` |
//! | `search` | from `/etc/resolv.conf` | the list of search domains |
//! | `ndots` | from `/etc/resolv.conf`, else 1 | a name with at least this many dots is tried unchanged before the search domains |
//! | `deadline` | 10000 | timeout in ms for a lookup, including all search domains |
//! | `family` | both | `"inet"` for IPv4 only, `"inet6"` for IPv6 only |
//!
//! Set `family` in a dual-stack cluster. A service there has addresses of both families, but each node's name contains
//! only one of them, so the others would produce names that no node has.

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
    sync::Mutex,
    time::{Duration, Instant},
};

use beamline_node::{
    Family,
    dns::{Answer, Dns, DnsError, DnsOptions},
};
use beamline_proto::NodeName;
use beamline_util::lock;

#[cfg(doc)]
use super::{DnsCluster, DnsPoll, KubernetesDns, KubernetesDnsSrv};
use crate::{Reports, reports::clamp_interval, toml_file::Section};

/// The default polling interval.
pub(crate) const DEFAULT_INTERVAL: Duration = Duration::from_secs(5);

const DEFAULT_DNS_PORT: u16 = 53;

/// An error from looking up nodes in DNS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LookupError {
    /// The DNS query failed.
    Failed {
        /// The name that was looked up, as configured.
        service: String,
        /// The underlying DNS error.
        source: Box<DnsError>,
    },
    /// The answer contains no host that is valid in a node name.
    NoNames {
        /// The name that was looked up.
        service: String,
        /// The hosts in the answer.
        hosts: Vec<String>,
    },
    /// The lookup returned addresses, but epmd did not respond at any of them.
    NoEpmd {
        /// The addresses that were tried.
        hosts: Vec<String>,
        /// The epmd port.
        port: u16,
    },
}

impl fmt::Display for LookupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // Matches libcluster's log line.
            Self::Failed { service, source } => {
                write!(f, "lookup against {service} failed: :{}", source.reason.code())
            }
            Self::NoNames { service, hosts } if hosts.is_empty() => {
                write!(f, "lookup against {service} failed: no addresses found")
            }
            Self::NoNames { service, hosts } => {
                write!(
                    f,
                    "lookup against {service} failed: these hosts are not valid in a node name: {}",
                    hosts.join(", ")
                )
            }
            Self::NoEpmd { hosts, port } => write!(
                f,
                "cannot reach epmd on port {port} of {}; if the nodes run without epmd, set `node_basename`",
                hosts.join(", ")
            ),
        }
    }
}

impl std::error::Error for LookupError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Failed { source, .. } => Some(&**source),
            Self::NoNames { .. } | Self::NoEpmd { .. } => None,
        }
    }
}

/// An error for a value that is not valid as the part of a node name before the `@`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid `{key}` {value:?}: expected the part of a node name before the @, such as \"app\"")]
pub(crate) struct BasenameError {
    /// The configuration key.
    pub(crate) key: &'static str,
    /// The invalid value.
    pub(crate) value: String,
}

pub(super) fn check_basename(key: &'static str, base: &str) -> Result<(), BasenameError> {
    match name(base, "127.0.0.1") {
        Some(_) => Ok(()),
        None => Err(BasenameError { key, value: base.to_owned() }),
    }
}

/// Reads a required key that holds the part of a node name before the `@`.
pub(super) fn read_basename(section: &mut Section<'_>, key: &'static str) -> Option<String> {
    let base = section.required_string(key, "a string such as \"app\"")?;
    match check_basename(key, &base) {
        Ok(()) => Some(base),
        Err(error) => {
            section.invalid(key, &error.to_string());
            None
        }
    }
}

/// Reads `nameserver` and `deadline`.
pub(super) fn read_servers(section: &mut Section<'_>, options: &mut DnsOptions) {
    section.reject("resolver", "is a function and cannot be set in a file; implement `Strategy` in Rust instead");
    let expected = "one or more server addresses such as \"10.96.0.10\" or \"127.0.0.1:5353\"";
    options.nameservers = section.list("nameserver", expected, parse_server).unwrap_or_default();
    options.deadline = section.deadline().unwrap_or(options.deadline);
}

/// Reads `search` and `ndots`.
pub(super) fn read_search(section: &mut Section<'_>, options: &mut DnsOptions) {
    options.search = section.list("search", "a list of domains", |domain| Some(domain.to_owned()));
    let ndots = section.integer("ndots", 0..=15);
    options.ndots = ndots.and_then(|ndots| ndots.try_into().ok()).or(options.ndots);
}

/// Reads `family`.
pub(super) fn read_family(section: &mut Section<'_>) -> Option<Family> {
    section.choice("family", &[("inet", Family::V4), ("inet6", Family::V6)])
}

fn parse_server(text: &str) -> Option<SocketAddr> {
    text.parse().ok().or_else(|| Some(SocketAddr::new(text.parse::<IpAddr>().ok()?, DEFAULT_DNS_PORT)))
}

/// Creates a client that caches answers for their TTL, up to [`Dns::LONGEST`].
pub(super) fn caching_client(options: &DnsOptions) -> Dns {
    let mut options = options.clone();
    options.cache = true;
    Dns::new(options)
}

/// A repeated address lookup for one name, which remembers its previous result.
#[derive(Debug)]
pub(super) struct AddressLookup {
    dns: Dns,
    name: String,
    family: Option<Family>,
    last: Mutex<Vec<IpAddr>>,
}

impl AddressLookup {
    pub(super) fn new(dns: Dns, name: &str, family: Option<Family>) -> Self {
        Self { dns, name: name.to_owned(), family, last: Mutex::default() }
    }

    /// Returns the current addresses. If the query for one family fails, its last known addresses are included.
    pub(super) async fn addresses(&self) -> Result<Answer<IpAddr>, DnsError> {
        let mut answer = self.dns.addresses(&self.name, self.family).await?;
        let mut last = lock(&self.last);
        if let Some(failed) = answer.failed_family {
            let known = last.iter().filter(|address| address.is_ipv6() == (failed == Family::V6));
            answer.records.extend(known);
        }
        last.clone_from(&answer.records);
        Ok(answer)
    }

    /// Returns the node name `base@address` for each current address.
    pub(super) async fn nodes(&self, base: &str) -> Result<ResolvedNodes, LookupError> {
        let answer = self.addresses().await.map(|answer| {
            let hosts = answer.records.iter().map(|address| erlang_address(*address)).collect();
            Answer::new(hosts, answer.expires)
        });
        names(&self.name, base, answer)
    }
}

/// Formats an address like Erlang's `inet:ntoa`, which is how it appears in node names.
pub(super) fn erlang_address(address: IpAddr) -> String {
    if let IpAddr::V6(v6) = address
        && let [0, 0, 0, 0, 0, 0, high, low] = v6.segments()
        && (high, low) > (0, 1)
    {
        let [a, b] = high.to_be_bytes();
        let [c, d] = low.to_be_bytes();
        return format!("::{a}.{b}.{c}.{d}");
    }
    address.to_string()
}

pub(super) fn name(base: &str, host: &str) -> Option<NodeName> {
    format!("{base}@{host}").parse().ok().filter(|name: &NodeName| name.alive() == base && name.host() == host)
}

/// Converts the hosts in a DNS answer to node names.
pub(super) fn names(
    service: &str,
    base: &str,
    answer: Result<Answer<String>, DnsError>,
) -> Result<ResolvedNodes, LookupError> {
    let failed = |source| LookupError::Failed { service: service.to_owned(), source: Box::new(source) };
    let answer = answer.map_err(failed)?;
    let hosts = answer.records;
    let nodes: Vec<NodeName> = hosts.iter().filter_map(|host| name(base, host)).collect();
    if nodes.is_empty() {
        return Err(LookupError::NoNames { service: service.to_owned(), hosts });
    }
    Ok(ResolvedNodes { nodes, expires: answer.expires })
}

/// The nodes that a lookup found, and the time when its answer expires.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ResolvedNodes {
    pub(super) nodes: Vec<NodeName>,
    expires: Instant,
}

/// Returns when to poll next: after the interval or when the answer expires, whichever is later.
fn next_poll(now: Instant, interval: Duration, expires: Option<Instant>) -> Instant {
    let interval = now + clamp_interval(interval);
    expires.map_or(interval, |expires| interval.max(expires))
}

/// Calls `query` in an endless loop and reports each result.
pub(super) async fn poll<F>(reports: &Reports, interval: Duration, mut query: impl FnMut() -> F)
where
    F: Future<Output = Result<ResolvedNodes, LookupError>>,
{
    loop {
        let expires = match query().await {
            Ok(names) => {
                reports.answer_polled(names.nodes).await;
                Some(names.expires)
            }
            Err(error) => {
                reports.failed_with(&error).await;
                None
            }
        };
        let now = Instant::now();
        reports.pause(next_poll(now, interval, expires) - now).await;
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::Topologies;

    fn node_names_for(hosts: &[&str]) -> Result<Vec<String>, LookupError> {
        let records = hosts.iter().map(|host| (*host).to_owned()).collect();
        names("s", "app", Ok(Answer::new(records, Instant::now())))
            .map(|names| names.nodes.iter().map(NodeName::to_string).collect())
    }

    #[test]
    fn builds_node_names_from_hosts() {
        let hosts = ["10.0.0.7", "2a09:8280:1::3:9bb", "app-a-0.beam-cluster.default.svc.cluster.local"];
        let expected = hosts.map(|host| format!("app@{host}"));
        assert_eq!(node_names_for(&hosts).unwrap(), expected);
        // Invalid hosts are skipped. If no host is left, the result is an error, because an empty list would remove
        // every node.
        assert_eq!(node_names_for(&["", "a@b", "10.0.0.7"]).unwrap(), ["app@10.0.0.7"]);
        assert_matches!(node_names_for(&[""]), Err(LookupError::NoNames { .. }));
        assert_matches!(node_names_for(&[]), Err(LookupError::NoNames { .. }));
    }

    #[test]
    fn formats_addresses_like_erlang() {
        // Expected values are from `inet:ntoa` on OTP 25.
        for (address, printed) in [
            ("10.0.0.7", "10.0.0.7"),
            ("fdaa:0:1:0:0:0:0:2", "fdaa:0:1::2"),
            ("1:0:0:2:3:0:0:4", "1::2:3:0:0:4"),
            ("1:0:2:3:4:5:6:7", "1:0:2:3:4:5:6:7"),
            ("0:0:1:0:0:0:1:1", "0:0:1::1:1"),
            ("ABCD:0:0:0:DCBA:0:0:0", "abcd::dcba:0:0:0"),
            ("0:0:0:0:0:ffff:a0a:1", "::ffff:10.10.0.1"),
            ("0:0:0:0:0:0:a0a:1", "::10.10.0.1"),
            ("0:0:0:0:0:0:0:5", "::0.0.0.5"),
            ("0:0:0:0:0:0:0:1", "::1"),
            ("0:0:0:0:0:0:0:0", "::"),
        ] {
            assert_eq!(erlang_address(address.parse().unwrap()), printed);
        }
    }

    #[test]
    fn next_poll_waits_for_interval_and_ttl() {
        let now = Instant::now();
        let seconds = Duration::from_secs;
        assert_eq!(next_poll(now, seconds(5), None), now + seconds(5));
        assert_eq!(next_poll(now, seconds(5), Some(now + seconds(2))), now + seconds(5));
        assert_eq!(next_poll(now, seconds(5), Some(now + seconds(30))), now + seconds(30));
        assert!(next_poll(now, Duration::ZERO, Some(now)) > now);
        assert!(next_poll(now, Duration::MAX, None) > now + seconds(1 << 20));
    }

    #[test]
    fn parses_servers_with_and_without_port() {
        for (text, expected) in [
            ("10.96.0.10", Some("10.96.0.10:53")),
            ("127.0.0.1:5353", Some("127.0.0.1:5353")),
            ("::1", Some("[::1]:53")),
            ("[::1]:5353", Some("[::1]:5353")),
            ("dns.example.org", None),
            ("127.0.0.1:99999", None),
        ] {
            assert_eq!(parse_server(text), expected.map(|address| address.parse().unwrap()), "{text}");
        }
    }

    fn problems(config: &str) -> String {
        Topologies::from_toml(&format!("[topologies.a]\n{config}"), "b.toml").unwrap_err().to_string()
    }

    #[test]
    fn all_keys_are_read() {
        let topologies = Topologies::from_toml(
            r#"
            [topologies.a]
            strategy = "Cluster.Strategy.Kubernetes.DNS"
            config = { service = "s", application_name = "app", polling_interval = 7, nameserver = "127.0.0.1:5353",
                       search = ["a.b", "c"], ndots = 5, family = "inet6" }
            [topologies.b]
            strategy = "Elixir.Cluster.Strategy.Kubernetes.DNSSRV"
            config = { service = "s", namespace = "n", application_name = "app", polling_interval = 7,
                       nameserver = ["127.0.0.1", "::1"], deadline = 300 }
            [topologies.c]
            strategy = "dns_poll"
            config = { query = "q", node_basename = "app" }
            "#,
            "b.toml",
        )
        .unwrap();
        let debug: Vec<_> = topologies.iter().map(|topology| format!("{:?}", topology.strategy())).collect();
        let parts = [
            [
                "KubernetesDns",
                "polling_interval: 7ms",
                "[127.0.0.1:5353]",
                "Some([\"a.b\", \"c\"])",
                "Some(5)",
                "Some(V6)",
            ],
            [
                "KubernetesDnsSrv",
                "polling_interval: 7ms",
                "[127.0.0.1:53, [::1]:53]",
                "namespace: \"n\"",
                "ndots: None",
                "deadline: 300ms",
            ],
            ["DnsPoll", "polling_interval: 5s", "nameservers: []", "search: None", "Some(0)", "family: None"],
        ];
        for (debug, parts) in debug.iter().zip(parts) {
            assert!(parts.iter().all(|part| debug.contains(part)), "{parts:?} in {debug}");
        }
    }

    #[test]
    fn reports_problems_with_their_location() {
        assert_eq!(
            problems("strategy = \"kubernetes.dns\"\nconfig.servce = \"s\"\nconfig.application_name = \"app@\""),
            "b.toml:3:8: unknown key `servce`; did you mean `service`?\n\
             b.toml:4:27: invalid `application_name` \"app@\": expected the part of a node name before the @, such as \"app\""
        );
        assert_eq!(
            problems(
                "strategy = \"dns_poll\"\nconfig.query = 5\nconfig.family = \"ipv6\"\nconfig.nameserver = \"here\""
            ),
            "b.toml:3:1: missing key `node_basename`: expected a string such as \"app\"\n\
             b.toml:3:16: `query` must be a string such as \"my-app.internal\", not 5\n\
             b.toml:4:17: `family` must be one of \"inet\", \"inet6\", not this string\n\
             b.toml:5:21: `nameserver` must be one or more server addresses such as \"10.96.0.10\" or \
             \"127.0.0.1:5353\", not this string"
        );
        let resolver = problems(
            "strategy = \"kubernetes.dns_srv\"\nconfig = { service = \"s\", namespace = \"n\", application_name = \"a\", \
             resolver = \"f\" }",
        );
        assert!(resolver.contains("`resolver` is a function"), "{resolver}");
    }
}
