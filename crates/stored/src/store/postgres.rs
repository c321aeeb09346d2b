//! The store in PostgreSQL. Each request is one message that calls a function, so a frozen host holds no lock.

use std::fmt::{self, Display, Write};
use std::sync::Arc;
use std::time::Duration;

use beamline_entities::Leases;
use beamline_external::postgres::{Keys, Pool, Server, classify};
use beamline_external::variable;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio_postgres::SimpleQueryMessage;

use super::{Backend, POSTGRES_SCHEMA, Store, StoreFuture, custom_store};
use crate::error::{Problem, StoreError};
use crate::protocol::rows::{Claim, Fence, Query, Shard, ShardWrite, Time};

/// The size of each pool.
const CONNECTIONS: usize = 2;

/// How long a connection can be silent before it is closed.
const DEADLINE: Duration = Duration::from_secs(10);

/// The classes of errors that come from the data: an invalid value, a constraint, a limit, and a trigger's exception.
const REJECTIONS: [&str; 4] = ["22", "23", "54", "P0"];

/// Slow reads must not hold up the commits.
struct Postgres {
    writes: Arc<Pool>,
    reads: Arc<Pool>,
}

pub(super) fn store(url: &str) -> Result<Store, StoreError> {
    let pool = || {
        let server = Server::new(&Keys { url: Some(url), deadline: DEADLINE, ..Keys::default() }, &variable);
        server.map(|server| Pool::new(server, CONNECTIONS)).map_err(StoreError::unavailable)
    };
    Ok(custom_store(
        Postgres { writes: pool()?, reads: pool()? },
        Leases::postgres(url).map_err(StoreError::unavailable)?,
    ))
}

/// Runs statements whose rows each have one JSON value.
async fn query<T: DeserializeOwned>(pool: &Arc<Pool>, statements: &str) -> Result<Vec<T>, StoreError> {
    let messages =
        pool.run(statements).await.map_err(StoreError::unavailable)?.map_err(|error| match error.as_db_error() {
            Some(error) if REJECTIONS.iter().any(|class| error.code().code().starts_with(class)) => {
                // The message can quote a stored value.
                let constraint = error.constraint().map(|name| format!(" in {name}")).unwrap_or_default();
                StoreError::new(Problem::Rejected(format!("SQLSTATE {}{constraint}", error.code().code())))
            }
            _ => StoreError::unavailable(classify(pool.server(), &error)),
        })?;
    let mut values = Vec::new();
    for message in messages {
        if let SimpleQueryMessage::Row(row) = message {
            let text = row.try_get(0).map_err(StoreError::unavailable)?.unwrap_or("null");
            values.push(serde_json::from_str(text).map_err(StoreError::unavailable)?);
        }
    }
    Ok(values)
}

async fn query_one<T: DeserializeOwned>(pool: &Arc<Pool>, statements: &str) -> Result<T, StoreError> {
    query(pool, statements).await?.pop().ok_or_else(|| StoreError::unavailable("the server returned no row"))
}

/// Quotes a text between dollar signs, which needs no escapes under any of the server's settings.
fn literal(text: &str) -> String {
    let mut tag = "$q".to_owned();
    while text.contains(&tag) {
        tag = format!("$q{:x}", rand::random::<u64>());
    }
    format!("{tag}${text}{tag}$")
}

fn json(value: &(impl Serialize + ?Sized)) -> String {
    literal(&serde_json::to_string(value).expect("rows hold only numbers and strings"))
}

fn array(items: impl Iterator<Item: Display>) -> String {
    let mut list = String::from("{");
    for (index, item) in items.enumerate() {
        write!(list, "{}{item}", if index > 0 { "," } else { "" }).expect("a string has room");
    }
    literal(&(list + "}"))
}

/// A text in an array.
struct Element<'a>(&'a str);

impl Display for Element<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.contains(['"', '\\']) {
            true => write!(f, "\"{}\"", self.0.replace('\\', r"\\").replace('"', "\\\"")),
            false => write!(f, "\"{}\"", self.0),
        }
    }
}

