//! The store in PostgreSQL. Each request is one statement that calls the schema's functions or reads its tables, with its data as parameters.
//!
//! A statement takes its snapshot before it waits for a table's lock. After a restore, a rewrite or `pg_repack`, that
//! snapshot shows none of the table's rows, or older ones. It also shows the table's former file in `pg_class`. So each
//! statement ends in `beamline_checked_v3`, which compares that file with the present one, and fails if they differ.
//! The host then sends the statement again. This needs no setting on the session, and holds under every isolation
//! level, also with the functions that an older backup brings back. Reads of leases make the same check.
//!
//! A restore without a single transaction shows each table empty for a while. It builds a table's indexes last, so the
//! check also asks for those.

mod access;
mod call;
mod commit;
mod events;
mod fences;
mod neighbours;
mod open;
mod polls;
mod read;
mod restores;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_entities::internal::{LeaseTable, postgres_leases};
use beamline_node::internal::activity::recent_hold_up;
use beamline_node::internal::lookup_service;
use beamline_postgres::client::{Database, Failure, Limits, Pool, Statement, may_be_starting};
use beamline_util::{ExternalError, lock};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio_postgres::types::Type;

use self::call::Call;
use self::polls::Polls;
use self::restores::Restores;
use super::{Backend, IfMissing, Roles, Store, StoreFuture, custom_store, fields_name};
use crate::error::{Cause, Problem, StoreError};
use crate::protocol::event_batch::EventBatch;
use crate::protocol::queries::Question;
use crate::protocol::rows::{Claim, EventRange, Fence, Shard, ShardWrite, Time};

/// The wait for a lock is shorter than the server's `deadlock_timeout`, so a restore never loses a deadlock with a host.
const LIMITS: Limits =
    Limits { connections: 2, statement_time: Duration::from_millis(7500), lock_time: Duration::from_millis(500) };

/// The classes of errors that come from the data: an invalid value, a constraint, a limit, and a trigger's exception.
const REJECTIONS: [&str; 4] = ["22", "23", "54", "P0"];

/// The errors that no entity causes: a read-only server, a full disk, too many connections, a shutdown, and failed I/O.
const OUTAGES: [&str; 5] = ["25", "53100", "53300", "57P", "58"];

/// How often a statement is sent while it collides. The server has rolled it back, and the next one gets a new snapshot.
const ATTEMPTS: usize = 3;

const READ_FIELDS: &str =
    "SELECT coalesce((SELECT to_json(record) FROM beamline_leases_v1 WHERE name = $1), 'null')::text FROM server";

const WRITE_FIELDS: &str = ", written AS (
    INSERT INTO beamline_leases_v1 (name, record) SELECT $1, $2 FROM server ON CONFLICT (name) DO UPDATE SET record = excluded.record
) SELECT 'null'::text FROM server";

/// The order keeps the planner on the primary key.
const HAS_ROWS: &str =
    "SELECT ((SELECT id FROM beamline_states_v1 WHERE kind = $1 ORDER BY id LIMIT 1) IS NOT NULL)::text FROM server";

/// Slow reads must not hold up the commits.
struct Postgres {
    writes: Arc<Pool>,
    reads: Arc<Pool>,
    restores: Mutex<Restores>,
    fences: Mutex<fences::KnownFences>,
    polls: Polls,
}

pub(super) fn store(url: &str) -> Result<Store, StoreError> {
    let database = Database::new(url, lookup_service).map_err(StoreError::unavailable)?;
    let postgres = Postgres {
        writes: Pool::new(&database, LIMITS),
        reads: Pool::new(&database, LIMITS),
        restores: Mutex::default(),
        fences: Mutex::default(),
        polls: Polls::default(),
    };
    Ok(custom_store(postgres, postgres_leases(&database, LeaseTable::Migrated)))
}

/// Runs a statement that returns JSON.
async fn query<T: DeserializeOwned>(pool: &Arc<Pool>, statement: impl Fn() -> Statement) -> Result<T, StoreError> {
    serde_json::from_str(&pool.run_repeating(ATTEMPTS, statement).await?).map_err(StoreError::unavailable)
}

fn json(value: &(impl Serialize + ?Sized)) -> String {
    serde_json::to_string(value).expect("rows hold only numbers and strings")
}

