//! Sends and receives states: those of a shard that moves, and the sample that a new host tries.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_term::Atom;
use beamline_util::lock;
use tokio::time::sleep;

use super::Host;
use super::reply::PendingReply;
use crate::frame::FailureCode;
use crate::parts::Position;
use crate::protocol::{HostId, MAX_PART_SIZE, Member, Shard, States, Token};

/// The pause before a failed request for states is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl Host {
    pub(super) fn report_stopped(&self, member: &mut Member, shard: Shard) {
        member.set_size(shard, self.table.size_of_states(shard));
        member.stopped(shard, self.clock.now());
    }

    /// The receiver drops a part above its `max_message`, which is usually the same as this node's.
    fn max_part_size(&self) -> usize {
        MAX_PART_SIZE.min(crate::max_term_size(&self.node))
    }

    /// Returns the next part of a shard's states, if it is offered to the host on `node`.
    pub(super) fn part_for(&self, node: &str, shard: Shard, token: Token, position: Position) -> Option<Vec<u8>> {
        let mut member = lock(&self.member);
        if !member.is_offered_to(node, shard, token) {
            return None;
        }
        let part = self.table.part(shard, position, member.part_size().min(self.max_part_size()))?;
        if part.is_empty() {
            member.served(shard, self.clock.now());
        }
        Some(part)
    }

    pub(super) async fn fetch(self: Arc<Self>, from: HostId, shard: Shard, token: Token) {
        let Some(states) = self.router.fetch(from, shard, token).await else {
            sleep(RETRY_DELAY).await;
            return self.input(|member| member.fetch_failed(shard, token));
        };
        self.input(|member| member.fetched(shard, token, states));
    }

    pub(super) async fn try_sample(self: Arc<Self>, from: HostId) {
        let Some(states) = self.router.sample(from).await else {
            sleep(RETRY_DELAY).await;
            return self.input(|member| member.sample_failed(from));
        };
        let verdict = self.table.try_sample(states).await;
        self.input(|member| member.sampled(from, verdict));
    }
}

/// The sample that one session is sending.
#[derive(Default)]
pub(super) struct OutgoingSample(Arc<Mutex<Progress>>);

#[derive(Default)]
enum Progress {
    #[default]
    Idle,
    Collecting,
    Sending(States),
}

impl OutgoingSample {
    /// Replies with the part at a position. The first position takes a new sample, and the last one drops it.
    pub(super) fn serve(&self, host: &Arc<Host>, node: &Atom, position: Position, reply: PendingReply) {
        let is_allowed = lock(&host.member).gives_sample_to(node.as_str());
        let mut progress = lock(&self.0);
        if !is_allowed || matches!(*progress, Progress::Collecting) {
            return reply.send_failure(FailureCode::Overloaded, "");
        }
        let size = host.max_part_size();
        if position != Position::START {
            return progress.send(position, size, &reply);
        }
        *progress = Progress::Collecting;
        drop(progress);
        let table = Arc::clone(&host.table);
        let shared = Arc::clone(&self.0);
        host.node.spawn_task(async move {
            let states = table.sample().await;
            let mut progress = lock(&shared);
            *progress = Progress::Sending(states);
            progress.send(position, size, &reply);
        });
    }
}

impl Progress {
    fn send(&mut self, position: Position, size: usize, reply: &PendingReply) {
        let part = match self {
            Progress::Sending(states) => position.part(states.iter(), size),
            Progress::Idle | Progress::Collecting => None,
        };
        let Some(part) = part else {
            return reply.send_failure(FailureCode::NotUnderstood, "no sample has that position");
        };
        if part.is_empty() {
            *self = Progress::Idle;
        }
        reply.send_part(&part);
    }
}
