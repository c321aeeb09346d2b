//! The process that takes the requests of one router, and sends it the replies and this host's announcements.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use beamline_node::Process;
use beamline_service::internal::frame::{Frame, MAX_SMALL_SIZE, OVERSIZED};
use beamline_service::internal::{
    Channel, Endpoint, LEVEL_NAMED, Level, OUTDATED, Outbox, Oversized, Peer, ProtocolError, report_outdated,
};
use bytes::Bytes;

use super::Host;
use super::reply::{Client, PendingReply};
use super::slot::Request;
use super::transfer::OutgoingSample;
use crate::client::{Delivery, LocalSession, Shortcut};
use crate::frame::{self, Body, FailureCode, Headers, Kind, RequestHead, Wait};
use crate::parts::Position;
use crate::protocol::Shard;

/// The size of a `Fetch` frame that has no offset in its position.
const OUTDATED_FETCH_SIZE: usize = 24;

struct Session {
    host: Arc<Host>,
    /// The level that the router and this host share.
    level: Level,
    client: Arc<Client>,
    sample: OutgoingSample,
}

/// An outdated router gets a session too. If its host saw no announcement, it would take all shards.
pub(super) async fn run(host: Arc<Host>, me: Process, router: Peer) {
    let Some(channel) = Channel::accept(me, router.clone()).await else { return };
    let session = Arc::new_cyclic(|session: &Weak<Session>| {
        let client = Arc::new(Client {
            shortcut: Shortcut::open(&host.router, &router.pid, session.clone()),
            pid: router.pid,
            outbox: Outbox::with_roles(Some(host.node.clone()), Kind::role),
            clock: host.clock,
            unanswered: AtomicUsize::new(0),
            max_reply_size: crate::max_term_size(&host.node),
            idle_timeout: host.table.settings.idle_timeout,
        });
        Session { host, level: router.level, client, sample: OutgoingSample::default() }
    });
    session.host.subscribe(&session.client);
    channel.run(&session.host.node, &*session).await;
}

impl Session {
    /// Returns whether a frame is a request from a release that is older than the last one.
    fn is_outdated(&self, kind: Kind, payload: &[u8]) -> bool {
        match kind {
            Kind::Call | Kind::Cast => self.level < LEVEL_NAMED,
            Kind::Fetch if payload.len() == OUTDATED_FETCH_SIZE => self.level < LEVEL_NAMED,
            Kind::Request | Kind::Fetch | Kind::Sample => self.level.is_outdated(),
            _ => false,
        }
    }

    #[cold]
    fn turn_away(&self, lane: Shard, mut payload: Bytes) -> Result<(), ProtocolError> {
        let RequestHead { number, .. } = RequestHead::split(&mut payload)?;
        report_outdated(&self.host.node, "a caller of entities", &self.client.pid);
        let reply = PendingReply::new(&self.client, lane, number);
        reply.send_failure(FailureCode::NotUnderstood, &format!("the caller {OUTDATED}"));
        Ok(())
    }

    fn take_request(&self, shard: Shard, mut payload: Bytes, now: u64) -> Result<(), ProtocolError> {
        let RequestHead { number, token } = RequestHead::split(&mut payload)?;
        let headers = Headers::split(&mut payload)?;
        let mut reply = PendingReply::new(&self.client, shard, number);
        reply.apply(&headers, now);
        if headers.is_unsupported {
            reply.send_failure(FailureCode::NotUnderstood, "it needs a later release of Beamline on that node");
            return Ok(());
        }
        let Body { id, trace, term } = Body::read(&payload)?;
        let request = Request {
            term,
            // The trace stays for as long as the method runs.
            trace: trace.as_deref().map(Bytes::copy_from_slice),
            pins_batch: payload.len() <= MAX_SMALL_SIZE,
            is_cast: headers.is_cast,
            reply: Arc::new(reply),
            arrived: now,
        };
        self.host.table.deliver(shard, token, id, request, now);
        Ok(())
    }

    fn take_fetch(&self, shard: Shard, mut payload: Bytes) -> Result<(), ProtocolError> {
        let RequestHead { number, token } = RequestHead::split(&mut payload)?;
        let position = Position::read(&payload)?;
        let reply = PendingReply::new(&self.client, shard, number);
        match self.host.part_for(self.client.pid.node().as_str(), shard, token, position) {
            Some(part) => reply.send_part(&part),
            None => reply.send_failure(FailureCode::Moved, ""),
        }
        Ok(())
    }