impl From<Failure> for StoreError {
    fn from(failure: Failure) -> StoreError {
        let is_among = |classes: &[&str]| classes.iter().any(|class| failure.code().starts_with(class));
        let cause = match &failure {
            Failure::Rejected { code, constraint, .. } if is_among(&REJECTIONS) => {
                // The message can quote a stored value.
                let constraint = constraint.as_ref().map(|name| format!(" in {name}")).unwrap_or_default();
                return StoreError::new(Problem::Rejected(format!("SQLSTATE {code}{constraint}")));
            }
            Failure::Rejected { .. } if is_among(&OUTAGES) => Cause::Outage,
            Failure::Rejected { .. } if failure.is_collision() => Cause::Interrupted,
            Failure::Rejected { .. } | Failure::NoAnswer(ExternalError::TimedOut { .. }) => Cause::Stuck,
            Failure::NoAnswer(_) => Cause::Interrupted,
            Failure::NoServer(error) if !may_be_starting(error) => Cause::Settings,
            Failure::NoServer(_) | Failure::Unreplicated | Failure::ServerChanged => Cause::Outage,
        };
        let has_timed_out = matches!(
            failure,
            Failure::NoAnswer(ExternalError::TimedOut { .. }) | Failure::NoServer(ExternalError::TimedOut { .. })
        );
        match recent_hold_up().filter(|_| has_timed_out) {
            Some(hold_up) => StoreError::with_cause(cause, HeldUp { hold_up, failure }),
            None => StoreError::with_cause(cause, failure),
        }
    }
}

/// A timeout that says little about the database, because the node was late with its own steps.
#[derive(Debug, thiserror::Error)]
#[error("a request has timed out while {hold_up}")]
struct HeldUp {
    hold_up: String,
    #[source]
    failure: Failure,
}

impl Backend for Postgres {
    fn open(&self, if_missing: IfMissing) -> StoreFuture<'_, String> {
        Box::pin(open::open(&self.reads, if_missing))
    }

    fn take<'a>(&'a self, kind: &'static str, claims: &'a [Claim]) -> StoreFuture<'a, Vec<Fence>> {
        let mask = lock(&self.restores).mask();
        let statement = move || {
            let mut call = Call::default();
            call.value("the_kind", kind, Type::TEXT);
            call.json("claims", claims);
            call.write("beamline_take_v2")
        };
        Box::pin(async move {
            let mut taken: Vec<Fence> = query(&self.writes, statement).await?;
            for fence in &mut taken {
                fence.stamp = mask.apply(fence.stamp);
            }
            if taken.len() < claims.len() {
                self.writes.end_abandoned_backends().await;
            }
            Ok(taken)
        })
    }

    fn commit<'a>(&'a self, kind: &'static str, writes: &'a [ShardWrite]) -> StoreFuture<'a, Vec<Shard>> {
        let mask = lock(&self.restores).mask();
        Box::pin(query(&self.writes, move || commit::statement(kind, writes, mask)))
    }

    fn read<'a>(&'a self, questions: &'a [Question]) -> StoreFuture<'a, Vec<Value>> {
        let ordinary = read::read(&self.reads, &self.restores, &self.fences, questions);
        Box::pin(self.polls.read(&self.reads, questions, ordinary))
    }

    fn read_events(&self, kind: &'static str, range: EventRange) -> StoreFuture<'_, EventBatch> {
        Box::pin(events::read(&self.reads, kind, range))
    }

    fn expire(&self, Time(since): Time, Time(until): Time) -> StoreFuture<'_, Option<Time>> {
        Box::pin(query(&self.reads, move || {
            let mut call = Call::default();
            call.value("since", since, Type::INT8);
            call.value("until", until, Type::INT8);
            call.write("beamline_expire_v2")
        }))
    }

    fn read_fields(&self, kind: &'static str) -> StoreFuture<'_, Option<String>> {
        Box::pin(query(&self.reads, move || Statement::read(READ_FIELDS).bind(fields_name(kind), Type::TEXT)))
    }

    fn write_fields(&self, kind: &'static str, record: String) -> StoreFuture<'_, ()> {
        Box::pin(query(&self.reads, move || {
            Statement::write(WRITE_FIELDS).bind(fields_name(kind), Type::TEXT).bind(&record, Type::TEXT)
        }))
    }

    fn has_rows(&self, kind: &'static str) -> StoreFuture<'_, bool> {
        Box::pin(query(&self.reads, move || Statement::read(HAS_ROWS).bind(kind, Type::TEXT)))
    }

    fn roles(&self) -> StoreFuture<'_, Option<Roles>> {
        Box::pin(query(&self.reads, || Statement::read(access::ROLES)))
    }
}
