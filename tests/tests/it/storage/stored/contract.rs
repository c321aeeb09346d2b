//! The suite's part about what a store promises to its hosts.

use beamline::Outcome;
use beamline_stored::internal::contract;

use super::{Database, Host};

for_each_store!(late_and_repeated_writes_change_nothing, pages_end_at_their_size_or_their_bytes);

async fn late_and_repeated_writes_change_nothing(database: &Database) -> Outcome {
    // A host creates the tables.
    let _host = Host::start(database).await?;
    Ok(contract::late_and_repeated_writes_change_nothing(&database.store()).await?)
}

async fn pages_end_at_their_size_or_their_bytes(database: &Database) -> Outcome {
    let _host = Host::start(database).await?;
    Ok(contract::pages_end_at_their_size_or_their_bytes(&database.store()).await?)
}
