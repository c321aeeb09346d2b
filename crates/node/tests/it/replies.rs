//! Tests for backpressure on replies from servers, `rex` and timers, for the limits on calls through `rex`, and for
//! signals to nodes that are not connected.

use std::assert_matches;
use std::future::IntoFuture;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::common::gates::{HEAVY_TIMEOUT, apart_with, listener, next};
use crate::common::{own_epmd, run, until};
use beamline_node::{
    Answer, CallError, Caller, GenServer, Limits, Module, Next, Node, NodeBuilder, NodeName, Process, Server,
};
use beamline_term::{Binary, Pid, Term, atom};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// The reserve for signals that cannot wait. It is far smaller than the replies in these tests.
const RESERVE: usize = 64 << 10;

fn small_reserve(builder: NodeBuilder) -> NodeBuilder {
    let mut limits = Limits::default();
    limits.queue_reserve = RESERVE;
    builder.limits(limits)
}

/// A server that replies with the requested number of bytes, and stops after call number `last`.
struct BytesServer {
    calls: Arc<AtomicUsize>,
    last: usize,
}

impl GenServer for BytesServer {
    type Call = usize;
    type Reply = (usize, Binary);
    type Cast = Term;
    type Info = Term;

    async fn call(&mut self, size: usize, _: Caller<Self::Reply>, _: &mut Process) -> Answer<Self::Reply> {
        let number = self.calls.fetch_add(1, Ordering::Relaxed) + 1;
        let reply = Answer::now((number, Binary::from(vec![7; size])));
        if number == self.last { reply.then(Next::stop()) } else { reply }
    }
}

async fn start_bytes_server(node: &Node, last: usize) -> (Server<BytesServer>, Arc<AtomicUsize>) {
    let calls = Arc::new(AtomicUsize::new(0));
    let server = BytesServer { calls: Arc::clone(&calls), last };
    (node.start_server(server).name("filler").await.unwrap(), calls)
}

/// Waits until everything sent so far has arrived.
async fn flush(from: &Node, to: &Node) {
    let (pid, mut rx) = listener(to, "sink");
    from.send(("sink", to.name()), &1).await.unwrap();
    next(&mut rx).await;
    to.unregister("sink");
    to.send_exit(&pid, atom("kill"));
}

async fn join_all<T>(tasks: Vec<JoinHandle<T>>) -> Vec<T> {
    let mut values = Vec::new();
    for task in tasks {
        values.push(timeout(HEAVY_TIMEOUT, task).await.expect("timed out").unwrap());
    }
    values
}

#[tokio::test]
async fn server_replies_wait_for_a_slow_reader() {
    for size in [10_000, 100_000] {
        let (a, b, gates) = apart_with(small_reserve).await;
        let (_, calls) = start_bytes_server(&b, usize::MAX).await;
        gates.from_b.send_replace(false);
        let pending: Vec<_> = (0..400)
            .map(|_| {
                let server: Server<BytesServer> = a.server(("filler", b.name()));
                tokio::spawn(server.call(&size).timeout(HEAVY_TIMEOUT).into_future())
            })
            .collect();
        flush(&a, &b).await;
        if size == 100_000 {
            // The queue holds ten replies. The socket buffers and the process's pending replies hold some more.
            let handled = calls.load(Ordering::Relaxed);
            assert!(handled < 400, "the server should be blocked, but handled {handled} calls");
        }
        gates.from_b.send_replace(true);
        for reply in join_all(pending).await {
            assert_eq!(reply.unwrap().1.len(), size);
        }
        assert!(a.is_connected(b.name()));
    }
}

#[tokio::test]
async fn server_down_arrives_after_its_last_reply() {
    const CALLS: usize = 100;
    let (a, b, gates) = apart_with(small_reserve).await;
    let (server, _) = start_bytes_server(&b, CALLS).await;
    let pid = server.pid().unwrap().clone();
    gates.from_b.send_replace(false);
    // Fill the send queue.
    let content = Binary::from(vec![7; 1000]);
    while timeout(Duration::from_millis(200), b.send(("nobody", a.name()), &content)).await.is_ok() {}
    let (sent_tx, sent_rx) = tokio::sync::oneshot::channel();
    let peer = b.name().clone();
    let watched = pid.clone();
    let received = tokio::spawn(async move {
        run(&a, |mut me| async move {
            let monitor = me.monitor(&watched);
            // These tags are not aliases, so the replies go to the mailbox.
            for number in 0..CALLS {
                let call = (atom("$gen_call"), (me.pid(), number), 100);
                me.send(("filler", &peer), &call).await.unwrap();
            }
            let _ = sent_tx.send(());
            let mut received = Vec::new();
            while received.len() <= CALLS {
                let message = me.receive().await.unwrap();
                received.push(match message.as_down() {
                    Some(down) => {
                        assert_eq!((down.reference, down.reason), (monitor.clone(), atom("normal").into()));
                        CALLS
                    }
                    None => message.decode::<(usize, (usize, Binary))>().unwrap().0,
                });
            }
            received
        })
        .await
    });
    sent_rx.await.unwrap();
    until("the server replies to all calls and exits", || !b.is_alive(&pid)).await;
    gates.from_b.send_replace(true);
    assert_eq!(received.await.unwrap(), (0..=CALLS).collect::<Vec<_>>());
}

