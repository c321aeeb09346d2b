//! Tests for flow control: peers that stop reading, and large and small messages that share a connection. The nodes use
//! real sockets, with a proxy that can pause traffic.

use std::future::IntoFuture;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::common::gates::{HEAVY_TIMEOUT, apart, apart_with, listener, next, node};
use crate::common::{own_epmd, pair_in_memory};
use beamline_node::{Answer, Caller, DownReason, Epmd, GenServer, Limits, Node, NodeEvent, Process};
use beamline_proto::NodeName;
use beamline_term::{Atom, Binary, Creation, Origin, Pid, Reference, Term, atom};
use test_support::{is_benchmark, speed_target};
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

/// Waits until a counter stops changing.
async fn stalled(count: &AtomicUsize) -> usize {
    let wait = async {
        let mut last = usize::MAX;
        let mut since = Instant::now();
        loop {
            let now = count.load(Ordering::Relaxed);
            if now != last {
                last = now;
                since = Instant::now();
            } else if now > 0 && since.elapsed() > Duration::from_millis(300) {
                return now;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(HEAVY_TIMEOUT, wait).await.expect("the counter stops changing")
}

/// Returns the resident memory of the test process, in bytes.
fn resident() -> usize {
    (test_support::resident_kib(std::process::id()) << 10) as usize
}

/// Sends `count` messages of the form `{number, binary}`, and counts the sends that complete.
fn sender(from: &Node, to: &NodeName, count: usize, size: usize) -> (Arc<AtomicUsize>, tokio::task::JoinHandle<()>) {
    let sent = Arc::new(AtomicUsize::new(0));
    let node = from.clone();
    let peer = to.clone();
    let counter = Arc::clone(&sent);
    let content = Binary::from(vec![7; size]);
    let task = tokio::spawn(async move {
        for number in 0..count {
            node.send(("sink", &peer), &(number, &content)).await.unwrap();
            counter.fetch_add(1, Ordering::Relaxed);
        }
    });
    (sent, task)
}

async fn check_backpressure(from: &Node, to: &Node, gate: &watch::Sender<bool>, count: usize, size: usize) {
    let (_, mut rx) = listener(to, "sink");
    gate.send_replace(false);
    let before = resident();
    let (sent, task) = sender(from, to.name(), count, size);
    let accepted = stalled(&sent).await * size;
    let grown = resident().saturating_sub(before);
    assert!(grown < 16 << 20, "{grown} bytes of memory for a peer that does not read");
    // Anything beyond the queue limit is in the socket buffers.
    assert!(accepted < 24 << 20, "{accepted} bytes were accepted for a peer that does not read");
    assert!(from.is_connected(to.name()));
    gate.send_replace(true);
    for number in 0..count {
        let message = next(&mut rx).await;
        let [found, content] = message.as_tuple().unwrap() else { panic!("unexpected message") };
        assert_eq!((found.as_i64(), content.as_binary().map(<[u8]>::len)), (Some(number as i64), Some(size)));
    }
    task.await.unwrap();
}

#[tokio::test]
async fn senders_of_small_messages_wait_for_a_slow_reader_and_lose_nothing() {
    if test_support::passed_in_own_process() {
        return;
    }
    let (a, b, gates) = apart().await;
    check_backpressure(&a, &b, &gates.from_a, 40_000, 1000).await;
    check_backpressure(&b, &a, &gates.from_b, 40_000, 1000).await;
}

#[tokio::test]
async fn senders_of_large_messages_wait_for_a_slow_reader_and_lose_nothing() {
    if test_support::passed_in_own_process() {
        return;
    }
    let (a, b, gates) = apart().await;
    check_backpressure(&a, &b, &gates.from_a, 200, 300_000).await;
    check_backpressure(&b, &a, &gates.from_b, 200, 300_000).await;
}

#[tokio::test]
async fn blocked_senders_are_served_fairly() {
    let (a, b, gates) = apart().await;
    let (_, mut rx) = listener(&b, "sink");
    gates.from_a.send_replace(false);
    let senders: Vec<_> = (0..20).map(|_| sender(&a, b.name(), 1000, 2000)).collect();
    let mut initial = Vec::new();
    for (sent, _) in &senders {
        initial.push(stalled(sent).await);
    }
    gates.from_a.send_replace(true);
    let mut received = [0usize; 1000];
    let mut first_done = None;
    for _ in 0..20_000 {
        let message = next(&mut rx).await;
        received[message.as_tuple().unwrap()[0].as_i64().unwrap() as usize] += 1;
        if first_done.is_none() && senders.iter().any(|(sent, _)| sent.load(Ordering::Relaxed) == 1000) {
            let progress =
                senders.iter().zip(&initial).map(|((sent, _), initial)| sent.load(Ordering::Relaxed) - initial);
            first_done = progress.min();
        }
    }
    assert!(received.iter().all(|count| *count == 20));
    assert!(first_done.is_some_and(|least| least >= 10), "one sender finished when another had sent {first_done:?}");
}

#[tokio::test]
async fn message_larger_than_the_queue_is_sent_in_order() {
    let (a, b, _gates) = apart().await;
    let (pid, mut rx) = listener(&b, "sink");
    let large = |seed: u8| Binary::from(vec![seed; 9 << 20]);
    for round in 0..3u8 {
        // The name and the pid refer to the same process.
        a.send(&pid, &(0, large(round))).await.unwrap();
        a.send(("sink", b.name()), &(1, Binary::from(vec![]))).await.unwrap();
        a.send(("sink", b.name()), &(2, large(round + 100))).await.unwrap();
        a.send(&pid, &(3, Binary::from(vec![]))).await.unwrap();
    }
    for round in 0..3u8 {
        for (index, seed) in [(0, Some(round)), (1, None), (2, Some(round + 100)), (3, None)] {
            let message = next(&mut rx).await;
            let [number, content] = message.as_tuple().unwrap() else { panic!("unexpected message") };
            let content = content.as_binary().unwrap();
            assert_eq!(number.as_i64(), Some(index));
            assert_eq!(content.len(), if seed.is_some() { 9 << 20 } else { 0 });
            assert!(content.iter().all(|byte| Some(*byte) == seed));
        }
    }
}

/// A server that only receives casts.
struct Sink;

impl GenServer for Sink {
    type Call = Term;
    type Reply = Term;
    type Cast = (usize, Binary);
    type Info = Term;

    async fn call(&mut self, _: Term, _: Caller<Term>, _: &mut Process) -> Answer<Term> {
        Answer::later()
    }
}

/// For both small and large messages, a cancelled send never arrives and a completed send always does.
#[tokio::test(flavor = "multi_thread")]
async fn cancelled_send_sends_nothing() {
    const BRIEF: Duration = Duration::from_millis(300);
    let (a, b, gates) = apart().await;
    let (_, mut rx) = listener(&b, "sink");
    let to = ("sink", b.name());
    gates.from_a.send_replace(false);
    let mut accepted = 0;
    let mut from_processes = 0;
    for size in [32 << 10, 200 << 10] {
        let content = Binary::from(vec![7; size]);
        while let Ok(sent) = timeout(BRIEF, a.send(to, &(accepted, &content))).await {
            sent.unwrap();
            accepted += 1;
        }
        // There may still be room for a large message from another sender.
        let (tx, rx) = oneshot::channel();
        let peer = b.name().clone();
        a.spawn(|me| async move {
            let mut accepted = 0;
            while let Ok(sent) = timeout(BRIEF, me.send(("sink", &peer), &(-1, &content))).await {
                sent.unwrap();
                accepted += 1;
            }
            tx.send(accepted).unwrap();
        });
        from_processes += timeout(HEAVY_TIMEOUT, rx).await.unwrap().unwrap();
        let request = (usize::MAX, Binary::from(vec![7; size]));
        assert!(timeout(BRIEF, a.server::<Sink>(to).cast(&request)).await.is_err(), "a cast waits as well");
    }
    gates.from_a.send_replace(true);
    timeout(HEAVY_TIMEOUT, a.send(to, &(accepted, &Binary::from(Vec::new())))).await.unwrap().unwrap();
    let mut numbers = Vec::new();
    for _ in 0..=accepted + from_processes {
        let message = next(&mut rx).await;
        numbers.push(message.as_tuple().and_then(|tuple| tuple[0].as_i64()).expect("a number"));
    }
    assert_eq!(numbers.iter().filter(|number| **number == -1).count() as i64, from_processes);
    numbers.retain(|number| *number != -1);
    assert_eq!(numbers, (0..=accepted).collect::<Vec<i64>>());
    // Any further message would arrive before the reply to this ping.
    a.ping(b.name()).await.unwrap();
    assert!(rx.try_recv().is_err(), "no other message arrived");
}

#[tokio::test]
async fn exit_does_not_overtake_a_large_message_from_the_same_process() {
    let (a, b, _gates) = apart().await;
    let (pid, mut rx) = listener(&b, "sink");
    a.send(&pid, &(1, Binary::from(vec![1; 9 << 20]))).await.unwrap();
    // `exit` does not wait for queue space, and has the same sender as the message.
    a.send_exit(&pid, atom("stop"));
    let first = next(&mut rx).await;
    assert_eq!(first.as_tuple().unwrap()[0].as_i64(), Some(1), "the message arrives first");
    let second = next(&mut rx).await;
    assert!(second.as_tuple().unwrap()[0].is_atom("EXIT"), "{second}");
}

/// Measures each call's wait in bytes of the transfer. Both nodes share one thread, so load cannot change the result.
#[tokio::test(start_paused = true)]
async fn small_calls_overtake_a_200_mb_transfer() {
    const SIZE: usize = 200 << 20;
    const MAX_WAIT: usize = SIZE / 50;
    let (a, b) = pair_in_memory(node("a", &Epmd::None), node("b", &Epmd::None)).await;
    let transfer = a.call::<usize>(b.name(), ("Elixir.Test", "size"), (Binary::from(vec![1; SIZE]),));
    let transfer = tokio::spawn(transfer.into_future());
    let mut received = 0;
    while !transfer.is_finished() {
        let call = a.call::<((Atom, usize), Term)>(b.name(), ("erlang", "statistics"), (atom("io"),));
        let ((_, input), _) = call.await.unwrap();
        let wait = input - received;
        assert!(wait <= MAX_WAIT, "a call waited for {wait} bytes, after the first {received}");
        received = input;
    }
    assert_eq!(transfer.await.unwrap().unwrap(), SIZE);
    assert!(received >= SIZE - MAX_WAIT, "the last call saw only {received} bytes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn small_calls_share_a_socket_with_a_200_mb_transfer() {
    // Skip the proxy, whose buffers would add latency.
    let epmd = own_epmd();
    let a = node("a", &epmd).start().await.unwrap();
    let b = node("b", &epmd).start().await.unwrap();
    a.ping(b.name()).await.unwrap();
    let mut rounds = [Vec::new(), Vec::new()];
    // Other load on the machine can slow down some rounds, so the benchmark uses the median.
    for _ in 0..if is_benchmark() { 5 } else { 1 } {
        rounds[0].push(p99_during_large_transfer(&a, &b).await);
        rounds[1].push(p99_during_large_transfer(&b, &a).await);
    }
    for mut times in rounds {
        times.sort();
        speed_target("p99 of calls next to a transfer", times[times.len() / 2], Duration::from_millis(50));
    }
}

/// Returns the p99 latency of small calls while 200 MB are sent over the same connection.
async fn p99_during_large_transfer(from: &Node, to: &Node) -> Duration {
    let start = Instant::now();
    let node = from.clone();
    let peer = to.name().clone();
    let runtime = Handle::current();
    // Encoding this much data would block a runtime thread.
    let big = std::thread::spawn(move || {
        let content = Binary::from(vec![1; 200 << 20]);
        let call = node.call::<usize>(&peer, ("Elixir.Test", "size"), (content,)).timeout(Duration::from_secs(60));
        runtime.block_on(call.into_future())
    });
    let mut times = Vec::new();
    while !big.is_finished() {
        let start = Instant::now();
        let call = from.call::<i64>(to.name(), ("Elixir.Test", "echo"), (7,));
        assert_eq!(call.timeout(HEAVY_TIMEOUT).await.unwrap(), 7);
        times.push(start.elapsed());
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert_eq!(big.join().unwrap().unwrap(), 200 << 20);
    times.sort();
    let count = times.len();
    let p99 = times[times.len() * 99 / 100];
    eprintln!(
        "{count} calls during a 200 MB transfer of {:?}: median {:?}, p99 {p99:?}",
        start.elapsed(),
        times[count / 2]
    );
    assert!(count > 20, "only {count} calls overtook the transfer");
    p99
}

#[tokio::test]
async fn function_replies_wait_for_a_slow_reader() {
    let (a, b, gates) = apart().await;
    gates.from_b.send_replace(false);
    let calls: Vec<_> = (0..400)
        .map(|_| {
            let node = a.clone();
            let peer = b.name().clone();
            tokio::spawn(async move {
                let call = node.call::<Binary>(&peer, ("Elixir.Test", "bytes"), (100_000usize,));
                call.timeout(HEAVY_TIMEOUT).await.map(|reply| reply.len())
            })
        })
        .collect();
    // Once this message arrives, all the calls have arrived too.
    let (_, mut rx) = listener(&b, "sink");
    a.send(("sink", b.name()), &1).await.unwrap();
    next(&mut rx).await;
    gates.from_b.send_replace(true);
    for call in calls {
        assert_eq!(timeout(HEAVY_TIMEOUT, call).await.unwrap().unwrap().unwrap(), 100_000);
    }
    assert!(a.is_connected(b.name()));
}

#[tokio::test]
async fn peer_that_does_not_read_acknowledgements_is_disconnected() {
    let mut limits = Limits::default();
    limits.queue_reserve = 1 << 20;
    let (a, b, gates) = apart_with(|b| b.limits(limits)).await;
    let (pid, _rx) = listener(&b, "sink");
    let mut events = b.events();
    b.send_exit(&pid, atom("kill"));
    gates.from_b.send_replace(false);
    // Each monitor causes a DOWN in reply.
    a.spawn(|me| async move {
        for _ in 0..600_000 {
            me.monitor(&pid);
            tokio::task::coop::consume_budget().await;
        }
    });
    let down = timeout(HEAVY_TIMEOUT, async {
        loop {
            if let Some(NodeEvent::Down { reason, .. }) = events.next().await {
                return reason;
            }
        }
    });
    assert_eq!(down.await.expect("the connection closes"), DownReason::Flooded);
}

/// A peer with stale state can send these signals, and OTP nodes tolerate them too.
#[tokio::test]
async fn stale_signals_do_not_close_the_connection() {
    let (a, b, gates) = apart().await;
    let (pid, mut rx) = listener(&b, "sink");
    let pid_on_a = Term::from(Pid::new(a.name().to_atom(), 4_000_000, 0, a.creation()));
    let unknown = Term::from(Pid::new(b.name().to_atom(), 4_000_000, 0, b.creation()));
    let earlier = Creation::new(b.creation().get() - 1);
    let stale = Term::from(Pid::new(b.name().to_atom(), pid.id(), pid.serial(), earlier));
    let foreign = Term::from(Pid::new(atom("x@127.0.0.1"), 1, 0, Creation::new(7)));
    let reference =
        |creation| Term::from(Reference::at(&Origin::new(b.name().to_atom(), creation), &[1, 2, 3]).unwrap());
    let known = reference(b.creation());
    let past = reference(earlier);
    let nothing = Term::from(atom(""));
    let odd: Vec<(Term, bool)> = vec![
        // Unexpected replies and exits.
        ((31, known.clone(), unknown.clone(), 2, pid_on_a.clone()).into(), false),
        ((31, past.clone(), stale.clone(), 0, atom("badopt")).into(), false),
        ((28, pid_on_a.clone(), unknown.clone(), known.clone()).into(), true),
        ((28, atom("nobody"), stale.clone(), past.clone()).into(), true),
        ((24, pid_on_a.clone(), pid.clone()).into(), true),
        // Messages to processes that do not exist.
        ((33, pid_on_a.clone(), known.clone()).into(), true),
        ((33, pid_on_a.clone(), past.clone()).into(), true),
        ((22, pid_on_a.clone(), unknown.clone()).into(), true),
        ((22, pid_on_a.clone(), stale.clone()).into(), true),
        ((22, pid_on_a.clone(), foreign.clone()).into(), true),
        ((6, pid_on_a.clone(), nothing, atom("nobody")).into(), true),
        // Exit signals and group leaders for unknown processes, and removals of unknown links and monitors.
        ((26, pid_on_a.clone(), unknown.clone()).into(), true),
        ((26, pid_on_a.clone(), stale.clone()).into(), true),
        ((26, pid_on_a.clone(), foreign).into(), true),
        ((7, pid_on_a.clone(), unknown.clone()).into(), false),
        ((20, pid_on_a.clone(), pid.clone(), known.clone()).into(), false),
        ((20, pid_on_a.clone(), stale.clone(), past.clone()).into(), false),
        ((20, pid_on_a.clone(), atom("nobody"), known).into(), false),
        ((36, 7, pid_on_a.clone(), pid.clone()).into(), false),
        // Links and monitors on unknown processes, which get a reply.
        ((19, pid_on_a.clone(), stale, past).into(), false),
        ((1, pid_on_a.clone(), unknown).into(), false),
    ];
    let mut events = b.events();
    for (control, has_payload) in odd {
        let mut body = vec![131, 68, 0];
        beamline_term::codec::encode::term(&mut body, &control);
        if has_payload {
            beamline_term::codec::encode::term(&mut body, &Term::atom("odd"));
        }
        gates.to_b.send([&(body.len() as u32).to_be_bytes()[..], &body].concat()).unwrap();
    }
    // A final message, sent after them on the same socket.
    gates
        .to_b
        .send({
            let mut body = vec![131, 68, 0];
            beamline_term::codec::encode::term(&mut body, &(22, pid_on_a, pid).into());
            beamline_term::codec::encode::term(&mut body, &Term::atom("last"));
            [&(body.len() as u32).to_be_bytes()[..], &body].concat()
        })
        .unwrap();
    assert!(next(&mut rx).await.is_atom("last"));
    a.ping(b.name()).await.unwrap();
    assert!(timeout(Duration::ZERO, events.next()).await.is_err(), "the connection stays open");
}

#[tokio::test]
async fn protocol_violation_closes_the_connection_with_a_reason() {
    let pid = |node: &str| Term::from(Pid::new(Atom::new(node).unwrap(), 1, 0, Creation::new(7)));
    let message = |control: Term| {
        let mut body = vec![131, 68, 0];
        beamline_term::codec::encode::term(&mut body, &control);
        body
    };
    let a = pid("a@127.0.0.1");
    let x = pid("x@127.0.0.1");
    for (body, reason) in [
        (message((1, x.clone(), a.clone()).into()), "belongs to another node"),
        (message((24, x.clone(), a.clone(), 1).into()), "unknown control message 24 with 4 elements"),
        (message((35, 0, a.clone(), a.clone()).into()), "invalid unlink ID (0)"),
        (message((4, a.clone(), a.clone()).into()), "unknown control message 4 with 3 elements"),
        (message((22, a.clone(), a.clone()).into()), "missing or unexpected payload"),
        ([&[131, 70][..], &[0; 15], &[1, 7]].concat(), "belongs to an unknown message"),
        (vec![131, 77], "unknown header"),
    ] {
        let (_a, b, gates) = apart().await;
        let mut events = b.events();
        gates.to_b.send([&(body.len() as u32).to_be_bytes()[..], &body].concat()).unwrap();
        let down = timeout(HEAVY_TIMEOUT, events.next()).await.expect("the connection closes");
        let Some(NodeEvent::Down { reason: DownReason::Protocol(text), .. }) = down else { panic!("{down:?}") };
        assert!(text.contains(reason), "{text}");
    }
}

#[tokio::test]
async fn ticks_keep_an_idle_connection_open_and_silence_closes_it() {
    let epmd = own_epmd();
    // Use hidden nodes so that `global` does not open or close connections.
    let quick = |name| node(name, &epmd).hidden(true).net_ticktime(Duration::from_millis(800));
    let a = quick("a").start().await.unwrap();
    let b = quick("b").start().await.unwrap();
    a.connect(b.name()).await.unwrap();
    let mut events = a.events();
    // Wait three times the tick time.
    assert!(timeout(Duration::from_millis(2400), events.next()).await.is_err(), "they stay connected");
    // A peer with a one-hour tick time appears to be dead.
    let c = node("c", &epmd).hidden(true).net_ticktime(Duration::from_secs(3600)).start().await.unwrap();
    a.connect(c.name()).await.unwrap();
    let down = async {
        loop {
            if let Some(NodeEvent::Down { node, reason, .. }) = events.next().await {
                return (node, reason);
            }
        }
    };
    let down = timeout(HEAVY_TIMEOUT, down).await.expect("the connection times out");
    assert_eq!(down, (c.name().clone(), DownReason::NetTickTimeout));
}
