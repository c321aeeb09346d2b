//! The checks on the whole cluster, which must pass once the faults have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use beamline_node::{NodeName, NodeSet};
use beamline_term::{Pid, Term};
use tokio::time::{sleep, timeout};

use crate::Violation;
use crate::app::App;
use crate::network::Host;
use crate::workload::{KEYS, key};
use crate::world::World;

/// Checks that all nodes are connected, and that each lists exactly the nodes that it should see.
pub(crate) fn full_mesh(world: &World) -> Result<(), Violation> {
    let apps = world.apps()?;
    for mesh in world.meshes() {
        let expected: BTreeSet<NodeName> = mesh.iter().map(|host| host.node_name()).collect();
        for host in mesh {
            let node = &apps[usize::from(host.0)].node;
            let peers = node.nodes(NodeSet::Connected).len();
            if peers + 1 != apps.len() {
                return Err(format!("the mesh is incomplete: {host} has {peers} peers"));
            }
            let seen: BTreeSet<NodeName> = node.list().into_iter().chain([host.node_name()]).collect();
            if seen != expected {
                return Err(format!("{host} sees {seen:?} instead of {expected:?}"));
            }
        }
    }
    Ok(())
}

/// Checks that the nodes of each mesh have the same global names, that their owners are alive and in that mesh, and
/// that none was lost.
pub(crate) fn names(world: &World) -> Result<(), Violation> {
    let apps = world.apps()?;
    for mesh in world.meshes() {
        let members: Vec<&App> = mesh.iter().map(|host| &**apps[usize::from(host.0)]).collect();
        let mut live = world.ledger.live_processes();
        live.retain(|pid, _| members.iter().any(|app| app.node.name().as_atom() == pid.node()));
        let mut owners: BTreeMap<Term, Pid> = members[0].names().into_iter().collect();
        owners.retain(|_, pid| live.contains_key(pid));
        owners.extend(live.into_iter().filter_map(|(pid, record)| Some((record.unique_name?, pid))));
        for app in members {
            let table: BTreeMap<Term, Pid> = app.names().into_iter().collect();
            if let Some(name) = owners.keys().chain(table.keys()).find(|name| table.get(name) != owners.get(name)) {
                let found = table.get(name);
                let expected = owners.get(name);
                return Err(format!("the names differ: {} has {name} as {found:?} instead of {expected:?}", app.host));
            }
        }
    }
    Ok(())
}

/// Checks that every node lists exactly the live members of each group.
pub(crate) fn groups(world: &World) -> Result<(), Violation> {
    let live = world.ledger.live_processes();
    for group in (0..KEYS).map(|number| key("group", number)) {
        let expected: Vec<&Pid> = live.keys().filter(|pid| live[pid].group.as_ref() == Some(&group)).collect();
        for app in world.apps()? {
            let members = app.pg.members(&group);
            let mut found: Vec<&Pid> = members.iter().collect();
            found.sort();
            if found != expected {
                return Err(format!("the groups differ: {} has {group} as {found:?}, not {expected:?}", app.host));
            }
        }
    }
    Ok(())
}

/// Checks that every lock can be acquired on all nodes of each mesh.
pub(crate) fn locks(world: &mut World) -> Result<(), Violation> {
    for mesh in world.meshes() {
        let operation = world.ledger.begin(mesh[0], "the check of the locks");
        world.spawn(mesh[0], |app| async move {
            for resource in (0..KEYS).map(|number| key("lock", number)).chain([Term::atom("global")]) {
                if !app.try_lock(resource.clone(), Duration::ZERO).await {
                    app.ledger.fail(format!("the lock {resource} was never released"));
                }
            }
            drop(operation);
        });
        // Rust-only nodes also lock on the visible ones, so two checks at once would refuse each other.
        world.run_until(Duration::from_secs(2), |world| world.ledger.all_finished())?;
    }
    Ok(())
}

/// Checks that a broadcast from each node reaches a subscriber on every node exactly once.
pub(crate) fn broadcasts(world: &mut World) -> Result<(), Violation> {
    for host in world.hosts() {
        let (operation, everyone) = (world.ledger.begin(host, "the check of the PubSub"), world.hosts());
        world.spawn(host, |app| async move {
            let (mut subscription, mut senders) = (app.pubsub.subscribe("check"), Vec::new());
            sleep(Duration::from_millis(50)).await;
            app.pubsub.broadcast("check", &host.0).await.expect("a number can be broadcast");
            while let Ok(Some(broadcast)) = timeout(Duration::from_millis(200), subscription.next()).await {
                senders.extend(broadcast.decode().map(Host));
            }
            senders.sort();
            if !senders.iter().copied().eq(everyone) {
                app.ledger.fail(format!("a subscriber on {host} received broadcasts from {senders:?}"));
            }
            drop(operation);
        });
    }
    world.run_until(Duration::from_secs(2), |world| world.ledger.all_finished()).map(drop)
}

/// Checks that an idle cluster has no more tasks than before the faults, and no stray sockets.
pub(crate) fn no_leftovers(world: &World, idle_tasks: &[usize]) -> Result<(), Violation> {
    let (tasks, connections, nodes) = (world.task_counts(), world.network.open_connections(), world.hosts().len());
    if tasks.iter().zip(idle_tasks).any(|(now, before)| now > before) {
        return Err(format!("tasks leaked: the nodes have {tasks:?} tasks instead of {idle_tasks:?}"));
    }
    // Each node is connected to the others and to its epmd.
    match nodes * (nodes + 1) / 2 {
        expected if expected == connections => Ok(()),
        expected => Err(format!("{connections} connections are open instead of {expected}")),
    }
}
