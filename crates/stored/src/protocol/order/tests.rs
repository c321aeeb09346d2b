//! The order of a page, as a table.

use super::*;
use crate::protocol::rows::Encoded;

/// In `a5`, the letter names the queue, and a capital is an alarm. A `!` marks a retry, and a blocked message has no time.
fn row((number, text): (usize, &str)) -> TaskRow {
    let (name, time) = text.split_at(1);
    let sender_kind = if name == name.to_uppercase() { "" } else { "kind" };
    TaskRow {
        queue: Queue { kind: "kind".into(), id: "id".into(), sender_kind: sender_kind.into(), name: name.into() },
        number: number as u64,
        shard: 0,
        delivery_id: text.into(),
        method: String::new(),
        request: Encoded::new(&[]),
        on_refusal: None,
        trace: None,
        due: time.trim_end_matches('!').parse().ok().map(Time),
        attempts: time.ends_with('!').into(),
        error: None,
    }
}

/// Plans the first `size` of these rows at the time 50.
fn plan(stored: &str, size: usize) -> Plan {
    let mut rows = Vec::from_iter(stored.split(' ').enumerate().map(row));
    let mut queues = Vec::new();
    let mut alarms = Vec::new();
    for rows in rows.chunk_by(|one, other| one.queue == other.queue) {
        let Queue { sender_kind, name, .. } = rows[0].queue.clone();
        let since = rows.iter().filter_map(|row| row.due).min().expect("a time");
        if rows[0].queue.is_alarm() && !rows[0].has_failed() {
            alarms.push(NextAlarm { name: name.clone(), due: since });
        }
        queues.push(DueQueue { sender_kind, name, since, number: 0, count: rows.len() });
    }
    rows.truncate(size);
    let page = Page { queues, is_from_search: true, is_full: rows.len() == size, rows };
    Plan::new(page, &Alarms::from_answer(alarms), Time(50))
}

fn rest(plan: &mut Plan) -> String {
    Vec::from_iter(std::iter::from_fn(|| plan.take(Time::MAX)).map(|entry| entry.task.delivery_id)).join(" ")
}

#[test]
fn tasks_run_by_time_until_an_alarm_is_missing() {
    for (stored, size, expected, blocks) in [
        ("a1 a6 a9 b2 X5 Y8", 9, "a1 b2 X5 a6 Y8 a9", 0),
        ("a1 a6 a9 b2 X5 Y8", 5, "a1 b2 X5 a6", 0),
        ("a1 a6 a9 b2 X5 Y8", 3, "a1", 0),
        ("X5 a5", 9, "a5 X5", 0),
        ("a1 a6 X5!", 9, "a1 X5! a6", 0),
        ("a1 a6 X5!", 2, "a1", 0),
        ("a7 a1 a8 X5", 9, "a7 a1 X5 a8", 0),
        ("a7 a1 a8 X5", 1, "a7", 0),
        ("a70 X60", 1, "a70", 0),
        ("a3! a a7 X5", 9, "a3! a X5 a7", 0),
        ("X5 a a7", 9, "X5 a a7", 0),
        ("a3! a a a X5", 3, "a3!", 0),
        ("a7! a1 X5", 9, "X5 a7! a1", 0),
        ("a7! a1 X5", 2, "", 1),
        ("a60! a1 b! b2 X5", 9, "X5", 2),
    ] {
        let mut plan = plan(stored, size);
        assert_eq!((&*rest(&mut plan), plan.blocks.len()), (expected, blocks), "{size} of {stored}");
    }
}

#[test]
fn changed_alarm_loses_its_place() {
    for (change, expected) in [
        (AlarmChange::Cancelled("X".into()), "a1 a6 Y8 a9"),
        (AlarmChange::AllCancelled, "a1 a6 a9"),
        (AlarmChange::Set("X".into(), Time(7)), "a1 a6"),
        (AlarmChange::Set("Z".into(), Time(0)), ""),
    ] {
        let mut plan = plan("a1 a6 a9 X5 Y8", 9);
        plan.apply(&change);
        assert_eq!(rest(&mut plan), expected);
    }
}

#[test]
fn alarm_waits_for_another_page_after_a_failure_with_messages_behind_it() {
    let mut plan = plan("a1 a2 b3 X5", 9);
    let first = plan.take(Time::MAX).expect("a task");
    plan.failed(&first);
    assert_eq!(rest(&mut plan), "b3");
    assert!(!plan.is_finished());
}
