//! The rooms' messages in PostgreSQL. Every write checks the room's fencing token, so a former owner cannot add any.
//!
//! The statements are not prepared, so that they also work behind PgBouncer.

use std::io;
use std::time::Duration;

use deadpool_postgres::{Manager, Pool};
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Config, NoTls};

use crate::room::Line;

const TIMEOUT: Duration = Duration::from_secs(3);
const FENCED: &str = "the room has a newer owner, or the database was restored";

// The lock lets several nodes start at once.
const SCHEMA: &str = "
    SET LOCAL client_min_messages = warning;
    SELECT pg_advisory_xact_lock(hashtext('chat_rooms_v1'));
    CREATE TABLE IF NOT EXISTS chat_rooms_v1 (id text PRIMARY KEY, token bigint NOT NULL, last_seq bigint NOT NULL);
    CREATE TABLE IF NOT EXISTS chat_messages_v1 (room text, seq bigint, text text NOT NULL, PRIMARY KEY (room, seq))";

const TAKE_ROOM: &str = "
    INSERT INTO chat_rooms_v1 AS room VALUES ($1, $2, 0)
    ON CONFLICT (id) DO UPDATE SET token = $2 WHERE room.token <= $2
    RETURNING last_seq";

// The check of the number also notices a database that was restored from a backup.
const APPEND: &str = "
    WITH room AS (UPDATE chat_rooms_v1 SET last_seq = $3 WHERE id = $1 AND token = $2 AND last_seq = $3 - 1 RETURNING id)
    INSERT INTO chat_messages_v1 SELECT id, $3, $4 FROM room";

const MESSAGES: &str = "SELECT seq, text FROM chat_messages_v1 WHERE room = $1 ORDER BY seq";

pub(crate) struct Database(Pool);

impl Database {
    /// Connects without TLS, and creates the tables.
    pub(crate) async fn open(url: &str) -> beamline::Result<Database> {
        let mut config: Config = url.parse()?;
        config.connect_timeout(TIMEOUT).tcp_user_timeout(TIMEOUT);
        let pool = Pool::builder(Manager::new(config, NoTls)).max_size(10).build()?;
        pool.get().await?.batch_execute(SCHEMA).await?;
        Ok(Database(pool))
    }

    /// Shuts out the room's earlier owners, and returns the number of its last message.
    pub(crate) async fn take_room(&self, id: &str, token: i64) -> beamline::Result<i64> {
        let rows = self.0.get().await?.query_typed(TAKE_ROOM, &[(&id, Type::TEXT), (&token, Type::INT8)]).await?;
        Ok(rows.first().ok_or_else(|| io::Error::other(FENCED))?.try_get(0)?)
    }

    pub(crate) async fn append(&self, id: &str, token: i64, Line { seq, text }: &Line) -> beamline::Result<()> {
        let values: [(&(dyn ToSql + Sync), _); _] =
            [(&id, Type::TEXT), (&token, Type::INT8), (seq, Type::INT8), (text, Type::TEXT)];
        let count = self.0.get().await?.execute_typed(APPEND, &values).await?;
        if count == 0 { Err(io::Error::other(FENCED).into()) } else { Ok(()) }
    }

    pub(crate) async fn messages(&self, id: &str) -> beamline::Result<Vec<Line>> {
        let rows = self.0.get().await?.query_typed(MESSAGES, &[(&id, Type::TEXT)]).await?;
        rows.iter().map(|row| Ok(Line { seq: row.try_get(0)?, text: row.try_get(1)? })).collect()
    }
}
