//! Scripts in which running nodes leave the list of a directory, among members that prune and members that do not.

use std::time::Duration;

use beamline_node::Visibility::{Hidden, RustOnly, Visible};
use beamline_term::{Binary, Term};

use super::{Directory, SETTLE};
use crate::app::AppConfig;
use crate::app::GlobalMode::{Beamline, Otp};
use crate::fault::{Fault, Faults};
use crate::network::Host;
use crate::regressions::{config, start};
use crate::world::World;
use crate::{Violation, check};

/// A node that dials nobody, so that it does not undo a disconnect.
fn passive() -> AppConfig {
    config(Beamline, Visible, 0)
}

fn peers(world: &World, host: u16) -> Vec<u16> {
    let node = &world.app(Host(host)).expect("the node runs").node;
    world.hosts().filter(|peer| node.is_connected(&peer.node_name())).map(|peer| peer.0).collect()
}

fn stays_whole(world: &mut World) -> Result<(), Violation> {
    for _ in 0..250 {
        world.run_for(SETTLE / 250)?;
        check::full_mesh(world)?;
    }
    check::names(world)
}

pub(crate) fn unlisted_node_stays_until_its_keeper_is_gone() -> Result<(), Violation> {
    for (visibility, global) in [(Visible, Beamline), (Visible, Otp), (RustOnly, Otp), (Hidden, Beamline)] {
        let directory = Directory::new(&[0, 1, 2, 3]);
        let keeper = AppConfig { global, ..directory.keeper() };
        let mut world = start(vec![directory.pruner(visibility), directory.pruner(visibility), keeper, passive()])?;
        directory.list(&[0, 1, 2]);
        stays_whole(&mut world)?;
        // The two pruning nodes must not keep it for each other.
        world.set_running(Host(2), false);
        world.run_for(SETTLE)?;
        assert_eq!(peers(&world, 0), [1], "{visibility}");
        assert_eq!(peers(&world, 1), [0], "{visibility}");
    }
    Ok(())
}

pub(crate) fn member_that_was_never_listed_can_be_the_keeper() -> Result<(), Violation> {
    for visibility in [Visible, RustOnly] {
        let directory = Directory::new(&[0, 2]);
        let mut world = start(vec![directory.pruner(visibility), Directory::new(&[2]).keeper(), passive()])?;
        directory.list(&[0]);
        stays_whole(&mut world)?;
    }
    Ok(())
}

pub(crate) fn unlisted_nodes_do_not_keep_each_other() -> Result<(), Violation> {
    let directory = Directory::new(&[0, 1, 2, 3]);
    let mut world = start(vec![directory.pruner(Visible), directory.pruner(Visible), passive(), passive()])?;
    directory.list(&[0, 1]);
    world.run_for(SETTLE)?;
    assert_eq!(peers(&world, 0), [1]);
    assert_eq!(peers(&world, 1), [0]);
    Ok(())
}

pub(crate) fn unlisted_node_outlasts_a_pause_of_its_keeper_but_not_its_own() -> Result<(), Violation> {
    let directory = Directory::new(&[0, 1, 2]);
    let mut world = start(vec![directory.pruner(Visible), directory.keeper(), passive()])?;
    directory.list(&[0, 1]);
    world.set_paused(Host(1), true);
    stays_whole(&mut world)?;
    world.set_paused(Host(1), false);
    world.set_paused(Host(2), true);
    world.run_for(SETTLE)?;
    assert_eq!(peers(&world, 0), [1]);
    Ok(())
}

pub(crate) fn vanished_list_disconnects_only_silent_nodes_until_it_returns() -> Result<(), Violation> {
    for visibility in [Visible, RustOnly, Hidden] {
        let directory = Directory::new(&[0, 1, 2, 3]);
        let mut configs = vec![directory.pruner(visibility); 4];
        configs[2] = config(Beamline, visibility, 0);
        let mut world = start(configs)?;
        directory.list(&[]);
        stays_whole(&mut world)?;
        world.set_paused(Host(3), true);
        world.run_for(SETTLE)?;
        assert_eq!(peers(&world, 0), [1, 2], "{visibility}");
        // The list fills up again node by node, so the missing ones get a new grace period.
        directory.list(&[0]);
        world.run_for(Duration::from_secs(5))?;
        assert_eq!(peers(&world, 0), [1, 2], "{visibility}");
        directory.list(&[0, 1]);
        world.run_for(SETTLE)?;
        assert_eq!(peers(&world, 0), [1], "{visibility}");
    }
    Ok(())
}

