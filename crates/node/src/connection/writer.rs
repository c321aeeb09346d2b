//! The writer task. It finishes writes that a sender could not complete, batches signals under load, sends ticks on an
//! idle connection, and detects a silent peer.

use std::future::{pending, poll_fn};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::runtime::Handle;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};

use super::Connection;
use super::send_state::Sink;
use crate::events::DownReason;

/// Runs until the connection closes. Sends a tick after each `tick_interval` without other output, and closes the
/// connection after `intensity` intervals without input.
pub(super) async fn run(
    connection: Arc<Connection>,
    socket: impl AsyncWrite + Send + 'static,
    tick_interval: Duration,
    intensity: u32,
) {
    connection.open(Box::pin(socket));
    // Start at a random offset, so that many connections do not all tick together.
    let first = Instant::now() + tick_interval.mul_f64(rand::random());
    let mut ticker = interval_at(first, tick_interval);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut silent, max_yields) = (0, max_yields());
    let mut writing: Option<Box<Sink>> = None;
    loop {
        tokio::select! {
            biased;
            _ = ticker.tick() => {
                silent = if connection.take_received() { 0 } else { silent + 1 };
                match silent >= intensity {
                    true => connection.close(DownReason::NetTickTimeout),
                    false => connection.tick(),
                }
            }
            () = connection.woken() => {}
            written = write(writing.as_deref_mut(), &connection) => match written {
                Ok(()) => writing = writing.take().and_then(|sink| connection.written(sink)),
                Err(_) => connection.close(DownReason::ConnectionClosed),
            },
        }
        if connection.is_closed() {
            break;
        }
        if writing.is_none() {
            // Let runnable senders go first, so that their signals join this write.
            let mut last_count = 0;
            for _ in 0..max_yields {
                let Some(queued) = connection.batching_count().filter(|queued| *queued > last_count) else { break };
                last_count = queued;
                tokio::task::yield_now().await;
            }
            writing = connection.take();
        }
    }
    if let Some(mut sink) = writing.or_else(|| connection.take_socket()) {
        // Do not wait forever for a peer that is not reading.
        let _ = timeout(connection.limits.setup_time, sink.socket.shutdown()).await;
    }
}

/// Returns how many times the writer yields before a write, as long as the queue keeps growing. With a single worker,
/// all senders run on the writer's thread, and yielding takes no time that the peer could have used.
fn max_yields() -> usize {
    if Handle::current().metrics().num_workers() == 1 { 3 } else { 1 }
}

/// Writes a whole batch. This is cancel safe.
async fn write(sink: Option<&mut Sink>, connection: &Connection) -> io::Result<()> {
    let Some(sink) = sink else { return pending().await };
    while !sink.batch.is_empty() {
        let cost = poll_fn(|context| sink.poll_write(context)).await?;
        connection.release(cost);
    }
    sink.socket.flush().await?;
    sink.needs_flush = false;
    Ok(())
}
