//! Watching a group by comparing its members with the previous snapshot.

use std::collections::HashMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use beamline_proto::pg::Members;
use beamline_term::{Pid, Term};
use futures_core::Stream;
use tokio_stream::wrappers::WatchStream;

use super::Pg;
use crate::stopped::StopSignal;

/// The difference in a group's members since the previous [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Change {
    /// The processes that joined, with one entry per join.
    pub joined: Vec<Pid>,
    /// The processes that left.
    pub left: Vec<Pid>,
}

/// A stream of changes to one group. Unread changes are merged rather than queued. It ends when the node stops.
pub struct GroupWatch {
    scope: Pg,
    group: Term,
    seen: Members,
    changes: WatchStream<()>,
    stop: StopSignal,
}

impl std::fmt::Debug for GroupWatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("GroupWatch").field("group", &self.group).finish_non_exhaustive()
    }
}

impl GroupWatch {
    pub(super) fn new(scope: Pg, group: Term) -> (Members, GroupWatch) {
        let changes = WatchStream::from_changes(scope.shared.changed.subscribe());
        let stop = StopSignal::new(scope.context.stop_reason());
        let seen = scope.members(&group);
        (seen.clone(), GroupWatch { scope, group, seen, changes, stop })
    }

    /// Waits for the next change. Returns `None` once the node has stopped.
    pub async fn next(&mut self) -> Option<Change> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }
}

impl Stream for GroupWatch {
    type Item = Change;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Change>> {
        loop {
            let now = self.scope.members(&self.group);
            if now != self.seen {
                let change = difference(&self.seen, &now);
                self.seen = now;
                if change != Change::default() {
                    return Poll::Ready(Some(change));
                }
            }
            if self.stop.poll(context).is_ready() {
                return Poll::Ready(None);
            }
            if ready!(Pin::new(&mut self.changes).poll_next(context)).is_none() {
                return Poll::Ready(None);
            }
        }
    }
}

fn difference(before: &Members, now: &Members) -> Change {
    let mut counts: HashMap<&Pid, i64> = HashMap::new();
    for pid in now.iter() {
        *counts.entry(pid).or_default() += 1;
    }
    for pid in before.iter() {
        *counts.entry(pid).or_default() -= 1;
    }
    let mut change = Change::default();
    for (pid, count) in counts {
        let side = if count > 0 { &mut change.joined } else { &mut change.left };
        side.extend(std::iter::repeat_n(pid.clone(), count.unsigned_abs() as usize));
    }
    change.joined.sort();
    change.left.sort();
    change
}