/// Calls a function through `rex`, like OTP 22 and earlier.
fn call_via_rex<A: serde::Serialize>(
    from: &Node,
    to: &Node,
    kind: &'static str,
    function: &'static str,
    arguments: A,
) -> JoinHandle<Result<Term, CallError>> {
    let request = (atom(kind), atom("Elixir.Test"), atom(function), arguments, atom("user"));
    tokio::spawn(from.call_server((atom("rex"), to.name()), request).timeout(HEAVY_TIMEOUT).into_future())
}

#[tokio::test]
async fn rex_replies_and_timers_wait_for_a_slow_reader() {
    let (a, b, gates) = apart_with(small_reserve).await;
    let (_, mut rx) = listener(&a, "timed");
    gates.from_b.send_replace(false);
    let pending: Vec<_> = (0..400)
        .map(|number| {
            call_via_rex(&a, &b, if number % 2 == 0 { "call" } else { "block_call" }, "bytes", vec![10_000usize])
        })
        .collect();
    let timers: Vec<_> =
        (0..400).map(|_| b.send_after(Duration::ZERO, ("timed", a.name()), &Binary::from(vec![7; 10_000]))).collect();
    flush(&a, &b).await;
    drop(timers);
    gates.from_b.send_replace(true);
    for reply in join_all(pending).await {
        assert_eq!(reply.unwrap().as_binary().map(<[u8]>::len), Some(10_000));
    }
    for _ in 0..400 {
        assert_eq!(next(&mut rx).await.as_binary().map(<[u8]>::len), Some(10_000));
    }
    assert!(a.is_connected(b.name()));
}

/// A module whose `hold` function records its argument and blocks until the test releases it.
#[derive(Clone)]
struct BlockingModule {
    release: Arc<Semaphore>,
    started: Arc<Mutex<Vec<i64>>>,
}

impl BlockingModule {
    fn new() -> BlockingModule {
        BlockingModule { release: Arc::new(Semaphore::new(0)), started: Arc::default() }
    }

    fn module(&self) -> Module {
        let blocking = self.clone();
        Module::new("Elixir.Test")
            .function("hold", move |number: i64| {
                let blocking = blocking.clone();
                async move {
                    blocking.started.lock().unwrap().push(number);
                    blocking.release.acquire().await.unwrap().forget();
                    Ok(number)
                }
            })
            .function("fail", || async { if true { panic!("it fails") } else { Ok(()) } })
    }

    fn started(&self) -> Vec<i64> {
        self.started.lock().unwrap().clone()
    }
}

async fn pair(blocking: &BlockingModule, configure_b: impl FnOnce(NodeBuilder) -> NodeBuilder) -> (Node, Node) {
    let epmd = own_epmd();
    let start = |name: &str| Node::builder(format!("{name}@127.0.0.1")).cookie("secret").epmd(epmd.clone());
    let a = start("a").start().await.unwrap();
    let b = configure_b(start("b").module(blocking.module())).start().await.unwrap();
    a.connect(b.name()).await.unwrap();
    (a, b)
}

#[tokio::test]
async fn block_calls_run_sequentially() {
    let blocking = BlockingModule::new();
    let (a, b) = pair(&blocking, |builder| builder).await;
    let failing = call_via_rex(&a, &b, "block_call", "fail", Vec::<i64>::new());
    let failed = timeout(HEAVY_TIMEOUT, failing).await.unwrap().unwrap().unwrap();
    assert!(failed.to_string().starts_with("{:badrpc, {:EXIT, {:panic, "), "{failed}");
    let peer = b.name().clone();
    // Send from one process so that the order is defined.
    a.spawn(move |me| async move {
        for number in 0..5i64 {
            let body = (atom("block_call"), atom("Elixir.Test"), atom("hold"), vec![number], atom("user"));
            me.send(("rex", &peer), &(atom("$gen_call"), (me.pid(), number), body)).await.unwrap();
        }
    });
    for done in 0..5 {
        until("the next block_call starts", || blocking.started().len() > done).await;
        // An ordinary call is not blocked. By the time it replies, all the block_calls have arrived.
        let other = call_via_rex(&a, &b, "call", "hold", vec![100 + done]);
        until("the ordinary call runs concurrently", || blocking.started().len() > done + 1).await;
        assert_eq!(blocking.started().pop(), Some(100 + done as i64));
        blocking.started.lock().unwrap().pop();
        blocking.release.add_permits(2);
        timeout(HEAVY_TIMEOUT, other).await.unwrap().unwrap().unwrap();
    }
    assert_eq!(blocking.started(), [0, 1, 2, 3, 4]);
}

