//! The private epmd of one endpoint. It returns relay ports for all other nodes, and uses `beamline_proto::epmd` for
//! the protocol.

use std::sync::Arc;
use std::time::Duration;

use beamline_proto::epmd::response::{encode_names, encode_port};
use beamline_proto::epmd::{Alive, Name, NodeInfo, Request, RequestParser};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{Endpoint, Shared};

/// The time that a client has to send its request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// epmd's code for a name that is taken.
const NAME_TAKEN: u8 = 1;

/// Serves requests until the network is dropped.
pub(super) async fn serve(listener: TcpListener, endpoint: Endpoint, shared: Arc<Shared>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => drop(connections.spawn(handle_request(stream, endpoint, Arc::clone(&shared)))),
                // Probably out of file descriptors. Wait for other connections to close.
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn handle_request(mut stream: TcpStream, endpoint: Endpoint, shared: Arc<Shared>) {
    let Ok(Some(request)) = timeout(REQUEST_TIMEOUT, read(&mut stream)).await else { return };
    let reply = match request {
        Request::Alive2(info) => return register(stream, info, endpoint, &shared).await,
        Request::PortPlease2(name) => {
            encode_port(shared.state().visible_from(endpoint).iter().find(|info| info.name == name))
        }
        Request::Names => {
            let state = shared.state();
            encode_names(state.endpoints[endpoint].epmd_port, &state.visible_from(endpoint))
        }
        // Nodes do not need the administrative requests.
        _ => return,
    };
    // The client may have disconnected.
    if stream.write_all(&reply).await.is_ok() {
        let _ = stream.shutdown().await;
    }
}

/// Registers the name until the connection closes.
async fn register(mut stream: TcpStream, info: NodeInfo, endpoint: Endpoint, shared: &Shared) {
    let highest = info.highest;
    let registered = Registration::new(info, endpoint, shared);
    let reply = match &registered {
        Some(_) => Alive::Registered { creation: rand::random_range(4..=u32::MAX) },
        None => Alive::Refused { result: NAME_TAKEN },
    };
    if stream.write_all(&reply.encode(highest)).await.is_ok() {
        // Any further byte or EOF ends the registration.
        let _ = stream.read_u8().await;
    }
}

struct Registration<'a> {
    name: Name,
    number: u64,
    endpoint: Endpoint,
    shared: &'a Shared,
}

impl<'a> Registration<'a> {
    fn new(info: NodeInfo, endpoint: Endpoint, shared: &'a Shared) -> Option<Registration<'a>> {
        let mut state = shared.state();
        if state.visible_from(endpoint).iter().any(|other| other.name == info.name) {
            return None;
        }
        state.registrations += 1;
        let name = info.name.clone();
        let number = state.registrations;
        state.endpoints[endpoint].registered.insert(name.clone(), (number, info));
        drop(state);
        Some(Registration { name, number, endpoint, shared })
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        let mut state = self.shared.state();
        let registered = &mut state.endpoints[self.endpoint].registered;
        if registered.get(&self.name).is_some_and(|(number, _)| *number == self.number) {
            registered.remove(&self.name);
        }
    }
}

/// Reads one request. Returns `None` if the connection closes first or the request is invalid.
async fn read(stream: &mut TcpStream) -> Option<Request> {
    let mut parser = RequestParser::default();
    let mut buffer = [0; 512];
    loop {
        match stream.read(&mut buffer).await {
            Ok(0) | Err(_) => return None,
            Ok(count) => {
                if let Some(request) = parser.push(&buffer[..count]) {
                    return request.ok();
                }
            }
        }
    }
}
