//! Connections for the lease store, with the same settings and errors as those of discovery.

use tokio::task::JoinSet;
use tokio_postgres::{Client, Error};

use super::{Postgres, Server, session};
use crate::strategy::service::{ServiceError, variable};

/// The address of a database, and the account for it.
pub struct Database(Server);

/// An open connection. Dropping it closes the socket, even during a statement.
pub struct DatabaseConnection {
    /// The handle that sends statements.
    pub client: Client,
    _reader: JoinSet<Result<(), Error>>,
}

impl Database {
    /// Reads a URL, and the `PG` variables for what it leaves out.
    pub fn new(url: &str) -> Result<Database, ServiceError> {
        Server::new(&Postgres { url: Some(url.into()), ..Postgres::default() }, &variable).map(Database)
    }

    /// Opens a connection.
    pub async fn connect(&self) -> Result<DatabaseConnection, ServiceError> {
        let (client, connection) = session::open(&self.0).await?;
        let mut reader = JoinSet::new();
        reader.spawn(connection);
        Ok(DatabaseConnection { client, _reader: reader })
    }

    /// Describes the error of a statement.
    pub fn explain(&self, error: &Error) -> ServiceError {
        session::classify(&self.0, error)
    }
}
