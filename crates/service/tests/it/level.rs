//! Hand-written clients and replicas of other releases.

use beamline::prelude::*;
use beamline::term::{Binary, term};
use beamline_service::internal::Inbox;
use tokio::time::sleep;

use crate::common::{Cluster, SECOND};
use crate::frame::{self, Frame};
use crate::protocol::{open, with_client};

const OUTDATED: &str = "runs a release of Beamline before 0.1.7";

/// Collects the log lines of this thread.
fn capture_log() -> (impl Sized, impl Fn() -> String) {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let writer = file.reopen().expect("the file opens");
    let guard = test_support::subscribe(tracing_subscriber::fmt().with_writer(writer).finish());
    (guard, move || std::fs::read_to_string(&file).expect("the log is text"))
}

/// Asks for 30 items in a new session, and returns the frames that follow.
async fn stream(me: &mut Process, replica: &Pid, level: u64, sink: Term) -> Vec<Frame> {
    let (_, session, token) = open(me, replica, level).await;
    me.receive().await.expect("the READY frame");
    let request = term!({:count, [30, sink]}).encode();
    let mut batch = Vec::new();
    frame::append_header(&mut batch, frame::STREAM, 1, 6 + request.len());
    batch.extend_from_slice(&[0; 6]);
    batch.extend_from_slice(&request);
    frame::append(&mut batch, frame::DEMAND, 1, &term!(32).encode()[1..]);
    me.send(&session, &(token, Binary::from(batch))).await.expect("connected");
    let mut frames = Vec::new();
    while let Some(message) = me.receive_within(SECOND).await {
        let (_, batch): (u64, Binary) = message.decode().expect("a batch");
        let collect = |frame| {
            frames.push(frame);
            Ok(())
        };
        Inbox::new(10_000).read(batch.to_bytes(), collect).expect("whole frames");
    }
    frames
}

#[tokio::test(start_paused = true)]
async fn replica_answers_with_the_lower_level_and_turns_an_outdated_client_away() {
    let (_guard, log) = capture_log();
    let cluster = Cluster::start().await;
    let _replica = cluster.add(1).await;
    with_client(&cluster, async |mut me, replica| {
        for (level, expected) in [(1, 1), (2, 2), (99, 2)] {
            assert_eq!(open(&mut me, &replica, level).await.0, expected);
            let (_, ready): (u64, Binary) = me.receive().await.expect("READY").decode().expect("a batch");
            let ready = Term::decode(&ready.to_bytes().slice(13..)).expect("a term").to_string();
            assert!(ready.contains("hints: true"), "a client of 0.1.7 sends no hints without it: {ready}");
        }
        for _ in 0..3 {
            assert_eq!(open(&mut me, &replica, 0).await, (0, replica.clone(), 0));
        }
    })
    .await;
    assert_eq!(log().matches(OUTDATED).count(), 1, "{}", log());
}

#[tokio::test(start_paused = true)]
async fn stream_is_rejected_if_its_client_would_miss_the_items() {
    let cluster = Cluster::start().await;
    let _replica = cluster.add(1).await;
    with_client(&cluster, async |mut me, replica| {
        for (level, sink) in [(1, term!(%{beamline_sink: 0, lists: true})), (2, term!(%{beamline_sink: 0}))] {
            let mut kinds: Vec<_> = stream(&mut me, &replica, level, sink).await.iter().map(|it| it.kind).collect();
            assert!(kinds.len() <= 4, "the items do not share frames: {kinds:?}");
            kinds.dedup();
            assert_eq!(kinds, [frame::ITEMS, frame::RETURN], "level {level}");
        }
        let frames = stream(&mut me, &replica, 1, term!(%{beamline_sink: 0})).await;
        let [Frame { kind: frame::REJECTED, payload, .. }] = &frames[..] else { panic!("{frames:?}") };
        let rejection = Term::decode(payload).expect("a term").to_string();
        assert!(rejection.starts_with("{:not_understood, "), "{rejection}");
        assert!(rejection.contains(OUTDATED), "{rejection}");
    })
    .await;
}

/// Gives every client a session, and answers each message with `READY`.
async fn replica(mut me: Process, level: u64, ready: Term) -> Option<()> {
    let mut batch = Vec::new();
    frame::append(&mut batch, frame::READY, 0, &ready.encode()[1..]);
    let mut client = None;
    loop {
        if let Ok((_, asked, pid)) = me.receive().await?.decode::<(Atom, u64, Pid)>() {
            assert_eq!(asked, 2);
            me.send(&pid, &(atom("beamline_session"), level, me.pid(), 7)).await.ok()?;
            client = Some(pid);
        }
        me.send(client.as_ref()?, &(7, Binary::from(batch.clone()))).await.ok()?;
    }
}

#[tokio::test(start_paused = true)]
async fn client_turns_an_outdated_replica_away() {
    for (level, ready, is_used) in [
        (1, term!(%{idempotent: [], hints: true, newest_packing: 2}), true),
        (2, term!(%{idempotent: []}), true),
        // This is what a Rust replica of 0.1.6 sends.
        (1, term!(%{idempotent: [], hints: true, packing: 1, newest_packing: 2}), false),
    ] {
        let (_guard, log) = capture_log();
        let cluster = Cluster::start().await;
        let pid = cluster.caller.spawn(async move |me| replica(me, level, ready).await.unwrap_or_default());
        cluster.caller.pg("beamline_services").expect("the scope").join(atom("other"), &[pid]).await;
        let client = cluster.caller.service("other");
        for _ in 0..100 {
            sleep(SECOND / 100).await;
            assert_eq!(client.replicas().len(), usize::from(is_used), "level {level}");
        }
        assert_eq!(log().matches(OUTDATED).count(), usize::from(!is_used), "{}", log());
    }
}
