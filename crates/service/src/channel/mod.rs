//! Frames between a client's process and its session on a replica.
//!
//! The client sends `{beamline_open, Level, Pid}` to the replica, and the session answers with
//! `{beamline_session, Level, Pid, Token}`, which has the lower of their two [levels](Level). From then on, both send
//! `{Token, Frames}`. A message does not prove who sent it, but only the client's node learns the token, so the session can
//! apply that node's access rules.

mod heartbeat;
mod inbox;
mod listener;
mod outbox;
mod transfer;
mod withdrawals;

use std::pin::pin;

use beamline_node::internal::hosting::{self, Sender};
use beamline_node::{Message, Node, Process};
use beamline_term::codec::{Decoder, Rope, encode};
use beamline_term::{Atom, Pid, atom, serde};
use bytes::Bytes;
use tracing::warn;

use self::heartbeat::Heartbeat;
pub use self::inbox::{Inbox, Oversized};
pub use self::listener::{listen, set_listed};
pub use self::outbox::Outbox;
#[cfg(all(feature = "port", unix))]
pub(crate) use self::transfer::Transfer;
pub use self::withdrawals::Role;
use crate::frame::{Frame, MAX_SMALL_SIZE, encoded};
use crate::level::Level;

/// What a replica answers in the place of a level if it gives the client no session.
const REJECTED: u64 = 0;

/// The number of calls whose large frames can be in transit at once.
const MAX_TRANSFERS: usize = 8;

/// The number of frames that an endpoint handles at a time.
const MAX_FRAMES: usize = 256;

/// How often the writer yields before it sends. Tokio resumes a task after at most 61 others, so once is often too few.
const MAX_YIELDS: usize = 3;

/// The number of parts that share a write to the socket, if that many are waiting.
const PARTS_PER_WRITE: usize = 4;

/// The same on a connection that is so fast that they hardly delay later frames. Each write wakes the peer.
const PARTS_PER_FAST_WRITE: usize = 16;

/// A smaller batch is copied into its message, because the node copies such a message into its queue without waiting.
const MIN_SHARED_SIZE: usize = 8 << 10;

