//! Splits a URL of libpq or Ecto into its parts, without ever quoting it in an error.

use tokio_postgres::{Config, config::Host};

use super::server::invalid;
use beamline_util::ExternalError;

/// A parsed URL. This does not implement `Debug`, because it holds a password.
#[derive(Default)]
pub(super) struct Url {
    /// The part before the query.
    pub(super) main: Config,
    /// Whether the main part has one host and no port. The parser reports 5432 for that.
    pub(super) lacks_port: bool,
    /// The query, in its order. `tokio-postgres` would reject Ecto's keys, such as `pool_size`.
    pub(super) query: Vec<(String, String)>,
}

impl Url {
    pub(super) fn parse(url: &str) -> Result<Url, ExternalError> {
        let malformed = || invalid("url", "it or DATABASE_URL is not postgres://USER:PASSWORD@HOST/DATABASE");
        let (url, query) = url.trim().split_once('?').unwrap_or((url.trim(), ""));
        let (_scheme, rest) = url.split_once("://").ok_or_else(malformed)?;
        let (account, location) = split_account(rest);
        let query: Vec<(String, String)> = form_urlencoded::parse(query.as_bytes()).into_owned().collect();
        // The real host comes later, so the one that we found is part of the password and must not be logged.
        let has_host_in_path = location.split_once('@').is_some_and(|(_, after)| after.contains('/'));
        if has_host_in_path || query.iter().any(|(key, _)| key.contains('@')) {
            return Err(invalid(
                "url",
                "its host is ambiguous; percent-encode @, / and ? in the password as %40, %2F and %3F",
            ));
        }
        let account = account.map(|account| format!("{}@", account.replace('@', "%40"))).unwrap_or_default();
        // The parser's errors can quote the password.
        let main: Config = format!("postgres://{account}{location}").parse().map_err(|_| malformed())?;
        let authority = location.split('/').next().unwrap_or_default();
        let has_port = authority.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        Ok(Url { lacks_port: main.get_hosts().len() == 1 && !has_port, main, query })
    }

    /// Returns the value of a key in the query. As in libpq, the last one counts.
    pub(super) fn get(&self, key: &str) -> Option<&str> {
        self.query.iter().rfind(|(found, _)| found == key).map(|(_, value)| value.as_str())
    }

    /// Returns the hosts of the main part, with commas between them.
    pub(super) fn hosts(&self) -> Option<String> {
        let hosts = self.main.get_hosts().iter().map(|host| match host {
            Host::Tcp(name) => name.clone(),
            #[cfg(unix)]
            Host::Unix(folder) => folder.display().to_string(),
        });
        Some(hosts.collect::<Vec<_>>().join(",")).filter(|hosts| !hosts.is_empty())
    }
}

/// Splits `USER:PASSWORD@HOST/DATABASE` at the `@` before the host. As in Ecto, the password can contain others.
fn split_account(text: &str) -> (Option<&str>, &str) {
    let Some(first) = text.find('@') else { return (None, text) };
    let host_end = text[first..].find('/').map_or(text.len(), |offset| first + offset);
    let last = text[..host_end].rfind('@').unwrap_or(first);
    (Some(&text[..last]), &text[last + 1..])
}
