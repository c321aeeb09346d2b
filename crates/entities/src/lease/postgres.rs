//! The lease store in a PostgreSQL table.

use std::sync::Arc;
use std::time::Duration;

use beamline_external::postgres::{Keys, Pool, Server, classify};
use beamline_external::{ServiceError, variable};
use postgres_protocol::escape::escape_literal;
use tokio_postgres::SimpleQueryMessage;
use tokio_postgres::error::SqlState;

use super::LeaseStore;

const CREATE: &str = "CREATE TABLE IF NOT EXISTS beamline_leases_v1 (name text PRIMARY KEY, record text NOT NULL)";

/// The second connection serves while the first one hangs.
const CONNECTIONS: usize = 2;

/// How long a connection can be silent before it is closed.
const DEADLINE: Duration = Duration::from_secs(5);

pub(super) struct PostgresStore(Arc<Pool>);

impl PostgresStore {
    pub(super) fn new(url: &str) -> Result<PostgresStore, ServiceError> {
        let server = Server::new(&Keys { url: Some(url), deadline: DEADLINE, ..Keys::default() }, &variable)?;
        Ok(PostgresStore(Pool::new(server, CONNECTIONS)))
    }

    /// Returns the first value of the statement's result.
    async fn query(&self, statement: &str) -> Result<Option<String>, ServiceError> {
        let mut response = self.0.run(statement).await?;
        if response.as_ref().is_err_and(|error| error.code() == Some(&SqlState::UNDEFINED_TABLE)) {
            // Creating it fails if another node does so at the same moment, so that error only counts if it is missing.
            let created = self.0.run(CREATE).await?;
            response = self.0.run(statement).await?.map_err(|error| created.err().unwrap_or(error));
        }
        let explain = |error| classify(self.0.server(), &error);
        for message in response.map_err(explain)? {
            if let SimpleQueryMessage::Row(row) = message {
                return Ok(row.try_get(0).map_err(explain)?.map(str::to_owned));
            }
        }
        Ok(None)
    }
}

impl LeaseStore for PostgresStore {
    type Error = ServiceError;

    async fn read(&self, name: &str) -> Result<Option<String>, ServiceError> {
        self.query(&format!("SELECT record FROM beamline_leases_v1 WHERE name = {}", escape_literal(name))).await
    }

    async fn swap(&self, name: &str, old: Option<&str>, new: &str) -> Result<bool, ServiceError> {
        let name = escape_literal(name);
        let new = escape_literal(new);
        let write = match old.map(escape_literal) {
            Some(old) => format!("UPDATE beamline_leases_v1 SET record = {new} WHERE name = {name} AND record = {old}"),
            None => format!("INSERT INTO beamline_leases_v1 VALUES ({name}, {new}) ON CONFLICT DO NOTHING"),
        };
        Ok(self.query(&format!("{write} RETURNING name")).await?.is_some())
    }
}
