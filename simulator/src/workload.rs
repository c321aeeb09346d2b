//! The random activity on a node. Each action checks the promises of docs/reference/semantics.md that it can observe itself.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use beamline_node::{CallError, Message, NodeName, Process, Request};
use beamline_term::{Binary, Pid, Term, atom};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::app::App;
use crate::trace::now;
use crate::{Violation, presence, random_millis};

/// The number of `pg` groups, of locks, and of global names that processes compete for.
pub(crate) const KEYS: i64 = 3;

/// How late a call may time out. The node checks long timeouts every 25 ms.
const TIMEOUT_TOLERANCE: Duration = Duration::from_millis(30);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    Faults,
    /// Workers stay alive, so that their names and groups can be compared.
    Healing,
}

/// A numbered message: the sender, the intended receiver, the number, the start of the sequence, and padding.
type Numbered = (Pid, Pid, u64, Duration, Binary);

pub(crate) fn key(kind: &'static str, number: i64) -> Term {
    (atom(kind), number).into()
}

fn random_key(kind: &'static str) -> Term {
    key(kind, rand::random_range(0..KEYS))
}

/// Starts one random action in a new process. Workers exit at the latest when `phase` closes.
pub(crate) async fn act(app: Arc<App>, phase: watch::Receiver<Phase>) {
    app.node.weak().spawn(|me| async move {
        let result = match (rand::random_range(0..20), app.ledger.random_worker()) {
            (0..4, _) | (_, None) => work(&app, me, phase).await,
            (4..8, Some(worker)) => return send_sequence(&app, &me, &worker).await,
            (8..12, Some(worker)) => await_exit(&app, me, &worker).await,
            (12, Some(worker)) => cancel_watch(me, &worker).await,
            (13..17, Some(worker)) => call(&app, &me, &worker).await,
            _ => return use_services(&app).await,
        };
        if let Err(violation) = result {
            app.ledger.fail(format!("on {}, {violation}", app.host));
        }
    });
}

/// Runs a worker, which takes a name, joins a group, replies to calls and checks the order of its messages.
async fn work(app: &App, mut me: Process, mut phase: watch::Receiver<Phase>) -> Result<(), Violation> {
    me.trap_exit(true);
    let (pid, _operation) = (me.pid().clone(), app.ledger.begin(app.host, "a worker's registration"));
    let life = app.ledger.add_worker(&pid);
    let lifetime = async {
        let group = random_key("group");
        app.pg.join(group.clone(), std::slice::from_ref(&pid)).await;
        life.update(|record| record.group = Some(group));
        let unique = key("unique", rand::random_range(0..i64::MAX));
        match rand::random_range(0..3) {
            0 => drop(app.register(random_key("name"), &pid).await),
            1 if app.register(unique.clone(), &pid).await => life.update(|record| record.unique_name = Some(unique)),
            _ => {}
        }
        presence::come_and_go(app, &pid, &life, &phase).await;
        sleep(random_millis(1..=15_000)).await;
        while *phase.borrow() == Phase::Healing && phase.changed().await.is_ok() {}
    };
    tokio::select! {
        result = serve(app, &mut me) => return result,
        () = lifetime => {}
    }
    let reason = Term::from((atom("done"), pid));
    life.update(|record| record.exit_reason = Some(reason.clone()));
    match me.exit(reason).await {}
}

async fn serve(app: &App, me: &mut Process) -> Result<(), Violation> {
    let mut expected = BTreeMap::new();
    while let Some(message) = me.receive().await {
        if let Ok((from, to, number, started, _)) = message.decode::<Numbered>() {
            if to != *me.pid() {
                return Err(format!("{:?} received a message for {to:?}", me.pid()));
            }
            let next = expected.insert(from.clone(), number + 1).unwrap_or(0);
            if number < next || number > next && !app.ledger.connection_changed(&from, &to, started) {
                return Err(format!("{to:?} received message {number} from {from:?} instead of {next}"));
            }
        } else if let Ok(Ok(request)) = message.term().map(Request::from_term) {
            me.reply(&request, request.body.clone());
        } else if message.as_exit().is_none() {
            return Err(format!("{:?} received the unexpected message {:?}", me.pid(), message.term()));
        }
    }
    Ok(())
}

async fn send_sequence(app: &App, me: &Process, worker: &Pid) {
    let (_operation, started) = (app.ledger.begin(app.host, "a send"), now());
    for number in 0..rand::random_range(2..12) {
        // Large messages are fragmented, and small ones must not overtake them.
        let size = if rand::random_ratio(1, 40) { rand::random_range(10_000..150_000) } else { 0 };
        let message: Numbered = (me.pid().clone(), worker.clone(), number, started, vec![0; size].into());
        if me.send(worker, &message).await.is_err() {
            return;
        }
        if rand::random_ratio(1, 3) {
            sleep(random_millis(1..=500)).await;
        }
    }
}

