//! A fault that strikes alone: one link drops all packets, and the cluster must settle without one of its ends.

use std::time::Duration;

use beamline_node::NodeName;
use tracing::info;

use crate::network::{Conditions, Host};
use crate::trace::now;
use crate::world::World;
use crate::{Violation, check};

/// How long the cluster may take to become whole after the link has returned.
const REPAIR_LIMIT: Duration = Duration::from_secs(10);

/// Breaks a random link, checks how the cluster settles, and repairs the link. All nodes must be visible.
pub(crate) fn run(world: &mut World, tick_time: Duration) -> Result<(), Violation> {
    let count = world.hosts().len() as u16;
    let one = rand::random_range(0..count);
    begin(world, Host(one), Host((one + rand::random_range(1..count)) % count));
    world.run_for(2 * tick_time)?;
    check_settled(world, 5 * tick_time)?;
    repair(world)
}

pub(crate) fn begin(world: &mut World, one: Host, other: Host) {
    info!("fault begins: the link between {one} and {other} drops packets");
    world.network.set_conditions(Conditions { blocked: [(one, other), (other, one)].into(), ..Conditions::default() });
}

/// Returns the visible peers of every node.
pub(crate) fn views(world: &World) -> Result<Vec<Vec<NodeName>>, Violation> {
    Ok(world.apps()?.into_iter().map(|app| app.node.list()).collect())
}

/// Checks that all nodes except one form a partition, and that no connection changes while every node calls the others.
pub(crate) fn check_settled(world: &mut World, duration: Duration) -> Result<(), Violation> {
    let views = views(world)?;
    let alone = views.iter().filter(|peers| peers.is_empty()).count();
    let together = views.iter().filter(|peers| peers.len() + 2 == views.len()).count();
    if alone != 1 || together + 1 != views.len() {
        return Err(format!("the cluster has not settled without one node: {views:?}"));
    }
    let settled = world.ledger.last_connection_change();
    let end = now() + duration;
    while now() < end {
        for host in world.hosts() {
            for peer in world.hosts() {
                world.spawn(host, |app| async move { drop(app.node.ping(&peer.node_name()).await) });
            }
        }
        world.run_for(Duration::from_secs(3))?;
    }
    match world.ledger.last_connection_change() {
        changed if changed == settled => Ok(()),
        changed => Err(format!("a connection changed at {changed:?}, after the cluster had settled as {views:?}")),
    }
}

pub(crate) fn repair(world: &mut World) -> Result<(), Violation> {
    info!("fault ends: the link works again");
    world.network.set_conditions(Conditions::default());
    world.run_until(REPAIR_LIMIT, |world| check::full_mesh(world).and(check::names(world))).map(drop)
}
