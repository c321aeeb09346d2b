//! Checks that each field of `Limits` is enforced. See `connections` for `setup_time` and `half_open`, and `replies`
//! for `running_calls` and the other uses of `queue_reserve`.

use std::assert_matches;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::common::{DEADLINE, pair_in_memory, run, until};
use beamline_node::{CallError, DownReason, Events, Limits, Module, Node, NodeEvent};
use beamline_term::{BigInt, Binary, Term, atom};
use tokio::time::{Instant, timeout};
use tracing::field::Field;
use tracing_subscriber::Layer;
use tracing_subscriber::layer::{Context, SubscriberExt};

/// Starts two nodes connected by a 64 KiB in-memory pipe. `limits` applies to `b`.
async fn pair(limits: Limits) -> (Node, Node) {
    let builder = |name: &str| {
        let module = Module::new("Elixir.Test").function("never", || async {
            std::future::pending::<()>().await;
            Ok(())
        });
        let module = module.function("keep", |_: Binary| async {
            std::future::pending::<()>().await;
            Ok(())
        });
        Node::builder(name).module(module)
    };
    pair_in_memory(builder("a@m"), builder("b@m").limits(limits)).await
}

fn limits_with(set: impl FnOnce(&mut Limits)) -> Limits {
    let mut limits = Limits::default();
    set(&mut limits);
    limits
}

async fn down(events: &mut Events) -> DownReason {
    loop {
        if let Some(NodeEvent::Down { reason, .. }) =
            timeout(DEADLINE, events.next()).await.expect("the connection closes")
        {
            return reason;
        }
    }
}

#[tokio::test]
async fn queue_bytes_limits_the_send_queue() {
    const QUEUE: usize = 10_000;
    let (a, b) = pair(limits_with(|limits| limits.queue_bytes = QUEUE)).await;
    // The test runs on one thread, so the peer cannot read until a send has to wait.
    let mut accepted = 0;
    let content = Binary::from(vec![7; 1000]);
    while let Some(sent) = poll_once(b.send(("nobody", a.name()), &content)) {
        sent.unwrap();
        accepted += 1000;
        assert!(accepted < 200_000, "{accepted} bytes were accepted");
    }
    assert!(accepted >= QUEUE - 2000, "{accepted} bytes were accepted");
    timeout(DEADLINE, b.send(("nobody", a.name()), &content)).await.expect("the send completes after waiting").unwrap();
    assert!(b.is_connected(a.name()));
}

/// Polls a future once, and returns its output if it is ready.
fn poll_once<T>(future: impl Future<Output = T>) -> Option<T> {
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    match std::pin::pin!(future).poll(&mut context) {
        std::task::Poll::Ready(value) => Some(value),
        std::task::Poll::Pending => None,
    }
}

#[tokio::test]
async fn queue_reserve_limits_signals_that_cannot_wait() {
    for (reserve, disconnects) in [(4096, true), (16 << 20, false)] {
        let (a, b) = pair(limits_with(|limits| limits.queue_reserve = reserve)).await;
        let peer = a.name().clone();
        let mut events = b.events();
        run(&b, |me| async move {
            let remote =
                me.whereis("rex").map(|own| beamline_term::Pid::new(peer.to_atom(), own.id(), 0, own.creation()));
            // These sends never yield, so the peer cannot read in between.
            for _ in 0..5000 {
                me.send_exit(remote.as_ref().unwrap(), atom("normal"));
            }
        })
        .await;
        if disconnects {
            assert_eq!(down(&mut events).await, DownReason::Flooded);
        } else {
            b.ping(a.name()).await.unwrap();
        }
    }
}

