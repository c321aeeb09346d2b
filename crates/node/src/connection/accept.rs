//! Incoming connections: the accept loop and the accepting side of the handshake.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use beamline_proto::flags::Flags;
use beamline_proto::handshake::{Acceptor, Hello, Peer, Progress, Status};
use beamline_proto::internal::claimed_creation;
use beamline_proto::{Creation, NodeName};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};
use tracing::{Instrument, Span, debug, error, field, info_span, warn};

use super::Connections;
use super::arbiter::{Admission, Completion};
use super::guests::GuestName;
use super::start::NewConnection;
use super::stream::{self, HandshakeStream};
use crate::failure::cause::{Cause, Side};
use crate::failure::error_chain::ErrorChain;
use crate::metrics::GaugeGuard;
use crate::net::transport::{Incoming, Listener};

/// Accepts connections until the node stops. When too many handshakes are in progress, the oldest is dropped, so that
/// silent clients cannot lock out other peers.
pub(crate) async fn listen(connections: Arc<Connections>, mut listener: Box<dyn Listener>) {
    let mut half_open: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        let incoming = match listener.accept().await {
            Ok(incoming) => incoming,
            Err(error) => {
                // Most likely out of file descriptors. Connections wait in the backlog until some are free.
                warn!(error = %ErrorChain(&error), "cannot accept a connection");
                sleep(Duration::from_millis(50)).await;
                continue;
            }
        };
        half_open.retain(|task| !task.is_finished());
        if half_open.len() >= connections.context.limits().half_open
            && let Some(oldest) = half_open.pop_front()
        {
            oldest.abort();
        }
        let span = info_span!(
            "connection", node = %connections.context.name(), peer = field::Empty, address = %incoming.peer,
            direction = "in", hidden = field::Empty
        );
        let counted = GaugeGuard::new(&connections.context.metrics().half_open);
        let task_connections = Arc::clone(&connections);
        let task = async move {
            let _counted = counted;
            let address = incoming.peer;
            let result = accept(&task_connections, incoming).await;
            task_connections.context.metrics().record_connect("in", result.as_ref().map(|_| ()));
            match result {
                // A BEAM node that dials only gets `false`, so this may be the only report.
                Err(cause @ Cause::Tls(_)) => warn!("connection from {address} failed: {cause} ({})", cause.code()),
                Err(cause) => debug!(%cause, "incoming handshake failed"),
                Ok(()) => {}
            }
        };
        half_open.push_back(connections.context.spawn(task.instrument(span)));
    }
}

async fn accept(connections: &Arc<Connections>, incoming: Incoming) -> Result<(), Cause> {
    let mut stream = HandshakeStream::accept(connections.context.settings(), incoming).await?;
    let mut acceptor = Acceptor::new(connections.local(), rand::random());
    let mut client = Client::Unknown;
    loop {
        let packet = stream.read().await?.ok_or_else(closed)?;
        match acceptor.packet(&packet) {
            Ok(Progress::Hello(hello)) => {
                if let Hello::Named(name) = &hello
                    && let Err(cause) = connections.quarantine().admit(name).await
                {
                    stream.write(&acceptor.answer(&Status::NotAllowed, &connections.cookies.get(name))).await?;
                    return Err(cause);
                }
                let status;
                (status, client) = handle_hello(connections, hello, claimed_creation(&acceptor))?;
                let cookie = connections.cookies.get(client.name().unwrap_or(connections.context.name()));
                stream.write(&acceptor.answer(&status, &cookie)).await?;
                match client {
                    Client::Incapable(_, missing) => return Err(reject_missing_flags(&client, missing)),
                    Client::Unknown => return Err(Cause::NameClash),
                    _ => {}
                }
            }
            Ok(Progress::Send(packet)) => stream.write(&[packet]).await?,
            Ok(Progress::Rejected(packet, missing)) => {
                stream.write(&[packet]).await?;
                return Err(reject_missing_flags(&client, missing));
            }
            Ok(Progress::Done(peer, ack)) => {
                Span::current().record("peer", field::display(&peer.name));
                // An admitted client's guard stays in `client` until the connection is up, so that waiting tasks see it.
                let (admission, guest) = match client {
                    Client::Admitted(IncomingGuard(_, _, admission)) => (admission, None),
                    Client::Guest(assigned) => (Admission::default(), Some(assigned)),
                    _ => return Err(Cause::NameClash),
                };
                let unsent = wait_for_outgoing(connections, &peer, admission, &mut stream, ack).await?;
                let last = unsent.map_or_else(Vec::new, |ack| stream.framed(&ack));
                // If the peer has given up, the connection would count as lost at once, and `global` would spread that loss.
                if stream.is_closed().await {
                    return Err(closed());
                }
                let completion = Completion::Authenticated(admission);
                return NewConnection { peer, stream, last, completion, guest }.start(connections);
            }
            Ok(Progress::Wait | Progress::Alive | Progress::Named(..)) => {}
            Err(failure) => {
                let cause = stream::cause(&failure);
                if let Cause::Cookie { .. } = cause {
                    error!(
                        "** Connection attempt from node {client} rejected. Invalid challenge reply. ** {}",
                        cause.with_hint(&client)
                    );
                }
                return Err(cause);
            }
        }
    }
}

