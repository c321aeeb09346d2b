//! Scripted versions of the faults that random runs have found. Unlike a seed, a script survives changes to the code.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use beamline_cluster::strategy::gossip::GossipSocket;
use beamline_cluster::{Gossip, Reports, Running, StartFailure, Strategy, Topology};
use beamline_node::{Limits, Visibility};
use beamline_term::{Term, atom, term};
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::app::GlobalMode::{Beamline, Off, Otp};
use crate::app::{AppConfig, Discovery, GlobalMode};
use crate::network::{Conditions, Host};
use crate::world::World;
use crate::{Violation, broken_link, check};

const SECOND: Duration = Duration::from_secs(1);

/// Returns the configuration of a node that discovers the first `known` machines.
pub(crate) fn config(global: GlobalMode, visibility: Visibility, known: usize) -> AppConfig {
    let discovery = Discovery::List((0..known as u16).map(Host).collect());
    AppConfig {
        global,
        visibility,
        discovery,
        tick_time: 60 * SECOND,
        limits: Limits::default(),
        has_service: false,
        entities: None,
        operations: None,
        rollouts: None,
        stored: None,
    }
}

fn cluster(modes: &[GlobalMode]) -> Result<World, Violation> {
    start(modes.iter().map(|&global| config(global, Visibility::Visible, modes.len())).collect())
}

pub(crate) fn start(configs: Vec<AppConfig>) -> Result<World, Violation> {
    let mut world = World::start(configs);
    world.run_until(60 * SECOND, |world| {
        check::full_mesh(world).and(world.ledger.all_finished()).and(check::names(world))
    })?;
    world.run_for(3 * SECOND)?;
    Ok(world)
}

/// Sends a request to one node's name server, bypassing the rest of the cluster.
fn tamper(world: &mut World, host: Host, request: Term) -> Result<(), Violation> {
    world.spawn(host, |app| async move {
        app.node.call_server::<Term>(atom("global_name_server"), request).await.expect("the name server replies");
    });
    world.run_for(SECOND / 10)
}

fn messages_during(world: &mut World, duration: Duration) -> Result<u64, Violation> {
    let before = world.network.traffic().messages;
    world.run_for(duration)?;
    Ok(world.network.traffic().messages - before)
}

pub(crate) fn link_over_a_stale_connection_does_not_report_a_live_process_as_dead() -> Result<(), Violation> {
    let mut world = cluster(&[Beamline; 2])?;
    world.network.sever(|route| route == (Host(1), Host(0)));
    world.network.set_conditions(Conditions { blocked: [(Host(1), Host(0))].into(), ..Conditions::default() });
    world.set_running(Host(1), false);
    world.set_running(Host(1), true);
    world.run_for(SECOND)?;
    let restarted = world.apps()?[1].node.spawn(|_| std::future::pending());
    let (sender, mut exit) = oneshot::channel();
    world.apps()?[0].node.spawn(|mut me| async move {
        me.trap_exit(true);
        me.link(&restarted);
        drop(sender.send(me.receive().await.and_then(|message| Some(message.as_exit()?.reason))));
    });
    world.run_for(SECOND)?;
    world.network.set_conditions(Conditions::default());
    world.run_for(SECOND)?;
    assert_eq!(exit.try_recv(), Ok(Some(Term::atom("noconnection"))));
    Ok(())
}

pub(crate) fn name_that_is_lost_after_a_clean_audit_is_restored() -> Result<(), Violation> {
    let mut world = cluster(&[Beamline, Otp, Otp])?;
    let (name, _) = world.apps()?[1].names().remove(0);
    tamper(&mut world, Host(1), term!({:unregister, name}))?;
    assert!(check::names(&world).is_err());
    world.run_until(10 * SECOND, check::names).map(drop)
}