#[tokio::test]
async fn rex_calls_and_spawn_requests_share_one_limit() {
    let blocking = BlockingModule::new();
    let mut limits = Limits::default();
    limits.running_calls = 3;
    let (a, b) = pair(&blocking, |builder| builder.limits(limits)).await;
    let blocked = call_via_rex(&a, &b, "block_call", "hold", vec![1i64]);
    let called = call_via_rex(&a, &b, "call", "hold", vec![2i64]);
    let spawned = tokio::spawn(a.call::<i64>(b.name(), ("Elixir.Test", "hold"), (3,)).into_future());
    until("all three run", || blocking.started().len() == 3).await;
    let is_system_limit = |reply: &Term| reply.to_string() == "{:badrpc, {:EXIT, :system_limit}}";
    for kind in ["call", "block_call"] {
        let reply = call_via_rex(&a, &b, kind, "hold", vec![4i64]).await.unwrap().unwrap();
        assert!(is_system_limit(&reply), "{reply}");
    }
    let peer = b.name().clone();
    let plain = run(&a, |mut me| async move {
        let call = (atom("call"), atom("Elixir.Test"), atom("hold"), vec![4i64], atom("user"));
        me.send(("rex", &peer), &(me.pid(), call)).await.unwrap();
        me.receive().await.unwrap().decode::<(Term, Term)>().unwrap().1
    });
    let plain = plain.await;
    assert!(is_system_limit(&plain), "{plain}");
    a.send(
        ("rex", b.name()),
        &(atom("$gen_cast"), (atom("cast"), atom("Elixir.Test"), atom("hold"), vec![4i64], atom("user"))),
    )
    .await
    .unwrap();
    let error = a.call::<i64>(b.name(), ("Elixir.Test", "hold"), (4,)).await.unwrap_err();
    assert_matches!(&error, CallError::Rejected { reason, .. } if *reason == "system_limit", "{error}");
    let error = a.spawn_on(b.name(), ("Elixir.Test", "hold"), (4,)).await.unwrap_err();
    assert_matches!(&error, CallError::Rejected { reason, .. } if *reason == "system_limit", "{error}");
    assert_eq!(blocking.started().len(), 3);
    blocking.release.add_permits(3);
    assert_eq!(blocked.await.unwrap().unwrap().as_i64(), Some(1));
    assert_eq!(called.await.unwrap().unwrap().as_i64(), Some(2));
    assert_eq!(spawned.await.unwrap().unwrap(), 3);
    blocking.release.add_permits(1);
    assert_eq!(a.call::<i64>(b.name(), ("Elixir.Test", "hold"), (5,)).await.unwrap(), 5);
}

#[tokio::test]
async fn abandoned_call_to_the_own_node_counts_towards_the_limit() {
    let blocking = BlockingModule::new();
    let mut limits = Limits::default();
    limits.running_calls = 1;
    let (a, b) = pair(&blocking, |builder| builder.limits(limits)).await;
    let own = tokio::spawn(b.call::<i64>(b.name(), ("Elixir.Test", "hold"), (1,)).into_future());
    until("the call runs", || blocking.started().len() == 1).await;
    own.abort();
    assert!(own.await.unwrap_err().is_cancelled());
    let error = a.call::<i64>(b.name(), ("Elixir.Test", "hold"), (2,)).await.unwrap_err();
    assert_matches!(&error, CallError::Rejected { reason, .. } if *reason == "system_limit", "{error}");
    blocking.release.add_permits(2);
    until("the abandoned call ends", || blocking.release.available_permits() == 1).await;
    assert_eq!(a.call::<i64>(b.name(), ("Elixir.Test", "hold"), (3,)).await.unwrap(), 3);
}

/// Starts a node whose resolver reports each lookup, blocks until it is released, and then fails.
async fn node_with_blocked_resolver(limits: Limits) -> (Node, Arc<Semaphore>, mpsc::UnboundedReceiver<NodeName>) {
    let (tx, rx) = mpsc::unbounded_channel();
    let release = Arc::new(Semaphore::new(0));
    let gate = Arc::clone(&release);
    let resolver = move |peer: NodeName| {
        let _ = tx.send(peer);
        let gate = Arc::clone(&gate);
        async move {
            let _ = gate.acquire().await;
            Err(io::Error::other("there is no such node"))
        }
    };
    let epmd = own_epmd();
    let builder = Node::builder("a@127.0.0.1").cookie("secret").epmd(epmd).resolver(resolver).limits(limits);
    (builder.start().await.unwrap(), release, rx)
}

