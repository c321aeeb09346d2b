//! The reader task. There is one per connection, which preserves the order of signals between two processes.
//!
//! It never waits for the send queue, and only briefly for the receiver of a large message ([`backpressure`]). One read
//! can return many frames, and the signals that they cause go out in one write afterwards.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Poll, Waker};

use beamline_proto::control::Message;
use beamline_proto::frame::{Frame, FrameError, Reader};
use bytes::BytesMut;
use tokio::io::AsyncReadExt;
use tokio::task::coop::unconstrained;

use super::Connection;
use super::backpressure::{self, Backpressure};
use super::dispatch;
use crate::error_chain::ErrorChain;
use crate::events::DownReason;
use crate::inner::Inner;
use crate::transport::ReadHalf;

/// Reads until the connection closes, and returns the reason. `buffer` holds the bytes received after the handshake.
pub(super) async fn run(
    node: &Arc<Inner>,
    connection: &Arc<Connection>,
    mut socket: ReadHalf,
    buffer: BytesMut,
) -> DownReason {
    let buffer_len = buffer.len();
    let frames = Reader::new(connection.peer.flags, node.settings.limits.max_message, buffer);
    let mut frames = frames.with_total_limit(node.settings.limits.max_backlog()).for_node(node.ids.origin());
    let (mut backpressure, mut held) = (Backpressure::default(), None);
    let (mut bytes_read, mut bytes_since_yield) = (buffer_len, 0);
    let mut wakers = Vec::new();
    // This must be unconstrained. Otherwise it would not register its waker when the task's budget is exhausted.
    let (mut closed, mut is_first) = (pin!(unconstrained(connection.closed())), true);
    loop {
        // Discard buffered frames after a close: the peer may have reconnected and sent newer signals.
        if connection.is_closed() {
            return connection.closed().await;
        }
        connection.cork();
        let handled =
            handle_batch(node, connection, &mut frames, std::mem::take(&mut bytes_read), &mut wakers, &mut held);
        connection.uncork(*handled.as_ref().unwrap_or(&0));
        // Wake the callers together. Waking them one by one would rouse another worker repeatedly, for one task each
        // time.
        wakers.drain(..).for_each(Waker::wake);
        if let Some(message) = &held {
            backpressure.pause(node, connection, message).await;
            continue;
        }
        match handled {
            Ok(count) if count >= FRAMES_PER_YIELD => {
                bytes_since_yield = 0;
                tokio::task::yield_now().await;
                continue;
            }
            Ok(_) if bytes_since_yield >= BYTES_PER_YIELD => {
                bytes_since_yield = 0;
                tokio::task::yield_now().await;
            }
            Ok(_) => {}
            Err(reason) => return reason,
        }
        let mut space = frames.space();
        let mut read = pin!(socket.read_buf(&mut space));
        let read = poll_fn(|context| {
            if let Poll::Ready(read) = read.as_mut().poll(context) {
                return Poll::Ready(Ok(read));
            }
            // A task's waker never changes, so register it once and only check the flag after that.
            if std::mem::take(&mut is_first) || connection.is_closed() {
                return closed.as_mut().poll(context).map(Err);
            }
            Poll::Pending
        });
        match read.await {
            Ok(Ok(count)) if count > 0 => {
                bytes_read = count;
                bytes_since_yield += count;
                connection.mark_received();
            }
            Ok(_) => return DownReason::ConnectionClosed,
            Err(reason) => return reason,
        }
    }
}

/// The reader yields after this many frames. A frame takes up to 1 µs, or up to 20 µs if it calls a function inline.
const FRAMES_PER_YIELD: usize = 256;

/// The reader also yields after this many bytes, so that receivers handle the data while it is in the CPU cache and its
/// memory can be reused.
const BYTES_PER_YIELD: usize = 256 << 10;

/// Handles the buffered frames and returns their number. Stops at a message whose receiver has no room, and leaves it
/// in `held` for the next call to deliver.
fn handle_batch(
    node: &Arc<Inner>,
    connection: &Arc<Connection>,
    frames: &mut Reader,
    bytes_read: usize,
    wakers: &mut Vec<Waker>,
    held: &mut Option<Box<Message>>,
) -> Result<usize, DownReason> {
    let violation = |what: &str| DownReason::Protocol(what.to_owned());
    if let Some(message) = held.take() {
        dispatch::message(node, connection, *message, &mut None).map_err(violation)?;
    }
    let (mut count, mut ticks, mut clock, mut completer) = (0, 0, None, node.pending_calls.completer());
    while count + ticks < FRAMES_PER_YIELD {
        if let Some(reply) = frames.next_reply()
            && dispatch::reply(node, reply, &mut completer, wakers)
        {
            count += 1;
            continue;
        }
        completer.release();
        let message = match frames.next_frame() {
            Ok(Some(Frame::Message(message))) => message,
            // Borrow it in place. A move would stall until the CPU has finished storing it.
            Ok(Some(Frame::Execute(ref execute))) => {
                count += 1;
                dispatch::execute(node, connection, execute, &mut clock)?;
                continue;
            }
            Ok(Some(Frame::Part)) => {
                count += 1;
                continue;
            }
            Ok(Some(Frame::Tick)) => {
                ticks += 1;
                continue;
            }
            Ok(None) => break,
            Err(error) => return Err(down_reason(&error)),
        };
        count += 1;
        if backpressure::should_pause(node, &message) {
            *held = Some(Box::new(message));
            break;
        }
        dispatch::message(node, connection, message, &mut clock).map_err(violation)?;
    }
    connection.metrics.read.add(bytes_read, count, ticks);
    Ok(count + ticks)
}

/// Describes a framing error, and names the setting if a limit caused it.
fn down_reason(error: &FrameError) -> DownReason {
    let advice = match error {
        FrameError::TooLarge { .. } => "; raise `Limits::max_message`",
        FrameError::TotalTooLarge { .. } => "; raise `Limits::backlog_bytes`",
        _ => "",
    };
    DownReason::Protocol(format!("{}{advice}", ErrorChain(error)))
}
