//! Servers that take their work from a feed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use beamline_node::internal::hosting::{Feed, Work, spawn_hosted};
use beamline_node::{Listen, Node};
use beamline_term::Term;
use tokio::sync::mpsc;

use crate::supervisor::Idle;

/// A feed whose lease has lapsed at the first check, and is renewed at the second.
struct LateRenewal {
    has_lease: AtomicBool,
    endings: mpsc::UnboundedSender<&'static str>,
}

impl Feed<Idle> for LateRenewal {
    type Scope = ();

    fn enter(&self) {}

    fn within<T>((): (), code: impl Future<Output = T> + Send) -> impl Future<Output = T> + Send {
        code
    }

    fn started(&mut self, _: Result<(), Term>) {}

    fn poll_work(&mut self, _: &Context<'_>, _: &Idle) -> Poll<Work> {
        Poll::Pending
    }

    fn may_run(&self) -> bool {
        self.has_lease.swap(true, Ordering::Relaxed)
    }

    fn waits_for_deferred(&self) -> bool {
        true
    }

    fn stop_timeout(&self) -> Duration {
        Duration::from_secs(1)
    }

    fn stopped(&mut self, _: Idle, _: Option<&Term>) {
        self.endings.send("stopped").unwrap();
    }

    fn halted(&mut self, _: Idle, was_waiting: bool) {
        self.endings.send(if was_waiting { "halted" } else { "halted while stopping" }).unwrap();
    }
}

#[tokio::test]
async fn halt_keeps_the_state_even_if_the_lease_returns_at_once() {
    let node = Node::builder("a@127.0.0.1").cookie("secret").listen(Listen::Off).start().await.unwrap();
    let (endings, mut ended) = mpsc::unbounded_channel();
    spawn_hosted(&node, async { Ok(Idle) }, LateRenewal { has_lease: AtomicBool::new(false), endings });
    assert_eq!(ended.recv().await, Some("halted"));
}