pub(crate) fn member_whose_list_vanished_is_a_keeper() -> Result<(), Violation> {
    let working = Directory::new(&[0, 1, 2]);
    let broken = Directory::new(&[0, 1, 2]);
    let mut world = start(vec![working.pruner(Visible), broken.pruner(Visible), passive()])?;
    working.list(&[0, 1]);
    broken.list(&[]);
    stays_whole(&mut world)
}

pub(crate) fn unlisted_node_finishes_its_drain() -> Result<(), Violation> {
    // The first review comes 10 to 11 s after the change, so one of these starts the drain just before it.
    for (delay, pauses) in [(0, false), (0, true), (9_600, false), (9_900, false)] {
        let directory = Directory::new(&[0, 1, 2]);
        let mut world = start(vec![directory.pruner(Visible); 3])?;
        world.spawn(Host(0), |app| async move {
            let _operation = app.ledger.begin(app.host, "a slow call");
            let call = app.node.call::<u64>(&Host(2).node_name(), ("sim", "echo"), (7, 40_000));
            if let Err(error) = call.timeout(2 * SETTLE).await {
                app.ledger.fail(format!("a call to the draining node has failed: {error}"));
            }
        });
        directory.list(&[0, 1]);
        world.run_for(Duration::from_millis(delay))?;
        world.spawn(Host(2), |app| async move { assert!(app.node.drain(2 * SETTLE).await) });
        world.run_for(Duration::from_secs(9))?;
        world.set_paused(Host(2), pauses);
        world.run_for(Duration::from_secs(4))?;
        world.set_paused(Host(2), false);
        world.run_until(2 * SETTLE, |world| world.ledger.all_finished())?;
        world.run_for(Duration::from_secs(2))?;
        assert_eq!(peers(&world, 0), [1]);
    }
    Ok(())
}

pub(crate) fn draining_node_that_falls_silent_is_pruned() -> Result<(), Violation> {
    let directory = Directory::new(&[0, 1]);
    let mut world = start(vec![directory.pruner(Visible); 2])?;
    world.spawn(Host(0), |app| async move {
        let _ = app.node.call::<u64>(&Host(1).node_name(), ("sim", "echo"), (7, 600_000)).timeout(8 * SETTLE).await;
    });
    world.run_for(Duration::from_secs(1))?;
    directory.list(&[0]);
    world.spawn(Host(1), |app| async move { _ = app.node.drain(8 * SETTLE).await });
    stays_connected(&mut world)?;
    world.set_paused(Host(1), true);
    world.run_for(Duration::from_secs(8))?;
    assert!(peers(&world, 0).is_empty());
    Ok(())
}

fn stays_connected(world: &mut World) -> Result<(), Violation> {
    let last_change = world.ledger.last_connection_change();
    world.run_for(SETTLE)?;
    assert_eq!(world.ledger.last_connection_change(), last_change);
    Ok(())
}

pub(crate) fn without_pruning_a_lost_node_gets_no_calls_and_is_forgotten() -> Result<(), Violation> {
    let directory = Directory::new(&[0, 1, 2]);
    let mut world = start(vec![AppConfig { has_service: true, ..directory.keeper() }; 3])?;
    directory.list(&[0, 1]);
    Faults::default().inject(&mut world, Fault::PowerLoss(Host(2)), 100 * SETTLE);
    for second in 0..90 {
        for number in 0..6 {
            world.spawn(Host(0), move |app| async move {
                app.ledger.limit_runs(second * 6 + number, 1);
                let arguments = (second * 6 + number, 0, Binary::from(Vec::new()));
                let call = app.service.as_ref().expect("a client").call::<Term>("once", arguments);
                // Pruning would have disconnected the node after 10 s.
                if let Err(error) = call.await
                    && second >= 5
                {
                    app.ledger.fail(format!("a call has failed after {second} s: {error}"));
                }
            });
        }
        world.run_for(Duration::from_secs(1))?;
    }
    assert_eq!(peers(&world, 0), [1]);
    let status = world.app(Host(0)).expect("the node runs").cluster.status();
    assert_eq!(Vec::from_iter(status.topologies[0].peers.iter().map(|peer| peer.node.clone())), [Host(1).node_name()]);
    Ok(())
}
