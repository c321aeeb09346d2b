//! A few connections that survive a caller's timeout, because a busy server may have no slot for a new one.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Error, SimpleQueryMessage};

use super::{Server, open, unreachable, with_deadline};
use crate::ServiceError;

/// How long a spare connection stays open. A firewall may forget it, and it would then hang when it is needed.
const MAX_SPARE_TIME: Duration = Duration::from_secs(15);

/// The connections to one server.
pub struct Pool {
    server: Server,
    permits: Arc<Semaphore>,
    /// The connections that run no statement, with the last one that was used at the end.
    idle: Mutex<Vec<Connection>>,
}

struct Connection {
    client: Client,
    used_at: Instant,
    /// Dropping this closes the socket, even during a statement.
    _reader: JoinSet<Result<(), Error>>,
}

/// What the server has answered.
type Response = Result<Vec<SimpleQueryMessage>, Error>;

impl Pool {
    /// Creates a pool of up to `size` connections, without opening any.
    pub fn new(server: Server, size: usize) -> Arc<Pool> {
        Arc::new(Pool { server, permits: Arc::new(Semaphore::new(size)), idle: Mutex::default() })
    }

    /// Returns the server's settings.
    pub fn server(&self) -> &Server {
        &self.server
    }

    /// Runs statements as one durable transaction. They travel in one message, so a frozen client holds no lock, and a
    /// pooler can be in any mode. If the future is dropped, they may still run.
    pub async fn run(self: &Arc<Self>, statements: &str) -> Result<Response, ServiceError> {
        // The server gives up first, which keeps the connection usable.
        let limit = (self.server.deadline * 3 / 4).as_millis();
        let statements =
            format!("SET LOCAL statement_timeout = {limit}; SET LOCAL synchronous_commit = on; {statements}");
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        let pool = Arc::clone(self);
        let task = tokio::spawn(async move {
            let _permit = permit;
            pool.exchange(&statements).await
        });
        task.await.map_err(|error| unreachable(&self.server, error.to_string()))?
    }

    async fn exchange(&self, statements: &str) -> Result<Response, ServiceError> {
        let mut connection = match self.take_idle() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let query = async { Ok(connection.client.simple_query(statements).await) };
        let response = with_deadline(&self.server, query).await?;
        // After a failover, only a new connection finds the new primary.
        let of_standby = [SqlState::READ_ONLY_SQL_TRANSACTION, SqlState::FEATURE_NOT_SUPPORTED];
        let is_useless = |error: &Error| error.code().is_none_or(|code| of_standby.contains(code));
        if !response.as_ref().is_err_and(is_useless) {
            connection.used_at = Instant::now();
            self.idle().push(connection);
        }
        Ok(response)
    }

    fn take_idle(&self) -> Option<Connection> {
        let mut idle = self.idle();
        idle.retain(|connection| !connection.client.is_closed());
        let connection = idle.pop();
        idle.retain(|spare| spare.used_at.elapsed() < MAX_SPARE_TIME);
        connection
    }

    async fn connect(&self) -> Result<Connection, ServiceError> {
        let (client, connection) = open(&self.server).await?;
        let mut reader = JoinSet::new();
        reader.spawn(connection);
        Ok(Connection { client, used_at: Instant::now(), _reader: reader })
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
