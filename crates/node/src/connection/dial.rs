//! Outgoing connections, including races with a simultaneous attempt by the peer.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use beamline_proto::handshake::{Local, Peer};
use beamline_proto::{Cookie, NodeName};
use beamline_term::Creation;
use tokio::time::{sleep, timeout};
use tracing::{Instrument, field, info_span};

use super::cookies::Cookies;
use super::handshake::{GuestHandshake, OutgoingHandshake, Response};
use super::start::NewConnection;
use super::stream::HandshakeStream;
use super::table::{ConnectIntent, DialDecision, DialPermit, DialResult};
use super::{Connections, route};
use crate::cause::{Cause, Step};
use crate::config::Settings;
use crate::epmd::Directory;
use crate::resolver::Route;
use crate::tool_name;

/// The number of attempts to make when the peer prefers its own attempt but that never arrives.
const MAX_CLASHES: u32 = 3;

/// How long to wait for the peer's own attempt. It may have been abandoned, or may come from an impostor.
const INCOMING_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a tool waits for the peer to notice that an earlier connection with the tool's name has closed.
const CLOSE_DELAY: Duration = Duration::from_millis(100);

/// The time within which a running peer normally accepts a connection.
const EXPECTED_CONNECT_TIME: Duration = Duration::from_millis(250);

/// The time within which a peer normally completes the handshake, even while hundreds of nodes dial it.
pub(super) const EXPECTED_HANDSHAKE_TIME: Duration = Duration::from_secs(2);

/// How long to try an address from discovery before using the resolver. A correct hint is on a nearby network.
const HINT_TIMEOUT: Duration = Duration::from_secs(1);

/// The most retries at a new address. Without a limit, forged heartbeats could keep a dial running forever.
const MAX_HINT_CHANGES: u32 = 2;

/// The most cookies that one dial tries.
const MAX_COOKIES: u32 = 4;

/// Connects to a node, or joins the attempt that is already in progress.
pub(crate) async fn connect(
    connections: &Arc<Connections>,
    peer: &NodeName,
    intent: ConnectIntent,
) -> Result<(), Cause> {
    loop {
        match join_attempt(connections, peer, intent).await {
            // We joined an attempt that rejected the new incarnation. Try again.
            Err(Cause::Restarted { creation }) if !connections.table.refuses(peer, intent, creation) => {}
            result => return result,
        }
    }
}

async fn join_attempt(connections: &Arc<Connections>, peer: &NodeName, intent: ConnectIntent) -> Result<(), Cause> {
    if peer == connections.context.name() {
        return Err(Cause::Itself);
    }
    connections.quarantine().admit(peer).await?;
    if let Ok(true) = timeout(INCOMING_TIMEOUT, connections.table.wait_for_incoming(peer)).await {
        return Ok(());
    }
    let mut outcome = match connections.table.begin_dial(peer, intent) {
        DialDecision::Up => return Ok(()),
        DialDecision::Refused(cause) => return Err(cause),
        DialDecision::Wait(outcome) => outcome,
        DialDecision::Dial { sender, outcome, arrived } => {
            let context = &connections.context;
            let connections = Arc::clone(connections);
            let peer = peer.clone();
            let end = DialGuard(Arc::clone(&connections), peer.clone());
            let span =
                info_span!("connection", node = %context.name(), %peer, direction = "out", hidden = field::Empty);
            let dial = async move {
                let result = tokio::select! {
                    result = dial(&connections, &peer, intent) => result,
                    () = arrived.notified() => Ok(()),
                };
                if intent != ConnectIntent::Peek || result.is_ok() {
                    connections.context.metrics().record_connect("out", result.as_ref().map(|_| ()));
                }
                drop(end);
                sender.send_replace(Some(result));
            };
            // Use a separate task: other callers wait for this attempt too, and this caller may be cancelled.
            context.spawn(dial.instrument(span));
            outcome
        }
    };
    let outcome: DialResult = outcome.wait_for(Option::is_some).await.map_or(None, |outcome| outcome.clone());
    outcome.unwrap_or(Err(Cause::Stopped))
}

async fn dial(connections: &Arc<Connections>, peer: &NodeName, intent: ConnectIntent) -> Result<(), Cause> {
    for _ in 0..MAX_CLASHES {
        let attempt = || follow_hints(connections, peer, intent);
        match with_cookie(connections.context.settings(), &connections.cookies, peer, attempt).await {
            Err(Cause::NameClash) if is_tool(connections) => sleep(CLOSE_DELAY).await,
            Err(Cause::NameClash) if peer_connects(connections, peer).await => return Ok(()),
            Err(Cause::NameClash) => {}
            // A peer that we cannot reach may be connecting to us.
            Err(_) if timeout(INCOMING_TIMEOUT, connections.table.wait_for_incoming(peer)).await == Ok(true) => {
                return Ok(());
            }
            result => return result,
        }
    }
    Err(Cause::for_rejected_name(connections.context.name()))
}

