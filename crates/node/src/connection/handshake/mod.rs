//! The outgoing side of the handshake, one step at a time. Shared by [`dial`](super::dial) and [`probe`](crate::probe).

mod guest;

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use beamline_proto::handshake::{HandshakeError, Initiator, Local, Peer, Progress};
use beamline_proto::{Cookie, Creation, NodeName};

pub(crate) use self::guest::GuestHandshake;
use super::stream::HandshakeStream;
use crate::failure::cause::{Cause, Side, TlsFailure};

/// A peer that closes a handshake of this age may have run out of time. It is half of the default setup time.
const LATE_CLOSE: Duration = Duration::from_millis(3500);

/// A handshake that we initiated and that has not finished yet.
pub(crate) struct OutgoingHandshake {
    pub(crate) stream: HandshakeStream,
    pub(crate) initiator: Initiator,
    /// The name and creation that the peer assigned to us, if we connect as a guest.
    pub(crate) assigned: Option<(NodeName, Creation)>,
}

/// The peer's response to our name.
pub(crate) enum Response {
    /// The peer sent its challenge. Sending `reply` proves that we know the cookie.
    Challenge { reply: Vec<u8> },
    /// The peer is already connected to a node with our name, and waits for [`OutgoingHandshake::answer_alive`].
    Alive,
}

/// A failed handshake, with the details that a probe reports and a [`Cause`] leaves out.
pub(crate) enum Failure {
    /// The peer closed the connection before it sent its challenge.
    Closed,
    /// The peer sent bytes that are not part of a handshake.
    Foreign { bytes: Vec<u8>, cause: Cause },
    /// Any other failure.
    Other(Cause),
}

impl From<Cause> for Failure {
    fn from(cause: Cause) -> Failure {
        Failure::Other(cause)
    }
}

impl From<Failure> for Cause {
    fn from(failure: Failure) -> Cause {
        match failure {
            Failure::Closed => Cause::NotErlang { what: "it closed the connection without replying".to_owned() },
            Failure::Foreign { cause, .. } | Failure::Other(cause) => cause,
        }
    }
}

impl OutgoingHandshake {
    /// Sends our name to `peer`. Without `local`, connects as a guest and asks the peer to assign a name.
    pub(crate) async fn start(
        mut stream: HandshakeStream,
        local: Option<Local>,
        peer: &NodeName,
        cookie: Cookie,
    ) -> Result<OutgoingHandshake, Cause> {
        let (initiator, hello) = match local {
            Some(local) => Initiator::new(&local, peer.clone(), cookie, rand::random()),
            None => Initiator::nameless(&guest_host(peer, stream.local_ip()), peer.clone(), cookie, rand::random()),
        };
        stream.write(&[hello]).await?;
        Ok(OutgoingHandshake { stream, initiator, assigned: None })
    }

    /// Reads packets until the peer needs a reply.
    pub(crate) async fn read_response(&mut self) -> Result<Response, Failure> {
        loop {
            match self.read_packet().await? {
                Progress::Send(reply) => return Ok(Response::Challenge { reply }),
                Progress::Alive => return Ok(Response::Alive),
                Progress::Named(name, creation) => self.assigned = Some((name, creation)),
                Progress::Wait | Progress::Done(..) | Progress::Hello(_) | Progress::Rejected(..) => {}
            }
        }
    }

    /// Replies to [`Response::Alive`]. The handshake only continues if the peer's existing connection is stale.
    pub(crate) async fn answer_alive(&mut self, is_stale: bool) -> Result<(), Cause> {
        self.stream.write(&[self.initiator.answer_alive(is_stale)]).await
    }

    /// Replies to [`Response::Challenge`].
    pub(crate) async fn answer_challenge(&mut self, reply: Vec<u8>) -> Result<(), Cause> {
        self.stream.write(&[reply]).await
    }

    /// Waits for the peer to accept our reply to its challenge and to prove that it knows the cookie too.
    pub(crate) async fn read_ack(&mut self) -> Result<Peer, Failure> {
        loop {
            if let Progress::Done(peer, _) = self.read_packet().await? {
                return Ok(peer);
            }
        }
    }

    async fn read_packet(&mut self) -> Result<Progress, Failure> {
        let has_replied = self.initiator.awaits_verdict();
        let read = self.stream.read().await;
        let rejected = || Failure::Other(self.cause_of_close());
        match read {
            Ok(Some(packet)) => self.initiator.packet(&packet).map_err(|error| match error {
                HandshakeError::NotErlang { .. } => Failure::Foreign { bytes: packet.to_vec(), cause: (&error).into() },
                _ => Failure::Other((&error).into()),
            }),
            Ok(None) => {
                let closed = if has_replied { rejected() } else { Failure::Closed };
                Err(if self.stream.buffer.is_empty() { closed } else { self.foreign(closed.into()) })
            }
            Err(Cause::Broken(_)) if has_replied => Err(rejected()),
            Err(cause @ (Cause::NotErlang { .. } | Cause::Tls(TlsFailure::PeerRequiresTls))) => {
                Err(self.foreign(cause))
            }
            Err(cause) => Err(Failure::Other(cause)),
        }
    }

    /// Explains a close after our challenge reply. That is how a peer rejects a cookie, but also how it gives up waiting.
    pub(crate) fn cause_of_close(&self) -> Cause {
        let age = self.stream.age();
        if age < LATE_CLOSE {
            return Cause::Cookie { side: Side::Theirs };
        }
        let explanation = format!(
            "the peer closed it after {age:.1?}, either because it had waited too long or because it has another cookie; \
             check whether one of the nodes is short of CPU, and compare their cookies"
        );
        Cause::Broken(Arc::new(io::Error::new(io::ErrorKind::ConnectionAborted, explanation)))
    }

    /// Returns the failure for buffered bytes that do not form a packet.
    fn foreign(&self, cause: Cause) -> Failure {
        Failure::Foreign { bytes: self.stream.buffer.to_vec(), cause }
    }
}

/// Returns the host part of a guest's name. It is long or short like the peer's, because the two kinds cannot connect.
fn guest_host(peer: &NodeName, local_ip: IpAddr) -> String {
    if peer.host() == "localhost" || local_ip.is_loopback() {
        return peer.host().to_owned();
    }
    if peer.is_long() {
        return local_ip.to_string();
    }
    let name = hostname::get().unwrap_or_default().to_string_lossy().into_owned();
    name.split('.').next().filter(|name| !name.is_empty()).unwrap_or("guest").to_owned()
}
