//! Scripts with a frozen host, for the kind without leases.

use super::*;

const FROZEN: Host = Host(1);

/// Writes to every entity through a machine, and returns how many have acknowledged that.
fn write_all(world: &mut World, shared: &Shared, via: Host) -> Result<usize, Violation> {
    let number: u64 = rand::random();
    for id in 0..IDS {
        let shared = shared.clone();
        world.spawn(via, |app| async move {
            let call = client(&app.node, "free").expect("a client").get(id).call_server::<Vec<u64>>((number, 0, 0));
            if call.timeout(SECOND).await.is_ok() {
                lock(&shared.records).acknowledged.entry(("free", id)).or_default().push((number, now()));
            }
        });
    }
    world.run_for(2 * SECOND)?;
    Ok(lock(&shared.records).acknowledged.values().flatten().filter(|(other, _)| *other == number).count())
}

fn start_settled(shared: &Shared, nodes: u16) -> Result<World, Violation> {
    let mut world = start_world(shared, nodes, true)?;
    world.run_for(8 * SECOND)?;
    Ok(world)
}

fn thaw_and_check(world: &mut World, shared: &Shared) -> Result<(), Violation> {
    world.set_paused(FROZEN, false);
    write_all(world, shared, FROZEN)?;
    world.run_for(5 * SECOND)?;
    read_all(world, shared)?;
    compare(&lock(&shared.records), &Losses::default(), true).map(drop)
}

pub(crate) fn every_other_host_is_replaced_while_one_is_frozen() -> Result<(), Violation> {
    let shared = Shared::default();
    let mut world = start_settled(&shared, 3)?;
    assert_eq!(write_all(&mut world, &shared, Host(0))?, usize::from(IDS));
    world.set_paused(FROZEN, true);
    for host in [Host(2), Host(0)] {
        world.spawn(host, |app| async move {
            app.node.drain(3 * SECOND).await;
        });
        world.run_for(7 * SECOND / 2)?;
        world.set_running(host, false);
        world.set_running(host, true);
        write_all(&mut world, &shared, Host(2))?;
    }
    thaw_and_check(&mut world, &shared)
}

pub(crate) fn frozen_host_holds_up_no_takeover_and_overrules_nothing() -> Result<(), Violation> {
    let shared = Shared::default();
    let mut world = start_settled(&shared, 4)?;
    world.set_paused(FROZEN, true);
    let available = write_all(&mut world, &shared, Host(0))?;
    lock(&shared.records).acknowledged.clear();
    world.set_running(Host(3), false);
    world.run_for(4 * SECOND)?;
    assert_eq!(write_all(&mut world, &shared, Host(0))?, available);
    world.run_for(TICK_TIME + 5 * SECOND)?;
    assert_eq!(write_all(&mut world, &shared, Host(0))?, usize::from(IDS));
    thaw_and_check(&mut world, &shared)
}
