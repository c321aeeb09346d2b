//! Streams, their backpressure, and how they end.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use beamline::prelude::*;
use beamline::service::{ErrorKind, Sink};
use tokio::time::sleep;

use crate::common::{Cluster, SECOND, eventually, get};

#[tokio::test(start_paused = true)]
async fn stream_ends_or_fails_with_its_function() -> beamline::Result<()> {
    let cluster = Cluster::start().await;
    let fail = async |sink: Sink| sink.send(1).await.and(Err::<(), _>(Raise::error(atom("broken"))));
    let _replica = cluster.add_with(1, 1, |module| module.function("fail", fail)).await;
    let mut numbers = cluster.client.stream::<u64>("count", vec![200_u8]);
    for expected in (0..200).map(Some).chain([None, None]) {
        assert_eq!(numbers.next().await.transpose()?, expected);
    }
    let mut failing = cluster.client.stream::<u64>("fail", ());
    assert_eq!(failing.next().await.transpose()?, Some(1));
    assert_eq!(failing.next().await.transpose().expect_err("it raises").kind(), ErrorKind::Raised);
    assert!(failing.next().await.is_none());
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn stream_is_lazy_waits_for_its_reader_and_stops_when_dropped() -> beamline::Result<()> {
    let cluster = Cluster::start().await;
    let replica = cluster.add(1).await;
    let mut numbers = cluster.client.stream::<u64>("count", u64::MAX);
    sleep(SECOND).await;
    assert_eq!(get(&replica.counts.started), 0);
    assert_eq!(numbers.next().await.transpose()?, Some(0));
    // A slow reader does not time out.
    sleep(10 * SECOND).await;
    assert_eq!(get(&replica.counts.items), 32);
    assert_eq!(numbers.next().await.transpose()?, Some(1));
    drop(numbers);
    eventually("the function stops", || get(&replica.counts.running) == 0).await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn drain_waits_for_a_stream_up_to_its_limit() -> beamline::Result<()> {
    for (limit, finishes) in [(20 * SECOND, true), (3 * SECOND, false)] {
        let cluster = Cluster::start().await;
        let replica = cluster.add(1).await;
        let mut numbers = cluster.client.stream::<u64>("count", 100);
        numbers.next().await.transpose()?;
        let drain = tokio::spawn(async move { replica.node.drain(limit).await });
        let mut last = Ok(0);
        while let Some(item) = numbers.next().await {
            last = item.map_err(|error| error.kind());
            sleep(SECOND / 10).await;
        }
        assert_eq!(last, if finishes { Ok(99) } else { Err(ErrorKind::ReplicaDown) });
        assert_eq!(drain.await?, finishes);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn large_items_stay_close_to_their_reader_only_next_to_calls() -> beamline::Result<()> {
    let cluster = Cluster::start().await;
    let sent = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&sent);
    let flood = move |sink: Sink| {
        let counter = Arc::clone(&counter);
        async move {
            while sink.send("x".repeat(60_000)).await.is_ok() {
                counter.fetch_add(1, Ordering::SeqCst);
            }
            Ok(())
        }
    };
    let _replica = cluster.add_with(1, 1, |module| module.function("flood", flood)).await;
    for (has_calls, expected) in [(false, 17..=32), (true, 1..=4)] {
        sent.store(0, Ordering::SeqCst);
        let mut items = cluster.client.stream::<String>("flood", ());
        for _ in 0..100 {
            if has_calls {
                cluster.client.call::<u8>("echo", 1).await?;
            }
            items.next().await.transpose()?;
        }
        sleep(SECOND).await;
        let ahead = get(&sent) - 100;
        assert!(expected.contains(&ahead), "{ahead}");
    }
    Ok(())
}
