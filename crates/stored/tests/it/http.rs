//! Where server-sent events start, the types that they have, and the comments between them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use axum::extract::FromRequestParts;
use axum::http::Request;
use axum::response::IntoResponse;
use beamline::prelude::*;
use beamline::stored::{Cursor, EventStream, NamedEvent, Store};
use beamline::{Context, EntitySet, Outcome, testing};
use beamline_stored::internal::Query;
use futures_util::{FutureExt, StreamExt, stream};
use serde::{Deserialize, Serialize};
use test_support::DEADLINE;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, sleep_until};

use crate::valve::valve;

#[derive(Deserialize, Serialize)]
struct Named<const N: usize>;

impl<const N: usize> NamedEvent for Named<N> {
    const NAME: &str = ["Sent", "gap", "gap_", "error", "a\r\nid: 1%"][N];
}

#[derive(Default, Deserialize, Serialize)]
struct Source;

#[beamline::entity(kind = "source", id = u64, stored)]
impl Source {
    pub async fn emit(&self, cx: &mut Context<Self>, count: u64) {
        for number in 0..count {
            cx.emit(number);
        }
    }

    pub async fn emit_names(&self, cx: &mut Context<Self>) {
        cx.emit_named(Named::<0>);
        cx.emit_named(Named::<1>);
        cx.emit_named(Named::<2>);
        cx.emit_named(Named::<3>);
        cx.emit_named(Named::<4>);
    }
}

async fn cursor(header: &str) -> Cursor {
    let (mut parts, ()) = Request::builder().header(header, "0").body(()).expect("a request").into_parts();
    Cursor::from_request_parts(&mut parts, &()).await.expect("a cursor")
}

/// Returns the first line of each event.
async fn heads(events: EventStream, count: usize) -> Vec<String> {
    let frames = events.into_response().into_body().into_data_stream();
    let heads = frames.flat_map(|frame| {
        let text = String::from_utf8(frame.expect("a frame").into()).expect("UTF-8");
        let events = text.split_terminator("\n\n");
        stream::iter(Vec::from_iter(events.map(|event| event.lines().take(1).collect::<String>())))
    });
    heads.take(count).collect().await
}

#[tokio::test(start_paused = true)]
async fn only_a_request_without_a_cursor_skips_expired_events() -> Outcome {
    let node = testing::node().await?;
    let sources = node.host::<Source>().store(Store::memory()).event_retention(Duration::from_secs(5)).start().await?;
    let fresh = cursor("Other").await;
    assert_eq!(fresh, Cursor::default());
    for (expired, kept) in [(1, 0), (2, 1), (7, 0), (8, 3), (100, 70)] {
        sources.get(expired).emit(expired).await?;
        sleep(Duration::from_secs(20)).await;
        sources.get(expired).emit(kept).await?;
        let reader = tokio::spawn(heads(sources.events(expired, fresh), 1));
        sleep(Duration::from_secs(2)).await;
        sources.get(expired).emit(1).await?;
        let first = reader.await?.concat();
        assert!(first.starts_with(&format!("id: {}-", expired + 1)), "{first} after {expired}");
        for explicit in [cursor("Last-Event-ID").await, Cursor::default()] {
            assert_eq!(heads(sources.events(expired, explicit), 1).await, ["event: gap"]);
        }
    }
    Ok(())
}

/// Runs one release after another, each of which emits some events. Every second one lets them expire. Returns a last release.
async fn with_holes(counts: &[u64]) -> Outcome<(Node, EntitySet<SourceClient>)> {
    let store = Store::memory();
    for (release, count) in counts.iter().enumerate() {
        let node = testing::node().await?;
        let host = node.host::<Source>().store(store.clone());
        let host = if release % 2 == 1 { host.event_retention(Duration::from_secs(5)) } else { host };
        host.start().await?.get(0).emit(*count).await?;
        sleep(Duration::from_secs(20)).await;
        node.drain(DEADLINE).await;
    }
    let node = testing::node().await?;
    let sources = node.host::<Source>().store(store).start().await?;
    Ok((node, sources))
}

