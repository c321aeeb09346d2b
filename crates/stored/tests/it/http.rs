//! Where server-sent events start, and the types that they have.

use axum::extract::FromRequestParts;
use axum::http::Request;
use axum::response::IntoResponse;
use beamline::prelude::*;
use beamline::stored::{Cursor, EventStream, NamedEvent, Store};
use beamline::{Context, Outcome, testing};
use futures_util::StreamExt;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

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
    let frames = events.into_response().into_body().into_data_stream().take(count);
    frames
        .map(|frame| String::from_utf8_lossy(&frame.expect("a frame")).lines().take(1).collect::<String>())
        .collect()
        .await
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

#[tokio::test(start_paused = true)]
async fn named_events_have_types_of_their_own() -> Outcome {
    let node = testing::node().await?;
    let sources = node.host::<Source>().store(Store::memory()).start().await?;
    sources.get(0).emit_names().await?;
    let expected = ["Sent", "gap_", "gap__", "error_", "a%0D%0Aid: 1%25"].map(|name| format!("event: {name}"));
    assert_eq!(heads(sources.events(0, 0).named(), 5).await, expected);
    Ok(())
}