fn pid_on(name: &str) -> Pid {
    Pid::new(
        atom(match name {
            "ghost" => "ghost@127.0.0.1",
            _ => "other@127.0.0.1",
        }),
        7,
        0,
        beamline_term::Creation::new(9),
    )
}

#[tokio::test]
async fn signals_queued_for_an_unconnected_node_are_limited() {
    let mut limits = Limits::default();
    limits.queue_reserve = RESERVE;
    limits.setup_time = HEAVY_TIMEOUT;
    let (a, release, mut lookups) = node_with_blocked_resolver(limits).await;
    run(&a, |mut me| async move {
        let ghost = pid_on("ghost");
        let monitors: Vec<_> = (0..2000).map(|_| me.monitor(&ghost)).collect();
        // Monitors over the limit fire immediately, while the lookup is still running.
        let mut down = 0;
        while let Some(message) = me.receive_within(Duration::ZERO).await {
            let message = message.as_down().unwrap();
            assert_eq!(message.reason, atom("noconnection").into());
            assert_eq!(message.reference, monitors[monitors.len() - 2000 + RESERVE / 96 + down]);
            down += 1;
        }
        assert_eq!(down, 2000 - RESERVE / 96);
        assert_eq!(lookups.recv().await.unwrap().alive(), "ghost");
        // The limit does not affect other nodes, or sends, which wait instead.
        let other = me.monitor(pid_on("other"));
        assert!(timeout(Duration::from_millis(50), me.send(&ghost, "late")).await.is_err());
        assert!(me.receive_within(Duration::ZERO).await.is_none());
        release.close();
        for _ in 0..=RESERVE / 96 {
            assert!(timeout(HEAVY_TIMEOUT, me.receive()).await.unwrap().unwrap().as_down().is_some());
        }
        assert!(me.receive_within(Duration::ZERO).await.is_none());
        me.demonitor(&other);
    })
    .await;
}

#[tokio::test]
async fn send_queued_behind_a_connection_attempt_fails_when_the_node_stops() {
    let (a, _release, mut lookups) = node_with_blocked_resolver(Limits::default()).await;
    let ghost = pid_on("ghost");
    a.send_exit(&ghost, "shutdown");
    lookups.recv().await.unwrap();
    let node = a.clone();
    let mut sending = tokio::spawn(async move { node.send(&ghost, "late").await });
    assert!(timeout(Duration::from_millis(20), &mut sending).await.is_err(), "the send waits");
    a.stop().await;
    assert!(timeout(HEAVY_TIMEOUT, sending).await.expect("the send finishes").unwrap().is_err());
}

#[tokio::test]
async fn services_do_not_connect_in_order_to_reply() {
    let (a, _release, mut lookups) = node_with_blocked_resolver(Limits::default()).await;
    a.pg("pg").unwrap();
    let b = Node::builder("b@127.0.0.1").cookie("secret").epmd(own_epmd()).resolver({
        let port = a.port().unwrap();
        move |_: NodeName| std::future::ready(Ok(beamline_node::Route::port([127, 0, 0, 1].into(), port)))
    });
    let b = b.start().await.unwrap();
    let peer = a.name().clone();
    run(&b, |mut me| async move {
        let ghost = pid_on("ghost");
        let tag = (atom("alias"), 1);
        for from in [&ghost, me.pid()] {
            let chars = (atom("put_chars"), atom("unicode"), "text");
            me.send(("user", &peer), &(atom("io_request"), from, 1, chars)).await.unwrap();
            me.send(("rex", &peer), &(from, atom("features_request"))).await.unwrap();
            me.send(("rex", &peer), &(from, (atom("sbcast"), atom("nobody"), 1))).await.unwrap();
            me.send(("rex", &peer), &(atom("$gen_call"), (from, tag.clone()), atom("what"))).await.unwrap();
            me.send(("net_kernel", &peer), &(atom("$gen_call"), (from, tag.clone()), (atom("is_auth"), 1)))
                .await
                .unwrap();
            me.send(("pg", &peer), &(atom("discover"), from)).await.unwrap();
        }
        // The second round of requests is answered after the first has been handled.
        for _ in 0..6 {
            timeout(HEAVY_TIMEOUT, me.receive()).await.unwrap().unwrap();
        }
    })
    .await;
    assert!(lookups.try_recv().is_err(), "no node was looked up");
}