#[tokio::test(start_paused = true)]
async fn request_without_a_cursor_starts_after_the_newest_hole() -> Outcome {
    let histories: [&[u64]; 7] =
        [&[1, 1, 1], &[3, 2, 0], &[200, 1, 64], &[63, 1, 63], &[0, 5, 70, 130, 200], &[5, 1, 1, 1, 9], &[300]];
    for counts in histories {
        let (_node, sources) = with_holes(counts).await?;
        let (kept, before) = counts.split_last().expect("a release");
        let last_gone: u64 = before.iter().sum();
        let mut events = sources.events(0, cursor("Other").await);
        let reader = tokio::spawn(async move { (events.next().await, events) });
        sleep(Duration::from_secs(2)).await;
        sources.get(0).emit(1).await?;
        let (first, mut events) = reader.await?;
        assert_eq!(first.expect("an event")?.number(), last_gone + 1, "{counts:?}");
        for number in last_gone + 2..=last_gone + kept + 1 {
            assert_eq!(events.next().await.expect("an event")?.number(), number);
        }
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn request_without_a_cursor_reads_a_short_history_once() -> Outcome {
    let (valve, store) = valve();
    let node = testing::node().await?;
    let sources = node.host::<Source>().store(store).start().await?;
    sources.get(0).emit(200).await?;
    let mut events = sources.events(0, cursor("Other").await);
    for number in 1..=200 {
        assert_eq!(events.next().await.expect("an event")?.number(), number);
    }
    assert_eq!(*valve.ranges.lock().expect("not poisoned"), [200]);
    assert_eq!(valve.count(|query| matches!(query, Query::Events { .. })), 0);
    sources.get(0).emit(1).await?;
    assert_eq!(events.next().await.expect("an event")?.number(), 201);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn hole_stays_an_error_for_a_reader_with_a_place() -> Outcome {
    let (_node, sources) = with_holes(&[1, 1, 1]).await?;
    assert_eq!(heads(sources.events(0, cursor("Last-Event-ID").await), 2).await[1], "event: gap");
    assert_eq!(heads(sources.events(0, 1), 1).await, ["event: gap"]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn named_events_have_types_of_their_own() -> Outcome {
    let node = testing::node().await?;
    let sources = node.host::<Source>().store(Store::memory()).start().await?;
    sources.get(0).emit_names().await?;
    let expected = ["Sent", "gap_", "gap__", "error_", "a%0D%0Aid: 1%25"].map(|name| format!("event: {name}"));
    assert_eq!(heads(sources.events(0, 0).named(), 5).await, expected);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn idle_responses_send_their_comments_a_few_at_a_time() -> Outcome {
    const RESPONSES: usize = 200;
    let node = testing::node().await?;
    let sources = node.host::<Source>().store(Store::memory()).start().await?;
    let respond = || sources.events(0, 0).into_response().into_body().into_data_stream();
    // A server stops polling a response whose client does not read.
    let mut blocked = respond();
    assert!(blocked.next().now_or_never().is_none());
    let started = Instant::now();
    let comments = Arc::new(AtomicUsize::new(0));
    let mut responses = Vec::new();
    for _ in 0..RESPONSES {
        let comments = Arc::clone(&comments);
        responses.push(tokio::spawn(respond().for_each(move |frame| {
            assert_eq!(frame.expect("a frame"), ":\n\n");
            comments.fetch_add(1, Relaxed);
            async {}
        })));
    }
    for period in 1..=2 {
        let due = started + period * Duration::from_secs(15);
        sleep_until(due - Duration::from_secs(1)).await;
        assert_eq!(comments.load(Relaxed), 0);
        sleep_until(due).await;
        let mut rounds = Vec::new();
        for _ in 0..10 * RESPONSES {
            rounds.push(comments.swap(0, Relaxed));
            yield_now().await;
        }
        assert_eq!(rounds.iter().sum::<usize>(), RESPONSES);
        assert!(rounds.iter().all(|count| *count <= 8), "{:?} in one round", rounds.iter().max());
    }
    node.drain(DEADLINE).await;
    for response in responses {
        response.await?;
    }
    Ok(())
}
