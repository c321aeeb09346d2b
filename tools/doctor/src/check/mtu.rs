//! Checks that large packets reach the node, and come back.
//!
//! A path with a wrong MTU carries the handshake and pings, but the first large message blocks its TCP connection for
//! good. A busy node or a slow link delays small messages too. So this check only blames the path if large messages are
//! stuck on two connections while the node keeps answering promptly on a third. It never uses a connection between members.

use std::time::Duration;

use beamline_node::tool_name::ToolName;
use beamline_node::{Node, NodeName};
use beamline_term::{Binary, atom};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::{Context, Outcome};
use crate::{Finding, connect};

/// The bytes of padding in each ping. The last exceeds a jumbo frame.
const SIZES: [usize; 3] = [600, 600 * GROWTH, 600 * GROWTH * GROWTH];

/// Each ping is about this many times as large as the previous one.
const GROWTH: usize = 4;

/// A ping only counts as stuck after this many times as long as the previous one took.
const PATIENCE: u32 = 8;

pub(crate) async fn run(context: &mut Context<'_>) -> Outcome {
    if !context.supports_calls {
        return Outcome::empty();
    }
    // A tunnel ends on the node's own machine, so its packets never cross the cluster's network.
    if context.options.tunnels.is_some() {
        let advice = "to check that, run the doctor on another machine or pod of the cluster";
        return Outcome::empty().fact(format!("a tunnel cannot show whether large packets get through; {advice}"));
    }
    // The mesh check reports why a second connection fails.
    let Ok(Some(guest)) = context.connect().await else { return not_checked("the second connection failed") };
    let limit = context.options.step_timeout();
    let Ok(Some(mut took)) = timeout(limit / PATIENCE, echo(&guest, context.target, 0)).await else {
        return not_checked("the node answers too slowly");
    };
    let mut passed = 0;
    for size in SIZES {
        if took > limit / PATIENCE {
            return not_checked("the node answers too slowly");
        }
        let started = Instant::now();
        tokio::select! {
            biased;
            reply = echo(&guest, context.target, size) => match reply {
                Some(time) => took = time,
                None => return not_checked("the connection was lost"),
            },
            verdict = timeout(2 * limit, investigate(context, passed, size, started)) => {
                // Later checks must not wait for this connection.
                context.guest = None;
                return match verdict {
                    Ok(Some(Stuck)) => finding(passed, size, limit).into(),
                    _ => not_checked("one got no reply in time, but the node may be busy"),
                };
            }
        }
        passed = size;
    }
    Outcome::default().fact(format!("a message of {passed} bytes went to the node and back in {took:.1?}"))
}

/// The proof that large messages are stuck while small ones get through.
struct Stuck;

/// Repeats an overdue ping on a new connection, while another connection watches the node.
async fn investigate(context: &Context<'_>, passed: usize, size: usize, started: Instant) -> Option<Stuck> {
    let target = context.target;
    let limit = context.options.step_timeout();
    sleep(limit / PATIENCE).await;
    let mut names = [ToolName::reserve(connect::TOOL), ToolName::reserve(connect::TOOL)];
    let repeater = connect::guest(context.options, target, &mut names[0], context.cookie.clone()?).await.ok()?;
    let watcher = connect::guest(context.options, target, &mut names[1], context.cookie.clone()?).await.ok()?;
    let end = (started + limit).max(Instant::now() + limit / 2);
    let watch = async {
        loop {
            sleep(limit / PATIENCE).await;
            // These carry as many bytes as the large ping, so a link that is only short of bandwidth delays them too.
            for _ in 0..GROWTH {
                timeout(limit / PATIENCE, echo(&watcher, target, passed)).await.ok()??;
            }
            if Instant::now() >= end {
                return Some(Stuck);
            }
        }
    };
    tokio::select! {
        biased;
        _ = echo(&repeater, target, size) => None,
        verdict = watch => verdict,
    }
}

/// Pings the node with this much padding, and returns the round trip. Returns `None` if the connection is lost.
///
/// The padding is the call's tag, which `net_kernel` sends back. That runs no code, and works with any access rules.
async fn echo(guest: &Node, target: &NodeName, size: usize) -> Option<Duration> {
    let (sender, receiver) = oneshot::channel();
    let request = (atom("is_auth"), guest.name().to_atom());
    let target = target.clone();
    guest.spawn(async move |mut me| {
        let started = Instant::now();
        let call = (atom("$gen_call"), (me.pid().clone(), Binary::from(vec![0; size])), request);
        if me.send(("net_kernel", &target), &call).await.is_ok() && me.receive().await.is_some() {
            let _ = sender.send(started.elapsed());
        }
    });
    receiver.await.ok()
}

fn not_checked(reason: &str) -> Outcome {
    Outcome::empty().fact(format!("large packets were not checked: {reason}; try a longer --timeout"))
}

fn finding(passed: usize, size: usize, limit: Duration) -> Finding {
    let passed = if passed == 0 { "a ping".to_owned() } else { format!("a message of {passed} bytes") };
    Finding::new("BL406", "the path to the node drops large packets, so large messages hang")
        .evidence("works", format!("{passed}, and the node keeps answering pings"))
        .evidence("hangs", format!("a message of {size} bytes, for {limit:?} and on a second connection too"))
        .fix(
            "lower the MTU of the container or VPN interface on both machines to what the network between them carries",
        )
        .fix("allow ICMP \"fragmentation needed\" and \"packet too big\" in the firewalls, or clamp TCP's MSS")
}
