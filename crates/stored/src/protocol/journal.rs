//! One host's changes on their way to the store, and the output that waits for them.
//!
//! A shard has one *session* at a time, which starts with a takeover. If the store refuses one of its writes, the session ends:
//! its held output is dropped, and its entities load again. If the store cannot take one entity's changes, only that entity's
//! *tenure* in the session ends. Only one batch is in flight.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::rows::{Change, EntityWrite, Fence, Id, Shard, ShardWrite, Stamp};

/// A batch takes no more changes once it has this size.
const BATCH_SIZE: usize = 1 << 20;

/// No request runs while this many bytes of changes and output wait.
const MAX_WAITING: usize = 64 << 20;

/// A session that has to remember more ended tenures than this ends too.
const MAX_ENDED: usize = 1000;

/// A point in a session: what an entity has seen depends on the changes up to here.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Position {
    pub(crate) shard: Shard,
    session: u64,
    /// Each entity that joins gets a new number.
    tenure: u64,
    change: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Committed,
    Pending,
    /// The session or the tenure has ended. Its pending changes may or may not be in the store.
    Lost,
}

struct Session<Output> {
    number: u64,
    fence: Fence,
    /// No other host runs the shard before this time.
    trusted_until: Duration,
    written: u64,
    /// The last change in the batch that is in flight.
    sent: u64,
    committed: u64,
    /// Each output has the position that it waits for, and its size.
    held: Vec<(Position, usize, Output)>,
    ended_tenures: BTreeSet<u64>,
}

pub(crate) struct Journal<Output> {
    sessions: Vec<Option<Session<Output>>>,
    /// How long a write proves that its shard has no other owner.
    trust_time: Duration,
    started_sessions: u64,
    started_tenures: u64,
    queue: VecDeque<(Position, Id, Change)>,
    waiting_bytes: usize,
    /// The shards in which a session or a tenure has ended.
    losses: BTreeSet<Shard>,
}

impl<Output> Journal<Output> {
    pub(crate) fn new(shards: u16, trust_time: Duration) -> Journal<Output> {
        Journal {
            sessions: (0..shards).map(|_| None).collect(),
            trust_time,
            started_sessions: 0,
            started_tenures: 0,
            queue: VecDeque::new(),
            waiting_bytes: 0,
            losses: BTreeSet::new(),
        }
    }

    /// Starts a session after a takeover. Returns the output of the one that it replaces. No batch may be in flight.
    pub(crate) fn open(&mut self, fence: Fence, sent_at: Duration) -> Vec<Output> {
        let dropped = self.close(fence.shard);
        self.started_sessions += 1;
        let session = Session {
            number: self.started_sessions,
            fence,
            trusted_until: sent_at.saturating_add(self.trust_time),
            written: 0,
            sent: 0,
            committed: 0,
            held: Vec::new(),
            ended_tenures: BTreeSet::new(),
        };
        self.sessions[usize::from(fence.shard)] = Some(session);
        dropped
    }

    /// Ends a shard's session, and returns the output that must never be sent.
    pub(crate) fn close(&mut self, shard: Shard) -> Vec<Output> {
        let Some(Session { held, .. }) = self.sessions[usize::from(shard)].take() else { return Vec::new() };
        self.losses.insert(shard);
        self.waiting_bytes -= held.iter().map(|(_, size, _)| size).sum::<usize>();
        held.into_iter().map(|(_, _, output)| output).collect()
    }

    /// Drops an entity's changes that are not committed, and returns the output that must never be sent. The store must not
    /// have applied them, and must get another write of the shard before that is [confirmed](Journal::confirm).
    pub(crate) fn end_tenure(&mut self, shard: Shard, tenure: u64) -> Vec<Output> {
        let Some(session) = &mut self.sessions[usize::from(shard)] else { return Vec::new() };
        if session.ended_tenures.len() >= MAX_ENDED {
            return self.close(shard);
        }
        session.ended_tenures.insert(tenure);
        self.losses.insert(shard);
        let mut dropped = Vec::new();
        for (_, size, output) in session.held.extract_if(.., |(position, ..)| position.tenure == tenure) {
            self.waiting_bytes -= size;
            dropped.push(output);
        }
        dropped
    }

    /// Returns the shards in which positions have been lost since the last call.
    pub(crate) fn take_losses(&mut self) -> BTreeSet<Shard> {
        std::mem::take(&mut self.losses)
    }