/// The exit of a heavily monitored process is not the peer's fault, so it must not flood the connection.
#[tokio::test]
async fn exit_with_many_monitors_does_not_exhaust_queue_reserve() {
    for (monitors, size) in [(2000, 2000), (300, 100_000)] {
        let (a, b) = pair(limits_with(|limits| (limits.queue_reserve, limits.max_message) = (1 << 20, 10 << 20))).await;
        let watched = b.spawn(move |mut me| async move {
            me.receive().await;
            me.exit(Term::from(Binary::from(vec![7; size]))).await;
        });
        let node = b.clone();
        run(&a, async move |mut me| {
            for _ in 0..monitors {
                me.monitor(&watched);
            }
            until("all monitors are set", || {
                node.process_info(&watched).is_some_and(|info| info.monitored_by.len() == monitors)
            })
            .await;
            me.send(&watched, "end").await.unwrap();
            for _ in 0..monitors {
                let message = timeout(DEADLINE, me.receive()).await.expect("the DOWN arrives").unwrap();
                assert_eq!(message.as_down().unwrap().reason.as_binary().map(<[u8]>::len), Some(size));
            }
        })
        .await;
        assert!(a.is_connected(b.name()));
    }
}

#[tokio::test]
async fn max_message_limits_incoming_messages() {
    let (a, b) = pair(limits_with(|limits| limits.max_message = 100_000)).await;
    let mut events = b.events();
    a.send(("nobody", b.name()), &Binary::from(vec![7; 90_000])).await.unwrap();
    a.ping(b.name()).await.unwrap();
    a.send(("nobody", b.name()), &Binary::from(vec![7; 110_000])).await.unwrap();
    let DownReason::Protocol(text) = down(&mut events).await else { panic!("expected a protocol error") };
    assert!(text.contains("100000"), "{text}");
}

#[tokio::test]
async fn mailbox_bytes_limits_a_mailbox() {
    let (a, b) = pair(limits_with(|limits| limits.mailbox_bytes = 10_000)).await;
    let stuck = b.spawn(|_| std::future::pending());
    let reason = run(&a, |mut me| async move {
        let monitor = me.monitor(&stuck);
        for _ in 0..9 {
            me.send(&stuck, &Binary::from(vec![7; 1000])).await.unwrap();
        }
        assert!(me.receive_within(Duration::from_millis(50)).await.is_none(), "nine messages fit");
        me.send(&stuck, &Binary::from(vec![7; 1000])).await.unwrap();
        timeout(DEADLINE, me.receive_down(&monitor)).await.expect("the process exits").unwrap().reason
    })
    .await;
    assert_eq!(reason, Term::atom("message_queue_limit"));
    // Built-in services accept any message that the connection accepts.
    let rex = b.whereis("rex").unwrap();
    a.send(("rex", b.name()), &Binary::from(vec![7; 100_000])).await.unwrap();
    a.ping(b.name()).await.unwrap();
    until("rex handles the message", || b.process_info(&rex).is_some_and(|info| info.handled > 0)).await;
    assert_eq!(b.whereis("rex"), Some(rex));
}

#[tokio::test]
async fn running_bytes_limits_the_arguments_of_running_calls() {
    let (a, b) = pair(limits_with(|limits| limits.running_bytes = 10_000)).await;
    let keep = |size| a.call::<()>(b.name(), ("Elixir.Test", "keep"), (Binary::from(vec![7; size]),));
    for size in [4000, 20_000] {
        let error = keep(size).timeout(Duration::from_millis(100)).await.unwrap_err();
        assert_matches!(error, CallError::Timeout { .. }, "the call should still be running: {error}");
    }
    let error = keep(1).await.unwrap_err();
    assert_matches!(&error, CallError::Rejected { reason, .. } if reason == "system_limit", "{error}");
}

