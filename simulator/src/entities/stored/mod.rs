//! The runs with stored entities.
//!
//! | module | purpose |
//! | --- | --- |
//! | `commits`, `log` | the promises of docs/guide/stored-entities.md, with or without a standby, and the entity for that |
//! | `second_server`, `register` | an old primary that returns, or a copy of the database |
//! | `culprits`, `worker` | tasks that kill their host, and changes that the store cannot take |
//! | `jobs` | jobs, repeating alarms, and messages from transactions |
//! | `overload` | more calls than the entities can serve |
//! | `evictions` | hosts that lose their shards while they are alive, or leave the discovery lists |
//! | `database`, `server`, `connection`, `delays`, `lease_watch`, `poison`, `defect` | the simulated store |

mod commits;
mod connection;
mod culprits;
mod database;
mod defect;
mod delays;
pub(crate) mod evictions;
mod jobs;
mod lease_watch;
mod log;
mod overload;
mod poison;
mod register;
mod second_server;
mod server;
mod worker;

use std::time::Duration;

use beamline::Node;
use beamline::stored::{StoredBuilder, StoredEntity};

use self::database::Database;
pub use self::defect::Defect;
use super::SECOND;
use crate::app::AppConfig;
use crate::chaos::{self, PATIENCE};
use crate::ledger::Ledger;
use crate::network::Host;
use crate::world::World;
use crate::{Violation, check};

/// How long a cluster can take to finish its work. A node that has crashed repeatedly takes no shards for up to five minutes.
const SETTLE_LIMIT: Duration = PATIENCE.saturating_add(Duration::from_secs(300));

/// What happens to the database, in addition to late, repeated and unanswered writes.
#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
pub enum Trouble {
    /// A synchronous standby lags, is cut off, and is promoted
    Standby,
    /// The old primary comes back after a promotion, and accepts writes
    OldPrimary,
    /// One host starts on a copy of the database
    Copy,
    /// Tasks kill their hosts, and the store cannot take some changes
    Culprits,
    /// Living hosts are evicted, and clocks run at different rates
    Evictions,
    /// Running hosts leave the discovery lists, as pods do in a deployment
    Lists,
    /// Jobs fail, hang and are cancelled, and transactions commit their messages late
    Jobs,
    /// Entities get more calls than they can serve
    Overload,
}

/// What each node hosts.
#[derive(Clone)]
pub(crate) enum Program {
    Commits(commits::Shared),
    SecondServer(second_server::Shared),
    Culprits(culprits::Shared),
    Evictions(evictions::Shared),
    Jobs(jobs::Shared),
    Overload(overload::Shared),
}

impl Program {
    pub(crate) async fn start(&self, node: &Node, host: Host, ledger: &Ledger) {
        match self {
            Program::Commits(shared) => commits::start(node, host, shared, ledger).await,
            Program::SecondServer(shared) => second_server::start(node, host, shared).await,
            Program::Culprits(shared) => culprits::start(node, host, shared).await,
            Program::Jobs(shared) => jobs::start(node, host, shared, ledger).await,
            Program::Overload(shared) => overload::start(node, host, shared).await,
            Program::Evictions(shared) => evictions::start(node, host, shared, ledger).await,
        }
    }
}

/// Starts a host. An outage of the store fails a start after 10 s, so this tries again, as a program's supervisor would.
async fn start_host<E: StoredEntity>(builder: impl Fn() -> StoredBuilder<E>) {
    const RETRIES: usize = 30;
    for _ in 0..RETRIES {
        if builder().start().await.is_ok() {
            return;
        }
    }
    builder().start().await.expect("the store opens");
}

/// Runs one simulation, and returns a summary.
pub fn run(nodes: Option<u16>, trouble: Option<Trouble>, defect: Option<Defect>) -> Result<String, Violation> {
    let has_standby = match trouble {
        Some(Trouble::Standby | Trouble::OldPrimary) => true,
        Some(Trouble::Jobs) if defect == Some(Defect::CancelledWait) => true,
        Some(Trouble::Evictions | Trouble::Jobs) => rand::random_ratio(1, 4),
        None | Some(Trouble::Copy | Trouble::Culprits | Trouble::Lists | Trouble::Overload) => false,
    };
    let database = Database::new(has_standby, defect);
    let nodes = nodes.unwrap_or(rand::random_range(2..=4));
    match trouble {
        None | Some(Trouble::Standby) => commits::run(nodes, database),
        Some(Trouble::OldPrimary) => second_server::run_with_old_primary(nodes, database),
        Some(Trouble::Copy) => second_server::run_with_copy(nodes, database),
        Some(Trouble::Culprits) => culprits::run(nodes, database),
        Some(Trouble::Jobs) => jobs::run(nodes, database),
        Some(Trouble::Overload) => overload::run(nodes, database),
        Some(Trouble::Evictions) => evictions::run(nodes, database),
        Some(Trouble::Lists) => evictions::lists::run(nodes, database),
    }
}

/// Starts the nodes, and gives them time to share the shards.
fn start_world(nodes: u16, program: Program) -> Result<World, Violation> {
    let with_store = |config| AppConfig { has_service: false, stored: Some(program.clone()), ..config };
    let mut world = World::start(chaos::random_configs(nodes, 0).into_iter().map(with_store).collect());
    world.run_until(PATIENCE, check::full_mesh)?;
    world.run_for(3 * SECOND)?;
    Ok(world)
}

/// Returns whether all nodes run, none drains, and no client waits.
fn is_calm(world: &World) -> bool {
    world.ledger.all_finished().is_ok() && world.apps().is_ok_and(|apps| apps.iter().all(|app| !app.node.is_draining()))
}