    /// Starts a tenure at the end of the session with this token. The entity can load once that is committed.
    pub(crate) fn join(&mut self, shard: Shard, token: u64) -> Option<Position> {
        let session = self.sessions[usize::from(shard)].as_ref().filter(|session| session.fence.token == token)?;
        self.started_tenures += 1;
        Some(Position { shard, session: session.number, tenure: self.started_tenures, change: session.written })
    }

    pub(crate) fn fence(&self, shard: Shard) -> Option<Fence> {
        self.sessions[usize::from(shard)].as_ref().map(|session| session.fence)
    }

    pub(crate) fn fences(&self) -> Vec<Fence> {
        self.sessions.iter().flatten().map(|session| session.fence).collect()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.waiting_bytes >= MAX_WAITING
    }

    pub(crate) fn progress(&mut self, position: Position) -> Progress {
        match self.session(position) {
            Some(session) if session.committed >= position.change => Progress::Committed,
            Some(_) => Progress::Pending,
            None => Progress::Lost,
        }
    }

    pub(crate) fn trusted_until(&mut self, position: Position) -> Duration {
        self.session(position).map_or(Duration::ZERO, |session| session.trusted_until)
    }

    /// Trusts the shards that still had these stamps after a write that was sent at this time.
    pub(crate) fn trust(&mut self, fences: &[Fence], sent_at: Duration) {
        for fence in fences {
            if let Some(Some(session)) = self.sessions.get_mut(usize::from(fence.shard))
                && session.fence.stamp == fence.stamp
            {
                session.trusted_until = session.trusted_until.max(sent_at.saturating_add(self.trust_time));
            }
        }
    }

    /// Returns whether a position's session goes on, and these fences have its current stamp.
    pub(crate) fn has_stamp_among(&mut self, position: Position, fences: &[Fence]) -> bool {
        let Some(session) = self.session(position) else { return false };
        fences.iter().any(|fence| fence.shard == position.shard && fence.stamp == session.fence.stamp)
    }

    /// Returns whether a position's change is in no batch yet.
    pub(crate) fn is_unsent(&mut self, position: Position) -> bool {
        self.session(position).is_some_and(|session| position.change > session.sent)
    }

    /// Moves `position` to a change that is in no batch yet, and adds an empty one if the shard has none.
    pub(crate) fn move_to_next_batch(&mut self, position: &mut Position, id: &Id) {
        match self.session(*position) {
            Some(session) if session.written > session.sent => position.change = position.change.max(session.sent + 1),
            _ => self.write(position, id, Change::default()),
        }
    }

    /// Queues a change, and moves `position` to it.
    pub(crate) fn write(&mut self, position: &mut Position, id: &Id, change: Change) {
        let Some(session) = self.session(*position) else { return };
        session.written += 1;
        position.change = session.written;
        self.waiting_bytes += change.size();
        self.queue.push_back((*position, Id::clone(id), change));
    }

    /// Holds output until `position` is committed. If that is not pending, it returns the output.
    pub(crate) fn hold(&mut self, position: Position, size: usize, output: Output) -> Option<(Progress, Output)> {
        let progress = self.progress(position);
        let Some(session) = self.session(position).filter(|_| progress == Progress::Pending) else {
            return Some((progress, output));
        };
        session.held.push((position, size, output));
        self.waiting_bytes += size;
        None
    }

    /// Returns the next batch in the order of its shards, and the number of changes in it. Each of its shards must be
    /// [confirmed](Journal::confirm) or closed before the next.
    pub(crate) fn next_batch(&mut self, new: Stamp) -> (Vec<ShardWrite>, usize) {
        let mut writes = BTreeMap::new();
        let mut size = 0;
        let mut count = 0;
        while size < BATCH_SIZE
            && let Some((position, id, change)) = self.queue.pop_front()
        {
            let change_size = change.size();
            self.waiting_bytes -= change_size;
            let session = self.sessions[usize::from(position.shard)].as_mut();
            let Some(session) = session.filter(|session| session.number == position.session) else { continue };
            // Those who wait for a dropped change need a write of the shard too.
            session.sent = position.change;
            let Fence { shard, stamp: old, .. } = session.fence;
            let write = writes.entry(shard).or_insert_with(|| ShardWrite { shard, old, new, entities: Vec::new() });
            if change_size > 0 && !session.ended_tenures.contains(&position.tenure) {
                size += change_size;
                count += 1;
                entity_write(write, id, position.tenure).add(change);
            }
        }
        (writes.into_values().collect(), count)
    }

