//! Opens a connection to the first host that is suitable, trying each of its addresses in each allowed TLS mode.

use std::future::ready;
use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::timeout;
use tokio_postgres::config::SslMode;
use tokio_postgres::{Client, Config, Connection, Error, Socket, error::SqlState, tls::MakeTlsConnect};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::encryption::Connector;
use super::errors::with_ignored_settings;
use super::ignored::Ignored;
use super::server::invalid;
use super::{SERVICE, Server, classify, unreachable};
use beamline_util::{ExternalError, account};

pub(super) type Opened = (Client, Connection<Socket, <MakeRustlsConnect as MakeTlsConnect<Socket>>::Stream>);

/// The errors of a login that TLS has no influence on. Trying again would only risk a needless connection in plain text.
const UNRELATED_TO_TLS: [SqlState; 3] =
    [SqlState::CANNOT_CONNECT_NOW, SqlState::TOO_MANY_CONNECTIONS, SqlState::INVALID_CATALOG_NAME];

/// How a connection has reached its server. A request to cancel must take the same way.
pub(super) struct Route {
    pub(super) host: String,
    pub(super) address: Address,
    pub(super) connector: Connector,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Address {
    Tcp(SocketAddr),
    #[cfg(unix)]
    Unix(std::path::PathBuf),
}

/// How to go through the hosts and their addresses.
#[derive(PartialEq)]
pub(super) enum Order {
    /// If the caller gives up on a host that hangs, its next attempt starts with another.
    Rotating,
    /// Each attempt starts with the host that worked last, also while another attempt is under way. If that host has this
    /// address, it comes first.
    Steady(Option<Address>),
}

/// Opens a connection. The hosts share the deadline, and the one that worked last is tried first.
pub async fn open(server: &Server) -> Result<Opened, ExternalError> {
    open_where(server, Order::Rotating, |opened, _| ready(Ok(opened))).await
}

/// Like [`open`], and goes on to the next address if `accept` fails.
pub(super) async fn open_where<T, Accepted: Future<Output = Result<T, ExternalError>>>(
    server: &Server,
    order: Order,
    accept: impl Fn(Opened, Route) -> Accepted,
) -> Result<T, ExternalError> {
    // The settings can be read before the program has set up its log.
    for ignored in &server.ignored {
        ignored.log();
    }
    let count = server.hosts.len();
    // `connect_timeout` replaces the deadline, and applies to each address.
    let share = server.connect_timeout.is_none().then(|| server.deadline / count as u32);
    let first = server.next_host.load(Relaxed);
    let mut error = unreachable(server, "no host is named".to_owned());
    for index in (first..count).chain(0..first) {
        if order == Order::Rotating {
            server.next_host.store((index + 1) % count, Relaxed);
        }
        match within(share, server, open_host(server, index, &order, &accept)).await {
            Ok(accepted) => {
                server.next_host.store(index, Relaxed);
                return Ok(accepted);
            }
            Err(failure) => error = more_telling(error, failure),
        }
    }
    Err(with_ignored_settings(server, error))
}

/// A wrong password, or a server that is refused or read-only, explains more than a standby that is down.
fn more_telling(earlier: ExternalError, later: ExternalError) -> ExternalError {
    match earlier {
        // The client has no code for this error.
        ExternalError::Unreachable { ref reason, .. }
            if reason.contains("does not allow writes")
                && let ExternalError::Unreachable { service, address, reason: other } = &later =>
        {
            let reason = format!("one server does not allow writes, and another has failed: {other}");
            ExternalError::Unreachable { service, address: address.clone(), reason }
        }
        ExternalError::Unreachable { .. } | ExternalError::TimedOut { .. } => later,
        _ => earlier,
    }
}

async fn open_host<T, Accepted: Future<Output = Result<T, ExternalError>>>(
    server: &Server,
    index: usize,
    order: &Order,
    accept: &impl Fn(Opened, Route) -> Accepted,
) -> Result<T, ExternalError> {
    let mut addresses = within(server.connect_timeout, server, resolve(server, index)).await?;
    if let Order::Steady(Some(first)) = order {
        addresses.sort_by_key(|address| address != first);
    }
    let mut error = unreachable(server, "the host has no address".to_owned());
    for address in &addresses {
        let result = match within(server.connect_timeout, server, open_address(server, index, address)).await {
            Ok((opened, route)) => accept(opened, route).await,
            Err(failure) => Err(failure),
        };
        match result {
            Ok(accepted) => return Ok(accepted),
            Err(failure) => error = more_telling(error, failure),
        }
    }
    Err(error)
}

/// Logs in at one address of the host with this index.
pub(super) async fn open_address(
    server: &Server,
    index: usize,
    address: &Address,
) -> Result<(Opened, Route), ExternalError> {
    let (host, port) = &server.hosts[index];
    let mut config = server.config.clone();
    config.host(host).port(*port);
    // tokio-postgres would find a user by itself, but the password file must be searched for the same one.
    if config.get_user().is_none() {
        let unknown = || invalid("url", "it has no user name, and this program's account has none either; set PGUSER");
        config.user(account::user_name().ok_or_else(unknown)?);
    }
    let saved_password = match &server.password_file {
        Some(file) => file.find(&config, host, *port).await,
        None => Ok(None),
    };
    if let Ok(Some(password)) = &saved_password {
        config.password(password);
    }
    let mut result = Target { server, config: &config, host, address }.open().await;
    if let Err(ExternalError::Credentials { reason, .. }) = &mut result {
        match saved_password {
            Ok(Some(_)) => reason.push_str(" (the password is from the password file)"),
            Ok(None) => {}
            Err(ignored) => reason.push_str(&format!(" ({ignored})")),
        }
    }
    result
}

/// Returns the addresses of the host with this index.
pub(super) async fn resolve(server: &Server, index: usize) -> Result<Vec<Address>, ExternalError> {
    let (host, port) = &server.hosts[index];
    #[cfg(unix)]
    if host.starts_with('/') {
        return Ok(vec![Address::Unix(format!("{host}/.s.PGSQL.{port}").into())]);
    }
    let addresses =
        (server.lookup)(host.clone(), *port).await.map_err(|error| unreachable(server, error.to_string()))?;
    Ok(addresses.into_iter().map(Address::Tcp).collect())
}

/// One address of one host.
struct Target<'a> {
    server: &'a Server,
    config: &'a Config,
    host: &'a str,
    address: &'a Address,
}

