//! The process in a `pg` group that clients ask for a channel.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_node::internal::hosting;
use beamline_node::{Node, Pg};
use beamline_term::{Pid, atom};
use beamline_util::lock;
use tokio::sync::{oneshot, watch};
use tracing::error;

use super::{Channel, Peer};

/// How long a group lacks its process after that was killed.
const RESTART_DELAY: Duration = Duration::from_millis(100);

/// Whether each of a node's listeners is meant to be in its group, by its name and group.
#[derive(Default)]
struct Listings(Mutex<BTreeMap<(&'static str, &'static str), watch::Sender<bool>>>);

/// Takes this node's replica of a service out of its group, or puts it back. Clients finish the calls that they have sent to it.
pub fn set_listed(node: &Node, service: &'static str, is_listed: bool) {
    listing(node, "replica", service).send_if_modified(|old| std::mem::replace(old, is_listed) != is_listed);
}

fn listing(node: &Node, name: &'static str, group: &'static str) -> watch::Sender<bool> {
    let listings = node.extension::<Listings>();
    lock(&listings.0).entry((name, group)).or_insert_with(|| watch::Sender::new(true)).clone()
}

/// Keeps a process in `group` until the node stops, and returns its pid once it has joined. Tools show it under `name`.
///
/// `accept` receives each client. It starts a session, or returns `false` to reject the client.
pub async fn listen(
    node: &Node,
    pg: Pg,
    group: &'static str,
    name: &'static str,
    accept: impl Fn(Peer) -> bool + Send + Sync + 'static,
) -> Option<Pid> {
    let (joined, has_joined) = oneshot::channel();
    let mut joined = Some(joined);
    let accept = Arc::new(accept);
    let weak = node.weak();
    let mut is_listed = listing(node, name, group).subscribe();
    node.spawn_task(async move {
        loop {
            let (is_alive, mut exited) = oneshot::channel::<()>();
            let accept = Arc::clone(&accept);
            let node = weak.clone();
            let pid = hosting::spawn_system_process(&weak, name, async move |mut me| {
                let _is_alive = is_alive;
                while let Some(message) = me.receive().await {
                    if let Some(client) = Channel::read_open(&message).filter(|client| !accept(client.clone())) {
                        Channel::reject(&node, me.pid(), client.pid);
                    }
                }
            });
            let pids = std::slice::from_ref(&pid);
            loop {
                let should_join = *is_listed.borrow_and_update();
                if should_join != pg.members(&atom(group).into()).iter().any(|member| *member == pid) {
                    if should_join {
                        pg.join(atom(group), pids).await;
                    } else {
                        pg.leave(atom(group), pids).await;
                    }
                }
                if let Some(joined) = joined.take() {
                    let _ = joined.send(pid.clone());
                }
                tokio::select! {
                    biased;
                    _ = &mut exited => break,
                    Ok(()) = is_listed.changed() => {}
                }
            }
            tokio::time::sleep(RESTART_DELAY).await;
            error!(group, "restarting the {name} process, which was killed");
        }
    });
    // The sender is only dropped unused if the node stops.
    has_joined.await.ok()
}
