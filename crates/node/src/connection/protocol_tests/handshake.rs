//! Simulated handshakes. Either node can dial, both can dial at once, and the acceptor can still hold a stale
//! connection. The decisions are OTP's; `arbiter` has the tests of ours.

use beamline_proto::flags::Flags;
use beamline_proto::frame::Reader;
use beamline_proto::handshake::{Acceptor, Framing, HandshakeError, Hello, Initiator, Local, Peer, Progress, Status};
use beamline_proto::{Cookie, NodeName};
use bytes::BytesMut;

use super::super::queue::{Batch, Cost, Queue};
use super::channel::{Channel, Endpoint, Up};
use super::{ConnectionId, Event, NODES, Side, World};

const LIMIT: usize = 16 << 20;

fn name(side: Side) -> NodeName {
    NODES[side].as_str().parse().expect("a valid node name")
}

fn cookie() -> Cookie {
    "ours".into()
}

impl World {
    fn local(&self, side: Side) -> Local {
        let node = &self.nodes[side];
        Local { name: name(side), flags: node.flags, creation: node.creation, instance: 1 }
    }

    /// Dials the other node, unless a connection exists or is being set up.
    pub(super) fn dial(&mut self, side: Side, has_cookie: bool) {
        let accepting = |channel: &Channel| matches!(&channel.endpoints[side], Endpoint::Accepting(_, _, Some(_)));
        let Self { nodes, channels, .. } = self;
        if nodes[side].up.is_some() || nodes[side].dials.is_some() || channels.values().any(accepting) {
            return;
        }
        let line = self.number();
        let known = if has_cookie { cookie() } else { "another".into() };
        let challenges = [self.random(1 << 32) as u32, self.random(1 << 32) as u32];
        let (initiator, hello) = Initiator::new(&self.local(side), name(1 - side), known, challenges[0]);
        let acceptor = Acceptor::new(self.local(1 - side), challenges[1]);
        let dialing = Endpoint::Dialing(initiator, BytesMut::new());
        let accepting = Endpoint::Accepting(acceptor, BytesMut::new(), None);
        let mut channel = Channel {
            endpoints: if side == 0 { [dialing, accepting] } else { [accepting, dialing] },
            pipes: [BytesMut::new(), BytesMut::new()],
            is_cut: false,
            creations: [self.nodes[0].creation, self.nodes[1].creation],
            has_cookie,
            sent: [Vec::new(), Vec::new()],
        };
        write_packet(&mut channel.pipes[1 - side], &hello);
        self.trace(|| format!("{line}: {side} dials"));
        self.channels.insert(line, channel);
        self.nodes[side].dials = Some(line);
    }

    /// Handles the packets that a side has received, until its handshake finishes.
    pub(super) fn drive_handshake(&mut self, line: ConnectionId, side: Side) {
        while let Some(Channel { endpoints, .. }) = self.channels.get_mut(&line)
            && let Endpoint::Dialing(_, buffer) | Endpoint::Accepting(_, buffer, _) = &mut endpoints[side]
            && let Some(packet) = Framing::Short.next(buffer).expect("packets are short")
        {
            match endpoints[side] {
                Endpoint::Dialing(..) => self.handle_as_initiator(line, side, &packet),
                _ => self.handle_as_acceptor(line, side, &packet),
            }
        }
    }

    fn handle_as_initiator(&mut self, line: ConnectionId, side: Side, packet: &[u8]) {
        let is_stale = self.nodes[side].up.is_none();
        let Channel { endpoints, pipes, has_cookie, .. } = self.channel(line);
        let Endpoint::Dialing(initiator, buffer) = &mut endpoints[side] else { return };
        let pipe = &mut pipes[1 - side];
        match initiator.packet(packet) {
            Ok(Progress::Wait) => {}
            Ok(Progress::Send(reply)) => write_packet(pipe, &reply),
            Ok(Progress::Alive) => {
                write_packet(pipe, &initiator.answer_alive(is_stale));
                if !is_stale {
                    self.close(line, side);
                }
            }
            Ok(Progress::Done(peer, None)) => {
                assert!(*has_cookie, "connected with the wrong cookie");
                let rest = std::mem::take(buffer);
                self.establish(line, side, &peer, rest, false);
            }
            Err(HandshakeError::Nok) => self.close(line, side),
            other => panic!("unexpected handshake result {other:?}"),
        }
    }

