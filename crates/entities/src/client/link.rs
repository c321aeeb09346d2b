//! The process that exchanges frames with one host.
//!
//! A host counts as *silent* if no byte has arrived from its node for 1 s, despite a probe. Its requests then wait. A
//! full link is not silence: while the answer waits behind other data, that data counts, and while the probe does, the
//! host sends heartbeats. What the caller itself has written never counts, because the kernel of a frozen host still
//! takes it.

use std::sync::Arc;
use std::task::Waker;

use beamline_node::internal::hosting::{self, InputMeter};
use beamline_node::{NodeName, Process};
use beamline_service::internal::frame::{Frame, OVERSIZED};
use beamline_service::internal::{Channel, Endpoint, Outbox, Oversized, ProtocolError, RoundTrip};
use beamline_term::Pid;
use tokio::time::Instant;

use super::router::Router;
use super::routes::{Host, LinkId};
use crate::frame::{self, FailureFrame, Kind};
use crate::protocol::Announcement;

/// A link to a host. Dropping it fails the requests that were sent over it.
pub(super) struct Link {
    router: Arc<Router>,
    id: LinkId,
    outbox: Arc<Outbox>,
}

impl Link {
    /// Starts a link, unless the host's node is not connected. Connecting is left to discovery.
    pub(super) fn open(router: &Arc<Router>, id: LinkId, listener: &Pid) -> bool {
        let node = NodeName::from_atom(listener.node()).ok().filter(|_| router.node.can_reach(listener));
        let Some(node) = node else { return false };
        let outbox = Arc::new(Outbox::with_roles(None, Kind::role));
        let host = Host {
            node,
            outbox: Arc::clone(&outbox),
            process: None,
            local_session: None,
            announcement: None,
            input: InputMeter::new(&router.node, listener.node()),
            round_trip: RoundTrip::default(),
            silent_ticks: 0,
            is_silent: false,
            is_full: false,
        };
        router.routes().hosts.insert(id, host);
        let link = Link { router: Arc::clone(router), id, outbox };
        let listener = listener.clone();
        hosting::spawn_system_process(&router.node, "entity_link", |me| link.run(me, listener));
        true
    }

    async fn run(self, me: Process, listener: Pid) {
        if let Some(host) = self.router.routes().hosts.get_mut(&self.id) {
            host.process = Some(me.pid().clone());
        }
        if let Some(channel) = Channel::open(me, &listener).await {
            channel.run(&self.router.node, &self).await;
        }
    }

    /// Passes frames to the routes, and collects the wakers of the calls that they end.
    fn apply(&self, frames: impl Iterator<Item = Frame>, wakers: &mut Vec<Waker>) -> Result<(), ProtocolError> {
        let mut routes = self.router.routes();
        let Some(host) = routes.hosts.get_mut(&self.id) else { return Ok(()) };
        host.silent_ticks = 0;
        if host.is_silent {
            self.router.set_silent(host, false);
            routes.update();
        }
        for Frame { kind, call: lane, mut payload } in frames {
            match Kind::from_code(kind) {
                Some(Kind::Return) => {
                    wakers.extend(routes.returned(self.id, frame::split_number(&mut payload)?, payload))
                }
                Some(Kind::Failure) => routes.on_failure(self.id, FailureFrame::read(&payload)?),
                Some(Kind::Unknown) => return Err(ProtocolError("a level that it does not have")),
                Some(Kind::Flush) => routes.flushed(self.id, lane),
                Some(Kind::Announce) => {
                    drop(routes);
                    let announcement = Announcement::decode(&payload);
                    self.router.announced(self.id, announcement.ok_or(ProtocolError("an invalid announcement"))?)?;
                    routes = self.router.routes();
                }
                Some(Kind::Probe) => {
                    if let Some(host) = routes.hosts.get_mut(&self.id) {
                        host.round_trip.probe_answered(Instant::now());
                    }
                }
                None if kind == OVERSIZED => {
                    let Oversized { kind, number, too_large } = Oversized::read(&payload)?;
                    if Kind::from_code(kind) != Some(Kind::Return) {
                        return Err(ProtocolError("a term above the limit for a message"));
                    }
                    wakers.extend(routes.reply_dropped(self.id, number, too_large));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

impl Endpoint for Link {
    fn outbox(&self) -> &Outbox {
        &self.outbox
    }

    fn handle(&self, frames: impl Iterator<Item = Frame>) -> Result<(), ProtocolError> {
        let mut wakers = Vec::with_capacity(frames.size_hint().0);
        let handled = self.apply(frames, &mut wakers);
        // A caller that woke earlier would only wait for the lock.
        for waker in wakers {
            waker.wake();
        }
        handled
    }

    fn is_busy(&self) -> bool {
        self.router.routes().pending() > 1
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.outbox.close();
        self.router.link_closed(self.id);
    }
}
