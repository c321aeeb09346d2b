//! A TCP relay for the connections that one node opens to another. It can forward, hold or cut their traffic.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{Endpoint, Mode, Shared};

/// Accepts connections until the network is dropped.
pub(super) async fn serve(listener: TcpListener, to: Endpoint, mode: watch::Receiver<Mode>, shared: Arc<Shared>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((inbound, _)) => drop(connections.spawn(connection(inbound, to, mode.clone(), Arc::clone(&shared)))),
                // Probably out of file descriptors. Wait for other connections to close.
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Relays one connection until either side closes it or the link is cut.
async fn connection(inbound: TcpStream, to: Endpoint, mode: watch::Receiver<Mode>, shared: Arc<Shared>) {
    let mut cut = mode.clone();
    tokio::select! {
        // Check for a cut first, so that held data is discarded.
        biased;
        // This also completes when the network, which owns the sender, is dropped.
        _ = cut.wait_for(|mode| *mode == Mode::Cut) => {}
        _ = relay(inbound, to, mode, &shared) => {}
    }
}

async fn relay(inbound: TcpStream, to: Endpoint, mode: watch::Receiver<Mode>, shared: &Shared) -> io::Result<()> {
    let port = shared.state().port_of(to).ok_or(io::ErrorKind::ConnectionRefused)?;
    let outbound = TcpStream::connect(SocketAddr::from((Ipv4Addr::LOCALHOST, port))).await?;
    inbound.set_nodelay(true)?;
    outbound.set_nodelay(true)?;
    let (inbound_read, inbound_write) = inbound.into_split();
    let (outbound_read, outbound_write) = outbound.into_split();
    tokio::select! {
        result = forward(inbound_read, outbound_write, mode.clone()) => result,
        result = forward(outbound_read, inbound_write, mode) => result,
    }
}

/// Forwards bytes in one direction. While the link is held, EOF is delayed too.
async fn forward(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    mut mode: watch::Receiver<Mode>,
) -> io::Result<()> {
    let mut buffer = vec![0; 16 << 10];
    loop {
        let read = from.read(&mut buffer).await;
        if !mode.wait_for(|mode| *mode != Mode::Held).await.is_ok_and(|mode| *mode != Mode::Cut) {
            return Ok(());
        }
        match read? {
            0 => return to.shutdown().await,
            count => to.write_all(&buffer[..count]).await?,
        }
    }
}
