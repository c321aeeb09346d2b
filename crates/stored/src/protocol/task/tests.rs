//! Tables that lead from a released row to the rows that follow it.

use std::assert_matches;
use std::num::NonZeroU64;
use std::time::Duration;

use beamline_term::Term;
use rand::SeedableRng;
use rand::rngs::StdRng;
use serde_json::json;

use super::*;
use crate::protocol::jobs::Report;
use crate::protocol::queries::TaskReport;
use crate::protocol::rows::TaskRow;
use crate::protocol::wire::Verdict;

const NOW: Time = Time(1000);
const PLAIN: Policy = Policy { max_attempts: 3, has_handler: false };
const HANDLED: Policy = Policy { has_handler: true, ..PLAIN };
const MARKS: [&str; 3] = [
    "it was started after its host had died",
    "its host died while it ran, so it was started again",
    "its host died twice while it ran, so it was started alone",
];

fn row([kind, id, sender_kind, name]: [&str; 4], attempts: u32) -> TaskRow {
    TaskRow {
        queue: Queue { kind: kind.into(), id: id.into(), sender_kind: sender_kind.into(), name: name.into() },
        number: u64::from(!sender_kind.is_empty()),
        shard: 7,
        delivery_id: "d".into(),
        method: "m".into(),
        request: Encoded::of(&Term::atom("m")),
        on_refusal: None,
        trace: Some(Encoded::of(&1)),
        due: Some(Time(5)),
        attempts,
        error: (attempts > 0).then(|| "old".into()),
    }
}

fn alarm(attempts: u32) -> TaskRow {
    row(["k", "a", "", "n"], attempts)
}

fn series(attempts: u32, failures: u32) -> TaskRow {
    let form = Form::Series(Series { slot: Time(5), period_ms: NonZeroU64::MIN, failures });
    TaskRow { request: form.wrap(&Term::atom("m")), ..alarm(attempts) }
}

fn message(attempts: u32) -> TaskRow {
    TaskRow { on_refusal: Some(Encoded::of(&2)), ..row(["k", "a", "s", "b"], attempts) }
}

fn outbox(attempts: u32) -> TaskRow {
    row(["k", "a", "a transaction", if attempts == 0 { "" } else { "d" }], attempts)
}

fn result(attempts: u32) -> TaskRow {
    row(["k", "a", "job k a", "n"], attempts)
}

fn record(version: u32, failures: u32) -> Option<Encoded> {
    let runner = Term::map([(Term::atom("node"), Term::from("a@b")), (Term::atom("incarnation"), 1.into())]);
    let fields = [
        ("version", version.into()),
        ("on_result", Term::atom("done")),
        ("starts", 2.into()),
        ("failures", failures.into()),
        ("runner", runner),
    ];
    Some(Encoded::of(&Term::map(fields.map(|(name, value)| (Term::atom(name), value)))))
}

/// Returns a job in its second start.
fn job(attempts: u32, failures: u32) -> TaskRow {
    TaskRow { on_refusal: record(1, failures), ..row(["k running", "", "job k a", "n"], attempts) }
}

/// Returns a running job that has waited under the time 2, and has had this many crashes.
fn crashed(crashes: u32) -> TaskRow {
    let task = job(1, 1).decode();
    let job = Job { crashes, place: Some(Time(2)), max_attempts: Some(3), ..task.job().expect("a job").clone() };
    Task { work: Work::Job(job), ..task }.encode()
}

fn marked(row: TaskRow, level: usize) -> TaskRow {
    TaskRow { error: Some(MARKS[level].into()), ..row }
}

fn fault() -> Failure {
    Failure::Fault("new".into(), None)
}

fn unknown() -> Failure {
    Failure::NotUnderstood("new".into())
}

