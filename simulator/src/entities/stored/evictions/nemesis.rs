//! The faults of the run with evictions. Most of them aim at an owner, or at the hosts of a takeover.

use std::collections::BTreeMap;
use std::time::Duration;

use tracing::info;

use super::clients::tallies;
use super::{IDS, any_host};
use crate::entities::drain;
use crate::entities::stored::database::Database;
use crate::entities::stored::delays::{Delay, Traffic};
use crate::entities::stored::lease_watch::Eviction;
use crate::fault::{Fault, Faults};
use crate::network::Host;
use crate::random_millis;
use crate::trace::now;
use crate::world::World;

pub(super) struct Nemesis {
    database: Database,
    faults: Faults,
    /// The evictions that get a second fault, by the time of that.
    aftershocks: BTreeMap<Duration, Eviction>,
}

impl Nemesis {
    pub(super) fn new(database: &Database) -> Nemesis {
        Nemesis { database: database.clone(), faults: Faults::default(), aftershocks: BTreeMap::new() }
    }

    pub(super) fn is_done(&self) -> bool {
        self.faults.is_empty() && self.aftershocks.is_empty()
    }

    /// Starts and ends the faults that are due.
    pub(super) fn advance(&mut self, world: &mut World) {
        self.faults.expire(world, now());
        if let Some(due) = self.aftershocks.first_entry().filter(|first| *first.key() <= now()) {
            let eviction = due.remove();
            self.disturb_takeover(world, eviction);
        }
    }

    /// Injects a fault, usually at the owner of an entity.
    pub(super) fn strike(&mut self, world: &mut World) {
        let owner = world.app(any_host(world)).and_then(|app| tallies(app).owner(rand::random_range(0..IDS)));
        let host = world.hosts().find(|host| Some(host.node_name()) == owner).unwrap_or_else(|| any_host(world));
        match rand::random_range(0..19) {
            0..7 => self.isolate(world, host),
            7..10 => self.pause(world, host),
            10 | 11 => self.kill(world, host),
            12 => self.faults.inject(world, Fault::PowerLoss(host), random_millis(100..=4000)),
            13 => self.reset(world, host),
            14 => self.slow_down(rand::random::<bool>().then_some(host)),
            15..18 => self.starve(world, host),
            _ => {
                // The host suspects the others, and its lease writes arrive.
                self.faults.inject(
                    world,
                    Fault::Partition { side: vec![host], one_way: false },
                    random_millis(300..=3000),
                );
                self.reset(world, host);
            }
        }
    }

    /// Prepares the faults that follow an eviction.
    pub(super) fn react(&mut self, eviction: Eviction, may_escalate: bool) {
        // A victim that hears nothing from the database relies on its last confirmation for as long as it may.
        if rand::random() {
            self.database.delays.stall(eviction.victim, Traffic::All, random_millis(100..=2000));
        }
        if may_escalate && rand::random() {
            self.aftershocks.insert(now() + random_millis(0..=700), eviction);
        }
    }

    fn disturb_takeover(&mut self, world: &mut World, Eviction { evictor, victim, .. }: Eviction) {
        if self.database.primary().has_standby() && rand::random() {
            return self.database.promote();
        }
        match rand::random_range(0..8) {
            0 | 1 => self.isolate(world, evictor),
            2 => self.kill(world, evictor),
            3 => self.pause(world, evictor),
            4 => self.pause(world, victim),
            5 => self.slow_down(None),
            _ => {
                let host = if rand::random() { evictor } else { any_host(world) };
                info!("fault begins: {host} drains");
                world.spawn(host, drain);
            }
        }
    }

    /// Lets a host seem dead to its peers, while it serves its own clients.
    fn isolate(&mut self, world: &mut World, host: Host) {
        let closes = rand::random_ratio(3, 4);
        let duration = random_millis(if closes { 500..=2500 } else { 2000..=4500 });
        self.faults.inject(world, Fault::Partition { side: vec![host], one_way: false }, duration);
        self.database.delays.stall(host, Traffic::LeaseWrites, duration);
        if closes {
            self.reset(world, host);
        }
    }

    fn reset(&mut self, world: &mut World, host: Host) {
        for other in world.hosts().filter(|other| *other != host) {
            self.faults.inject(world, Fault::Reset(host, other), Duration::ZERO);
        }
    }

    fn pause(&mut self, world: &mut World, host: Host) {
        let longest = if rand::random_ratio(1, 4) { 12_000 } else { 4000 };
        self.faults.inject(world, Fault::Pause(host), random_millis(100..=longest));
        // Its peers then suspect it sooner, so that a short pause is enough.
        if rand::random_ratio(1, 3) {
            self.reset(world, host);
        }
    }

    /// Saturates one host or all of them, so that they are merely busy, slow enough to be relieved, or too slow for a lease.
    fn starve(&mut self, world: &mut World, host: Host) {
        let longest_wait = random_millis(50..=3000);
        let duration = random_millis(1000..=12_000);
        let is_shared = rand::random_ratio(1, 3);
        for starved in world.hosts().filter(|other| is_shared || *other == host) {
            self.faults.inject(world, Fault::Starve(starved, longest_wait), duration);
        }
    }

    fn kill(&mut self, world: &mut World, host: Host) {
        let longest = if rand::random() { 100 } else { 1500 };
        self.faults.inject(world, Fault::Crash(host), random_millis(1..=longest));
    }

    fn slow_down(&self, host: Option<Host>) {
        let millis = 0..=rand::random_range(50..=750);
        self.database.delays.add(Delay { host, traffic: Traffic::All, millis }, random_millis(500..=4000));
    }
}
