//! Plays the store for a writer with one shard.

use std::assert_matches;

use super::*;
use crate::error::{Cause, store_error};
use crate::protocol::journal::{Position, Progress};
use crate::protocol::recovery::{Recovery, Verdict};
use crate::protocol::rows::Change;
use crate::protocol::times::TRUST_TIME;

const CLAIM: Claim = Claim { shard: 0, token: 7 };
const FENCE: Fence = Fence { shard: 0, token: 7, stamp: Stamp(0) };

struct Bench {
    writer: Writer<&'static str>,
    now: Duration,
    stamps: i64,
}

impl Bench {
    fn new() -> Bench {
        let mut bench = Bench { writer: Writer::new(1, TRUST_TIME), now: Duration::ZERO, stamps: 0 };
        bench.writer.claim(CLAIM, "claim");
        assert_matches!(bench.request(), Some(Request::Take(_)));
        bench.answer(Answer::Fences(Ok(vec![FENCE])));
        assert_eq!(bench.effects(), ["release claim"]);
        assert!(bench.request().is_none());
        bench
    }

    fn request(&mut self) -> Option<Request> {
        self.stamps += 1;
        self.writer.next_request(self.now, Stamp(self.stamps))
    }

    fn answer(&mut self, answer: Answer) {
        self.now += Duration::from_millis(10);
        self.writer.answered(answer, self.now);
    }

    /// Changes an entity, whose reply is its id.
    fn write(&mut self, id: &'static str) -> Position {
        let journal = &mut self.writer.journal;
        let mut position = journal.join(0, CLAIM.token).expect("a session");
        journal.write(&mut position, &id.into(), Change { erases: true, ..Change::default() });
        assert_eq!(journal.hold(position, 1, id), None);
        position
    }

    /// Expects a commit of these entities, and returns its old and new stamps.
    #[track_caller]
    fn commit(&mut self, ids: &[&str], answer: Answer) -> (Stamp, Stamp) {
        let Some(Request::Commit(writes)) = self.request() else { panic!("expected a commit") };
        assert_eq!(Vec::from_iter(writes[0].entities.iter().map(|entity| &*entity.id)), ids);
        self.answer(answer);
        (writes[0].old, writes[0].new)
    }

    #[track_caller]
    fn pause(&mut self) -> Duration {
        let Some(Request::Pause(time)) = self.request() else { panic!("expected a pause") };
        self.answer(Answer::Paused);
        time
    }

    /// Expects a probe, and returns the stamp that it asks for.
    #[track_caller]
    fn probe(&mut self, answer: Answer) -> Stamp {
        let Some(Request::Probe { writes, .. }) = self.request() else { panic!("expected a probe") };
        assert!(writes[0].entities.is_empty());
        assert_eq!(writes[0].old, writes[0].new);
        self.answer(answer);
        writes[0].old
    }

    #[track_caller]
    fn fail_while_the_store_works(&mut self, ids: &[&str], cause: Cause) {
        self.commit(ids, failed(cause));
        self.pause();
        self.probe(applied());
    }

    fn effects(&mut self) -> Vec<String> {
        let mut texts = Vec::new();
        for effect in self.writer.take_effects() {
            match effect {
                Effect::Release(outputs, _) => texts.extend(outputs.iter().map(|output| format!("release {output}"))),
                Effect::Fail(outputs, _) => texts.extend(outputs.iter().map(|output| format!("fail {output}"))),
                Effect::Dropped(write, _) => texts.push(format!("drop {}", write.id)),
                Effect::Rejected(_) => texts.push("rejected".to_owned()),
                Effect::Restored(_) => texts.push("restored".to_owned()),
                Effect::Blamed { .. } | Effect::Finished { .. } => {}
            }
        }
        texts
    }
}

fn applied() -> Answer {
    Answer::Written(Ok(vec![0]))
}

fn other_stamp() -> Answer {
    Answer::Written(Ok(Vec::new()))
}

fn failed(cause: Cause) -> Answer {
    Answer::Written(Err(store_error(cause, "failed")))
}

#[test]
fn answer_is_lost_then_the_probe_succeeds_then_the_database_is_restored() {
    let mut bench = Bench::new();
    bench.write("earlier");
    bench.commit(&["earlier"], applied());
    assert_eq!(bench.effects(), ["release earlier"]);

    let position = bench.write("a");
    let (old, new) = bench.commit(&["a"], failed(Cause::Interrupted));
    bench.pause();
    assert_eq!(bench.probe(applied()), old);
    assert!(bench.effects().is_empty());

    // The backup is from before the earlier commit, so it has neither stamp.
    assert_eq!(bench.commit(&["a"], other_stamp()), (old, new));
    assert_eq!(bench.effects(), ["rejected", "fail a"]);
    assert_eq!(bench.writer.journal.progress(position), Progress::Lost);
    assert_matches!(bench.request(), Some(Request::ReadFences));
    bench.answer(Answer::Fences(Ok(vec![FENCE])));

    let mut recovery = Recovery::new("store".to_owned(), false);
    recovery.suspect_restore();
    assert!(recovery.next_request(bench.now).is_some());
    assert_eq!(recovery.answered(Ok("store"), false, bench.now), Verdict::Unchanged);
    assert!(recovery.take_restore());
    assert_eq!(recovery.next_request(bench.now), None);

    bench.writer.claim(CLAIM, "claim");
    assert_matches!(bench.request(), Some(Request::Take(_)));
    bench.answer(Answer::Fences(Ok(vec![Fence { stamp: Stamp(-1), ..FENCE }])));
    bench.write("b");
    assert_eq!(bench.commit(&["b"], applied()).0, Stamp(-1));
    assert_eq!(bench.effects(), ["release claim", "release b"]);
}

