//! The loop of both gossip strategies: when to send a heartbeat, and what to do about each datagram.

use std::{collections::HashSet, net::SocketAddr, time::Duration};

use beamline_proto::{
    NodeName,
    gossip::{MAX_PACKET, Rejection},
};
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{debug, trace, warn};

use super::{GossipSocket, codec::Codec};
use crate::Reports;

const MAX_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(5000);

/// The minimum time between the previous heartbeat and an early one triggered by a failed dial.
const EARLY_HEARTBEAT_GAP: Duration = Duration::from_secs(1);

/// A node that has received more datagrams than this since its last heartbeat waits for at least [`CROWDED_HEARTBEAT_GAP`].
///
/// Every node reads every heartbeat. Among hundreds of nodes that are short of CPU, dials time out, and the early heartbeats that answer those
/// failures would take the CPU that the next dials need.
const CROWD: usize = 64;
const CROWDED_HEARTBEAT_GAP: Duration = Duration::from_secs(4);

const SEND_ADVICE: &str = if cfg!(target_os = "macos") {
    "give this program or its terminal the Local Network permission, and check `multicast_if`"
} else {
    "check the network, the firewall and `multicast_if`"
};

/// The shortest time between two warnings about clocks, as in libcluster.
const SKEW_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Sends and receives heartbeats until cancelled.
pub(in crate::strategy) async fn run(mut codec: Codec, mut socket: impl GossipSocket, reports: Reports) {
    reports.recovered().await;
    let topology = reports.topology().to_owned();
    codec.share_port_with(reports.other_topologies(), reports.current_cookie().as_ref());
    let mut listener = Listener::new(&reports, codec.settings.max_new_node_names);
    let mut packet = [0; MAX_PACKET + 1];
    let mut next = Instant::now();
    let mut last: Option<Instant> = None;
    let mut heard = 0_usize;
    let mut send_failure_reported = false;
    loop {
        tokio::select! {
            () = sleep_until(next) => {
                if let Some(last) = last.filter(|last| heard > CROWD && last.elapsed() < CROWDED_HEARTBEAT_GAP) {
                    next = last + rand::random_range(CROWDED_HEARTBEAT_GAP..=MAX_HEARTBEAT_INTERVAL);
                    continue;
                }
                heard = 0;
                trace!("[libcluster:{topology}] heartbeat");
                codec.follow_cookie(reports.current_cookie());
                if let Err(error) = socket.send(&codec.encode(reports.own_name())).await {
                    if std::mem::replace(&mut send_failure_reported, true) {
                        debug!("[libcluster:{topology}] cannot send a heartbeat: {error}");
                    } else {
                        warn!("[libcluster:{topology}] cannot send a heartbeat: {error}; {SEND_ADVICE}");
                    }
                }
                let now = Instant::now();
                // After a quick restart, the peers take the first heartbeat for a late one from the node that has stopped.
                let pause = MAX_HEARTBEAT_INTERVAL.mul_f64(rand::random_range(0.0002..=1.0));
                next = now + if last.replace(now).is_none() { EARLY_HEARTBEAT_GAP } else { pause };
            }
            received = socket.receive(&mut packet) => match received {
                Ok((length, from)) => {
                    heard = heard.saturating_add(1);
                    listener.handle(&mut codec, &packet[..length], from).await;
                }
                Err(error) => {
                    // An undeliverable earlier send shows up as a receive error. Sleep so that a persistent error
                    // cannot cause a busy loop.
                    debug!("[libcluster:{topology}] cannot receive heartbeats: {error}");
                    sleep(Duration::from_millis(10)).await;
                }
            },
            () = reports.unreachable() => {
                // The peer we failed to dial may be able to dial us, so send the next heartbeat early.
                let soonest = last.map_or_else(Instant::now, |last| last + EARLY_HEARTBEAT_GAP);
                next = next.min(soonest.max(Instant::now()));
            }
        }
    }
}

/// The receiving half of the strategy.
struct Listener<'a> {
    reports: &'a Reports,
    /// What is left of `max_new_node_names`, and the names that no longer count as new. Without a limit, none are kept.
    names_left: Option<usize>,
    known_names: HashSet<NodeName>,
    is_name_limit_reported: bool,
    /// The mismatches that have been reported, except for skewed clocks.
    reported: Vec<Rejection>,
    last_skew_warning: Option<Instant>,
}

impl<'a> Listener<'a> {
    fn new(reports: &'a Reports, max_new_node_names: Option<usize>) -> Self {
        Self {
            reports,
            names_left: max_new_node_names,
            known_names: HashSet::new(),
            is_name_limit_reported: false,
            reported: Vec::new(),
            last_skew_warning: None,
        }
    }

    async fn handle(&mut self, codec: &mut Codec, packet: &[u8], from: SocketAddr) {
        let reports = self.reports;
        match codec.decode(packet) {
            // An Elixir node without distribution also sends heartbeats, under a name that cannot be dialed.
            Ok(node) | Err(Rejection::Skewed { node, .. })
                if node == *reports.own_name() || node.as_str() == "nonode@nohost" => {}
            Ok(node) => {
                trace!("[libcluster:{}] received heartbeat from {node}", reports.topology());
                if codec.is_authenticated() {
                    // The tag does not cover the source address, so a copied packet could redirect the dial.
                    reports.announce(node);
                } else if self.admits(&node).await {
                    reports.announce_at(node, from.ip());
                }
            }
            Err(skew @ Rejection::Skewed { .. }) => {
                if self.last_skew_warning.is_some_and(|last| last.elapsed() < SKEW_WARNING_INTERVAL) {
                    return;
                }
                let Some(reason) = codec.explain(&skew, from) else { return };
                // The status keeps few reports, so repeats only go to the log.
                match self.last_skew_warning.replace(Instant::now()) {
                    None => reports.foreign(reason).await,
                    Some(_) => warn!("[libcluster:{}] {reason}", reports.topology()),
                }
            }
            Err(rejection) => {
                if !self.reported.contains(&rejection)
                    && let Some(reason) = codec.explain(&rejection, from)
                {
                    self.reported.push(rejection);
                    reports.foreign(reason).await;
                }
            }
        }
    }

    /// Applies `max_new_node_names`.
    async fn admits(&mut self, node: &NodeName) -> bool {
        let Some(names_left) = &mut self.names_left else { return true };
        if self.known_names.contains(node) || self.reports.is_connected(node) {
            self.known_names.insert(node.clone());
            return true;
        }
        if *names_left > 0 {
            *names_left -= 1;
            self.known_names.insert(node.clone());
            return true;
        }
        if !std::mem::replace(&mut self.is_name_limit_reported, true) {
            let reason = format!("`max_new_node_names` is used up, so {node} and further new names are ignored");
            self.reports.foreign(reason).await;
        }
        false
    }
}
