//! Reaching a node: the handshake, and the other attempt that may come toward us meanwhile.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use beamline_proto::handshake::{Local, Peer};
use beamline_proto::{Cookie, NodeName};
use beamline_term::Creation;
use tokio::time::timeout;
use tracing::{Instrument, field, info_span};

use super::handshake::{OutgoingHandshake, Response};
use super::route;
use super::slots::{Begin, Turn, Verdict, Wish};
use super::start::Start;
use super::stream::Stream;
use crate::cause::{Cause, Step};
use crate::config::Settings;
use crate::epmd::Directory;
use crate::inner::Inner;
use crate::resolver::Route;

/// How often we try again when the peer prefers its own attempt, and that does not arrive.
const CLASHES: u32 = 3;

/// How long the peer's own attempt may take to arrive. It may be gone, or not be the peer's at all.
const ARRIVAL: Duration = Duration::from_secs(1);

/// How soon the port of a peer that is there is open.
const REACHED: Duration = Duration::from_millis(250);

/// How soon a peer that was reached has shaken hands, also one that hundreds dial.
pub(super) const SHAKEN: Duration = Duration::from_secs(2);

/// How long an address that discovery has found is tried before the resolver is asked. Where it is right it is on a network nearby.
const HINT_TIME: Duration = Duration::from_secs(1);

/// Connects with a node, or waits for the attempt that runs already.
pub(crate) async fn connect(node: &Arc<Inner>, peer: &NodeName, wish: Wish) -> Result<(), Cause> {
    loop {
        match join_attempt(node, peer, wish).await {
            // That attempt was somebody else's, who did not want the new incarnation.
            Err(Cause::Restarted { creation }) if wish.accepts_restarted(creation) => {}
            result => return result,
        }
    }
}

async fn join_attempt(node: &Arc<Inner>, peer: &NodeName, wish: Wish) -> Result<(), Cause> {
    if *peer == node.name {
        return Err(Cause::Itself);
    }
    if let Ok(true) = timeout(ARRIVAL, node.slots.call_arrives(peer)).await {
        return Ok(());
    }
    let mut verdict = match node.slots.begin(peer, wish) {
        Begin::Up => return Ok(()),
        Begin::Refused(cause) => return Err(cause),
        Begin::Wait(verdict) => verdict,
        Begin::Dial { tell, verdict, arrived } => {
            let (tasks, node, peer) = (node, Arc::clone(node), peer.clone());
            let end = DialEnd(Arc::clone(&node), peer.clone());
            let span = info_span!("connection", node = %node.name, %peer, direction = "out", hidden = field::Empty);
            let dial = async move {
                let result = tokio::select! {
                    result = dial(&node, &peer, wish) => result,
                    () = arrived.notified() => Ok(()),
                };
                node.metrics.connect_ended("out", result.as_ref().map(|_| ()));
                drop(end);
                tell.send_replace(Some(result));
            };
            // A task of its own, not the caller's: others wait for it too, and the caller may stop polling.
            tasks.spawn(dial.instrument(span));
            verdict
        }
    };
    let verdict: Verdict = verdict.wait_for(Option::is_some).await.map_or(None, |verdict| verdict.clone());
    verdict.unwrap_or(Err(Cause::Stopped))
}

async fn dial(node: &Arc<Inner>, peer: &NodeName, wish: Wish) -> Result<(), Cause> {
    for _ in 0..CLASHES {
        match attempt(node, peer, wish).await {
            Err(Cause::NameClash) if comes(node, peer).await => return Ok(()),
            Err(Cause::NameClash) => {}
            // Whom we cannot reach may be about to reach us.
            Err(_) if timeout(ARRIVAL, node.slots.call_arrives(peer)).await == Ok(true) => return Ok(()),
            result => return result,
        }
    }
    Err(Cause::NameClash)
}

/// Whether the peer's own attempt, which may still be on its way, makes the connection.
async fn comes(node: &Inner, peer: &NodeName) -> bool {
    timeout(ARRIVAL, node.slots.is_up(peer)).await.is_ok()
        || timeout(node.settings.limits.setup_time, node.slots.call_arrives(peer)).await == Ok(true)
}

/// Frees the slot, also when the task ends early because the node stops.
struct DialEnd(Arc<Inner>, NodeName);

impl Drop for DialEnd {
    fn drop(&mut self) {
        self.0.slots.end(&self.1);
    }
}

async fn attempt(node: &Arc<Inner>, peer: &NodeName, wish: Wish) -> Result<(), Cause> {
    let at = |step| node.slots.proceed(peer, step);
    // The address proves nothing, so that only a connection ends the search. What was found there counts if the resolver leads to
    // nobody else.
    let mut hinted = None;
    if let Some(addresses) = locate_by_hint(node, peer).await {
        match attempt_at(node, peer, wish, addresses.clone(), HINT_TIME).await {
            Ok(()) => return Ok(()),
            Err(cause) => hinted = Some((addresses, cause)),
        }
    }
    at(Step::Resolving);
    let found = route::find(&node.settings, &node.directory, peer, || at(Step::Epmd)).await;
    match (found, hinted) {
        (Ok(addresses), Some((tried, cause))) if tried == addresses => Err(cause),
        (Ok(addresses), hinted) => {
            let result = attempt_at(node, peer, wish, addresses, node.settings.limits.setup_time).await;
            result.map_err(|cause| restart_or(hinted, cause))
        }
        (Err(cause), hinted) => Err(restart_or(hinted, cause)),
    }
}