#[test]
fn batch_is_not_copied_and_trust_counts_from_its_request() {
    let mut bench = Bench::new();
    let position = bench.write("a");
    let sent_at = bench.now;
    let Some(Request::Commit(writes)) = bench.request() else { panic!("expected a commit") };
    let address = writes.as_ptr();
    drop(writes);
    bench.answer(applied());
    assert_matches!(&bench.writer.take_effects()[..], [Effect::Release(_, writes)] if writes.as_ptr() == address);
    assert_eq!(bench.writer.journal.trusted_until(position), sent_at + TRUST_TIME);
}

#[test]
fn slow_batch_that_has_applied_is_not_sent_again() {
    let mut bench = Bench::new();
    bench.write("a");
    let (old, new) = bench.commit(&["a"], failed(Cause::Stuck));
    bench.pause();
    assert_eq!(bench.probe(other_stamp()), old);
    assert_eq!(bench.probe(applied()), new);
    assert_eq!(bench.effects(), ["release a"]);
}

#[test]
fn outage_blames_nobody() {
    let mut bench = Bench::new();
    bench.write("a");
    bench.write("b");
    bench.commit(&["a", "b"], failed(Cause::Stuck));
    for millis in [50, 100, 200, 400, 800, 1000, 1000] {
        assert_eq!(bench.pause(), Duration::from_millis(millis));
        bench.probe(failed(Cause::Outage));
    }
    bench.pause();
    bench.probe(applied());
    bench.commit(&["a", "b"], applied());
    assert_eq!(bench.effects(), ["release a", "release b"]);
}

#[test]
fn only_three_interruptions_in_a_row_split_a_batch() {
    let mut bench = Bench::new();
    bench.write("a");
    bench.write("b");
    for cause in [Cause::Interrupted, Cause::Outage, Cause::Interrupted, Cause::Interrupted, Cause::Interrupted] {
        bench.fail_while_the_store_works(&["a", "b"], cause);
    }
    let (_, first) = bench.commit(&["a"], applied());
    assert!(bench.effects().is_empty());
    assert_eq!(bench.commit(&["b"], applied()).0, first);
    assert_eq!(bench.effects(), ["release a", "release b"]);
}

#[test]
fn rejection_fails_only_its_entity() {
    let mut bench = Bench::new();
    for id in ["a", "b", "c"] {
        bench.write(id);
    }
    bench.commit(&["a", "b", "c"], failed(Cause::Rejected));
    bench.commit(&["a"], failed(Cause::Rejected));
    bench.commit(&[], applied());
    bench.commit(&["b", "c"], applied());
    assert_eq!(bench.effects(), ["drop a", "fail a", "release b", "release c"]);
}

#[test]
fn slow_entity_is_barred_and_later_sent_alone() {
    let mut bench = Bench::new();
    bench.write("a");
    bench.fail_while_the_store_works(&["a"], Cause::Stuck);
    bench.fail_while_the_store_works(&["a"], Cause::Stuck);
    bench.commit(&[], applied());
    assert_eq!(bench.effects(), ["drop a", "fail a"]);

    bench.write("a");
    bench.write("b");
    bench.commit(&["b"], applied());
    assert_eq!(bench.effects(), ["drop a", "fail a", "release b"]);

    bench.now += Duration::from_secs(2);
    bench.write("a");
    bench.write("b");
    bench.commit(&["b"], applied());
    bench.commit(&["a"], applied());
    assert_eq!(bench.effects(), ["release a", "release b"]);
}

#[test]
fn changed_stamp_is_a_restore_unless_the_token_is_later() {
    let changed = Fence { stamp: Stamp(-1), ..FENCE };
    for (stored, effects) in [
        (vec![FENCE], &[][..]),
        (vec![], &["fail a", "restored"]),
        (vec![changed], &["fail a", "restored"]),
        (vec![Fence { token: 8, ..changed }], &["fail a"]),
    ] {
        let mut bench = Bench::new();
        bench.write("a");
        assert!(!bench.writer.compare_fences(vec![FENCE]));
        assert!(bench.writer.compare_fences(vec![changed]));
        assert_matches!(bench.request(), Some(Request::ReadFences));
        bench.answer(Answer::Fences(Ok(stored)));
        assert_eq!(bench.effects(), effects);
    }
}

#[test]
fn failing_claims_do_not_starve_a_batch() {
    let mut bench = Bench::new();
    let claim = Claim { token: 8, ..CLAIM };
    bench.write("a");
    bench.writer.claim(claim, "first");
    assert_matches!(bench.request(), Some(Request::Take(_)));
    bench.answer(Answer::Fences(Err(store_error(Cause::Outage, "down"))));
    bench.writer.claim(claim, "second");
    assert!(bench.effects().is_empty());
    bench.pause();
    bench.commit(&["a"], applied());
    assert_eq!(bench.effects(), ["release first", "release a"]);
}

#[test]
fn stopped_writer_starts_no_session() {
    let mut bench = Bench::new();
    bench.write("a");
    bench.writer.claim(Claim { token: 8, ..CLAIM }, "claim");
    assert_matches!(bench.request(), Some(Request::Take(_)));
    assert_eq!(bench.writer.stop(), ["a"]);
    bench.answer(Answer::Fences(Ok(vec![FENCE])));
    bench.writer.claim(CLAIM, "late");
    assert!(bench.request().is_none());
    assert!(bench.writer.journal.fences().is_empty());
}
