//! A simulated multicast group, and the real gossip strategy on top of it.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;

use beamline_cluster::strategy::gossip::GossipSocket;
use beamline_cluster::{Gossip, Reports, Running, StartFailure, Strategy};
use bytes::Bytes;
use tokio::sync::mpsc;

use super::{Host, Interface};

/// The number of datagrams that a socket buffers.
const BUFFER: usize = 256;

/// The sockets that have joined the group.
pub(super) type Group = BTreeMap<Host, mpsc::Sender<(Host, Bytes)>>;

#[derive(Debug)]
pub(crate) struct SimulatedGossip(pub(crate) Interface);

impl Strategy for SimulatedGossip {
    fn name(&self) -> &str {
        "Cluster.Strategy.Gossip"
    }

    fn start(&self, reports: Reports) -> Result<Running, StartFailure> {
        let (sender, inbox) = mpsc::channel(BUFFER);
        self.0.network.state().group.insert(self.0.host, sender);
        Ok(Gossip::default().run_on(Socket { interface: self.0.clone(), inbox }, reports))
    }
}

struct Socket {
    interface: Interface,
    inbox: mpsc::Receiver<(Host, Bytes)>,
}

impl GossipSocket for Socket {
    async fn send(&mut self, packet: &[u8]) -> io::Result<()> {
        let (network, from) = (&self.interface.network, self.interface.host);
        let (group, packet) = (network.state().group.clone(), Bytes::copy_from_slice(packet));
        for (to, inbox) in group {
            if !network.state().conditions.blocked.contains(&(from, to)) {
                let datagram = (from, packet.clone());
                network.send((from, to), move || drop(inbox.try_send(datagram)));
            }
        }
        Ok(())
    }

    async fn receive(&mut self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let (from, packet) = self.inbox.recv().await.ok_or(io::ErrorKind::NotConnected)?;
        Ok((io::Read::read(&mut &*packet, buffer)?, (from.address(), Gossip::default().port).into()))
    }
}
