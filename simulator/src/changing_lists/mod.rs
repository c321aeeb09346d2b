//! A run in which running nodes leave and enter the lists of a directory at random.
//!
//! *Pruners* disconnect the nodes that leave their list, and *keepers* never do. Each node has a separate list, because
//! the answers of a real directory reach its clients at different times.

pub(crate) mod scripts;

use std::time::Duration;

use beamline_cluster::{MODULE, Reports, Running, StartFailure, Strategy, Topology};
use beamline_node::Visibility::{self, Hidden, RustOnly, Visible};
use beamline_node::{Limits, Module};
use beamline_term::term;
use tokio::sync::watch;
use tracing::info;

use crate::app::{AppConfig, Discovery, GlobalMode};
use crate::chaos::PATIENCE;
use crate::fault::{Fault, Faults};
use crate::network::Host;
use crate::trace::now;
use crate::world::World;
use crate::{Violation, check, random_millis};

/// Runs the simulation, and returns a summary. `lying_keepers` plants a defect: the keepers report that they prune.
pub fn run(nodes: Option<u16>, lying_keepers: bool) -> Result<String, Violation> {
    let nodes = nodes.unwrap_or(rand::random_range(4..=6));
    let keepers = rand::random_range(1..=nodes / 2);
    let mut run = Run::start(nodes, keepers)?;
    if lying_keepers {
        for host in (0..keepers).map(Host) {
            let status = || async { Ok(term!([%{prune: true, last_answer: %{}}])) };
            run.world.spawn(host, |app| async move {
                app.node.export(Module::new(MODULE).function("status", status));
            });
        }
    }
    for _ in 0..rand::random_range(6..=12) {
        run.change_lists();
        run.stay_whole(random_millis(2_000..=18_000))?;
    }
    run.drop_node()?;
    run.world.shut_down()?;
    Ok(format!("{nodes} nodes ({keepers} that never prune), {:.0?} simulated", now()))
}

struct Run {
    world: World,
    /// The list of each machine.
    directories: Vec<Directory>,
    nodes: u16,
    /// The number of keepers. They are the first machines.
    keepers: u16,
}

impl Run {
    fn start(nodes: u16, keepers: u16) -> Result<Run, Violation> {
        let mut directories = Vec::new();
        let mut configs = Vec::new();
        for host in 0..nodes {
            let directory = Directory::new(&Vec::from_iter(0..nodes));
            let config = if host < keepers {
                let global = if rand::random() { GlobalMode::Otp } else { GlobalMode::Beamline };
                AppConfig { global, ..directory.keeper() }
            } else {
                directory.pruner([Visible, Visible, RustOnly, Hidden][rand::random_range(0..4)])
            };
            info!("{}: {:?}, {}, prunes: {}", Host(host), config.global, config.visibility, host >= keepers);
            configs.push(config);
            directories.push(directory);
        }
        let mut world = World::start(configs);
        world.run_until(PATIENCE, |world| {
            check::full_mesh(world).and(world.ledger.all_finished()).and(check::names(world))
        })?;
        world.run_for(Duration::from_secs(3))?;
        Ok(Run { world, directories, nodes, keepers })
    }

    /// Gives most nodes a new list. It either has a keeper, or has lost all nodes at once, including the one that asks.
    fn change_lists(&self) {
        let keeper = rand::random_range(0..self.keepers);
        let hosts: Vec<u16> = (0..self.nodes).filter(|host| *host == keeper || rand::random()).collect();
        let vanishes = rand::random_ratio(1, 4);
        for (host, directory) in self.world.hosts().zip(&self.directories) {
            if rand::random_ratio(1, 5) {
                continue;
            }
            let is_listed = directory.0.borrow().contains(&host.0);
            let list = if vanishes && is_listed { &[] } else { hosts.as_slice() };
            info!("{host} now lists {list:?}");
            directory.list(list);
        }
    }

    /// Checks that no connection closes, despite a fault that is too mild to make a node silent.
    fn stay_whole(&mut self, duration: Duration) -> Result<(), Violation> {
        let last_change = self.world.ledger.last_connection_change();
        let host = Host(rand::random_range(0..self.nodes));
        let fault = if rand::random() { Fault::Pause(host) } else { Fault::Delay(host, rand::random_range(5..300)) };
        let mut faults = Faults::default();
        faults.inject(&mut self.world, fault, Duration::from_secs(3));
        self.world.run_for(random_millis(1..=3_000))?;
        faults.expire(&mut self.world, Duration::MAX);
        self.world.run_for(duration)?;
        let change = self.world.ledger.last_connection_change();
        if change != last_change {
            return Err(format!("a node that answers and has a keeper was disconnected by {change:?}"));
        }
        check::full_mesh(&self.world).and(check::names(&self.world))
    }

    /// Checks that the pruners do disconnect an unlisted node once it is silent, or has no keeper left.
    fn drop_node(&mut self) -> Result<(), Violation> {
        let dropped = Host(0);
        for directory in &self.directories {
            directory.list(&Vec::from_iter(0..self.nodes));
        }
        self.stay_whole(Duration::from_secs(3))?;
        if rand::random() {
            info!("{dropped} falls silent");
            self.world.set_paused(dropped, true);
        } else {
            info!("the keepers of {dropped} stop");
            for host in (1..self.keepers).map(Host) {
                self.world.set_running(host, false);
            }
            self.world.run_for(SETTLE)?;
        }
        for directory in &self.directories {
            directory.list(&Vec::from_iter(1..self.nodes));
        }
        // Otherwise the node would dial the pruners again.
        self.directories[0].list(&[]);
        self.world.run_for(SETTLE)?;
        for host in (self.keepers..self.nodes).map(Host) {
            if self.world.app(host).is_some_and(|app| app.node.is_connected(&dropped.node_name())) {
                return Err(format!("{host} has not pruned {dropped}"));
            }
        }
        self.world.set_paused(dropped, false);
        Ok(())
    }
}

/// Longer than the grace period and a review, and shorter than the tick time.
const SETTLE: Duration = Duration::from_secs(25);

/// A strategy that polls a list of machines, which the run changes.
#[derive(Clone, Debug)]
pub(crate) struct Directory(watch::Sender<Vec<u16>>);

impl Directory {
    pub(crate) fn new(hosts: &[u16]) -> Directory {
        Directory(watch::Sender::new(hosts.to_vec()))
    }

    pub(crate) fn list(&self, hosts: &[u16]) {
        self.0.send_replace(hosts.to_vec());
    }

    fn pruner(&self, visibility: Visibility) -> AppConfig {
        self.member(visibility, true)
    }

    fn keeper(&self) -> AppConfig {
        self.member(Visible, false)
    }

    pub(crate) fn member(&self, visibility: Visibility, prunes: bool) -> AppConfig {
        AppConfig {
            global: GlobalMode::Beamline,
            visibility,
            discovery: Discovery::Custom(Topology::new("directory", self.clone()).prune(prunes)),
            tick_time: Duration::from_secs(60),
            limits: Limits::default(),
            has_service: false,
            entities: None,
            operations: None,
            rollouts: None,
            stored: None,
        }
    }
}

impl Strategy for Directory {
    fn name(&self) -> &str {
        "Directory"
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        let hosts = self.0.subscribe();
        let query = move || {
            let names = hosts.borrow().iter().map(|host| Host(*host).node_name()).collect();
            std::future::ready(Ok::<_, String>(names))
        };
        Ok(Box::pin(async move { reports.poll(Duration::from_secs(1), query).await }))
    }
}