/// Links to or monitors a worker, and expects exactly one notification with a true reason.
async fn await_exit(app: &App, mut me: Process, worker: &Pid) -> Result<(), Violation> {
    let (_operation, started) = (app.ledger.begin(app.host, "a link or monitor"), now());
    let was_connected = worker.node() == me.pid().node() || app.node.is_connected(&node_of(worker));
    me.trap_exit(true);
    let monitor = rand::random::<bool>().then(|| me.monitor(worker));
    if monitor.is_none() {
        me.link(worker);
    }
    let Some(message) = me.receive().await else { return Ok(()) };
    let reason = match monitor {
        Some(monitor) => message.as_down().filter(|down| down.reference == monitor).map(|down| down.reason),
        None => message.as_exit().filter(|exit| exit.from == *worker).map(|exit| exit.reason),
    };
    // Let the node's event reach the ledger.
    sleep(Duration::from_millis(1)).await;
    let actual = app.ledger.exit_reason(worker);
    let is_true = match &reason {
        Some(reason) if reason.is_atom("noconnection") => {
            !was_connected || app.ledger.connection_changed(me.pid(), worker, started)
        }
        Some(reason) => actual.as_ref().is_some_and(|actual| reason.is_atom("noproc") || reason == actual),
        None => false,
    };
    if !is_true {
        return Err(format!("{:?} arrived for {worker:?}, whose exit reason is {actual:?}", message.term()));
    }
    expect_silence(me, "a link or monitor had fired").await
}

async fn cancel_watch(mut me: Process, worker: &Pid) -> Result<(), Violation> {
    me.trap_exit(true);
    me.link(worker);
    let monitor = me.monitor(worker);
    sleep(random_millis(0..=4)).await;
    me.unlink(worker);
    me.demonitor(&monitor);
    while me.receive_within(Duration::ZERO).await.is_some() {}
    expect_silence(me, "unlink and demonitor").await
}

async fn expect_silence(mut me: Process, after: &str) -> Result<(), Violation> {
    match me.receive_within(Duration::from_secs(3)).await.as_ref().map(Message::term) {
        Some(message) => Err(format!("{message:?} arrived after {after}")),
        None => Ok(()),
    }
}

/// Calls a worker or a function on its node, and expects the right reply or an error within the timeout.
async fn call(app: &App, me: &Process, worker: &Pid) -> Result<(), Violation> {
    let _operation = app.ledger.begin(app.host, "a call");
    let (value, timeout) = (rand::random::<u64>(), random_millis(1..=3000));
    let (started, jumps_before) = (Instant::now(), app.ledger.clock_jumps(app.host));
    let call = match rand::random_range(0..3) {
        0 => me.call_server::<u64>(worker, value),
        1 => me.call(&node_of(worker), ("sim", "echo"), (value, 0)),
        _ => me.call(&node_of(worker), ("sim", "echo"), (value, rand::random_range(1..2000))),
    };
    let result = call.timeout(timeout).await;
    let (elapsed, skipped) = (started.elapsed(), app.ledger.clock_jumps(app.host) - jumps_before);
    let is_plausible = match &result {
        Ok(reply) => *reply == value,
        Err(CallError::Timeout { .. } | CallError::NotSent { .. }) => elapsed >= timeout,
        Err(CallError::Exited { .. }) => app.ledger.exit_reason(worker).is_some(),
        Err(error) => matches!(error, CallError::Connect(_) | CallError::NodeDown { .. }),
    };
    if !is_plausible || elapsed > timeout + skipped + TIMEOUT_TOLERANCE {
        return Err(format!("a call for {value} with a timeout of {timeout:?} returned {result:?} after {elapsed:?}"));
    }
    Ok(())
}

async fn use_services(app: &App) {
    let _operation = app.ledger.begin(app.host, "a lock, an unregistration or a broadcast");
    match rand::random_range(0..5) {
        0 => app.unregister(random_key("name")).await,
        1 | 2 => drop(app.try_lock(random_key("lock"), random_millis(0..=1000)).await),
        _ => app.pubsub.broadcast("noise", &()).await.expect("a broadcast tolerates lost nodes"),
    }
}

fn node_of(pid: &Pid) -> NodeName {
    NodeName::from_atom(pid.node()).expect("workers run on named nodes")
}
