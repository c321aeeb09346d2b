//! A few connections that survive a caller's timeout, because a busy server may have no slot for a new one.
//!
//! Each request is one statement, which travels with its parameters in one write. So a pooler can be in any mode, and no
//! setting outlives the statement there.
//!
//! If the process id from the login is that of the backend, there is no pooler. Only then is a statement prepared, or replaced
//! by its [direct form](Statement::or_direct).
//!
//! | the connection leads to | at the time limit, the host |
//! | --- | --- |
//! | the server | sends a cancel request |
//! | a proxy that keeps its backend | sends a cancel request, and does not use the connection again, since the request may be late |
//! | a pooler | closes the connection, so that the pooler discards the backend and has room for another |

use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};
use tokio_postgres::Error;
use tokio_postgres::error::{Severity, SqlState};
use tokio_postgres::types::{ToSql, Type};
use tracing::warn;

use super::connection::{Connection, Link};
use super::orphans::{self, Tag};
use super::{Database, Failure, Parameter, SERVICE, cancel, classify, unreachable};
use crate::primaries::Primary;
use beamline_util::{ExternalError, lock};

/// How long a spare connection stays open.
const MAX_SPARE_TIME: Duration = Duration::from_secs(15);

/// Ends the backends that hold locks for a host which is frozen or gone. The server has no timeout for one that waits for the
/// last bytes of a request, and only its host would cancel one that runs too long. One that waits for a standby stays.
const END_ABANDONED: &str = "SELECT (
    SELECT count(pg_terminate_backend(pid))::text FROM pg_stat_activity
    WHERE datname = current_database() AND usename = current_user AND state = 'active' AND backend_xid IS NOT NULL
        AND starts_with(query, '/* beamline */') AND wait_event IS DISTINCT FROM 'SyncRep'
        AND query_start < now() - CASE wait_event WHEN 'ClientRead' THEN interval '2 s' ELSE interval '15 s' END
) FROM server";

/// The connections to a database for one purpose.
pub struct Pool {
    database: Arc<Database>,
    limits: Limits,
    permits: Arc<Semaphore>,
    /// The connections that run no statement, with the last one that was used at the end.
    idle: Mutex<Vec<Idle>>,
    /// The closed connections whose statements may still run. Those are ended before another starts, so they cannot pile up.
    orphans: Mutex<Vec<Tag>>,
}

/// The limits of a [`Pool`].
#[derive(Clone, Copy)]
pub struct Limits {
    /// How many connections it opens.
    pub connections: usize,
    /// How long a statement can run before it is cancelled. After another third of that, or at once behind a pooler,
    /// its connection is closed and its backend is ended.
    pub statement_time: Duration,
    /// How long a statement can wait for one lock.
    pub lock_time: Duration,
}

struct Idle {
    connection: Connection,
    primary: Primary,
    since: Instant,
}

/// A statement with its parameters.
pub struct Statement {
    text: String,
    parameters: Vec<Parameter>,
    form: Form,
    direct_text: Option<String>,
}

#[derive(Clone, Copy, PartialEq)]
enum Form {
    Read,
    Write,
    Script,
}

impl Statement {
    /// A query that returns one text, and ends with `FROM server`. It can start with a comma and further `WITH` queries.
    pub fn read(text: impl Into<String>) -> Statement {
        Statement { text: text.into(), parameters: Vec::new(), form: Form::Read, direct_text: None }
    }

    /// Like [`read`](Statement::read), for one that changes data. Each change must depend on the row of `server`.
    pub fn write(text: impl Into<String>) -> Statement {
        Statement { form: Form::Write, ..Statement::read(text) }
    }

    /// Statements that change the schema, in one transaction. They have no parameters and no result.
    pub fn script(text: impl Into<String>) -> Statement {
        Statement { form: Form::Script, ..Statement::read(text) }
    }

    /// Adds a text with the same parameters and result, for a backend that no other client shares.
    ///
    /// That session gets the settings that a function would otherwise have to make for each call. So this text can name several
    /// tables, because its waits for their locks are limited from the start. Its plan also keeps to the indexes, even if it was
    /// made while a table was small.
    pub fn or_direct(self, text: impl Into<String>) -> Statement {
        Statement { direct_text: Some(text.into()), ..self }
    }

    /// Adds the next parameter, starting with `$1`.
    pub fn bind(self, value: impl ToSql, kind: Type) -> Statement {
        self.bind_all([Parameter::new(value, kind)])
    }

    /// Adds the next parameters.
    pub fn bind_all(mut self, parameters: impl IntoIterator<Item = Parameter>) -> Statement {
        self.parameters.extend(parameters);
        self
    }
}

impl Pool {
    /// Creates a pool, without connecting.
    pub fn new(database: &Arc<Database>, limits: Limits) -> Arc<Pool> {
        let permits = Arc::new(Semaphore::new(limits.connections));
        Arc::new(Pool {
            database: Arc::clone(database),
            limits,
            permits,
            idle: Mutex::default(),
            orphans: Mutex::default(),
        })
    }

