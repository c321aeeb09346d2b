//! The lease store in a PostgreSQL table.
//!
//! Each request is one statement without a name. A frozen node therefore holds no lock, and any pooler works.

use std::sync::Mutex;

use beamline_cluster::internal::{Database, DatabaseConnection};
use beamline_cluster::strategy::service::ServiceError;
use tokio_postgres::Row;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};

use super::LeaseStore;
use crate::lock;

const CREATE: &str = "CREATE TABLE IF NOT EXISTS beamline_leases_v1 (name text PRIMARY KEY, record text NOT NULL)";
const SELECT: &str = "SELECT record FROM beamline_leases_v1 WHERE name = $1";
const INSERT: &str = "INSERT INTO beamline_leases_v1 VALUES ($1, $2) ON CONFLICT DO NOTHING RETURNING name";
const UPDATE: &str = "UPDATE beamline_leases_v1 SET record = $2 WHERE name = $1 AND record = $3 RETURNING name";

pub(super) struct PostgresStore {
    database: Database,
    /// A request takes its connection out of here, so one that is cancelled or fails closes it.
    idle: Mutex<Vec<DatabaseConnection>>,
}

impl PostgresStore {
    pub(super) fn new(url: &str) -> Result<PostgresStore, ServiceError> {
        Ok(PostgresStore { database: Database::new(url)?, idle: Mutex::default() })
    }

    async fn query(&self, statement: &str, texts: &[&str]) -> Result<Option<Row>, ServiceError> {
        let idle = lock(&self.idle).pop().filter(|connection| !connection.client.is_closed());
        let connection = match idle {
            Some(connection) => connection,
            None => self.database.connect().await?,
        };
        let client = &connection.client;
        let parameters: Vec<(&(dyn ToSql + Sync), Type)> = texts.iter().map(|text| (text as _, Type::TEXT)).collect();
        let mut rows = client.query_typed(statement, &parameters).await;
        if rows.as_ref().is_err_and(|error| error.code() == Some(&SqlState::UNDEFINED_TABLE)) {
            // Creating it fails if another node does so at the same moment, so that error only counts if it is missing.
            let created = client.execute_typed(CREATE, &[]).await;
            rows = client.query_typed(statement, &parameters).await.map_err(|error| created.err().unwrap_or(error));
        }
        let row = rows.map_err(|error| self.database.explain(&error))?.pop();
        lock(&self.idle).push(connection);
        Ok(row)
    }
}

impl LeaseStore for PostgresStore {
    type Error = super::StoreError;

    async fn read(&self, name: &str) -> Result<Option<String>, Self::Error> {
        Ok(self.query(SELECT, &[name]).await?.map(|row| row.try_get(0)).transpose()?)
    }

    async fn swap(&self, name: &str, old: Option<&str>, new: &str) -> Result<bool, Self::Error> {
        let written = match old {
            Some(old) => self.query(UPDATE, &[name, new, old]).await?,
            None => self.query(INSERT, &[name, new]).await?,
        };
        Ok(written.is_some())
    }
}