pub(crate) fn lock_on_the_holders_own_node_is_left_alone() -> Result<(), Violation> {
    let mut world = cluster(&[Beamline, Otp, Otp])?;
    tamper(&mut world, Host(1), term!({:set_lock, {:global, :waiting}}))?;
    world.run_for(10 * SECOND)?;
    assert_eq!(check::locks(&mut world), Err("the lock :global was never released".to_owned()));
    Ok(())
}

pub(crate) fn resumed_node_sends_a_tick_at_once() -> Result<(), Violation> {
    let mut world = cluster(&[Beamline; 2])?;
    // Let the audit finish.
    world.run_for(100 * SECOND)?;
    world.spawn(Host(0), |app| async move { app.node.ping(&Host(1).node_name()).await.expect("the peer is up") });
    world.run_for(SECOND / 10)?;
    world.hosts().for_each(|host| world.set_paused(host, true));
    world.run_for(40 * SECOND)?;
    let before = world.network.traffic().messages;
    world.set_paused(Host(0), false);
    world.run_for(SECOND / 10)?;
    assert_eq!(world.network.traffic().messages, before + 1);
    Ok(())
}

pub(crate) fn blocked_merge_backs_off() -> Result<(), Violation> {
    let mut world = cluster(&[Beamline; 4])?;
    tamper(&mut world, Host(3), term!({:set_lock, {:global, :slow}}))?;
    world.set_running(Host(0), false);
    world.set_running(Host(0), true);
    world.run_for(5 * SECOND)?;
    assert!(check::names(&world).is_err(), "the lock blocks the merge");
    let messages = messages_during(&mut world, 10 * SECOND)?;
    assert!(messages < 1500, "{messages} messages");
    Ok(())
}

pub(crate) fn crash_costs_each_node_a_linear_number_of_messages() -> Result<(), Violation> {
    let mut world = cluster(&[Beamline; 16])?;
    world.set_running(Host(8), false);
    let per_node = messages_during(&mut world, SECOND / 2)? / 16;
    assert!(per_node < 3 * 16, "{per_node} messages");
    Ok(())
}

pub(crate) fn scope_that_starts_late_is_found_within_two_seconds() -> Result<(), Violation> {
    for visibility in [Visibility::Hidden, Visibility::RustOnly] {
        let mut world = start(vec![config(Otp, Visibility::Visible, 1), config(Beamline, visibility, 1)])?;
        for host in [Host(1), Host(0)] {
            world.run_for(5 * SECOND)?;
            world.spawn(host, |app| async move {
                let member = app.node.spawn(|_| std::future::pending());
                app.node.pg("late").expect("the name is free").join("group", &[member]).await;
            });
        }
        world.run_for(2 * SECOND)?;
        for app in world.apps()? {
            let members = app.node.pg("late").expect("the scope runs").members(&"group".into());
            assert_eq!(members.remote().len(), 1, "{visibility}: {}", app.host);
        }
    }
    Ok(())
}

pub(crate) fn rust_only_node_polls_one_member_however_many_there_are() -> Result<(), Violation> {
    let mut configs = vec![config(Otp, Visibility::Visible, 6); 6];
    configs.push(config(Beamline, Visibility::RustOnly, 1));
    let mut world = start(configs)?;
    // Each poll takes two requests and at most four replies. The rest are ticks.
    let messages = messages_during(&mut world, 10 * SECOND)?;
    assert!((10..=10 * 6 + 7 * 6).contains(&messages), "{messages} messages");
    Ok(())
}

pub(crate) fn rust_only_node_finds_a_new_member_after_the_polled_one_hangs() -> Result<(), Violation> {
    for hanging in [Host(0), Host(1)] {
        let mut configs = vec![config(Otp, Visibility::Visible, 2); 3];
        configs.push(config(Beamline, Visibility::RustOnly, 1));
        let mut world = start(configs)?;
        world.set_running(Host(2), false);
        world.run_for(5 * SECOND)?;
        world.set_paused(hanging, true);
        world.set_running(Host(2), true);
        world.run_for(8 * SECOND)?;
        assert!(world.apps()?[3].node.is_connected(&Host(2).node_name()));
    }
    Ok(())
}