/// A description of what the other end did wrong. It closes the channel.
#[derive(Debug, PartialEq)]
pub struct ProtocolError(pub &'static str);

/// The code at one end of a channel.
pub trait Endpoint: Sync {
    /// Returns the frames that this end sends.
    fn outbox(&self) -> &Outbox;

    /// Handles frames that arrived together. It ignores unknown kinds, so that later releases can add some.
    fn handle(&self, frames: impl Iterator<Item = Frame>) -> Result<(), ProtocolError>;

    /// Returns whether other calls are in progress, whose frames could share the next message.
    fn is_busy(&self) -> bool;
}

/// The other end of a channel.
#[derive(Clone)]
pub struct Peer {
    /// Its process.
    pub pid: Pid,
    /// The level that both ends have.
    pub level: Level,
}

impl Peer {
    fn new(pid: Pid, level: u64) -> Peer {
        Peer { pid, level: Level(level).min(Level::CURRENT) }
    }
}

/// One end of an open channel. It monitors the other end.
pub struct Channel {
    me: Process,
    peer: Peer,
    token: u64,
    end: End,
}

#[derive(PartialEq)]
enum End {
    Client,
    Session,
}

impl Channel {
    /// Asks a replica for a session. Returns `None` if the replica rejects this client, or exits first.
    pub async fn open(mut me: Process, replica: &Pid) -> Option<Channel> {
        me.monitor(replica);
        let request = encoded(&(atom("beamline_open"), Level::CURRENT.0, me.pid().clone()).into());
        if !Sender::new(&me).send(replica, request).await {
            return None;
        }
        let is_answer = |message: &Message| message.is_tagged("beamline_session", 4) || message.is_tagged("DOWN", 5);
        let answer = me.receive_matching(is_answer).await?;
        let (_, level, session, token) = answer.decode::<(Atom, u64, Pid, u64)>().ok()?;
        if level == REJECTED {
            return None;
        }
        me.monitor(&session);
        Some(Channel { me, peer: Peer::new(session, level), token, end: End::Client })
    }

    /// Returns the level that both ends have.
    pub fn level(&self) -> Level {
        self.peer.level
    }

    /// Returns the client, if this message asks for a session.
    fn read_open(message: &Message) -> Option<Peer> {
        let (tag, level, client): (Atom, u64, Pid) = message.decode().ok()?;
        (tag == "beamline_open").then(|| Peer::new(client, level))
    }

    /// Answers a client's request. Returns `None` if its node is not connected.
    pub async fn accept(me: Process, client: Peer) -> Option<Channel> {
        // A larger integer would be slower to match on the BEAM.
        let token = rand::random::<u64>() >> 6;
        let answer = encoded(&(atom("beamline_session"), client.level.0, me.pid().clone(), token).into());
        if !Sender::new(&me).send(&client.pid, answer).await {
            return None;
        }
        me.monitor(&client.pid);
        Some(Channel { me, peer: client, token, end: End::Session })
    }

    /// Tells a client that it gets no session.
    fn reject(node: &Node, replica: &Pid, client: Pid) {
        if node.can_reach(&client) {
            let answer = encoded(&(atom("beamline_session"), REJECTED, replica.clone(), 0).into());
            hosting::send_now(node, client, answer.into());
        }
    }

    /// Exchanges frames until the other end exits, disconnects or breaks the protocol.
    pub async fn run(self, node: &Node, endpoint: &impl Endpoint) {
        let Channel { mut me, peer: Peer { pid: peer, .. }, token, end } = self;
        let mut inbox = Inbox::new(node.limits().max_message);
        let heartbeat = (end == End::Session).then(|| Heartbeat::new(node, &peer));
        let mut writer = pin!(write(Sender::new(&me), &peer, token, endpoint, heartbeat));
        let mut frames = Vec::new();
        loop {
            let message = tokio::select! {
                biased;
                () = &mut writer => return,
                message = me.receive() => message,
            };
            let Some(message) = message else { return };
            match read_batch(&message, token) {
                Some(batch) => {
                    if batch.is_empty() {
                        Heartbeat::record(node, &peer);
                    }
                    // The next iteration polls the writer anyway, and a task that wakes itself also wakes a thread.
                    endpoint.outbox().forget_waker();
                    let read = inbox.read(batch, |frame| {
                        frames.push(frame);
                        if frames.len() < MAX_FRAMES { Ok(()) } else { endpoint.handle(frames.drain(..)) }
                    });
                    if let Err(ProtocolError(what)) = read.and_then(|()| endpoint.handle(frames.drain(..))) {
                        return warn!(?peer, "closing a service channel, because the other end sent {what}");
                    }
                }
                None if message.is_tagged("DOWN", 5) => return,
                None => {}
            }
        }
    }
}

/// Sends the outbox's frames and the heartbeats, until the peer's node disconnects.
async fn write(sender: Sender, peer: &Pid, token: u64, endpoint: &impl Endpoint, mut heartbeat: Option<Heartbeat>) {
    let is_fast = || sender.has_fast_connection(peer);
    loop {
        let batches = match &mut heartbeat {
            Some(heartbeat) => tokio::select! {
                biased;
                () = endpoint.outbox().wait_for_frames() => take_batches(endpoint, is_fast).await,
                // An empty batch bypasses the outbox, which would make a drain wait for it.
                () = heartbeat.due() => vec![Rope::new()],
            },
            None => {
                endpoint.outbox().wait_for_frames().await;
                take_batches(endpoint, is_fast).await
            }
        };
        let is_sent = match <[Rope; 1]>::try_from(batches) {
            Ok([batch]) => sender.send(peer, with_token(token, batch)).await,
            Err(batches) => {
                let messages = batches.into_iter().map(|batch| with_token(token, batch)).collect();
                Box::pin(sender.send_all(peer, messages)).await
            }
        };
        if !is_sent {
            return;
        }
    }
}

/// Returns `{Token, Frames}`.
fn with_token(token: u64, batch: Rope) -> Rope {
    let mut message = Rope::with_threshold(MIN_SHARED_SIZE);
    message.buffer().reserve(24 + batch.len().min(MIN_SHARED_SIZE));
    encode::tuple_header(message.buffer(), 2);
    encode::unsigned(message.buffer(), token);
    encode::binary_header(message.buffer(), batch.len());
    message.append_rope(batch);
    message
}

async fn take_batches(endpoint: &impl Endpoint, is_fast: impl FnOnce() -> bool) -> Vec<Rope> {
    if endpoint.is_busy() {
        gather(endpoint.outbox()).await;
    }
    let mut batches = endpoint.outbox().take();
    let ends_in_part = |batches: &[Rope]| batches.last().is_some_and(|batch| batch.len() > MAX_SMALL_SIZE);
    let parts = if ends_in_part(&batches) && is_fast() { PARTS_PER_FAST_WRITE } else { PARTS_PER_WRITE };
    for _ in 1..parts {
        if ends_in_part(&batches) {
            batches.append(&mut endpoint.outbox().take());
        }
    }
    batches
}

/// Lets the tasks that are ready add their frames, for as long as some do. This waits for no timer and no packet.
async fn gather(outbox: &Outbox) {
    let mut size = 0;
    for _ in 0..MAX_YIELDS {
        let before = std::mem::replace(&mut size, outbox.size());
        if size == before || size >= MAX_SMALL_SIZE {
            return;
        }
        tokio::task::yield_now().await;
    }
}

/// Returns the frames of `{Token, Frames}`.
fn read_batch(message: &Message, token: u64) -> Option<Bytes> {
    let encoded = message.encoded();
    let mut decoder = Decoder::new(encoded);
    if decoder.tuple_header().ok()? != 2 || serde::read::<u64>(&mut decoder).ok()? != token {
        return None;
    }
    let size = decoder.binary().ok()?.len();
    Some(encoded.slice(decoder.position() - size..decoder.position()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::frame::{CALL, CANCEL, ITEM, TERM_VERSION};

    /// Moves one round of messages, and returns the frames that they complete.
    fn transfer(outbox: &Outbox, inbox: &mut Inbox) -> Vec<Frame> {
        let mut frames = Vec::new();
        for batch in outbox.take() {
            assert!(batch.len() < 70 << 10, "the node would fragment {} bytes", batch.len());
            let collect = |frame| {
                frames.push(frame);
                Ok(())
            };
            inbox.read(batch.into_vec().into(), collect).unwrap();
        }
        frames
    }

    proptest! {
        #[test]
        fn each_call_gets_its_frames_in_order(
            steps in vec((0..20_u64, prop_oneof![0..50_usize, 30_000..200_000_usize], prop::bool::weighted(0.2)), 0..60),
        ) {
            let outbox = Outbox::new(None);
            let mut inbox = Inbox::new(usize::MAX);
            let mut sent = Vec::new();
            let mut received = Vec::new();
            for (number, (call, size, transfers)) in steps.into_iter().enumerate() {
                let term = vec![number as u8; size];
                sent.push(Frame { kind: ITEM, call, payload: [TERM_VERSION, &term].concat().into() });
                outbox.push_term(ITEM, call, term);
                if transfers {
                    received.extend(transfer(&outbox, &mut inbox));
                }
            }
            while outbox.size() > 0 {
                received.extend(transfer(&outbox, &mut inbox));
            }
            sent.sort_by_key(|frame| frame.call);
            received.sort_by_key(|frame| frame.call);
            assert!(received == sent);
        }

        #[test]
        fn arbitrary_batches_do_not_panic(batches in vec(vec(prop_oneof![Just(0), Just(16), any::<u8>()], 0..80), 0..5)) {
            let mut inbox = Inbox::new(1000);
            for batch in batches {
                let _ = inbox.read(batch.into(), |_| Ok(()));
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn withdrawn_call_is_dropped_unless_it_has_begun_to_travel() {
        let outbox = Outbox::new(None);
        let mut inbox = Inbox::new(usize::MAX);
        outbox.push_term(CALL, 1, vec![0; 1 << 20]);
        let mut frames = transfer(&outbox, &mut inbox);
        for (call, size) in [(2, 1 << 20), (3, 10), (4, 10)] {
            outbox.push_term(CALL, call, vec![0; size]);
        }
        for call in 1..=3 {
            outbox.push_term(CANCEL, call, Vec::new());
            outbox.withdraw(call, Duration::ZERO);
        }
        outbox.withdraw(4, Duration::from_secs(2));
        tokio::time::sleep(Duration::from_secs(1)).await;
        while outbox.size() > 0 {
            frames.extend(transfer(&outbox, &mut inbox));
        }
        let frames: Vec<_> = frames.iter().map(|frame| (frame.kind, frame.call)).collect();
        assert_eq!(frames, [(CALL, 4), (CALL, 1), (CANCEL, 1)]);
    }

    #[test]
    fn large_frame_stays_behind_a_long_backlog_of_its_call() {
        let outbox = Outbox::new(None);
        let mut inbox = Inbox::new(usize::MAX);
        for size in [30_000; 100].into_iter().chain([40_000]) {
            outbox.push_term(ITEM, 1, vec![0; size]);
        }
        let mut frames = Vec::new();
        while outbox.size() > 0 {
            frames.extend(transfer(&outbox, &mut inbox));
        }
        assert_eq!(frames.iter().position(|frame| frame.payload.len() > 40_000), Some(100));
    }

    #[test]
    fn frame_behind_a_large_one_does_not_keep_its_buffer() {
        let outbox = Outbox::new(None);
        let mut inbox = Inbox::new(usize::MAX);
        for size in [1 << 20, 40_000] {
            outbox.push_term(ITEM, 1, vec![0; size]);
        }
        let mut frames = Vec::new();
        while outbox.size() > 0 {
            frames.extend(transfer(&outbox, &mut inbox));
        }
        assert_eq!(frames.len(), 2);
        let distance = frames[1].payload.as_ptr().addr().wrapping_sub(frames[0].payload.as_ptr_range().end.addr());
        assert_ne!(distance, crate::frame::HEADER_SIZE, "both frames are in one buffer");
    }

    #[test]
    fn parts_share_the_pieces_of_their_frame() {
        let outbox = Outbox::new(None);
        let mut inbox = Inbox::new(usize::MAX);
        let pieces = [Bytes::from(vec![1; 10]), Bytes::from(vec![2; 1 << 20]), Bytes::from(vec![3; 10])];
        outbox.push_pieces(ITEM, 1, &[], &pieces);
        let mut shared = 0;
        let mut payloads = Vec::new();
        while outbox.size() > 0 {
            for part in outbox.take() {
                let is_shared = |piece: &&[u8]| pieces[1].as_ptr_range().contains(&piece.as_ptr());
                shared += part.pieces().filter(is_shared).map(<[u8]>::len).sum::<usize>();
                let collect = |frame: Frame| {
                    payloads.push(frame.payload);
                    Ok(())
                };
                inbox.read(part.into_vec().into(), collect).unwrap();
            }
        }
        assert!(shared > (1 << 20) - 100, "{shared}");
        assert!(payloads == [Bytes::from(pieces.concat())]);
    }

    #[test]
    fn chunks_of_64_kib_arrive_whole_and_are_not_copied() {
        let outbox = Outbox::new(None);
        let mut inbox = Inbox::new(usize::MAX);
        for _ in 0..3 {
            outbox.push_term(ITEM, 1, vec![0; (64 << 10) + 5]);
        }
        for _ in 0..3 {
            let part = Bytes::from(outbox.take().remove(0).into_vec());
            let mut shared = Vec::new();
            let collect = |frame: Frame| {
                shared.push(part.as_ptr_range().contains(&frame.payload.as_ptr()));
                Ok(())
            };
            inbox.read(part.clone(), collect).unwrap();
            assert_eq!(shared, [true]);
        }
        assert_eq!(outbox.size(), 0);
    }

    #[test]
    fn large_frame_holds_up_no_other_call() {
        let outbox = Outbox::new(None);
        let mut inbox = Inbox::new(usize::MAX);
        outbox.push_term(ITEM, 1, vec![0; 10 << 20]);
        outbox.push_term(ITEM, 2, vec![0; 100_000]);
        outbox.push_term(ITEM, 3, vec![0; 10]);
        let mut arrivals = Vec::new();
        for round in 0..5 {
            arrivals.extend(transfer(&outbox, &mut inbox).iter().map(|frame| (round, frame.call)));
        }
        assert_eq!(arrivals, [(0, 3), (3, 2)]);
    }

    #[test]
    fn streams_of_large_items_hold_up_no_further_stream() {
        let calls = 2 * MAX_TRANSFERS;
        for size in [40_000, 200_000] {
            let outbox = Outbox::new(None);
            let mut inbox = Inbox::new(usize::MAX);
            for _ in 0..5 {
                for call in 0..calls {
                    outbox.push_term(ITEM, call as u64, vec![0; size]);
                }
            }
            let mut arrivals = Vec::new();
            while outbox.size() > 0 {
                arrivals.extend(transfer(&outbox, &mut inbox).iter().map(|frame| frame.call));
            }
            assert_eq!(arrivals.len(), 5 * calls);
            for call in 0..calls {
                assert!(arrivals[..2 * calls].contains(&(call as u64)), "{call} waits in {arrivals:?}");
            }
        }
    }

    #[test]
    fn frame_above_the_limit_is_reported_at_its_first_part_and_spares_the_next() {
        let outbox = Outbox::new(None);
        let mut inbox = Inbox::new(1 << 20);
        outbox.push(ITEM, 1, &7_u64.to_be_bytes(), vec![0; 2 << 20]);
        outbox.push_term(ITEM, 1, vec![0; 10]);
        let [first] = &transfer(&outbox, &mut inbox)[..] else { panic!("expected one frame") };
        assert_eq!((first.kind, first.call), (crate::frame::OVERSIZED, 1));
        let too_large = beamline_node::internal::TooLarge { size: (2 << 20) + 8, limit: 1 << 20 };
        assert_eq!(Oversized::read(&first.payload), Ok(Oversized { kind: ITEM, number: 7, too_large }));
        let mut later = Vec::new();
        while outbox.size() > 0 {
            later.extend(transfer(&outbox, &mut inbox).iter().map(|frame| (frame.kind, frame.payload.len())));
        }
        assert_eq!(later, [(ITEM, 11)]);
    }
}