#[tokio::test]
async fn links_and_monitors_per_connection_are_limited() {
    let (a, b) = pair(limits_with(|limits| limits.ties = 100)).await;
    let remote = run(&b, |me| async move { me.spawn(|_| std::future::pending()) }).await;
    let mut events = b.events();
    for (round, disconnects) in [(60, false), (60, true)] {
        let watched = remote.clone();
        a.spawn(move |me| async move {
            for _ in 0..round {
                me.monitor(&watched);
            }
            std::future::pending::<()>().await;
        });
        if disconnects {
            let DownReason::Protocol(text) = down(&mut events).await else { panic!("expected a protocol error") };
            assert!(text.contains("links and monitors"), "{text}");
        } else {
            until("all monitors are set", || {
                b.process_info(&remote).is_some_and(|info| info.monitored_by.len() == round)
            })
            .await;
            a.ping(b.name()).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn call_timeout_is_the_default_for_calls() {
    let (a, b) = pair(limits_with(|limits| limits.call_timeout = Duration::from_millis(100))).await;
    let start = Instant::now();
    let error = b.call::<()>(a.name(), ("Elixir.Test", "never"), ()).await.unwrap_err();
    assert_matches!(error, CallError::Timeout { .. }, "{error}");
    assert_eq!(start.elapsed(), Duration::from_millis(100));
    let spawn = b.call::<()>(a.name(), ("Elixir.Test", "never"), ()).timeout(Duration::from_millis(300));
    let start = Instant::now();
    assert!(
        spawn.await.is_err() && start.elapsed() >= Duration::from_millis(300),
        "an explicit timeout takes priority"
    );
}

#[tokio::test]
async fn backlog_bytes_limits_incomplete_messages_together() {
    for (backlog, count, fits) in [(None, 7, true), (None, 12, false), (Some(2 << 20), 4, false)] {
        let (a, b) = pair(limits_with(|limits| (limits.max_message, limits.backlog_bytes) = (1 << 20, backlog))).await;
        let mut events = b.events();
        let sink = b.spawn(|me| async move {
            me.trap_exit(true);
            std::future::pending().await
        });
        a.ping(b.name()).await.unwrap();
        // Exit signals do not wait for the send queue, so their fragments interleave.
        for sink in vec![sink.clone(); count] {
            a.spawn(|me| async move { me.send_exit(&sink, Term::from(Binary::from(vec![7; 1_000_000]))) });
        }
        if fits {
            until("all arrive", || b.process_info(&sink).is_some_and(|info| info.message_queue_len == count)).await;
        } else {
            assert!(down(&mut events).await.to_string().contains("backlog_bytes"));
        }
    }
}

/// Collects the fields of all log events.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<String>>);

impl Log {
    fn contains(&self, text: &str) -> bool {
        self.0.lock().unwrap().contains(text)
    }
}

impl<S: tracing::Subscriber> Layer<S> for Log {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        event.record(&mut |field: &Field, value: &dyn std::fmt::Debug| {
            self.0.lock().unwrap().extend([format!("{field}={value:?} ")]);
        });
    }
}

#[tokio::test(start_paused = true)]
async fn stuck_receivers_cause_one_pause_and_no_tick_timeout() {
    let log = Log::default();
    let _subscriber = test_support::subscribe(tracing_subscriber::registry().with(log.clone()));
    let (a, b) = pair(limits_with(|limits| limits.mailbox_bytes = 10_000)).await;
    for node in [&a, &b] {
        let _ = node.set_net_ticktime(Duration::from_millis(200), Duration::ZERO);
    }
    let started = Instant::now();
    for name in ["first", "second"] {
        b.register(name, &b.spawn(|_| std::future::pending())).unwrap();
        for _ in 0..2 {
            a.send((name, b.name()), &Binary::from(vec![7; 100_000])).await.unwrap();
        }
        until("the exit is logged", || log.contains(&format!("name={name:?}"))).await;
    }
    assert_eq!(started.elapsed().as_secs(), 2);
    assert!(log.contains("exceeded 10000 bytes; raise `Limits::mailbox_bytes`") && !log.contains("node down"));
}

#[tokio::test]
async fn message_that_a_service_cannot_decode_is_logged() {
    let log = Log::default();
    let _subscriber = test_support::subscribe(tracing_subscriber::registry().with(log.clone()));
    let (a, b) = pair(Limits::default()).await;
    a.send(("net_kernel", b.name()), &Term::from(BigInt::from(1) << (8 * (4 << 20)))).await.unwrap();
    until("the loss is logged", || log.contains("cannot decode a message")).await;
}