/// Returns one table's rows of all shards.
fn owned_rows<Row: Serialize>(writes: &[ShardWrite], rows: fn(&ShardWrite) -> &Vec<Row>) -> String {
    #[derive(Serialize)]
    struct Owned<'a, Row> {
        owner: Shard,
        #[serde(flatten)]
        row: &'a Row,
    }
    let all: Vec<_> =
        writes.iter().flat_map(|write| rows(write).iter().map(|row| Owned { owner: write.shard, row })).collect();
    if all.is_empty() { "NULL".to_owned() } else { json(&all) }
}

impl Backend for Postgres {
    fn open(&self) -> StoreFuture<'_, String> {
        // A team that runs its own migrations need not allow CREATE. A schema dump has no rows, so the identity is added here.
        let statements = format!(
            "DO $open$ BEGIN
                PERFORM pg_advisory_xact_lock(hashtext('beamline_store_v1'));
                IF NOT EXISTS (SELECT FROM pg_tables WHERE tablename = 'beamline_store_v1' AND schemaname = ANY (current_schemas(false))) THEN
                    EXECUTE {};
                END IF;
                INSERT INTO beamline_store_v1 SELECT gen_random_uuid() WHERE NOT EXISTS (TABLE beamline_store_v1);
            END $open$;
            SELECT to_json(min(identity)) FROM beamline_store_v1",
            literal(POSTGRES_SCHEMA)
        );
        Box::pin(async move { query_one(&self.writes, &statements).await })
    }

    fn take<'a>(&'a self, kind: &'static str, claims: &'a [Claim]) -> StoreFuture<'a, Vec<Fence>> {
        let statement = format!("SELECT beamline_take_v1({}, {})", literal(kind), json(claims));
        Box::pin(async move { query_one(&self.writes, &statement).await })
    }

    fn commit<'a>(&'a self, kind: &'static str, writes: &'a [ShardWrite]) -> StoreFuture<'a, Vec<Shard>> {
        let states = || writes.iter().flat_map(|write| &write.states);
        let arguments = [
            literal(kind),
            array(writes.iter().map(|write| write.shard)),
            array(writes.iter().map(|write| write.old.0)),
            format!("'{}'", writes.first().map_or(0, |write| write.new.0)),
            array(writes.iter().flat_map(|write| write.states.iter().map(|_| write.shard))),
            array(states().map(|row| Element(&row.id))),
            array(states().map(|row| row.version)),
            array(states().map(|row| Element(&row.encoding))),
            literal(&states().map(|row| row.state.as_deref().unwrap_or("-")).collect::<Vec<_>>().join("\u{1}")),
            array(states().map(|row| row.last_event)),
            array(states().map(|row| row.last_tag)),
            array(states().map(|row| row.last_message)),
            owned_rows(writes, |write| &write.events),
            owned_rows(writes, |write| &write.keys),
            owned_rows(writes, |write| &write.steps),
        ];
        Box::pin(async move {
            query_one(&self.writes, &format!("SELECT beamline_commit_v1({})", arguments.join(","))).await
        })
    }

    fn read<'a>(&'a self, kind: &'static str, queries: &'a [Query]) -> StoreFuture<'a, Vec<Value>> {
        // A standby may lag. This fails there, and the pool then looks for the primary.
        let statement =
            format!("SET TRANSACTION READ WRITE; SELECT beamline_read_v1({}, {})", literal(kind), json(queries));
        Box::pin(async move { query(&self.reads, &statement).await })
    }

    fn expire(&self, Time(now): Time) -> StoreFuture<'_, usize> {
        let [keys, events] = ["beamline_keys_v1", "beamline_events_v1"].map(|table| {
            let expired = format!(
                "SELECT ctid FROM {table} WHERE expires <= {now} ORDER BY expires LIMIT 1000 FOR UPDATE SKIP LOCKED"
            );
            format!("DELETE FROM {table} WHERE ctid = ANY (ARRAY({expired})) RETURNING 1")
        });
        let statement =
            format!("WITH k AS ({keys}), e AS ({events}) SELECT count(*) FROM (TABLE k UNION ALL TABLE e) removed");
        Box::pin(async move { query_one(&self.reads, &statement).await })
    }
}