    fn take_sample(&self, lane: Shard, mut payload: Bytes) -> Result<(), ProtocolError> {
        let RequestHead { number, .. } = RequestHead::split(&mut payload)?;
        let position = Position::read(&payload)?;
        self.sample.serve(&self.host, self.client.pid.node(), position, PendingReply::new(&self.client, lane, number));
        Ok(())
    }

    fn take_wait(&self, shard: Shard, payload: &[u8]) -> Result<(), ProtocolError> {
        let (number, id, wait) = Wait::read(payload)?;
        if let Some(waiter) = self.host.table.follow_wait(shard, id, &|reply| reply.is(&self.client, number), &wait) {
            waiter.pass_on(wait);
        }
        Ok(())
    }

    #[cold]
    fn take_oversized(&self, shard: Shard, payload: &[u8]) -> Result<(), ProtocolError> {
        let Oversized { kind, number, too_large } = Oversized::read(payload)?;
        if Kind::from_code(kind) != Some(Kind::Request) {
            return Err(ProtocolError("a term above the limit for a message"));
        }
        PendingReply::new(&self.client, shard, number).send_failure(FailureCode::TooLarge, &too_large.to_string());
        Ok(())
    }

    fn take_detach(&self, shard: Shard, mut payload: &[u8]) -> Result<(), ProtocolError> {
        let (number, id) = frame::split_reference(&mut payload)?;
        if let Some(slot) = self.host.table.slot(shard, id) {
            slot.drop_hint(|reply| reply.is(&self.client, number));
        }
        Ok(())
    }
}

impl LocalSession for Session {
    fn try_request(&self, shard: Shard, head: RequestHead, headers: Headers, body: &[u8]) -> Delivery {
        let body = Bytes::copy_from_slice(body);
        let Ok(Body { id, trace, term }) = Body::read(&body) else { return Delivery::Declined };
        let now = self.host.clock.micros();
        let mut cast = None;
        let is_delivered = self.host.table.deliver_if_running(shard, head.token, id, now, || {
            let mut reply = PendingReply::new(&self.client, shard, head.number);
            reply.took_shortcut = true;
            reply.apply(&headers, now);
            let reply = Arc::new(reply);
            cast = headers.is_cast.then(|| Arc::clone(&reply));
            Request { term, trace, pins_batch: false, is_cast: headers.is_cast, reply, arrived: now }
        });
        match cast {
            Some(reply) if reply.is_confirmed.load(Relaxed) => Delivery::Confirmed,
            _ if is_delivered => Delivery::Pending,
            _ => Delivery::Declined,
        }
    }
}

impl Endpoint for Session {
    fn outbox(&self) -> &Outbox {
        &self.client.outbox
    }

    fn handle(&self, frames: impl Iterator<Item = Frame>) -> Result<(), ProtocolError> {
        if self.client.outbox.size() > self.host.node.limits().max_backlog() {
            return Err(ProtocolError("requests without reading the replies"));
        }
        let outbox = &self.client.outbox;
        let now = self.host.clock.micros();
        for Frame { kind: code, call: lane, payload } in frames {
            let shard = Shard::try_from(lane).map_err(|_| ProtocolError("an invalid shard"));
            match Kind::from_code(code) {
                Some(kind) if self.is_outdated(kind, &payload) => self.turn_away(shard?, payload)?,
                Some(Kind::Request) => self.take_request(shard?, payload, now)?,
                Some(Kind::Fetch) => self.take_fetch(shard?, payload)?,
                Some(Kind::Sample) => self.take_sample(shard?, payload)?,
                Some(Kind::Wait) => self.take_wait(shard?, &payload)?,
                Some(Kind::Detach) => self.take_detach(shard?, &payload)?,
                Some(kind @ (Kind::Flush | Kind::Probe)) => kind.send(outbox, lane, &[], &[]),
                None if code == OVERSIZED => self.take_oversized(shard?, &payload)?,
                _ => Kind::Unknown.send(outbox, lane, &[code], &payload[..payload.len().min(8)]),
            }
        }
        Ok(())
    }

    fn is_busy(&self) -> bool {
        self.client.unanswered.load(Relaxed) > 0
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.client.outbox.close();
    }
}
