//! One connection that listens and notifies on a channel. The channel can be the cookie, so it must never be logged.

use std::future::poll_fn;

use beamline_proto::NodeName;
use postgres_protocol::escape::{escape_identifier, escape_literal};
use tokio::{sync::mpsc, task::JoinSet, time::timeout};
use tokio_postgres::{
    AsyncMessage, Client, Connection, Error, Socket, config::SslMode, error::SqlState, tls::MakeTlsConnect,
};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{SERVICE, Server};
use crate::strategy::{
    describe::root_cause,
    service::{SecretText, ServiceError, SslOptions},
};

/// The number of announcements that can wait. Further ones are dropped, and repeat with the next heartbeat.
const BACKLOG: usize = 1024;

pub(super) struct Session<'a> {
    server: &'a Server,
    /// The channel, as a quoted identifier.
    channel: String,
    client: Client,
    announcements: mpsc::Receiver<Result<NodeName, Error>>,
    /// The task that reads the socket. Dropping it closes the connection.
    _reader: JoinSet<()>,
}

impl<'a> Session<'a> {
    /// Connects and starts to listen.
    pub(super) async fn listen(server: &'a Server, channel: &SecretText) -> Result<Self, ServiceError> {
        let session = Self::connect(server, channel).await?;
        session.execute(&format!("LISTEN {}", session.channel)).await?;
        Ok(session)
    }

    /// Connects without listening.
    pub(super) async fn connect(server: &'a Server, channel: &SecretText) -> Result<Self, ServiceError> {
        let (client, mut connection) = open(server).await?;
        let (sender, announcements) = mpsc::channel(BACKLOG);
        let mut reader = JoinSet::new();
        reader.spawn(async move {
            while let Some(message) = poll_fn(|context| connection.poll_message(context)).await {
                match message {
                    Ok(AsyncMessage::Notification(notification)) => {
                        // An Elixir node without distribution also announces itself, under a name that cannot be dialed.
                        let node = notification.payload().parse::<NodeName>().ok();
                        if let Some(node) = node.filter(|node| node.as_str() != "nonode@nohost") {
                            let _ = sender.try_send(Ok(node));
                        }
                    }
                    Ok(_) => {}
                    Err(error) => return drop(sender.send(Err(error)).await),
                }
            }
        });
        let channel = escape_identifier(channel.expose());
        Ok(Self { server, channel, client, announcements, _reader: reader })
    }

    pub(super) async fn announce(&self, node: &NodeName) -> Result<(), ServiceError> {
        self.execute(&format!("NOTIFY {}, {}", self.channel, escape_literal(node.as_str()))).await
    }

    /// Waits for the next announcement. This is cancel safe.
    pub(super) async fn next(&mut self) -> Result<NodeName, ServiceError> {
        match self.announcements.recv().await {
            Some(result) => result.map_err(|error| classify(self.server, &error)),
            None => Err(unreachable(self.server, "connection closed".to_owned())),
        }
    }

    async fn execute(&self, statement: &str) -> Result<(), ServiceError> {
        // The client's other methods log the statement.
        with_deadline(self.server, self.client.execute_typed(statement, &[])).await.map(drop)
    }
}

type Opened = (Client, Connection<Socket, <Tls as MakeTlsConnect<Socket>>::Stream>);

/// Opens a connection. If the server has a second TLS mode, that is tried when the first is refused.
pub(super) async fn open(server: &Server) -> Result<Opened, ServiceError> {
    let open_in = async |mode| {
        let mut config = server.config.clone();
        config.ssl_mode(mode);
        with_deadline(server, config.connect(Tls::load(server, mode).await?)).await
    };
    match (open_in(server.config.get_ssl_mode()).await, server.second_mode) {
        (Err(first), Some(mode)) if !matches!(first, ServiceError::TimedOut { .. }) => {
            // A server that only accepts the first mode has nothing to say about the real problem in the second.
            open_in(mode).await.map_err(|second| if is_wrong_mode(&second) { first } else { second })
        }
        (result, _) => result,
    }
}

fn is_wrong_mode(error: &ServiceError) -> bool {
    matches!(error, ServiceError::Credentials { reason, .. } if reason.contains("pg_hba.conf"))
}

async fn with_deadline<T>(server: &Server, step: impl Future<Output = Result<T, Error>>) -> Result<T, ServiceError> {
    match timeout(server.deadline, step).await {
        Ok(result) => result.map_err(|error| classify(server, &error)),
        Err(_) => {
            Err(ServiceError::TimedOut { service: SERVICE, address: server.address.clone(), after: server.deadline })
        }
    }
}

pub(super) fn classify(server: &Server, error: &Error) -> ServiceError {
    let service = SERVICE;
    let Some(error) = error.as_db_error() else {
        return match root_cause(error) {
            cause if cause == "password missing" => {
                ServiceError::Credentials { service, reason: "it requires a password; set PGPASSWORD".to_owned() }
            }
            cause if cause.contains("invalid peer certificate") => {
                unreachable(server, format!("{cause}; check `cacertfile` and `server_name_indication` under `ssl`"))
            }
            cause => unreachable(server, cause),
        };
    };
    let reason = error.message().to_owned();
    match *error.code() {
        SqlState::INVALID_PASSWORD | SqlState::INVALID_AUTHORIZATION_SPECIFICATION => {
            ServiceError::Credentials { service, reason }
        }
        SqlState::INSUFFICIENT_PRIVILEGE if error.routine() == Some("CheckMyDatabase") => {
            let user = server.config.get_user().unwrap_or("the user");
            let database = server.config.get_dbname().unwrap_or(user);
            ServiceError::Forbidden { service, permission: format!("CONNECT on the database {database} to {user}") }
        }
        SqlState::READ_ONLY_SQL_TRANSACTION => {
            ServiceError::Query { service, reason: format!("{reason}; connect to the primary, not to a replica") }
        }
        _ => ServiceError::Query { service, reason },
    }
}

fn unreachable(server: &Server, reason: String) -> ServiceError {
    ServiceError::Unreachable { service: SERVICE, address: server.address.clone(), reason }
}

/// A TLS connector that can expect another name than the host's.
pub(super) struct Tls {
    connector: MakeRustlsConnect,
    server_name: Option<String>,
}

impl Tls {
    async fn load(server: &Server, mode: SslMode) -> Result<Self, ServiceError> {
        let config = match mode {
            // The connector is required but not used, so its files need not exist.
            SslMode::Disable => SslOptions { verify_none: true, ..SslOptions::default() }.load().await?,
            _ => server.tls.load().await?,
        };
        Ok(Self { connector: MakeRustlsConnect::new(config), server_name: server.tls.server_name().map(str::to_owned) })
    }
}

impl MakeTlsConnect<Socket> for Tls {
    type Stream = <MakeRustlsConnect as MakeTlsConnect<Socket>>::Stream;
    type TlsConnect = <MakeRustlsConnect as MakeTlsConnect<Socket>>::TlsConnect;
    type Error = <MakeRustlsConnect as MakeTlsConnect<Socket>>::Error;

    fn make_tls_connect(&mut self, host: &str) -> Result<Self::TlsConnect, Self::Error> {
        MakeTlsConnect::<Socket>::make_tls_connect(&mut self.connector, self.server_name.as_deref().unwrap_or(host))
    }
}