    /// Runs a statement as one durable transaction, and returns its text. If the future is dropped, it may still run.
    pub async fn run(self: &Arc<Self>, statement: Statement) -> Result<String, Failure> {
        let permit = Arc::clone(&self.permits).acquire_owned().await.expect("the semaphore is never closed");
        let task = tokio::spawn(Arc::clone(self).run_and_clean_up(statement, permit));
        task.await.map_err(|error| Failure::NoAnswer(unreachable(&self.database.server, error.to_string())))?
    }

    /// Like [`run`](Pool::run), but makes up to this many attempts while the statement needs a new snapshot. It shows that
    /// by colliding with another, or by returning an empty text.
    pub async fn run_repeating(
        self: &Arc<Self>,
        attempts: usize,
        statement: impl Fn() -> Statement,
    ) -> Result<String, Failure> {
        for _ in 1..attempts {
            match self.run(statement()).await {
                Ok(text) if text.is_empty() => {}
                Err(failure) if failure.is_collision() => {}
                result => return result,
            }
        }
        self.run(statement()).await
    }

    /// Returns whether the next statement is likely to run in its [direct form](Statement::or_direct).
    pub fn is_direct(&self) -> bool {
        self.idle().last().is_some_and(|idle| idle.connection.link != Link::Pooler)
    }

    /// Frees the locks of hosts that are frozen or gone. The pool does this by itself when a wait for a lock times out.
    pub async fn end_abandoned_backends(self: &Arc<Self>) {
        log_ended(self.run(Statement::read(END_ABANDONED)).await);
    }

    async fn run_and_clean_up(
        self: Arc<Self>,
        statement: Statement,
        permit: OwnedSemaphorePermit,
    ) -> Result<String, Failure> {
        self.end_orphans().await?;
        let (connection, primary) = self.check_out().await?;
        let tag = connection.tag;
        let result = self.exchange_on(connection, primary, &statement).await;
        match &result {
            Err(Failure::NoAnswer(ExternalError::TimedOut { .. })) => {
                let patience = self.limits.statement_time / 3;
                if let Ok(Ok(true)) = timeout(patience, tokio::spawn(self.end_overdue(tag, permit))).await {
                    return Err(Failure::Unreplicated);
                }
            }
            Err(Failure::NoAnswer(_)) => self.orphans().push(tag),
            Err(failure) if failure.code() == SqlState::LOCK_NOT_AVAILABLE.code() => {
                log_ended(self.exchange(&Statement::read(END_ABANDONED)).await);
            }
            _ => {}
        }
        result
    }

    /// Ends a statement that has timed out, and returns whether it was waiting for a standby.
    async fn end_overdue(self: Arc<Self>, tag: Tag, _permit: OwnedSemaphorePermit) -> bool {
        let result = self.exchange(&orphans::end(&[tag])).await;
        // Even after a success, the statement may still have been in a pooler's queue.
        self.orphans().push(tag);
        result.is_ok_and(|text| text == "true")
    }

    async fn end_orphans(&self) -> Result<(), Failure> {
        let tags = self.orphans().clone();
        if tags.is_empty() {
            return Ok(());
        }
        match self.exchange(&orphans::end(&tags)).await {
            Ok(_) => {}
            // A server that forbids this must stay usable.
            Err(Failure::Rejected { error, .. }) => warn!(
                "cannot end a statement that got no answer: {error}; let the role use pg_stat_activity and pg_terminate_backend"
            ),
            Err(failure) => return Err(failure),
        }
        self.orphans().retain(|tag| !tags.contains(tag));
        Ok(())
    }

    async fn check_out(&self) -> Result<(Connection, Primary), Failure> {
        match self.take_idle() {
            Some(idle) => Ok((idle.connection, idle.primary)),
            None => self.database.connect().await.map_err(Failure::NoServer),
        }
    }

    /// Runs one of the pool's own statements. The box keeps its large future out of the task of every request.
    async fn exchange(&self, statement: &Statement) -> Result<String, Failure> {
        Box::pin(async {
            let (connection, primary) = self.check_out().await?;
            self.exchange_on(connection, primary, statement).await
        })
        .await
    }

    async fn exchange_on(
        &self,
        connection: Connection,
        primary: Primary,
        statement: &Statement,
    ) -> Result<String, Failure> {
        let sent = Instant::now();
        let response = self.wait(&connection, statement.form, self.send(&connection, primary, statement));
        // The answer of a server that has been replaced would not count.
        let is_replaced = || self.database.primaries().current() != Some(primary);
        let response = match self.database.unless_replaced(response, is_replaced).await.ok_or(Failure::ServerChanged)? {
            Ok(response) => response,
            Err(failure) => {
                connection.close().await;
                return Err(failure);
            }
        };
        let result = match response {
            Ok(None) => return Err(Failure::ServerChanged),
            Ok(Some(_)) if connection.has_skipped_standby() => Err(Failure::Unreplicated),
            Ok(Some(text)) => {
                let has_written = statement.form == Form::Write;
                if !self.database.primaries().answered(primary, has_written, self.database.now()) {
                    return Err(Failure::ServerChanged);
                }
                Ok(text)
            }
            Err(error) => Err(self.describe(&error)),
        };
        let is_usable = match &result {
            Err(Failure::NoAnswer(_)) => false,
            // After a switchover, only a new connection finds the new primary.
            Err(failure) if failure.code() == SqlState::READ_ONLY_SQL_TRANSACTION.code() => false,
            _ => true,
        };
        if is_usable {
            self.database.silence().record_answer();
            let may_get_late_cancel = connection.link == Link::Proxy && sent.elapsed() >= self.limits.statement_time;
            if !may_get_late_cancel {
                self.idle().push(Idle { connection, primary, since: Instant::now() });
            }
        }
        result
    }

