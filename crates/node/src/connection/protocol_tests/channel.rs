//! A simulated byte stream between the two nodes, and the state of its two endpoints.

use std::io::IoSlice;

use beamline_proto::control::{Control, Message, Target};
use beamline_proto::frame::{Frame, MAX_UNFRAGMENTED, Reader};
use beamline_proto::handshake::{Acceptor, Initiator, Status};
use beamline_term::{Creation, Pid};
use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::super::queue::{Batch, Cost, Queue};
use super::{ConnectionId, Event, Side, World};

pub(super) struct Channel {
    pub(super) endpoints: [Endpoint; 2],
    /// The bytes in transit to each side.
    pub(super) pipes: [BytesMut; 2],
    /// Whether the stream is broken. Each side notices after it has read the remaining bytes.
    pub(super) is_cut: bool,
    /// The creations of the two nodes.
    pub(super) creations: [Creation; 2],
    /// Whether the initiator has the right cookie.
    pub(super) has_cookie: bool,
    /// The signals in transit to each side, in sending order.
    pub(super) sent: [Vec<Sent>; 2],
}

pub(super) enum Endpoint {
    Dialing(Initiator, BytesMut),
    /// Holds the status sent to the initiator, once its name has arrived.
    Accepting(Acceptor, BytesMut, Option<Status>),
    Up(Box<Up>),
    Closed,
}

/// The state of an established connection, without tasks or a socket.
pub(super) struct Up {
    pub(super) queue: Queue,
    pub(super) batch: Batch,
    pub(super) reader: Reader,
    /// The total queue capacity that was taken, and released.
    pub(super) taken: Cost,
    pub(super) released: Cost,
}

/// A signal in transit.
pub(super) struct Sent {
    /// The sending process, if any.
    pub(super) from: Option<Pid>,
    /// The receiver, or `None` for a name or alias, which can refer to any process.
    pub(super) to: Option<Pid>,
    pub(super) control: Control,
    pub(super) payload: Bytes,
}

impl World {
    /// Queues a signal like a real connection does. `from` is the sending process, if any.
    pub(super) fn enqueue(
        &mut self,
        line: ConnectionId,
        side: Side,
        from: Option<&Pid>,
        control: Control,
        payload: Bytes,
    ) {
        self.trace(|| format!("{line}: {side} sends {control:?} with {} bytes", payload.len()));
        let channel = self.channels.get_mut(&line).expect("links and monitors do not outlive their connection");
        let Endpoint::Up(up) = &mut channel.endpoints[side] else { panic!("sent on a connection that is not up") };
        let taken = &mut up.taken;
        let cost = |size| {
            let cost = Cost::of(size, size > MAX_UNFRAGMENTED);
            *taken += cost;
            cost
        };
        // Small payloads are encoded directly into the queue.
        if payload.len() <= 100 {
            up.queue.write(&control, |out| out.extend_from_slice(&payload), cost).expect("the payload fits in a frame");
        } else {
            up.queue.push(&control, &payload.clone().into(), cost).expect("the payload is within the size limit");
        }
        let to = receiver(&control).cloned();
        channel.sent[1 - side].push(Sent { from: from.cloned(), to, control, payload });
    }

    /// Transfers bytes on a random connection, or breaks it.
    pub(super) fn transfer_bytes(&mut self) {
        let index = self.random(self.channels.len().max(1));
        let Some(line) = self.channels.keys().nth(index).copied() else { return };
        let side = self.random(2);
        let in_handshake = !self.channels[&line].endpoints.iter().all(|end| matches!(end, Endpoint::Up(_)));
        if self.random(if in_handshake { 40 } else { 300 }) == 0 {
            return self.cut(line);
        }
        let limit = [3, 60, 2_000, 90_000, 400_000][self.random(5)];
        let limit = 1 + self.random(limit);
        match self.random(5) {
            0 if let Endpoint::Up(up) = &mut self.channel(line).endpoints[side] => up.queue.tick(),
            0..3 => drop(self.write(line, side, limit)),
            _ => drop(self.read(line, side, limit)),
        }
    }

    pub(super) fn channel(&mut self, line: ConnectionId) -> &mut Channel {
        self.channels.get_mut(&line).expect("a channel exists until both sides close it")
    }

