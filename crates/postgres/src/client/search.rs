//! Looks for a promoted standby while the primary is silent.
//!
//! A frozen server, or a pooler in front of a dead one, looks like a slow server until a statement times out. So the search
//! runs next to the waiting requests, and never ends one by itself. It only accepts a server whose timeline proves that it
//! has replaced the silent one. Any other must wait until a connection to the silent one has failed.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::timeout;

use super::Database;
use super::connect::{Address, open_address, resolve};
use super::connection::Connection;
use super::silence::Step;
use beamline_util::ExternalError;

/// A probe that began before the promotion can hang, and keeps the next one from its address for this long. A server that
/// needs longer for a login is still found by the pools' own attempts.
const PROBE_TIME: Duration = Duration::from_millis(1500);

/// Probes all addresses of all hosts at once, except where an earlier probe is still under way.
pub(super) fn start(database: &Arc<Database>) {
    for host in 0..database.server.hosts.len() {
        if database.silence().begin(Step::Resolve(host)) {
            tokio::spawn(search_host(Arc::clone(database), host));
        }
    }
}

async fn search_host(database: Arc<Database>, host: usize) {
    // A timeout would not end the lookup's thread, so those would pile up.
    let addresses = resolve(&database.server, host).await.unwrap_or_default();
    database.silence().end(&Step::Resolve(host));
    for address in addresses {
        if database.silence().begin(Step::Probe(address.clone())) {
            let database = Arc::clone(&database);
            tokio::spawn(async move {
                // The waiting requests report their own errors.
                let _ = timeout(PROBE_TIME, probe(&database, host, &address)).await;
                database.silence().end(&Step::Probe(address));
            });
        }
    }
}

async fn probe(database: &Database, host: usize, address: &Address) -> Result<(), ExternalError> {
    let (opened, route) = open_address(&database.server, host, address).await?;
    let description = database.describe(&Connection::new(opened, route)).await?;
    let found = description.primary;
    let last = database.silence().primary();
    if last.is_some_and(|last| found == last || found.succeeds(last)) {
        database.admit(description, address)?;
        database.server.next_host.store(host, Relaxed);
    }
    Ok(())
}