/// Makes an attempt. If the node looks up its peers' cookies, a rejection is followed by an attempt with the next one.
pub(crate) async fn with_cookie<T, Attempt: Future<Output = Result<T, Cause>>>(
    settings: &Settings,
    cookies: &Cookies,
    peer: &NodeName,
    attempt: impl Fn() -> Attempt,
) -> Result<T, Cause> {
    let lookup = settings.cookie_lookup.as_ref();
    let mut rejections = 0;
    loop {
        if let Some(lookup) = lookup
            && let Some((cookie, _)) = lookup.cookie(peer).await
        {
            cookies.set(peer, cookie);
        }
        let cause = match attempt().await {
            Err(cause @ Cause::Cookie { .. }) => cause,
            result => return result,
        };
        rejections += 1;
        match lookup {
            Some(lookup) if rejections < MAX_COOKIES && lookup.reject(peer, &cookies.get(peer)).await => {}
            _ => return Err(cause),
        }
    }
}

/// Returns whether this node is a tool that no peer can dial, and whose name another tool may be using.
fn is_tool(connections: &Connections) -> bool {
    connections.context.port().is_none() && tool_name::is_pooled(connections.context.name())
}

/// Waits for the peer's own attempt, which may still be in transit, and returns whether it succeeded.
async fn peer_connects(connections: &Connections, peer: &NodeName) -> bool {
    timeout(INCOMING_TIMEOUT, connections.table.wait_connected(peer)).await.is_ok()
        || timeout(connections.context.limits().setup_time, connections.table.wait_for_incoming(peer)).await == Ok(true)
}

/// A guard that unregisters the attempt, even if the task is cancelled because the node stops.
struct DialGuard(Arc<Connections>, NodeName);

impl Drop for DialGuard {
    fn drop(&mut self) {
        self.0.table.end_dial(&self.1);
    }
}

/// Repeats an attempt during which discovery found the peer at another address.
///
/// A deleted pod's address takes seconds to fail. Its successor may have joined by then, and `global` would answer the
/// failure by disconnecting the whole cluster from it.
async fn follow_hints(connections: &Arc<Connections>, peer: &NodeName, intent: ConnectIntent) -> Result<(), Cause> {
    let mut changes = 0;
    loop {
        let hint = connections.hints.get(peer);
        let result = attempt(connections, peer, intent).await;
        let has_answered = matches!(result, Ok(()) | Err(Cause::NameClash | Cause::Restarted { .. }));
        let has_moved = connections.context.settings().resolver.resolves_hosts() && connections.hints.get(peer) != hint;
        if has_answered || !has_moved || changes == MAX_HINT_CHANGES {
            return result;
        }
        changes += 1;
    }
}

async fn attempt(connections: &Arc<Connections>, peer: &NodeName, intent: ConnectIntent) -> Result<(), Cause> {
    let set_step = |step| connections.table.set_step(peer, step);
    // A hint may be wrong, so any failure falls back to the resolver. The hint's error is reported if the resolver
    // returns the same addresses.
    let mut hinted = None;
    if let Some(addresses) = locate_by_hint(connections, peer).await {
        match attempt_at(connections, peer, intent, addresses.clone(), HINT_TIMEOUT).await {
            Ok(()) => return Ok(()),
            Err(cause) => hinted = Some((addresses, cause)),
        }
    }
    set_step(Step::Resolving);
    let found =
        route::find(connections.context.settings(), &connections.directory, peer, || set_step(Step::Epmd)).await;
    match (found, hinted) {
        (Ok(addresses), Some((tried, cause))) if tried == addresses => Err(cause),
        (Ok(addresses), hinted) => {
            let result =
                attempt_at(connections, peer, intent, addresses, connections.context.limits().setup_time).await;
            result.map_err(|cause| restart_or(hinted, cause))
        }
        (Err(cause), hinted) => Err(restart_or(hinted, cause)),
    }
}

/// Picks the cause to report. A restarted peer at the hinted address is more informative than a name that cannot be
/// reached.
fn restart_or(hinted: Option<(Vec<SocketAddr>, Cause)>, cause: Cause) -> Cause {
    match hinted {
        Some((_, restart @ Cause::Restarted { .. })) => restart,
        _ => cause,
    }
}

