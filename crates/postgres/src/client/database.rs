//! The primary that the pools of one store share.

use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, Once};
use std::time::Duration;

use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use super::connect::{Address, Order};
use super::connection::{Connection, Link};
use super::describe::{Description, describe};
use super::silence::Silence;
use super::{Keys, Lookup, SERVICE, Server, open_where, search, with_deadline};
use crate::primaries::{Primaries, Primary, Rejection};
use beamline_util::{ExternalError, lock, variable};

/// How long connecting can take, for all hosts together.
const CONNECT_DEADLINE: Duration = Duration::from_secs(10);

/// How often a request that waits checks whether its server has been replaced.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A database, on whichever server is its primary.
pub struct Database {
    pub(super) server: Server,
    created: Instant,
    primaries: Arc<Mutex<Primaries>>,
    /// The rejection that was logged last.
    rejected: Mutex<Option<(Primary, Rejection)>>,
    silence: Mutex<Silence>,
    isolation_warning: Once,
}

impl Database {
    /// Reads a URL, without connecting.
    pub fn new(url: &str, lookup: Lookup) -> Result<Arc<Database>, ExternalError> {
        let keys = Keys { url: Some(url), deadline: CONNECT_DEADLINE, ..Keys::default() };
        let server = Server::new(&keys, &variable, lookup)?;
        Ok(Arc::new(Database {
            server,
            created: Instant::now(),
            primaries: Arc::default(),
            rejected: Mutex::default(),
            silence: Mutex::default(),
            isolation_warning: Once::new(),
        }))
    }

    /// Returns what is known about the servers.
    pub fn primaries_handle(&self) -> &Arc<Mutex<Primaries>> {
        &self.primaries
    }

    pub(super) fn primaries(&self) -> MutexGuard<'_, Primaries> {
        lock(&self.primaries)
    }

    pub(super) fn silence(&self) -> MutexGuard<'_, Silence> {
        lock(&self.silence)
    }

    pub(super) fn now(&self) -> Duration {
        self.created.elapsed()
    }

    /// Connects to the first address that has a primary which is not rejected.
    pub(super) async fn connect(self: &Arc<Self>) -> Result<(Connection, Primary), ExternalError> {
        loop {
            let former = self.silence().primary();
            // Once another attempt has found a new primary, this one may still be waiting for the old one.
            let is_outdated = || former.is_some() && self.silence().primary() != former;
            if let Some(result) = self.unless_replaced(self.open(), is_outdated).await {
                return result;
            }
        }
    }

    /// Waits for a server, and searches for its successor if it stays silent. Returns `None` once `is_replaced` holds.
    pub(super) async fn unless_replaced<T>(
        self: &Arc<Self>,
        response: impl Future<Output = T>,
        is_replaced: impl Fn() -> bool,
    ) -> Option<T> {
        let mut response = pin!(response);
        loop {
            let waiting_since = self.now();
            if let Ok(response) = timeout(CHECK_INTERVAL, &mut response).await {
                return Some(response);
            }
            if is_replaced() {
                return None;
            }
            if self.silence().is_search_due(waiting_since, self.now()) {
                search::start(self);
            }
        }
    }

    async fn open(&self) -> Result<(Connection, Primary), ExternalError> {
        let order = Order::Steady(self.silence().address());
        open_where(&self.server, order, |opened, route| async {
            let mut connection = Connection::new(opened, route);
            let description = self.describe(&connection).await?;
            self.admit(description, &connection.route.address)?;
            connection.link = description.link;
            if description.is_strict {
                self.relax_isolation(&connection).await?;
            }
            Ok((connection, description.primary))
        })
        .await
    }

    /// Our statements are correct under any level. Under a strict one, those of different nodes abort each other.
    async fn relax_isolation(&self, connection: &Connection) -> Result<(), ExternalError> {
        if connection.link == Link::Pooler {
            // The setting would stay on a backend that the application uses next.
            self.isolation_warning.call_once(|| {
                warn!(
                    "statements can abort each other behind the pooler at {}, because of its isolation level; give the nodes a \
                     role of their own with default_transaction_isolation = 'read committed'",
                    self.server.address
                );
            });
            return Ok(());
        }
        let setting = connection.client.batch_execute("SET default_transaction_isolation = 'read committed'");
        with_deadline(&self.server, setting).await
    }

    pub(super) async fn describe(&self, connection: &Connection) -> Result<Description, ExternalError> {
        let current = self.primaries().current();
        let description = describe(&self.server, connection, current).await?;
        description.ok_or_else(|| self.rejection("it is a standby; connect to the primary, not to a replica"))
    }

    pub(super) fn admit(&self, description: Description, address: &Address) -> Result<(), ExternalError> {
        let Description { primary, is_direct, .. } = description;
        let mut primaries = self.primaries();
        let former = primaries.current();
        let Err(rejection) = primaries.admit(primary, self.now()) else {
            self.silence().record_connection(primary, address, is_direct);
            if former.is_some_and(|former| former != primary) {
                let timeline = primary.timeline.map(|timeline| timeline.number);
                info!(timeline, "the database at {} has restarted, or has a new primary", self.server.address);
            }
            return Ok(());
        };
        // The next host may work, and then no error would show this.
        let logged = lock(&self.rejected).replace((primary, rejection));
        if logged != Some((primary, rejection)) {
            warn!("rejecting a server at {}: {rejection}", self.server.address);
        }
        Err(self.rejection(&rejection.to_string()))
    }

    fn rejection(&self, reason: &str) -> ExternalError {
        ExternalError::Query {
            service: SERVICE,
            reason: format!("rejecting a server at {}: {reason}", self.server.address),
        }
    }
}
