//! How many requests a reader needs to catch up, and that large pages change no result.

use std::assert_matches;

use beamline::node::{Limits, Listen};
use beamline::prelude::*;
use beamline::stored::{EventError, EventStream, Store};
use beamline::{Context, EntitySet, Outcome, testing};
use beamline_stored::internal::{Backend, Query, Time};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::valve::{Valve, valve};

#[derive(Default, Deserialize, Serialize)]
struct Diary {
    count: u64,
}

#[beamline::entity(kind = "diary", id = u8, stored)]
impl Diary {
    pub async fn record(&mut self, cx: &mut Context<Self>, count: u64, padding: u32) {
        for _ in 0..count {
            self.count += 1;
            cx.emit((self.count, "x".repeat(padding as usize)));
        }
    }
}

async fn start() -> Outcome<(Valve, Node, EntitySet<DiaryClient>)> {
    let (valve, store) = valve();
    let node = testing::node().await?;
    let diaries = node.host::<Diary>().store(store).start().await?;
    Ok((valve, node, diaries))
}

async fn read(events: &mut EventStream, numbers: std::ops::RangeInclusive<u64>) -> Outcome {
    for number in numbers {
        let event = events.next().await.expect("an endless stream")?;
        assert_eq!((event.number(), event.decode::<(u64, String)>()?.0), (number, number));
    }
    Ok(())
}

fn ranges(valve: &Valve) -> Vec<usize> {
    valve.ranges.lock().expect("not poisoned").clone()
}

#[tokio::test(start_paused = true)]
async fn quick_reader_catches_up_in_growing_pages() -> Outcome {
    let (valve, _node, diaries) = start().await?;
    for _ in 0..5 {
        diaries.get(0).record(1000, 0).await?;
    }
    read(&mut diaries.events(0, 0), 1..=5000).await?;
    assert_eq!(valve.count(|query| matches!(query, Query::Events { .. })), 1);
    assert_eq!(ranges(&valve), [128, 256, 512, 1024, 2048, 968]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn slow_reader_and_large_events_keep_small_pages() -> Outcome {
    let (valve, _node, diaries) = start().await?;
    diaries.get(0).record(300, 0).await?;
    let mut events = diaries.events(0, 0);
    for number in 1..=300 {
        read(&mut events, number..=number).await?;
        sleep(Duration::from_millis(10)).await;
    }
    for _ in 0..3 {
        diaries.get(1).record(100, 5000).await?;
    }
    read(&mut diaries.events(1, 0), 1..=300).await?;
    assert!(ranges(&valve).is_empty());
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn event_that_is_too_large_for_a_range_is_no_gap() -> Outcome {
    let (_valve, _node, diaries) = start().await?;
    // The first large one begins a range, and the second is in the middle of one.
    for (count, padding) in [(64, 0), (1, 60_000), (500, 0), (1, 60_000), (500, 0)] {
        diaries.get(0).record(count, padding).await?;
    }
    read(&mut diaries.events(0, 0), 1..=1066).await
}

#[tokio::test(start_paused = true)]
async fn large_page_ends_at_expired_events() -> Outcome {
    const RETENTION: Duration = Duration::from_secs(3600);
    let (valve, store) = valve();
    let node = testing::node().await?;
    let diaries = node.host::<Diary>().store(store).event_retention(RETENTION).start().await?;
    diaries.get(0).record(300, 0).await?;
    sleep(Duration::from_secs(1)).await;
    let first = valve.now();
    diaries.get(0).record(10, 0).await?;
    let last = valve.now();
    sleep(Duration::from_secs(1)).await;
    diaries.get(0).record(300, 0).await?;
    let expiry = |time: Time| Time(time.0 + 3_600_000);
    valve.expire(expiry(first), expiry(last)).await?;

    let mut events = diaries.events(0, 0);
    read(&mut events, 1..=300).await?;
    assert_matches!(events.next().await, Some(Err(EventError::Expired)));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn pages_stay_within_a_low_max_message() -> Outcome {
    let mut limits = Limits::default();
    limits.max_message = 50_000;
    let node = Node::builder("test@127.0.0.1").cookie("secret").listen(Listen::Off).limits(limits).start().await?;
    let diaries = node.host::<Diary>().store(Store::memory()).start().await?;
    for _ in 0..3 {
        diaries.get(0).record(1000, 100).await?;
    }
    read(&mut diaries.events(0, 0), 1..=3000).await
}
