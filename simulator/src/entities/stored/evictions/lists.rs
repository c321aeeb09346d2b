//! A run in which a platform scales the hosts down and up, and sometimes loses its whole list.
//!
//! A host leaves the lists long before it drains. No request to a host that stays may fail, and no host may be evicted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use beamline::node::Visibility;
use rand::seq::IndexedRandom;
use tracing::info;

use super::clients::{tallies, write};
use super::{DEFAULT_TICK_TIME, IDS, Shared, finish, start_world};
use crate::changing_lists::Directory;
use crate::chaos::PATIENCE;
use crate::entities::stored::database::Database;
use crate::entities::{SECOND, drain};
use crate::network::Host;
use crate::trace::now;
use crate::world::World;
use crate::{Violation, random_millis};

/// Runs a few changes, and returns a summary.
pub(in crate::entities::stored) fn run(nodes: u16, database: Database) -> Result<String, Violation> {
    let visibility = if rand::random() { Visibility::Visible } else { Visibility::RustOnly };
    let mut deployment = Deployment::start(nodes, database, visibility, false)?;
    for _ in 0..rand::random_range(1..=3) {
        if rand::random_ratio(1, 4) {
            deployment.list(&[])?;
            deployment.serve(random_millis(5_000..=25_000))?;
        } else {
            let mut staying = deployment.serving.clone();
            staying.retain(|_| rand::random());
            staying.extend(staying.is_empty().then(|| rand::random_range(0..nodes)));
            deployment.scale_down(staying, random_millis(0..=25_000))?;
        }
        deployment.scale_up()?;
    }
    let Deployment { world, shared, .. } = deployment;
    finish(world, &shared)?;
    if let Some(eviction) = shared.database.lease_watch.evictions().first() {
        return Err(format!("{} was evicted", eviction.victim));
    }
    Ok(format!("{nodes} nodes, {:.0?} simulated", now()))
}

struct Deployment {
    world: World,
    shared: Shared,
    /// The list of each machine.
    directories: Vec<Directory>,
    /// The machines that get requests.
    serving: Vec<u16>,
}

impl Deployment {
    fn start(
        nodes: u16,
        mut database: Database,
        visibility: Visibility,
        prunes: bool,
    ) -> Result<Deployment, Violation> {
        database.is_flaky = false;
        let shared = Shared::new(database, BTreeSet::new());
        let serving = Vec::from_iter(0..nodes);
        let directories = Vec::from_iter((0..nodes).map(|_| Directory::new(&serving)));
        let configs = directories.iter().map(|directory| directory.member(visibility, prunes)).collect();
        let world = start_world(configs, &shared, DEFAULT_TICK_TIME, BTreeMap::new())?;
        let mut deployment = Deployment { world, shared, directories, serving };
        deployment.serve(3 * SECOND)?;
        Ok(deployment)
    }

    /// Changes the lists, which reach the machines at different times.
    fn list(&mut self, hosts: &[u16]) -> Result<(), Violation> {
        info!("the platform now lists {hosts:?}");
        for directory in self.directories.clone() {
            directory.list(hosts);
            self.serve(random_millis(0..=500))?;
        }
        Ok(())
    }

    /// Sends writes, each of which must succeed.
    fn serve(&mut self, duration: Duration) -> Result<(), Violation> {
        let end = now() + duration;
        while now() < end {
            let shared = self.shared.clone();
            let host = Host(*self.serving.choose(&mut rand::rng()).expect("a host stays"));
            self.world.spawn(host, |app| async move {
                let _operation = app.ledger.begin(app.host, "a request");
                match write(&app, &shared, rand::random_range(0..IDS), 5 * SECOND).await {
                    Ok(true) => {}
                    Ok(false) => app.ledger.fail(format!("a request to {} has failed", app.host)),
                    Err(violation) => app.ledger.fail(violation),
                }
            });
            self.world.run_for(random_millis(1..=400))?;
        }
        Ok(())
    }

    fn serve_until(&mut self, what: &str, condition: impl Fn(&World) -> bool) -> Result<(), Violation> {
        let deadline = now() + PATIENCE;
        while !condition(&self.world) {
            if now() > deadline {
                return Err(format!("waited {PATIENCE:?} until {what}"));
            }
            self.serve(SECOND / 10)?;
        }
        Ok(())
    }

    /// Takes the other hosts off the lists, and lets them drain after `pre_stop`.
    fn scale_down(&mut self, staying: Vec<u16>, pre_stop: Duration) -> Result<(), Violation> {
        let leaving = Vec::from_iter(self.world.hosts().filter(|host| !staying.contains(&host.0)));
        self.serving.clone_from(&staying);
        self.world.run_until(PATIENCE, |world| world.ledger.all_finished())?;
        info!("only {staying:?} stay");
        for (host, directory) in (0..).zip(self.directories.clone()) {
            // As with the strategy `kubernetes`, a host that leaves dials nobody.
            directory.list(if staying.contains(&host) { &staying } else { &[] });
            self.serve(random_millis(0..=500))?;
        }
        self.serve(pre_stop)?;
        for host in &leaving {
            self.world.spawn(*host, drain);
        }
        let has_stopped = |world: &World, host| world.app(host).is_some_and(|app| app.has_stopped());
        self.serve_until("the hosts have drained", |world| leaving.iter().all(|host| has_stopped(world, *host)))?;
        for host in leaving {
            self.world.set_running(host, false);
        }
        self.serve(random_millis(0..=3000))
    }

    /// Starts all hosts. As in a Service, each is only listed once it is ready.
    fn scale_up(&mut self) -> Result<(), Violation> {
        self.list(&self.serving.clone())?;
        for host in self.world.hosts() {
            self.world.set_running(host, true);
        }
        let is_ready = |world: &World| world.apps().is_ok_and(|apps| apps.iter().all(|app| tallies(app).is_ready()));
        self.serve_until("all hosts are ready", is_ready)?;
        self.serving = self.world.hosts().map(|host| host.0).collect();
        self.list(&self.serving.clone())?;
        self.serve(2 * SECOND)
    }
}

pub(crate) mod scripts {
    use super::*;
    use crate::fault::{Fault, Faults};

    fn three_hosts(prunes: bool) -> Result<Deployment, Violation> {
        Deployment::start(3, Database::new(false, None), Visibility::Visible, prunes)
    }

    pub(crate) fn slow_scale_down_fails_no_request_unless_the_hosts_prune() -> Result<(), Violation> {
        three_hosts(false)?.scale_down(vec![2], 25 * SECOND)?;
        let violation = three_hosts(true)?.scale_down(vec![2], 25 * SECOND).expect_err("pruning splits the hosts");
        assert!(violation.contains("has failed"), "{violation}");
        Ok(())
    }

    pub(crate) fn survivor_takes_over_long_before_ticks_find_the_lost_hosts() -> Result<(), Violation> {
        let mut deployment = three_hosts(false)?;
        deployment.serving = vec![2];
        deployment.world.run_until(PATIENCE, |world| world.ledger.all_finished())?;
        for host in [0, 1] {
            Faults::default().inject(&mut deployment.world, Fault::PowerLoss(Host(host)), 3600 * SECOND);
        }
        deployment.directories[2].list(&[2]);
        deployment.world.run_for(3 * SECOND)?;
        deployment.serve(90 * SECOND)
    }
}
