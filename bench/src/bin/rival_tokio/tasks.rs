//! The baseline for the `processes` suite: bare tasks, each with a channel that holds integers.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use beamline_bench::protocol::{Error, print_line, wait_for_eof};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::spawn_blocking;

/// Prints `ready`, and after a line on stdin starts `count` tasks. Prints `calls COUNT NANOSECONDS` once all wait.
pub async fn idle(count: usize) -> Result<(), Error> {
    print_line("ready");
    spawn_blocking(|| std::io::stdin().read_line(&mut String::new())).await??;
    let (started, running) = (Instant::now(), Arc::new(AtomicUsize::new(0)));
    let counter = Arc::clone(&running);
    let spawn = move |_| {
        let ((sender, mut receiver), counter) = (unbounded_channel::<i64>(), Arc::clone(&counter));
        tokio::spawn(async move {
            counter.fetch_add(1, Ordering::Relaxed);
            receiver.recv().await
        });
        sender
    };
    let _senders: Vec<_> = tokio::spawn(async move { (0..count).map(spawn).collect() }).await?;
    while running.load(Ordering::Relaxed) < count {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    print_line(format_args!("calls {count} {}", started.elapsed().as_nanos()));
    Ok(spawn_blocking(wait_for_eof).await?)
}

/// Sends a message around `count` tasks five times, and prints `ready NANOSECONDS` for the last lap.
pub async fn ring(count: usize) -> Result<(), Error> {
    let laps = tokio::spawn(async move {
        let (last, mut receiver) = unbounded_channel();
        let first = (0..count).fold(last, |next, _| spawn_forwarder(next));
        let mut took = Duration::ZERO;
        for lap in 0..5 {
            let started = Instant::now();
            _ = first.send(lap);
            receiver.recv().await;
            took = started.elapsed();
        }
        took
    });
    print_line(format_args!("ready {}", laps.await?.as_nanos()));
    Ok(())
}

fn spawn_forwarder(next: UnboundedSender<i64>) -> UnboundedSender<i64> {
    let (sender, mut receiver) = unbounded_channel();
    tokio::spawn(async move {
        while let Some(lap) = receiver.recv().await {
            _ = next.send(lap);
        }
    });
    sender
}