/// Lets our own attempt finish first, if that takes precedence. The peer waits for `ack`, which is returned unless it had to be sent.
async fn wait_for_outgoing(
    connections: &Connections,
    peer: &Peer,
    admission: Admission,
    stream: &mut HandshakeStream,
    mut ack: Option<Vec<u8>>,
) -> Result<Option<Vec<u8>>, Cause> {
    let table = &connections.table;
    let finished = || table.wait_until(&peer.name, |arbiter| !arbiter.prefers_outgoing(admission, peer.creation));
    let setup_time = connections.context.limits().setup_time;
    // The acknowledgement must still arrive in time. The stream is about one round trip old.
    let limit = (setup_time / 2).min((setup_time / 10 * 9).saturating_sub(stream.age()));
    if timeout(limit, finished()).await.is_err() {
        if let Some(ack) = ack.take_if(|_| table.decide(&peer.name, |arbiter| arbiter.acknowledge_early(admission))) {
            stream.write(&[ack]).await?;
        }
        finished().await;
    }
    Ok(ack)
}

fn closed() -> Cause {
    Cause::NotErlang { what: "it closed the connection".to_owned() }
}

/// The client's identity, as far as the handshake has established it.
enum Client {
    Unknown,
    /// The client lacks required flags.
    Incapable(Option<NodeName>, Flags),
    /// The client's name was accepted.
    Admitted(IncomingGuard),
    /// The client requested a dynamic name.
    Guest(GuestName),
}

impl Client {
    fn name(&self) -> Option<&NodeName> {
        match self {
            Client::Unknown => None,
            Client::Incapable(name, _) => name.as_ref(),
            Client::Admitted(IncomingGuard(_, name, _)) => Some(name),
            Client::Guest(assigned) => Some(&assigned.name),
        }
    }
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name().map_or("unknown", NodeName::as_str))
    }
}

/// A guard that counts an incoming handshake as in progress.
struct IncomingGuard(Arc<Connections>, NodeName, Admission);

impl Drop for IncomingGuard {
    fn drop(&mut self) {
        self.0.table.decide(&self.1, |arbiter| arbiter.end_incoming(self.2));
    }
}

fn handle_hello(connections: &Arc<Connections>, hello: Hello, creation: Creation) -> Result<(Status, Client), Cause> {
    Ok(match hello {
        Hello::Named(name) if name == *connections.context.name() => (Status::Nok, Client::Unknown),
        Hello::Named(name) => match connections.table.decide(&name, |arbiter| arbiter.admit(creation)) {
            Some((status, admission)) => {
                (status, Client::Admitted(IncomingGuard(Arc::clone(connections), name, admission)))
            }
            None => (Status::Nok, Client::Unknown),
        },
        Hello::Nameless { host } => {
            let assigned =
                connections.guests.assign(&host).map_err(|error| Cause::NotErlang { what: error.to_string() })?;
            (Status::Named(assigned.name.clone(), assigned.creation), Client::Guest(assigned))
        }
        Hello::Incapable { name, missing } => (Status::NotAllowed, Client::Incapable(name, missing)),
    })
}

fn reject_missing_flags(client: &Client, missing: Flags) -> Cause {
    let cause = Cause::Flags { missing, side: Side::Ours };
    error!("** Connection attempt from node {client} rejected: it lacks {missing} ** {}", cause.with_hint(client));
    cause
}
