//! Finds all nodes on the hosts listed in `.hosts.erlang`, like `Cluster.Strategy.ErlangHosts`.
//!
//! Use it when you know the hosts but not the node names, and already have this file. Each line holds one host as an
//! Erlang term followed by a full stop (see OTP's `net_adm`):
//!
//! ```erlang
//! 'host1.example.org'.
//! 'host2.example.org'.
//! ```
//!
//! ```toml
//! [topologies.hosts]
//! strategy = "erlang_hosts"
//! ```
//!
//! | key | default | meaning |
//! | --- | --- | --- |
//! | `timeout` | 5000 | ms between polls; each poll reads the file and queries every host's epmd (libcluster polls only once by default) |
//! | `path` | none | the path of the file (not in libcluster) |
//! | `deadline` | 5000 | timeout in ms for resolving and querying one host (not in libcluster) |
//!
//! Without `path`, the strategy looks for `.hosts.erlang` in the working directory and then in `$HOME`. OTP also checks
//! its root directory, which a Rust program does not have. A missing file is logged once, and the next poll looks for
//! it again. If a host's epmd does not respond, its last reply is used. The file is limited to 4 MiB.

use std::{
    collections::BTreeMap,
    env, io,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use beamline_node::{ErrorChain, HostResolver, epmd::Client};
use beamline_proto::NodeName;
use beamline_util::limited_read::{self, MAX_SETTINGS_MIB};

use super::{Running, SHORT_RESTART_DELAY, StartFailure, Strategy, last_answers::LastAnswers};
use crate::{Reports, reports::Answer, toml_file::Section};

const FILE_NAME: &str = ".hosts.erlang";

/// The `erlang_hosts` strategy. See the [module documentation](self) for details.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ErlangHosts {
    /// The delay between polls.
    pub timeout: Duration,
    /// The path of the hosts file. `None` searches for it like OTP.
    pub path: Option<PathBuf>,
    /// The timeout for resolving and querying one host.
    pub deadline: Duration,
}

impl Default for ErlangHosts {
    fn default() -> Self {
        Self { timeout: Duration::from_secs(5), path: None, deadline: Duration::from_secs(5) }
    }
}

/// An error from reading the hosts file or querying its hosts.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HostsError {
    /// The file does not exist. The message matches libcluster's.
    #[error("couldn't find .hosts.erlang file - not joining cluster")]
    NotFound,
    /// The file exists but cannot be read.
    #[error("cannot read {path:?}")]
    Read {
        /// The path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The file contains something other than a host followed by a full stop.
    #[error("{path:?}, line {line}: expected a host followed by a full stop, such as `'host.example.org'.`")]
    Syntax {
        /// The path of the file.
        path: PathBuf,
        /// The line number, starting at 1.
        line: usize,
    },
    /// epmd did not respond on any host.
    #[error("cannot reach epmd on any of these hosts: {}", hosts.join(", "))]
    Silent {
        /// The hosts that were tried.
        hosts: Vec<String>,
    },
}

impl ErlangHosts {
    pub(crate) const MODULE: &str = "Cluster.Strategy.ErlangHosts";

    pub(super) fn read(section: &mut Section<'_>) -> Option<Arc<dyn Strategy>> {
        let default = Self::default();
        Some(Arc::new(Self {
            timeout: section.milliseconds("timeout").unwrap_or(default.timeout),
            path: section.string("path").map(PathBuf::from),
            deadline: section.deadline().unwrap_or(default.deadline),
        }))
    }

    fn hosts(&self) -> Result<Vec<String>, HostsError> {
        let path = match &self.path {
            Some(path) => path.clone(),
            None => {
                let home =
                    env::var_os("HOME").filter(|home| !home.is_empty()).map(|home| Path::new(&home).join(FILE_NAME));
                let candidates = [Some(PathBuf::from(FILE_NAME)), home];
                candidates.into_iter().flatten().find(|path| path.is_file()).ok_or(HostsError::NotFound)?
            }
        };
        match limited_read::file(&path, MAX_SETTINGS_MIB).and_then(limited_read::utf8) {
            Ok(text) => parse(&text).map_err(|line| HostsError::Syntax { path, line }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(HostsError::NotFound),
            Err(source) => Err(HostsError::Read { path, source }),
        }
    }
}

impl Strategy for ErlangHosts {
    fn name(&self) -> &str {
        Self::MODULE
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        let config = self.clone();
        Ok(Box::pin(async move {
            let mut last_answers = LastAnswers::default();
            loop {
                match poll(&config, reports.epmd_port(), &mut last_answers).await {
                    Ok(ports) => {
                        let nodes = ports.keys().cloned().collect();
                        reports.answer_with(Answer { nodes, ports, ..Answer::default() }).await;
                    }
                    Err(error) => reports.failed_with(&error).await,
                }
                reports.pause(config.timeout.max(Duration::from_millis(1))).await;
            }
        }))
    }