    /// Writes up to `limit` bytes. Returns `false` if there is nothing to write.
    pub(super) fn write(&mut self, line: ConnectionId, side: Side, limit: usize) -> bool {
        let Some(Channel { endpoints, pipes, is_cut, .. }) = self.channels.get_mut(&line) else { return false };
        let Endpoint::Up(up) = &mut endpoints[side] else { return false };
        let Up { queue, batch, released, .. } = &mut **up;
        if batch.is_empty() {
            if queue.is_empty() {
                return false;
            }
            queue.take(batch);
        }
        let mut left = limit;
        for piece in batch.slices(&mut [IoSlice::new(&[]); 8]) {
            let written = &piece[..piece.len().min(left)];
            left -= written.len();
            if !*is_cut {
                pipes[1 - side].extend_from_slice(written);
            }
        }
        *released += batch.advance(limit - left);
        if batch.is_empty() {
            queue.reuse(batch);
        }
        true
    }

    /// Reads up to `limit` bytes, or the end of the stream. Returns `false` if neither is available.
    pub(super) fn read(&mut self, line: ConnectionId, side: Side, limit: usize) -> bool {
        let Some(Channel { endpoints, pipes, is_cut, .. }) = self.channels.get_mut(&line) else { return false };
        let is_eof = *is_cut || matches!(endpoints[1 - side], Endpoint::Closed);
        let pipe = &mut pipes[side];
        let count = pipe.len().min(limit);
        match &mut endpoints[side] {
            Endpoint::Closed => return false,
            _ if count == 0 => {
                if is_eof {
                    self.close(line, side);
                }
                return is_eof;
            }
            Endpoint::Dialing(_, buffer) | Endpoint::Accepting(_, buffer, _) => {
                buffer.extend_from_slice(&pipe.split_to(count));
                self.drive_handshake(line, side);
            }
            Endpoint::Up(up) => {
                let mut space = up.reader.space();
                let count = count.min(space.remaining_mut());
                space.put_slice(&pipe[..count]);
                pipe.advance(count);
                self.take_frames(line, side);
            }
        }
        true
    }

    /// Handles all frames that a side has buffered.
    pub(super) fn take_frames(&mut self, line: ConnectionId, side: Side) {
        while let Endpoint::Up(up) = &mut self.channel(line).endpoints[side]
            && let Some(frame) = up.reader.next_frame().expect("frames are valid")
        {
            if let Frame::Message(Message { control, payload }) = frame {
                self.check_order(line, side, &control, &payload);
                self.handle_signal(line, side, control, payload);
            }
        }
    }

    /// Simulates a network failure. Only part of the data in transit arrives.
    fn cut(&mut self, line: ConnectionId) {
        self.trace(|| format!("{line}: breaks"));
        for side in 0..2 {
            self.truncate_pipe(line, side);
        }
        let channel = self.channel(line);
        channel.is_cut = true;
        let in_handshake =
            channel.endpoints.iter().any(|end| matches!(end, Endpoint::Dialing(..) | Endpoint::Accepting(..)));
        self.count(Event::BrokenHandshake, in_handshake);
    }

    /// Drops a random suffix of the bytes in transit to a side.
    fn truncate_pipe(&mut self, line: ConnectionId, side: Side) {
        let length = self.channel(line).pipes[side].len();
        let rest = self.random(length + 1);
        self.channel(line).pipes[side].truncate(rest);
    }

    /// Closes one side of a connection, which breaks its links and monitors.
    pub(super) fn close(&mut self, line: ConnectionId, side: Side) {
        let Some(channel) = self.channels.get_mut(&line) else { return };
        if let Endpoint::Up(up) = std::mem::replace(&mut channel.endpoints[side], Endpoint::Closed) {
            self.count(Event::BrokenMessage, !up.reader.is_between_messages());
        }
        self.trace(|| format!("{line}: {side} closes"));
        self.channel(line).pipes[side].clear();
        if self.random(2) == 0 {
            self.truncate_pipe(line, 1 - side);
        }
        if self.channel(line).endpoints.iter().all(|end| matches!(end, Endpoint::Closed)) {
            self.channels.remove(&line);
        }
        let node = &mut self.nodes[side];
        node.dials.take_if(|dialed| *dialed == line);
        if node.up.take_if(|up| *up == line).is_some() {
            self.lost(line, side);
        }
    }
}

fn receiver(control: &Control) -> Option<&Pid> {
    match control {
        Control::Link { to, .. }
        | Control::UnlinkId { to, .. }
        | Control::UnlinkIdAck { to, .. }
        | Control::Exit { to, .. }
        | Control::Exit2 { to, .. }
        | Control::Send { to, .. }
        | Control::Monitor { to: Target::Pid(to), .. }
        | Control::Demonitor { to: Target::Pid(to), .. }
        | Control::MonitorExit { to, .. } => Some(to),
        _ => None,
    }
}