fn cluster_with_tick(modes: &[GlobalMode], tick_time: Duration) -> Result<World, Violation> {
    let config = |&global| AppConfig { tick_time, ..config(global, Visibility::Visible, modes.len()) };
    start(modes.iter().map(config).collect())
}

pub(crate) fn heavy_cluster_settles_while_one_link_drops_packets() -> Result<(), Violation> {
    for (nodes, one, other) in [(3, 0, 1), (3, 0, 2), (3, 1, 2), (5, 1, 3)] {
        for tick_time in [4 * SECOND, 60 * SECOND] {
            let mut world = cluster_with_tick(&vec![Beamline; nodes], tick_time)?;
            broken_link::begin(&mut world, Host(one), Host(other));
            world.run_for(2 * tick_time)?;
            broken_link::check_settled(&mut world, 120 * SECOND)?;
            broken_link::repair(&mut world)?;
        }
    }
    Ok(())
}

pub(crate) fn cluster_settles_when_a_link_breaks_soon_after_another_node_restarted() -> Result<(), Violation> {
    for (one, other) in [(0, 1), (0, 2), (1, 2)] {
        let mut world = cluster_with_tick(&[Beamline; 4], 4 * SECOND)?;
        world.set_running(Host(3), false);
        world.run_for(SECOND)?;
        world.set_running(Host(3), true);
        world.run_for(5 * SECOND)?;
        broken_link::begin(&mut world, Host(one), Host(other));
        world.run_for(8 * SECOND)?;
        broken_link::check_settled(&mut world, 20 * SECOND)?;
        broken_link::repair(&mut world)?;
    }
    Ok(())
}

pub(crate) fn gossip_finds_a_node_that_restarts_at_once_within_two_seconds() -> Result<(), Violation> {
    let gossip = AppConfig { discovery: Discovery::Gossip, ..config(Beamline, Visibility::Visible, 0) };
    let mut world = start(vec![gossip; 2])?;
    for _ in 0..20 {
        world.set_running(Host(1), false);
        world.run_for(SECOND / 20)?;
        world.set_running(Host(1), true);
        world.run_until(2 * SECOND, check::full_mesh)?;
        world.run_for(10 * SECOND)?;
    }
    Ok(())
}

pub(crate) fn heavy_mixed_cluster_settles_if_one_end_of_the_broken_link_is_a_rust_node() -> Result<(), Violation> {
    for modes in [[Beamline, Otp, Otp], [Otp, Otp, Beamline], [Beamline, Otp, Beamline]] {
        let mut world = cluster(&modes)?;
        broken_link::begin(&mut world, Host(0), Host(2));
        world.run_for(120 * SECOND)?;
        broken_link::check_settled(&mut world, 120 * SECOND)?;
        broken_link::repair(&mut world)?;
    }
    Ok(())
}

pub(crate) fn heavy_cluster_settles_again_when_a_node_restarts_behind_the_broken_link() -> Result<(), Violation> {
    for restarted in [Host(0), Host(1), Host(2)] {
        let mut world = cluster_with_tick(&[Beamline; 3], 30 * SECOND)?;
        broken_link::begin(&mut world, Host(0), Host(2));
        world.run_for(60 * SECOND)?;
        world.set_running(restarted, false);
        world.set_running(restarted, true);
        world.run_for(60 * SECOND)?;
        broken_link::check_settled(&mut world, 120 * SECOND)?;
        broken_link::repair(&mut world)?;
    }
    Ok(())
}