/// Looks up the peer's port at the address that discovery reported.
async fn locate_by_hint(connections: &Connections, peer: &NodeName) -> Option<Vec<SocketAddr>> {
    let address = connections.hints.get(peer).filter(|_| connections.context.settings().resolver.resolves_hosts())?;
    connections.table.set_step(peer, Step::Epmd);
    let located =
        route::locate(connections.context.settings(), &connections.directory, peer, Route::host([address]), || ());
    timeout(HINT_TIMEOUT, located).await.ok()?.ok()
}

/// Connects through one of these addresses. `limit` is the connect timeout for each.
async fn attempt_at(
    connections: &Arc<Connections>,
    peer: &NodeName,
    intent: ConnectIntent,
    addresses: Vec<SocketAddr>,
    limit: Duration,
) -> Result<(), Cause> {
    let set_step = |step| connections.table.set_step(peer, step);
    set_step(Step::Connecting);
    let mut permit = connections.table.dial_permit().await;
    let stream = with_permit(
        &mut permit,
        EXPECTED_CONNECT_TIME,
        route::open(connections.context.settings(), peer, addresses, limit),
    )
    .await?;
    if with_permit(&mut permit, EXPECTED_CONNECT_TIME, connections.table.yield_to_incoming(peer)).await {
        return Ok(());
    }
    set_step(Step::Handshake);
    // If the peer's own attempt has succeeded by now, keep that connection.
    let is_stale = || !is_tool(connections) && connections.table.get(peer.as_atom()).is_none();
    let refuses = |creation| connections.table.refuses(peer, intent, creation);
    let handshake = run_handshake(stream, connections.local(), peer, connections.cookies.get(peer), is_stale, refuses);
    let completed = with_permit(&mut permit, EXPECTED_HANDSHAKE_TIME, handshake).await;
    match completed.inspect_err(|_| connections.table.handshake_failed(peer))? {
        Some(CompletedHandshake { stream, peer }) => {
            let replace = *connections.context.name() > peer.name;
            NewConnection { peer, stream, last: Vec::new(), replace, guest: None }.start(connections)
        }
        // The peer's connection with this name belongs to another tool.
        None if is_tool(connections) => Err(Cause::NameClash),
        None => Ok(()),
    }
}

/// Runs one step of an attempt, and releases the dial permit if it takes longer than `hold_for`. This keeps
/// unresponsive peers from delaying other attempts.
async fn with_permit<T>(permit: &mut Option<DialPermit<'_>>, hold_for: Duration, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    match timeout(hold_for, &mut work).await {
        Ok(done) => done,
        Err(_) => {
            *permit = None;
            work.await
        }
    }
}

/// Connects as a guest, and also returns the guest's name and creation.
pub(crate) async fn as_guest(
    settings: &Settings,
    host: &NodeName,
    name: Option<&NodeName>,
    cookie: Cookie,
) -> Result<(NewConnection, (NodeName, Creation)), Cause> {
    let addresses = route::find(settings, &Directory::over(&settings.transport), host, || ()).await?;
    let open = || route::open(settings, host, addresses.clone(), settings.limits.setup_time);
    let GuestHandshake { mut handshake, response, identity } = GuestHandshake::start(open, host, name, cookie).await?;
    let Response::Challenge { reply } = response else { return Err(Cause::NameClash) };
    handshake.answer_challenge(reply).await?;
    let peer = handshake.read_ack().await?;
    Ok((NewConnection::dialed(peer, handshake.stream), identity))
}

struct CompletedHandshake {
    stream: HandshakeStream,
    peer: Peer,
}

/// Runs the outgoing handshake. Returns `None` if the peer keeps the connection that it already has with our name.
///
/// If `refuses` rejects the peer's creation, we do not reply to its challenge, so the peer never considers us
/// connected.
async fn run_handshake(
    stream: HandshakeStream,
    local: Local,
    peer: &NodeName,
    cookie: Cookie,
    is_stale: impl Fn() -> bool,
    refuses: impl Fn(Creation) -> bool,
) -> Result<Option<CompletedHandshake>, Cause> {
    let mut handshake = OutgoingHandshake::start(stream, Some(local), peer, cookie).await?;
    let reply = loop {
        if let Response::Challenge { reply } = handshake.read_response().await? {
            break reply;
        }
        let is_stale = is_stale();
        handshake.answer_alive(is_stale).await?;
        if !is_stale {
            return Ok(None);
        }
    };
    // A restarted peer that is also dialing us is ready for a connection.
    let restarted = handshake.initiator.peer_creation().filter(|_| !handshake.initiator.is_simultaneous());
    if let Some(creation) = restarted.filter(|creation| refuses(*creation)) {
        return Err(Cause::Restarted { creation });
    }
    handshake.answer_challenge(reply).await?;
    let peer = handshake.read_ack().await?;
    Ok(Some(CompletedHandshake { stream: handshake.stream, peer }))
}