/// The reason for a failed attempt: a restarted peer at the address where discovery found it explains more than a name that
/// leads nowhere.
fn restart_or(hinted: Option<(Vec<SocketAddr>, Cause)>, cause: Cause) -> Cause {
    match hinted {
        Some((_, restart @ Cause::Restarted { .. })) => restart,
        _ => cause,
    }
}

/// Where the peer listens if it is at the address where discovery has found it.
async fn locate_by_hint(node: &Inner, peer: &NodeName) -> Option<Vec<SocketAddr>> {
    let address = node.hints.get(peer).filter(|_| node.settings.resolver.resolves_hosts())?;
    node.slots.proceed(peer, Step::Epmd);
    let located = route::locate(&node.settings, &node.directory, peer, Route::host([address]), || ());
    timeout(HINT_TIME, located).await.ok()?.ok()
}

/// Makes the connection at one of these addresses, each of which has `limit` to accept it.
async fn attempt_at(
    node: &Arc<Inner>,
    peer: &NodeName,
    wish: Wish,
    addresses: Vec<SocketAddr>,
    limit: Duration,
) -> Result<(), Cause> {
    let at = |step| node.slots.proceed(peer, step);
    at(Step::Connecting);
    let mut turn = node.slots.turn().await;
    let stream = holding(&mut turn, REACHED, route::open(&node.settings, peer, addresses, limit)).await?;
    if holding(&mut turn, REACHED, node.slots.has_precedence(peer)).await {
        return Ok(());
    }
    at(Step::Handshake);
    // If the peer's own attempt has succeeded meanwhile, that is the good one.
    let is_stale = || node.slots.get(peer.as_atom()).is_none();
    let refuses = |creation| !wish.accepts_restarted(creation) && node.slots.has_restarted(peer, creation);
    let handshake = shake(stream, Some(node.local()), peer, node.cookies.of(peer), is_stale, refuses);
    let shaken = holding(&mut turn, SHAKEN, handshake).await;
    match shaken.inspect_err(|_| node.slots.hung_up(peer))? {
        Some(Shaken { stream, peer, .. }) => {
            let replace = node.name > peer.name;
            Start { peer, stream, last: Vec::new(), replace, guest: None }.begin(node)
        }
        None => Ok(()),
    }
}

/// Does a part of an attempt. If that is not done soon, the next peer has its turn meanwhile: who is not there, or does not
/// answer, holds up nobody else.
async fn holding<T>(turn: &mut Option<Turn<'_>>, soon: Duration, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    match timeout(soon, &mut work).await {
        Ok(done) => done,
        Err(_) => {
            *turn = None;
            work.await
        }
    }
}

/// Dials for a node without a name, and gives the name that the host gave.
pub(crate) async fn as_guest(
    settings: &Settings,
    host: &NodeName,
    cookie: Cookie,
) -> Result<(Start, (NodeName, Creation)), Cause> {
    let addresses = route::find(settings, &Directory::default(), host, || ()).await?;
    let stream = route::open(settings, host, addresses, settings.limits.setup_time).await?;
    // The initiator takes no other answer than a name.
    let shaken = shake(stream, None, host, cookie, || true, |_| false).await?.ok_or(Cause::NoNameGiven)?;
    Ok((Start::dialed(shaken.peer, shaken.stream), shaken.given.ok_or(Cause::NoNameGiven)?))
}

/// A handshake that has succeeded.
struct Shaken {
    stream: Stream,
    peer: Peer,
    /// The name that we were given, if we had none.
    given: Option<(NodeName, Creation)>,
}

/// Runs our side of a handshake. `None`: the peer is connected with us already, and that connection is the good one. A peer whose
/// creation is refused does not get our reply, without which it does not consider us connected.
async fn shake(
    stream: Stream,
    local: Option<Local>,
    peer: &NodeName,
    cookie: Cookie,
    is_stale: impl Fn() -> bool,
    refuses: impl Fn(Creation) -> bool,
) -> Result<Option<Shaken>, Cause> {
    let mut handshake = OutgoingHandshake::start(stream, local, peer, cookie).await?;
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
    // A peer that dials us has nothing against a connection.
    let restarted = handshake.initiator.peer_creation().filter(|_| !handshake.initiator.is_simultaneous());
    if let Some(creation) = restarted.filter(|creation| refuses(*creation)) {
        return Err(Cause::Restarted { creation });
    }
    handshake.answer_challenge(reply).await?;
    let peer = handshake.read_ack().await?;
    Ok(Some(Shaken { stream: handshake.stream, peer, given: handshake.assigned }))
}