    /// Returns `None` if the connection has led to another server, as it can through a pooler.
    async fn send(
        &self,
        connection: &Connection,
        primary: Primary,
        statement: &Statement,
    ) -> Result<Option<String>, Error> {
        let Statement { text, parameters, form, direct_text } = statement;
        let tag = connection.tag;
        if *form == Form::Script {
            let limit = self.limits.statement_time.as_millis();
            let script =
                format!("{tag} SET LOCAL statement_timeout = {limit}; SET LOCAL lock_timeout TO DEFAULT; {text}");
            connection.client.batch_execute(&script).await?;
            return Ok(Some(String::new()));
        }
        let text = match direct_text {
            Some(direct_text) if connection.link != Link::Pooler => {
                connection.allow_direct_forms(self.limits.lock_time).await?;
                direct_text
            }
            _ => text,
        };
        let started = SystemTime::UNIX_EPOCH + Duration::from_micros(primary.started);
        let started = Parameter::new(started, Type::TIMESTAMPTZ);
        let values = Vec::from_iter(parameters.iter().chain([&started]));
        let text = format!("{tag} {}\n{text}", prelude(self.limits.lock_time, values.len()));
        match connection.query(text, &values).await?.first() {
            Some(row) => row.try_get(0).map(Some),
            None => Ok(None),
        }
    }

    /// Waits for a response, and tries to cancel a statement that takes too long, since that needs no free slot on the server.
    ///
    /// The server's own timeout cannot be set from inside a statement, and does not end a wait for a standby.
    async fn wait<T>(
        &self,
        connection: &Connection,
        form: Form,
        response: impl Future<Output = T>,
    ) -> Result<T, Failure> {
        let limit = self.limits.statement_time;
        let mut response = pin!(response);
        if let Ok(response) = timeout(limit, &mut response).await {
            return Ok(response);
        }
        let address = self.database.server.address.clone();
        let timed_out = |after| Failure::NoAnswer(ExternalError::TimedOut { service: SERVICE, address, after });
        let late = match (connection.link, form) {
            (Link::Direct | Link::Proxy, _) => {
                timeout(limit / 3, async { tokio::join!(response, cancel(&connection.client, &connection.route)).0 })
                    .await
            }
            // A script has set the server's timeout, which is about to expire.
            (Link::Pooler, Form::Script) => timeout(limit / 3, response).await,
            (Link::Pooler, Form::Read | Form::Write) => return Err(timed_out(limit)),
        };
        late.map_err(|_| timed_out(limit + limit / 3))
    }

    fn describe(&self, error: &Error) -> Failure {
        let described = classify(&self.database.server, error);
        match error.as_db_error() {
            // A fatal error, or one from a pooler, can follow the commit.
            Some(error) if error.parsed_severity() == Some(Severity::Error) => Failure::Rejected {
                code: error.code().code().to_owned(),
                constraint: error.constraint().map(str::to_owned),
                error: described,
            },
            _ => Failure::NoAnswer(described),
        }
    }

    fn take_idle(&self) -> Option<Idle> {
        let current = self.database.primaries().current();
        let mut idle = self.idle();
        idle.retain(|idle| !idle.connection.client.is_closed() && Some(idle.primary) == current);
        let last = idle.pop();
        idle.retain(|spare| spare.since.elapsed() < MAX_SPARE_TIME);
        last
    }

    fn orphans(&self) -> MutexGuard<'_, Vec<Tag>> {
        lock(&self.orphans)
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Idle>> {
        lock(&self.idle)
    }
}

/// Returns the start of every statement. `server` has one row if the parameter names the server's start, and none otherwise.
///
/// A commit must wait at least for the disk and for a synchronous standby, and we must get the warning if it stops waiting.
fn prelude(lock_time: Duration, parameter: usize) -> String {
    format!(
        "WITH server AS MATERIALIZED (
    SELECT set_config('lock_timeout', '{}', true), set_config('client_min_messages', 'warning', true),
        CASE WHEN current_setting('synchronous_commit') <> 'remote_apply' THEN set_config('synchronous_commit', 'on', true) END
    WHERE pg_postmaster_start_time() = ${parameter})",
        lock_time.as_millis()
    )
}

fn log_ended(result: Result<String, Failure>) {
    if let Ok(count) = result
        && count != "0"
    {
        warn!("ended {count} of the database's backends, which held locks for a node that is frozen or gone");
    }
}