/// Shows a row as its kind, id and name, its progress, its column `attempts`, and what else it counts.
fn describe_row(row: &TaskRow) -> String {
    let task = row.clone().decode();
    let progress = match task.progress {
        Progress::Due(_) => "due",
        Progress::Blocked => "blocked",
        Progress::Retrying(..) => "retrying",
        Progress::Parked(_) => "parked",
    };
    let detail = match (task.mark, task.job(), Form::of(&task)) {
        (Some(mark), ..) => format!(" {mark:?}"),
        (_, Some(job), _) => format!(" used {}", job.failures),
        (.., Some((Form::Series(series), _))) => format!(" series {}", series.failures),
        (.., Some((Form::GivenUp(_), _))) => " handler".to_owned(),
        _ => String::new(),
    };
    format!("{}/{}/{} {progress} {}{detail}", row.queue.kind, row.queue.id, row.queue.name, row.attempts)
}

/// Checks that the first step removes the old row, and shows the others.
fn describe(old: &TaskRow, steps: &[TaskStep]) -> String {
    let TaskRow { queue, number, delivery_id, .. } = old.clone();
    let removal = if queue.kind == "k" {
        TaskStep::Finish { queue, number, delivery_id }
    } else {
        TaskStep::Cancel { queue, number }
    };
    assert_eq!(json!(steps[0]), json!(removal));
    let texts = steps[1..].iter().map(|step| match step {
        TaskStep::Put(row) => describe_row(row),
        TaskStep::Unblock { .. } => "unblock".to_owned(),
        other => format!("{other:?}"),
    });
    Vec::from_iter(texts).join(", ")
}

#[test]
fn failures_and_crashes_lead_to_these_rows() {
    use Failure::{Crash, Hopeless};
    let damaged = TaskRow { request: Encoded::new(&[0]), ..alarm(0) };
    let cases = [
        (alarm(1), fault(), PLAIN, "Retried", "k/a/n retrying 2"),
        (alarm(2), fault(), PLAIN, "Parked", "k/a/n parked 3"),
        (alarm(2), fault(), HANDLED, "GivenUp", "k/a/n due 0 handler"),
        (alarm(9), unknown(), HANDLED, "Retried", "k/a/n retrying 10"),
        (alarm(0), Crash, PLAIN, "Marked", "k/a/n due 0 Shared"),
        (marked(alarm(0), 0), Crash, PLAIN, "Marked", "k/a/n due 0 Staggered"),
        (marked(alarm(2), 1), Crash, PLAIN, "Marked", "k/a/n retrying 2 Alone"),
        (marked(alarm(0), 2), Crash, PLAIN, "Parked", "k/a/n parked 1"),
        (marked(alarm(0), 2), Crash, HANDLED, "GivenUp", "k/a/n due 0 handler"),
        (marked(alarm(0), 2), fault(), PLAIN, "Retried", "k/a/n retrying 1"),
        (marked(damaged, 2), Crash, HANDLED, "Parked", "k/a/n parked 1"),
        (series(9, 1), fault(), PLAIN, "Retried", "k/a/n retrying 10 series 2"),
        (series(0, 2), fault(), PLAIN, "Retried", "k/a/n retrying 1 series 1"),
        (series(2, 2), unknown(), PLAIN, "Retried", "k/a/n retrying 3 series 2"),
        (series(2, 2), fault(), PLAIN, "Parked", "k/a/n due 0 series 0, k/a/n (given up) parked 3"),
        (series(2, 2), fault(), HANDLED, "GivenUp", "k/a/n (d) due 0 handler, k/a/n due 0 series 0"),
        (marked(series(0, 0), 2), Crash, PLAIN, "Parked", "k/a/n parked 1 series 0"),
        (marked(series(0, 0), 2), Crash, HANDLED, "GivenUp", "k/a/n (d) due 0 handler, k/a/n parked 1 series 0"),
        (message(1), fault(), PLAIN, "Retried", "k/a/b retrying 2"),
        (message(2), fault(), PLAIN, "Parked", "k/a/b parked 3"),
        (marked(message(0), 2), Crash, PLAIN, "Parked", "k/a/b parked 1"),
        (outbox(0), fault(), PLAIN, "Retried", "k/a/d retrying 1"),
        (outbox(0), Crash, PLAIN, "Marked", "k/a/ due 0 Shared"),
        (outbox(1), Hopeless("new".into()), PLAIN, "Parked", "unblock, k/a/d parked 2"),
        (TaskRow { on_refusal: record(1, 0), ..outbox(0) }, unknown(), PLAIN, "Retried", "k/a/d retrying 1"),
        (result(2), fault(), PLAIN, "Parked", "k/a/n parked 3"),
        (result(0), Crash, PLAIN, "Marked", "k/a/n due 0 Shared"),
        (job(9, 1), fault(), PLAIN, "Retried", "k jobs/m/n retrying 10 used 2"),
        (job(2, 2), fault(), PLAIN, "GivenUp", "k/a/n due 0"),
        (job(2, 2), unknown(), PLAIN, "Retried", "k jobs/m/n retrying 3 used 2"),
        (job(0, 0), Hopeless("new".into()), PLAIN, "GivenUp", "k/a/n due 0"),
        (crashed(3), Crash, PLAIN, "Retried", "k jobs/m/n retrying 2 used 2"),
        (crashed(4), Crash, PLAIN, "GivenUp", "k/a/n due 0"),
        (job(0, 0), Crash, PLAIN, "Retried", "k jobs/m/n retrying 1 used 1"),
        (job(0, 0), Crash, Policy { max_attempts: 1, ..PLAIN }, "GivenUp", "k/a/n due 0"),
    ];
    for (row, failure, policy, expected_fate, expected) in cases {
        let (fate, steps) = after_failure(&row.clone().decode(), &failure, policy, NOW, &mut StdRng::seed_from_u64(0));
        assert_eq!(describe(&row, &steps), expected, "{failure:?} of {row:?}");
        assert!(format!("{fate:?}").starts_with(expected_fate), "{fate:?} after {failure:?} of {row:?}");
    }
}