/// A login that has failed in one TLS mode.
struct FailedLogin {
    error: ExternalError,
    may_work_in_other_mode: bool,
}

impl Target<'_> {
    async fn open(&self) -> Result<(Opened, Route), ExternalError> {
        let (mode, second_mode) = match self.address {
            Address::Tcp(_) => self.server.encryption.attempts(),
            // As in libpq, `sslmode` does not apply to a Unix socket.
            #[cfg(unix)]
            Address::Unix(_) => (SslMode::Disable, None),
        };
        let first = match self.open_in(mode).await {
            Ok(opened) => return Ok(opened),
            Err(first) => first,
        };
        let Some(mode) = second_mode.filter(|_| first.may_work_in_other_mode) else { return Err(first.error) };
        match self.open_in(mode).await {
            Ok(opened) => Ok(opened),
            // A server that only accepts the first mode has nothing to say about the real problem in the second.
            Err(second) if is_wrong_mode(&second.error) => Err(first.error),
            Err(second) => Err(second.error),
        }
    }

    async fn open_in(&self, mode: SslMode) -> Result<(Opened, Route), FailedLogin> {
        let connector = self.server.encryption.connector(mode).await;
        let connector = connector.map_err(|error| FailedLogin { error, may_work_in_other_mode: false })?;
        let mut config = self.config.clone();
        match self.address {
            Address::Tcp(address) => config.hostaddr(address.ip()).ssl_mode(mode),
            #[cfg(unix)]
            Address::Unix(_) => config.ssl_mode(mode),
        };
        let error = match self.log_in(&config, &connector).await {
            Ok(opened) => {
                return Ok((opened, Route { host: self.host.to_owned(), address: self.address.clone(), connector }));
            }
            Err(error) => error,
        };
        let described = classify(self.server, &error);
        let may_work_in_other_mode = match error.code() {
            Some(code) if UNRELATED_TO_TLS.contains(code) => false,
            _ if mode == SslMode::Disable => !matches!(described, ExternalError::Unreachable { .. }),
            // If the server offers no TLS, this attempt was already in plain text.
            _ => connector.has_started(),
        };
        Err(FailedLogin { error: described, may_work_in_other_mode })
    }

    /// Sends `PGOPTIONS`, unless a pooler refuses it. The variable is often meant for other programs.
    async fn log_in(&self, config: &Config, connector: &Connector) -> Result<Opened, Error> {
        if let Some(inherited) = &self.server.inherited_options {
            let mut extended = config.clone();
            extended.options(format!("{inherited} {}", config.get_options().unwrap_or_default()).trim_end());
            match extended.connect(connector.clone()).await {
                Err(error) if rejects_options(&error) => Ignored::new("PGOPTIONS", "the server rejects it").log(),
                result => return result,
            }
        }
        config.connect(connector.clone()).await
    }
}

fn rejects_options(error: &Error) -> bool {
    error.as_db_error().is_some_and(|error| error.message().starts_with("unsupported startup parameter"))
}

fn is_wrong_mode(error: &ExternalError) -> bool {
    matches!(error, ExternalError::Credentials { reason, .. } if reason.contains("pg_hba.conf") || reason == "SSL required")
}

/// Runs a statement within the server's deadline.
pub async fn with_deadline<T>(
    server: &Server,
    step: impl Future<Output = Result<T, Error>>,
) -> Result<T, ExternalError> {
    within(Some(server.deadline), server, async { step.await.map_err(|error| classify(server, &error)) }).await
}

async fn within<T>(
    limit: Option<Duration>,
    server: &Server,
    step: impl Future<Output = Result<T, ExternalError>>,
) -> Result<T, ExternalError> {
    let Some(limit) = limit else { return step.await };
    match timeout(limit, step).await {
        Ok(result) => result,
        Err(_) => Err(ExternalError::TimedOut { service: SERVICE, address: server.address.clone(), after: limit }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_that_is_down_does_not_hide_a_read_only_one() {
        let [read_only, down] = ["database does not allow writes", "Connection refused"].map(|reason| {
            ExternalError::Unreachable { service: SERVICE, address: "a,b".into(), reason: reason.into() }
        });
        let text = more_telling(read_only, down).to_string();
        assert!(text.contains("does not allow writes, and another has failed: Connection refused"), "{text}");
    }
}