    /// Records that the store has applied a write, which may be only a part of the shard's batch.
    pub(crate) fn restamp(&mut self, write: &ShardWrite, sent_at: Duration) {
        if let Some(session) = &mut self.sessions[usize::from(write.shard)] {
            session.trusted_until = session.trusted_until.max(sent_at.saturating_add(self.trust_time));
            session.fence.stamp = write.new;
        }
    }

    /// Records that the store has the shard's whole batch, and adds the output that may now leave to `released`.
    pub(crate) fn confirm(&mut self, shard: Shard, released: &mut Vec<Output>) {
        let Some(session) = &mut self.sessions[usize::from(shard)] else { return };
        session.committed = session.sent;
        for (_, size, output) in session.held.extract_if(.., |(position, ..)| position.change <= session.committed) {
            self.waiting_bytes -= size;
            released.push(output);
        }
    }

    /// Returns the session, unless that or the tenure has ended.
    fn session(&mut self, position: Position) -> Option<&mut Session<Output>> {
        let session = self.sessions[usize::from(position.shard)].as_mut()?;
        (session.number == position.session && !session.ended_tenures.contains(&position.tenure)).then_some(session)
    }
}

fn entity_write(write: &mut ShardWrite, id: Id, tenure: u64) -> &mut EntityWrite {
    let index = write.entities.iter().rposition(|entity| entity.tenure == tenure).unwrap_or_else(|| {
        write.entities.push(EntityWrite { id, tenure, ..EntityWrite::default() });
        write.entities.len() - 1
    });
    &mut write.entities[index]
}

#[cfg(test)]
mod tests {
    use super::super::rows::TaskStep;
    use super::*;

    const TRUST: Duration = Duration::from_millis(500);
    const FENCE: Fence = Fence { shard: 0, token: 7, stamp: Stamp(1) };

    fn write(journal: &mut Journal<&'static str>, output: &'static str) -> Position {
        let mut position = journal.join(0, 7).expect("a session");
        let steps = vec![TaskStep::CancelAlarms { kind: "a".into(), id: "b".into() }];
        journal.write(&mut position, &"b".into(), Change { steps, ..Change::default() });
        assert_eq!(journal.hold(position, MAX_WAITING / 2, output), None);
        position
    }

    #[test]
    fn output_waits_for_its_own_batch() {
        let mut journal = Journal::new(1, TRUST);
        journal.open(FENCE, Duration::ZERO);
        write(&mut journal, "first");
        let (batch, _) = journal.next_batch(Stamp(2));
        let second = write(&mut journal, "second");
        assert!(journal.is_full());
        let mut released = Vec::new();
        journal.restamp(&batch[0], Duration::ZERO);
        journal.confirm(0, &mut released);
        assert_eq!(released, ["first"]);
        assert_eq!(journal.progress(second), Progress::Pending);
        assert_eq!(journal.next_batch(Stamp(3)).0[0].old, Stamp(2));
    }

    #[test]
    fn ended_tenure_drops_only_its_own_changes() {
        let mut journal = Journal::new(1, TRUST);
        journal.open(FENCE, Duration::ZERO);
        let mut failing = write(&mut journal, "failing");
        let neighbour = write(&mut journal, "neighbour");
        journal.next_batch(Stamp(2));
        journal.write(&mut failing, &"b".into(), Change { erases: true, ..Change::default() });
        let successor = journal.join(0, 7).expect("a session");
        assert_eq!(journal.end_tenure(0, failing.tenure), ["failing"]);
        journal.confirm(0, &mut Vec::new());
        assert_eq!(journal.progress(failing), Progress::Lost);
        assert_eq!(journal.progress(neighbour), Progress::Committed);
        assert!(journal.next_batch(Stamp(3)).0[0].entities.is_empty());
        journal.confirm(0, &mut Vec::new());
        assert_eq!(journal.progress(successor), Progress::Committed);
        assert_eq!(journal.waiting_bytes, 0);
    }

    #[test]
    fn new_session_with_the_same_token_drops_old_changes() {
        let mut journal = Journal::new(1, TRUST);
        journal.open(FENCE, Duration::ZERO);
        let old = write(&mut journal, "old");
        assert_eq!(journal.open(FENCE, Duration::ZERO), ["old"]);
        assert_eq!(journal.hold(old, 1, "read"), Some((Progress::Lost, "read")));
        assert_eq!(journal.next_batch(Stamp(2)).1, 0);
        assert_eq!(journal.waiting_bytes, 0);
    }
}
