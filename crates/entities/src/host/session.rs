//! The process that takes the requests of one router, and sends it the replies and this host's announcements.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use beamline_node::Process;
use beamline_node::internal::hosting::{self, ReplyTo};
use beamline_service::internal::frame::Frame;
use beamline_service::internal::{Channel, Endpoint, Outbox, ProtocolError};
use beamline_term::{Pid, Term};
use bytes::Bytes;

use super::Host;
use super::slot::Request;
use crate::frame::{self, Body, Refusal, RequestHead};
use crate::protocol::Shard;

/// The longest text in a refusal, in bytes. An exit reason can hold an entity's whole state.
const MAX_TEXT_SIZE: usize = 2000;

/// A connected router, with the queue for its replies.
pub(super) struct Client {
    /// The router's link process.
    pid: Pid,
    pub(super) outbox: Outbox,
    /// The number of requests that have no reply yet.
    unanswered: AtomicUsize,
    max_reply_size: usize,
}

struct Session {
    host: Arc<Host>,
    client: Arc<Client>,
}

pub(super) async fn run(host: Arc<Host>, me: Process, router: Pid) {
    let Some(channel) = Channel::accept(me, router.clone()).await else { return };
    let client = Arc::new(Client {
        pid: router,
        outbox: Outbox::new(Some(host.node.clone())),
        unanswered: AtomicUsize::new(0),
        max_reply_size: crate::max_term_size(&host.node),
    });
    host.subscribe(&client);
    let session = Session { host, client };
    channel.run(&session.host.node, &session).await;
}

impl Session {
    fn take_request(&self, kind: u8, lane: u64, mut payload: Bytes) -> Result<(), ProtocolError> {
        let RequestHead { number, token } = RequestHead::split(&mut payload)?;
        let shard = Shard::try_from(lane).map_err(|_| ProtocolError("an invalid shard"))?;
        let table = &self.host.table;
        if kind == frame::FETCH {
            let page = table.page(shard, token, frame::split_number(&mut payload)?);
            let reply = PendingReply::new(&self.client, shard, number);
            match page {
                Some(page) => reply.send(&page),
                None => reply.refuse(Refusal::Moved, ""),
            }
            return Ok(());
        }
        let Body { id, trace, term } = Body::read(&payload)?;
        let reply = Arc::new(PendingReply::new(&self.client, shard, number));
        let request = Request { term, trace, reply: (kind == frame::CALL).then(|| Arc::clone(&reply)) };
        match table.deliver(shard, token, id, request) {
            Ok(()) if kind == frame::CAST => reply.send(&[]),
            Ok(()) => {}
            Err((refusal, text)) => reply.refuse(refusal, &text),
        }
        Ok(())
    }
}

impl Endpoint for Session {
    fn outbox(&self) -> &Outbox {
        &self.client.outbox
    }

    fn handle(&self, frames: impl Iterator<Item = Frame>) -> Result<(), ProtocolError> {
        if self.client.outbox.size() > hosting::max_backlog(&self.host.node) {
            return Err(ProtocolError("requests without reading the replies"));
        }
        for Frame { kind, call: lane, payload } in frames {
            match kind {
                frame::CALL | frame::CAST | frame::FETCH => self.take_request(kind, lane, payload)?,
                frame::FLUSH | frame::PROBE => self.client.outbox.push_slice(kind, lane, &[], &[]),
                _ => {}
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

/// A request that must get one answer. Dropping it fails the request, so that a crash leaves no caller waiting.
pub(super) struct PendingReply {
    client: Arc<Client>,
    number: u64,
    shard: Shard,
    is_answered: AtomicBool,
}

impl PendingReply {
    fn new(client: &Arc<Client>, shard: Shard, number: u64) -> PendingReply {
        client.unanswered.fetch_add(1, Relaxed);
        PendingReply { client: Arc::clone(client), number, shard, is_answered: AtomicBool::new(false) }
    }

    fn send(&self, reply: &[u8]) {
        self.answer(frame::RETURN, &self.number.to_be_bytes(), reply);
    }

    pub(super) fn refuse(&self, refusal: Refusal, text: &str) {
        let mut head = [refusal as u8; 9];
        head[..8].copy_from_slice(&self.number.to_be_bytes());
        self.answer(frame::FAIL, &head, &text.as_bytes()[..text.floor_char_boundary(MAX_TEXT_SIZE)]);
    }

    fn answer(&self, kind: u8, head: &[u8], body: &[u8]) {
        if !self.is_answered.swap(true, Relaxed) {
            self.client.unanswered.fetch_sub(1, Relaxed);
            self.client.outbox.push_slice(kind, self.shard.into(), head, body);
        }
    }
}

impl ReplyTo for PendingReply {
    fn caller(&self) -> &Pid {
        &self.client.pid
    }

    fn reply(&self, reply: &[u8]) {
        if reply.len() > self.client.max_reply_size {
            return self.refuse(Refusal::Exited, "the reply is larger than `Limits::max_message`");
        }
        self.send(reply);
    }

    fn reject(&self, explanation: &str) {
        self.refuse(Refusal::NotUnderstood, explanation);
    }

    fn fail(&self, reason: &Term) {
        self.refuse(Refusal::Exited, &reason.to_string());
    }
}

impl Drop for PendingReply {
    fn drop(&mut self) {
        if !*self.is_answered.get_mut() {
            self.refuse(Refusal::Exited, "it exited or dropped its `Caller` without a reply");
        }
    }
}
