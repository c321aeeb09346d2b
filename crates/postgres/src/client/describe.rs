//! Asks the server behind a new connection which one it is.

use std::net::IpAddr;
use std::time::SystemTime;

use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Error, Row};

use super::cancel::announced_process;
use super::connect::Address;
use super::connection::{Connection, Link};
use super::{Server, with_deadline};
use crate::primaries::{Primary, Timeline};
use beamline_util::ExternalError;

const DESCRIBE_PROCESS: &str =
    "SELECT pg_postmaster_start_time(), pg_is_in_recovery(), inet_server_addr(), inet_server_port(),
    pg_backend_pid(), current_setting('default_transaction_isolation') <> 'read committed'";

/// A pooler can send each statement to another server, so this names the process again.
///
/// Neon and Aurora get no row. Their storage decides which server writes, and the timeline does not tell a successor: a Neon
/// server starts on timeline 1, also after one that was on timeline 2.
const DESCRIBE_TIMELINE: &str = "SELECT pg_postmaster_start_time(), system_identifier, pg_walfile_name(pg_current_wal_lsn())
FROM pg_control_system() WHERE current_setting('neon.timeline_id', true) IS NULL AND to_regproc('aurora_version') IS NULL";

/// The classes of errors that can pass: a lost connection, a lack of resources, and a cancellation or a shutdown. With any other,
/// the server refuses to reveal its timeline.
const PASSING_ERRORS: [&str; 3] = ["08", "53", "57"];

/// The primary that a connection leads to.
#[derive(Clone, Copy)]
pub(super) struct Description {
    pub(super) primary: Primary,
    /// Whether the connection's address is the server's own, and not that of a pooler or a proxy.
    pub(super) is_direct: bool,
    pub(super) link: Link,
    /// Whether the default isolation level is another than READ COMMITTED.
    pub(super) is_strict: bool,
}

/// Returns `None` for a standby. The timeline of the `known` server is not read again.
pub(super) async fn describe(
    server: &Server,
    connection: &Connection,
    known: Option<Primary>,
) -> Result<Option<Description>, ExternalError> {
    with_deadline(server, async {
        let row = connection.client.query_typed_one(DESCRIBE_PROCESS, &[]).await?;
        if row.try_get(1)? {
            return Ok(None);
        }
        let started = micros(row.try_get(0)?);
        let primary = match known.filter(|known| known.started == started) {
            Some(known) => known,
            None => read_timeline(&connection.client, started).await?,
        };
        let ip: Option<IpAddr> = row.try_get(2)?;
        let port: Option<i32> = row.try_get(3)?;
        let is_direct = match &connection.route.address {
            Address::Tcp(address) => ip == Some(address.ip()) && port == Some(address.port().into()),
            #[cfg(unix)]
            Address::Unix(_) => ip.is_none(),
        };
        // A pooler makes up the process id that it announces, and a mere proxy does not.
        let has_own_backend = announced_process(&connection.client).await == Some(row.try_get(4)?);
        let link = match (has_own_backend, is_direct) {
            (true, true) => Link::Direct,
            (true, false) => Link::Proxy,
            (false, _) => Link::Pooler,
        };
        Ok(Some(Description { primary, is_direct, link, is_strict: row.try_get(5)? }))
    })
    .await
}

async fn read_timeline(client: &Client, started: u64) -> Result<Primary, Error> {
    let rows = match client.query_typed(DESCRIBE_TIMELINE, &[]).await {
        Err(error) if error.code().is_some_and(is_lasting) => Vec::new(),
        result => result?,
    };
    match rows.first() {
        Some(row) => Ok(Primary { started: micros(row.try_get(0)?), timeline: timeline_in(row) }),
        None => Ok(Primary { started, timeline: None }),
    }
}

fn timeline_in(row: &Row) -> Option<Timeline> {
    // The name of a WAL file starts with its timeline.
    let digits = row.try_get::<_, &str>(2).ok()?.get(..8)?;
    Some(Timeline { system: row.try_get(1).ok()?, number: u32::from_str_radix(digits, 16).ok()? })
}

fn is_lasting(code: &SqlState) -> bool {
    !PASSING_ERRORS.iter().any(|class| code.code().starts_with(class))
}

fn micros(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_micros() as u64
}