pub(crate) fn node_that_stepped_aside_returns_when_the_other_end_crashes() -> Result<(), Violation> {
    let mut world = cluster_with_tick(&[Beamline; 3], 4 * SECOND)?;
    broken_link::begin(&mut world, Host(0), Host(2));
    world.run_for(20 * SECOND)?;
    let (member, outsider) =
        if broken_link::views(&world)?[0].is_empty() { (Host(2), Host(0)) } else { (Host(0), Host(2)) };
    assert_eq!(broken_link::views(&world)?[1], [member.node_name()]);
    world.set_running(member, false);
    world.run_for(10 * SECOND)?;
    assert_eq!(world.app(Host(1)).map(|app| app.node.list()), Some(vec![outsider.node_name()]));
    Ok(())
}

pub(crate) fn silent_peers_in_discovery_hold_up_no_call() -> Result<(), Violation> {
    const SILENT: usize = 40;
    let unlisted = Host(SILENT as u16 + 1);
    let caller = Host(SILENT as u16 + 2);
    let mut configs = vec![config(Off, Visibility::Visible, 0); SILENT + 2];
    // With one place, discovery is busy for over a minute.
    let mut limits = Limits::default();
    limits.concurrent_dials = 1;
    configs.push(AppConfig { limits, ..config(Off, Visibility::Visible, SILENT + 1) });
    let mut world = World::start(configs);
    world.set_running(caller, false);
    world.run_for(SECOND)?;
    // The healthy peer that discovery lists answers last, so that its dial is at the end of the queue.
    let listed = Host(SILENT as u16);
    for host in (0..SILENT as u16).map(Host) {
        world.set_paused(host, true);
    }
    world.network.set_conditions(Conditions { blocked: [(listed, caller)].into(), ..Conditions::default() });
    world.set_running(caller, true);
    world.run_for(SECOND / 2)?;
    world.network.set_conditions(Conditions::default());
    world.run_for(SECOND)?;
    let node = world.app(caller).ok_or("the caller has not started")?.node.clone();
    assert_eq!(node.list(), []);

    let (sender, mut answers) = oneshot::channel();
    world.spawn(caller, |app| async move {
        let called = app.node.ping(&listed.node_name()).await.is_ok();
        let connected = app.node.connect(&unlisted.node_name()).await.is_ok();
        let _ = sender.send([called, connected]);
    });
    world.run_for(SECOND / 5)?;
    assert_eq!(answers.try_recv(), Ok([true, true]));
    Ok(())
}

/// Gossip with a heartbeat of a node that does not exist after each pause. It counts the heartbeats that it sends.
#[derive(Clone, Debug)]
struct UnreachableCrowd {
    pause: Duration,
    sent: Arc<AtomicUsize>,
}

impl Strategy for UnreachableCrowd {
    fn name(&self) -> &str {
        "crowd"
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        Ok(Gossip::default().run_on(self.clone(), reports))
    }
}

impl GossipSocket for UnreachableCrowd {
    async fn send(&mut self, _: &[u8]) -> io::Result<()> {
        self.sent.fetch_add(1, Relaxed);
        Ok(())
    }

    async fn receive(&mut self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        sleep(self.pause).await;
        let name = format!("gone{}@10.0.0.0", rand::random::<u8>()).parse().expect("the name is valid");
        let packet = beamline_proto::gossip::encode(&name);
        buffer[..packet.len()].copy_from_slice(&packet);
        Ok((packet.len(), ([10, 0, 0, 0], 1).into()))
    }
}

pub(crate) fn failed_dials_only_cause_early_heartbeats_in_a_small_cluster() -> Result<(), Violation> {
    for (pause, expected) in [(SECOND / 10, 17..=30), (SECOND / 100, 4..=13)] {
        let crowd = UnreachableCrowd { pause, sent: Arc::default() };
        let discovery = Discovery::Custom(Topology::new("crowd", crowd.clone()));
        let mut world = World::start(vec![AppConfig { discovery, ..config(Off, Visibility::Visible, 0) }]);
        world.run_for(21 * SECOND)?;
        let sent = crowd.sent.load(Relaxed);
        assert!(expected.contains(&sent), "{sent} heartbeats with a pause of {pause:?}");
    }
    Ok(())
}