#[test]
fn retries_come_after_these_milliseconds() {
    let cases = [
        (alarm(0), fault(), 1000..=1500),
        (message(1), fault(), 2000..=2500),
        (message(u32::MAX), unknown(), 60_000..=60_500),
        (series(4, 1), fault(), 2000..=2500),
        (series(4, 1), unknown(), 16_000..=16_500),
        (job(4, 1), fault(), 12_000..=20_000),
        (job(4, 1), Failure::Fault("new".into(), Some(Duration::from_millis(7))), 7..=7),
        // These go back to their place in the queue.
        (job(4, 0), Failure::Crash, -995..=-995),
        (crashed(1), Failure::Crash, -998..=-998),
        (crashed(2), Failure::Crash, 3000..=5000),
    ];
    for (row, failure, expected) in cases {
        for seed in 0..20 {
            let (_, steps) =
                after_failure(&row.clone().decode(), &failure, PLAIN, NOW, &mut StdRng::seed_from_u64(seed));
            let [_, TaskStep::Put(TaskRow { due: Some(due), .. })] = &steps[..] else { panic!("{steps:?}") };
            assert!(expected.contains(&(due.0 - NOW.0)), "{due:?} after {failure:?} of {row:?}");
        }
    }
}

#[test]
fn start_depends_on_crashes_and_attempts() {
    let (runner, _) = job(0, 0).decode().run().expect("it runs");
    let cases = [
        (0, 1, r#"Exhausted(Hopeless("old"))"#),
        (1, 2, "Allowed(Shared)"),
        (2, 3, "Allowed(Staggered)"),
        (2, 2, "Allowed(Alone)"),
        (3, 20, "Allowed(Staggered)"),
        (4, 20, "Allowed(Alone)"),
    ];
    for (crashes, max_attempts, expected) in cases {
        let task = crashed(crashes).decode();
        let waiting = Job { runner: None, ..task.job().expect("a job").clone() };
        assert_eq!(format!("{:?}", waiting.may_start(&task, &runner, Time(5), max_attempts)), expected);
        assert_matches!(waiting.may_start(&task, &runner, Time(4), max_attempts), JobStart::Outdated);
    }
}

#[test]
fn verdicts_lead_to_these_rows() {
    let cases = [
        (marked(alarm(3), 1), "k/a/n due 0", ""),
        (series(2, 2), "k/a/n due 0 series 2", "k/a/n due 0 series 0"),
        (message(3), "unblock, k/a/b due 0", "unblock"),
        (job(2, 2), "k running//n due 0 used 0", "k/a/n due 0"),
    ];
    for (row, retried, discarded) in cases {
        for (verdict, expected) in [(Verdict::Retry, retried), (Verdict::Discard, discarded)] {
            let steps = after_verdict(row.clone().decode(), verdict, NOW, &mut StdRng::seed_from_u64(0));
            assert_eq!(describe(&row, &steps), expected);
        }
    }
}

#[test]
fn only_a_result_counts_from_an_earlier_start() {
    let cases = [
        (Report::Value(1.into()), ["k/a/n due 0"; 2]),
        (Report::Refused(1.into()), ["k/a/n due 0"; 2]),
        (Report::Unstorable("e".into()), [r#"Hopeless("e")"#; 2]),
        (Report::Interrupted, ["outdated", "k jobs/m/n retrying 1 used 1"]),
        (Report::Snoozed(7), ["outdated", "k jobs/m/n due 0 used 1"]),
        (Report::Crashed, ["outdated", "Crash"]),
        (Report::NotUnderstood("e".into()), ["outdated", r#"NotUnderstood("e")"#]),
        (Report::Fault("e".into(), Some(7)), ["outdated", r#"Fault("e", Some(7ms))"#]),
    ];
    let task = job(1, 1).decode();
    for (report, expected) in cases {
        let found = [1, 2].map(|start| match task.job().expect("a job").end(&task, start, report.clone(), NOW) {
            JobEnd::Outdated => "outdated".to_owned(),
            JobEnd::Becomes(next) => describe_row(&next.encode()),
            JobEnd::Failed(failure) => format!("{failure:?}"),
        });
        assert_eq!(found, expected);
    }
}

#[test]
fn rows_are_written_as_they_were_read() {
    let known = [
        alarm(0),
        series(2, 1),
        message(0),
        outbox(0),
        outbox(1),
        result(1),
        job(2, 1),
        crashed(2),
        row(["k", "a b", "job k a b", ""], 0),
    ];
    let unknown = [
        TaskRow { on_refusal: record(2, 0), ..job(0, 0) },
        TaskRow { on_refusal: record(1, 0), ..alarm(0) },
        TaskRow { on_refusal: record(1, 0), ..row(["k jobs", "m", "job k a", "n"], 0) },
        row(["k sleeping", "m", "job k a", "n"], 0),
    ];
    // The order of a record's fields does not matter.
    let columns = |mut row: TaskRow| (row.on_refusal.take().map(|record| record.term()), json!(row));
    for (rows, is_unknown) in [(&known[..], false), (&unknown[..], true)] {
        for row in rows {
            let marked = [0, 1, 2].map(|level| marked(row.clone(), level));
            for row in marked.into_iter().chain([row.clone(), TaskRow { due: None, ..row.clone() }]) {
                let task = row.clone().decode();
                assert_eq!(matches!(task.work, Work::Unknown { .. }), is_unknown, "{row:?}");
                assert_eq!(columns(task.encode()), columns(row));
            }
        }
    }
}

#[test]
fn crash_mark_of_a_healthy_task_is_no_error() {
    let error = |row| serde_json::from_value::<TaskReport>(json!(row)).expect("a report").for_operator().error;
    for level in 0..MARKS.len() {
        assert_eq!(error(marked(alarm(0), level)), None);
        assert_eq!(error(marked(result(0), level)), None);
    }
    assert_eq!(error(message(1)).as_deref(), Some("old"));
}
