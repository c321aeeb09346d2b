//! Reads and writes handshake packets, each with a timeout.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use beamline_proto::NodeName;
use beamline_proto::handshake::{Framing, HandshakeError};
use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::cause::{Cause, Step};
use crate::transport::{Channel, Transport};

/// A channel during the handshake. Bytes received after the last packet stay in `buffer`.
pub(crate) struct HandshakeStream {
    pub(super) channel: Channel,
    pub(super) buffer: BytesMut,
    framing: Framing,
    packet_timeout: Duration,
}

impl HandshakeStream {
    pub(super) fn new(channel: Channel, framing: Framing, packet_timeout: Duration) -> HandshakeStream {
        HandshakeStream { channel, buffer: BytesMut::new(), framing, packet_timeout }
    }

    /// Opens a channel to `peer` at `address`.
    pub(crate) async fn connect(
        transport: &dyn Transport,
        peer: &NodeName,
        address: SocketAddr,
        connect_timeout: Duration,
        packet_timeout: Duration,
    ) -> Result<HandshakeStream, Cause> {
        match timeout(connect_timeout, transport.connect(peer, address)).await {
            Ok(Ok(channel)) => Ok(HandshakeStream::new(channel, transport.framing(), packet_timeout)),
            Ok(Err(source)) => Err(Cause::PortRefused { address, source: Arc::new(source) }),
            Err(_) => Err(Cause::TimedOut { step: Step::Connecting, after: connect_timeout }),
        }
    }

    /// Returns the IP address of our end of the channel.
    pub(crate) fn local_ip(&self) -> IpAddr {
        self.channel.local.ip()
    }

    /// Sends packets in a single write, so that the peer only wakes up once.
    pub(super) async fn write(&mut self, packets: &[Vec<u8>]) -> Result<(), Cause> {
        let mut out = Vec::with_capacity(256);
        for packet in packets {
            self.framing.write(packet, &mut out);
        }
        let written = timeout(self.packet_timeout, self.channel.write.write_all(&out)).await;
        written.map_err(|_| self.timed_out())?.map_err(broken)
    }

    /// Frames a packet without sending it.
    pub(super) fn framed(&self, packet: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        self.framing.write(packet, &mut out);
        out
    }

    /// Reads the next packet. Returns `None` if the peer closed the connection.
    pub(super) async fn read(&mut self) -> Result<Option<Bytes>, Cause> {
        let packet_timeout = self.packet_timeout;
        timeout(packet_timeout, async {
            loop {
                if let Some(packet) = self.framing.next(&mut self.buffer).map_err(|error| cause(&error))? {
                    return Ok(Some(packet));
                }
                if self.channel.read.read_buf(&mut self.buffer).await.map_err(broken)? == 0 {
                    return Ok(None);
                }
            }
        })
        .await
        .map_err(|_| self.timed_out())?
    }

    fn timed_out(&self) -> Cause {
        Cause::TimedOut { step: Step::Handshake, after: self.packet_timeout }
    }
}

pub(super) fn broken(error: io::Error) -> Cause {
    Cause::Broken(Arc::new(error))
}

pub(super) fn cause(error: &HandshakeError) -> Cause {
    Cause::from(error)
}