    fn handle_as_acceptor(&mut self, line: ConnectionId, side: Side, packet: &[u8]) {
        let answer = match &self.nodes[side] {
            node if node.up.is_some() => Status::Alive,
            node if node.dials.is_none() => Status::Ok,
            // Of two simultaneous attempts, the one from the greater name wins.
            _ if side == 1 => Status::Nok,
            _ => Status::OkSimultaneous,
        };
        let Channel { endpoints, pipes, has_cookie, .. } = self.channel(line);
        let Endpoint::Accepting(acceptor, buffer, status) = &mut endpoints[side] else { return };
        let pipe = &mut pipes[1 - side];
        match acceptor.packet(packet) {
            Ok(Progress::Hello(hello)) => {
                assert_eq!(hello, Hello::Named(name(1 - side)));
                for packet in acceptor.answer(&answer, &cookie()).iter() {
                    write_packet(pipe, packet);
                }
                *status = Some(answer.clone());
                match answer {
                    Status::Nok => self.close(line, side),
                    Status::OkSimultaneous => {
                        let local = self.nodes[side].dials.expect("an outgoing attempt exists");
                        self.close(local, side);
                    }
                    _ => {}
                }
            }
            Ok(Progress::Send(challenge)) => write_packet(pipe, &challenge),
            Ok(Progress::Done(peer, Some(ack))) => {
                assert!(*has_cookie, "connected with the wrong cookie");
                write_packet(pipe, &ack);
                let rest = std::mem::take(buffer);
                let replaces = *status == Some(Status::Alive);
                self.establish(line, side, &peer, rest, replaces);
            }
            Err(HandshakeError::Cookie) => {
                assert!(!*has_cookie, "the right cookie was rejected");
                self.count(Event::Refused, true);
                self.close(line, side);
            }
            Err(HandshakeError::StillAlive) => self.close(line, side),
            other => panic!("unexpected handshake result {other:?}"),
        }
    }

    /// Establishes the connection on one side. `rest` holds the bytes received after the handshake.
    fn establish(&mut self, line: ConnectionId, side: Side, peer: &Peer, rest: BytesMut, replaces: bool) {
        if let Some(earlier) = self.nodes[side].up {
            if !replaces {
                self.trace(|| format!("{line}: {side} is already connected through {earlier}"));
                return self.close(line, side);
            }
            self.count(Event::Replaced, true);
            self.close(earlier, side);
        }
        self.trace(|| format!("{line}: {side} is connected"));
        let channel = self.channel(line);
        assert_eq!((&peer.name, peer.creation), (&name(1 - side), channel.creations[1 - side]));
        channel.endpoints[side] = Endpoint::Up(Box::new(Up {
            queue: Queue::new(peer.flags),
            batch: Batch::default(),
            reader: Reader::new(peer.flags, LIMIT, rest),
            taken: Cost::default(),
            released: Cost::default(),
        }));
        let node = &mut self.nodes[side];
        node.dials.take_if(|dialed| *dialed == line);
        node.up = Some(line);
        self.take_frames(line, side);
    }

    /// Picks the distribution flags for a new incarnation.
    pub(super) fn random_flags(&mut self) -> Flags {
        match self.random(8) {
            0 => Flags::OFFERED.without(Flags::FRAGMENTS),
            1 => Flags::OFFERED.without(Flags::EXIT_PAYLOAD),
            _ => Flags::OFFERED,
        }
    }
}

fn write_packet(pipe: &mut BytesMut, packet: &[u8]) {
    let mut framed = Vec::new();
    Framing::Short.write(packet, &mut framed);
    pipe.extend_from_slice(&framed);
}