    fn prunes(&self) -> bool {
        false
    }

    fn restart_delay(&self) -> Duration {
        SHORT_RESTART_DELAY
    }
}

async fn poll(
    config: &ErlangHosts,
    port: u16,
    last_answers: &mut LastAnswers<String, Vec<(NodeName, u16)>>,
) -> Result<BTreeMap<NodeName, u16>, HostsError> {
    let hosts = config.hosts()?.into_iter().collect();
    let query =
        |host: String| async move { names_on(&host, port).await.map_err(|error| ErrorChain(&error).to_string()) };
    if !last_answers.refresh(&hosts, config.deadline, query).await && !hosts.is_empty() {
        return Err(HostsError::Silent { hosts: hosts.into_iter().collect() });
    }
    Ok(last_answers.iter().flat_map(|(_, nodes)| nodes).cloned().collect())
}

async fn names_on(host: &str, port: u16) -> io::Result<Vec<(NodeName, u16)>> {
    let addresses = HostResolver::default().addresses(host).await?;
    let address = addresses.into_iter().next().ok_or(io::ErrorKind::NotFound)?;
    let listed = Client::new(SocketAddr::new(address, port)).names().await.map_err(io::Error::other)?;
    Ok(listed.iter().filter_map(|node| Some((format!("{}@{host}", node.name).parse().ok()?, node.port))).collect())
}

/// Parses a hosts file. On a syntax error, returns the line number.
fn parse(text: &str) -> Result<Vec<String>, usize> {
    let mut hosts = Vec::new();
    let mut rest = text;
    loop {
        rest = rest.trim_start();
        if let Some(comment) = rest.strip_prefix('%') {
            rest = comment.split_once('\n').map_or("", |(_, after)| after);
            continue;
        }
        if rest.is_empty() {
            return Ok(hosts);
        }
        let line = || text[..text.len() - rest.len()].matches('\n').count() + 1;
        let (host, after) = host(rest).ok_or_else(line)?;
        let after = after.trim_start().strip_prefix('.').ok_or_else(line)?;
        if !after.starts_with(|next: char| next.is_whitespace() || next == '%') && !after.is_empty() {
            return Err(line());
        }
        hosts.push(host.to_owned());
        rest = after;
    }
}

/// Splits a quoted host or a bare atom off the start of `text`. Escapes are rejected, because no host name needs one.
fn host(text: &str) -> Option<(&str, &str)> {
    for quote in ['\'', '"'] {
        if let Some(quoted) = text.strip_prefix(quote) {
            let (host, after) = quoted.split_once(quote)?;
            return (!host.is_empty() && !host.contains(['\\', '\n', '@'])).then_some((host, after));
        }
    }
    let end = text.find(|next: char| !next.is_ascii_alphanumeric() && next != '_').unwrap_or(text.len());
    text.starts_with(|first: char| first.is_ascii_lowercase()).then(|| text.split_at(end))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn parses_net_adm_format() {
        let text = "%% ours\n'super.eua.ericsson.se'.\n\n renat . % a short one\n\"10.0.0.1\".\n'x'.";
        assert_eq!(parse(text).unwrap(), ["super.eua.ericsson.se", "renat", "10.0.0.1", "x"]);
        assert_eq!(parse(""), Ok(vec![]));
    }

    #[test]
    fn reports_line_of_syntax_error() {
        for (text, line) in [
            ("'a'.\n'b'\n'c'.", 2),
            ("host.example.org.", 1),
            ("'a'.\n\n'b", 3),
            ("{a, b}.", 1),
            ("''.", 1),
            ("Host.", 1),
            ("'a@b'.", 1),
        ] {
            assert_eq!(parse(text), Err(line), "{text:?}");
        }
    }

    #[test]
    fn reads_file_from_configured_path() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("hosts");
        let config = ErlangHosts { path: Some(path.clone()), ..ErlangHosts::default() };
        assert_matches!(config.hosts(), Err(HostsError::NotFound));
        std::fs::write(&path, "'a'.\n").unwrap();
        assert_eq!(config.hosts().unwrap(), ["a"]);
        std::fs::write(&path, "a").unwrap();
        assert_matches!(config.hosts(), Err(HostsError::Syntax { line: 1, .. }));
    }

    #[tokio::test]
    async fn unresponsive_host_times_out() {
        let silent = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("hosts");
        std::fs::write(&path, "'127.0.0.1'.\n").unwrap();
        let config = ErlangHosts { path: Some(path), deadline: Duration::from_millis(20), ..ErlangHosts::default() };
        let port = silent.local_addr().unwrap().port();
        let mut last_answers = LastAnswers::default();
        let result = tokio::time::timeout(Duration::from_secs(4), poll(&config, port, &mut last_answers)).await;
        assert_matches!(result, Ok(Err(HostsError::Silent { hosts })) if hosts == ["127.0.0.1"]);
    }
}
