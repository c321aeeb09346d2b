//! What the store's queries cost, with a backlog and next to an old transaction.

use std::time::Instant;

use beamline::prelude::*;
use beamline::{ErrorChain, Outcome, testing};
use beamline_stored::internal::{IfMissing, POSTGRES_STEPS, Query, Question, Time, backend};
use test_support::{until, until_async};
use whole_clusters::{DEADLINE, Postgres};

use super::worker::Work;
use super::{OpenTransaction, number, start_host, start_server, store_at};

/// Counts the buffers that a call reads, and then undoes it.
const MEASURE: &str = "CREATE FUNCTION buffers(call text) RETURNS integer LANGUAGE plpgsql AS $$
DECLARE plan json;
BEGIN
    BEGIN
        EXECUTE 'EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) SELECT ' || call INTO plan;
        RAISE 'undo';
    EXCEPTION WHEN raise_exception THEN END;
    RETURN (plan #>> '{0,Plan,Shared Hit Blocks}')::integer + (plan #>> '{0,Plan,Shared Read Blocks}')::integer;
END $$";

/// The entity `r` has all the rows. The numbers and times below 1 000 000 are those of deleted rows, if there are any.
fn calls() -> Vec<String> {
    let mut calls = Vec::from_iter(
        [
            "take_v2('k', '[{\"shard\": 1, \"token\": 0}]')",
            "checked_v3(NULL)",
            "state_v2('k', 'r')",
            "key_v2('k', 'r', '1000005', 0)",
            "used_keys_v2('k', 'r', '{1000005, 1002900, none}')",
            "events_v2('k', 'r', 1000005)",
            "due_queues_v2('k', 'r', 1000000, 9000000, 64)",
            r#"next_tasks_v2('[{"kind": "k", "id": "r", "size": 64,
                "queues": [{"sender_kind": "k", "name": "s", "number": 1000000}]}]')"#,
            "due_entities_v2('k', '{1}', '{}', 1000000, 9000000)",
            "due_entities_v2('k', '{2}', '{}', 1000000, 9000000)",
            "backlog_v2('k', '{1}', 9000000, 9000000)",
            "parked_v2('k')",
            "failed_task_v2('k', 'd')",
            "named_jobs_v2('job k r', '{1000005, 1002900, none}')",
            "due_jobs_v2('k jobs', 'm', '{1}', '{}', 1000000, 9000000)",
            "due_jobs_v2('k jobs', 'm', '{2}', '{}', 1000000, 9000000)",
            "due_jobs_v2('k jobs', 'other', '{1}', '{}', 0, 9000000)",
            r#"walk_v3('k', '{"id": "r", "sender_kind": "k", "name": "s", "number": 1000000}', 10000, '{m}', 0)"#,
            r#"counts_v3('k', '{"id": "r", "sender_kind": "k", "name": "s", "number": 1000000}', 1000)"#,
            "stranded_v3('k jobs', '{m}', '{1}')",
            "expire_v2(1000000, 1000100)",
        ]
        .map(|call| format!("beamline_{call}")),
    );
    let queue = r#"'[{"owner": 1, "id": "r", "sender_kind": "k", "name": "s", "number": 1002900, "due": 5}]'"#;
    let place = |set: &str| {
        format!(
            "{set}_owners => '{{1}}', {set}_ids => '{{r}}', {set}_sender_kinds => '{{k}}', {set}_names => '{{s}}',
            {set}_kinds => '{{k}}', {set}_numbers => '{{1002900}}', {set}_delivery_ids => '{{d}}'"
        )
    };
    let rest = "task_shards => '{1}', task_methods => '{m}', task_requests => '{x}', task_times => '{5}',
        task_attempts => '{1}', task_errors => '{e}'";
    let queues = ["cancelled_alarms", "blocked_queues", "unblocked_queues"].map(|set| format!("{set} => {queue}"));
    for set in queues.into_iter().chain([place("removed"), format!("{}, {rest}", place("task"))]) {
        calls.push(format!("beamline_commit_v2('k', '{{1}}', '{{7}}', 8, {set})"));
    }
    calls
}

fn add_rows(server: &Postgres, first: u64, last: u64) {
    let numbers = format!("FROM generate_series({first}, {last}) n");
    server.execute(&[
        &format!("INSERT INTO beamline_tasks_v1 SELECT 'k', 'r', 'k', 's', n, 1, 'd', 'm', 'x', NULL, NULL, n, 0, NULL {numbers}"),
        &format!("INSERT INTO beamline_tasks_v1 SELECT 'k jobs', 'm', 'job k r', n, 1, 1, 'd', 'm', 'x', NULL, NULL, n, 0, NULL {numbers}"),
        &format!("INSERT INTO beamline_keys_v1 SELECT 'k', 'r', n, 'a', 'b', n {numbers}"),
        &format!("INSERT INTO beamline_events_v1 SELECT 'k', 'r', n, 0, 0, 'e', 'json', '1', 0, n {numbers}"),
    ]);
}

/// The first run of each call makes its plans.
fn measure(server: &Postgres) -> Vec<u64> {
    let queries = Vec::from_iter(calls().iter().map(|call| format!("SELECT buffers($call${call}$call$)")));
    let output = server.execute(&Vec::from_iter(queries.iter().chain(&queries).map(String::as_str)));
    output.lines().skip(queries.len()).map(|line| line.parse().expect("a number")).collect()
}

#[test]
fn heavy_queries_read_as_many_buffers_with_a_backlog_and_deleted_rows() {
    let Some(server) = start_server("heavy_queries_read_as_many_buffers_with_a_backlog_and_deleted_rows") else {
        return;
    };
    server.execute(&POSTGRES_STEPS);
    server.execute(&[
        MEASURE,
        "INSERT INTO beamline_store_v1 VALUES ('x'); INSERT INTO beamline_fences_v1 VALUES ('k', 1, 0, 7)",
    ]);
    add_rows(&server, 1_000_000, 1_003_999);
    let small = measure(&server);
    let check = |situation: &str| {
        for ((call, small), large) in calls().iter().zip(&small).zip(measure(&server)) {
            assert!(large <= small * 3 / 2 + 20, "{call} reads {large} buffers {situation}, and {small} before");
        }
    };
    add_rows(&server, 1_004_000, 1_060_000);
    check("with a backlog");
    add_rows(&server, 1, 60_000);
    server.execute(&["ANALYZE"]);
    check("with statistics");
    let _dump = OpenTransaction::begin(&server, "SELECT 1");
    server.execute(&[
        "DELETE FROM beamline_tasks_v1 WHERE due < 1000000",
        "DELETE FROM beamline_keys_v1 WHERE expires < 1000000",
        "DELETE FROM beamline_events_v1 WHERE number < 1000000",
    ]);
    check("next to an old transaction");
}

/// Returns how many index entries of the tasks a host has read, from its start to its end.
async fn entries_read(server: &Postgres, work: impl AsyncFnOnce(&Node) -> Outcome) -> Outcome<u64> {
    let count = || {
        number(
            server,
            "SELECT coalesce(sum(idx_tup_read), 0) FROM pg_stat_user_indexes WHERE relname = 'beamline_tasks_v1'",
        )
    };
    let before = count();
    let (node, workers) = start_host(store_at(server.port())).await?;
    work(&node).await?;
    assert!(node.drain(DEADLINE).await);
    drop((node, workers));
    // A backend reports its statistics when it exits.
    until("the host has left", || number(server, "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'") == 0)
        .await;
    Ok(count() - before)
}

#[tokio::test]
async fn loads_and_empty_polls_call_no_function_and_keep_to_the_indexes() -> Outcome {
    let Some(server) = start_server("loads_and_empty_polls_call_no_function_and_keep_to_the_indexes") else {
        return Ok(());
    };
    server.execute(&["ALTER ROLE app SET track_functions = 'pl'"]);
    entries_read(&server, async |node| {
        // The planner now knows that reading a whole table is cheapest.
        server.execute(&["ANALYZE"]);
        for id in ["a", "b", "c"] {
            assert_eq!(node.entity_set::<super::WorkerClient>()?.get(id).add(1).timeout(DEADLINE).await?, 1);
        }
        Ok(())
    })
    .await?;
    let calls =
        |names| number(&server, &format!("SELECT count(*) FROM pg_stat_user_functions WHERE funcname ~ '{names}'"));
    assert_eq!(calls("commit"), 1);
    assert_eq!(calls("state|next_alarms|due_entities|fences"), 0);
    let scanned = "SELECT sum(seq_tup_read) FROM pg_stat_user_tables WHERE relname ~ 'states|tasks|fences'";
    assert_eq!(number(&server, scanned), 0);
    Ok(())
}

#[tokio::test]
async fn poll_after_empty_ones_finds_a_task_at_either_end_of_its_period() -> Outcome {
    let Some(server) = start_server("poll_after_empty_ones_finds_a_task_at_either_end_of_its_period") else {
        return Ok(());
    };
    let store = store_at(server.port());
    backend(&store).open(IfMissing::Create("first".into())).await?;
    add_rows(&server, 50, 50);
    for (since, until, count) in [(0, 49, 0), (51, 99, 0), (50, 99, 1), (0, 49, 0), (0, 50, 1), (0, 99, 1)] {
        let query = Query::DueEntities { shards: vec![1], skipped: Vec::new(), since: Time(since), until: Time(until) };
        let poll = ["other", "k"].map(|kind| Question { kind, query: query.clone() });
        let answers = backend(&store).read(&poll).await?;
        let counts = Vec::from_iter(answers.iter().map(|groups| groups.as_array().map(Vec::len)));
        assert_eq!(counts, [Some(0), Some(count)], "from {since} to {until}");
    }
    Ok(())
}

/// It holds the lock of another table by then, so a longer wait could make a restore lose a deadlock.
#[tokio::test]
async fn load_only_waits_briefly_for_a_locked_table() -> Outcome {
    let Some(server) = start_server("load_only_waits_briefly_for_a_locked_table") else { return Ok(()) };
    let store = store_at(server.port());
    backend(&store).open(IfMissing::Create("first".into())).await?;
    let _restore = OpenTransaction::begin(&server, "LOCK beamline_states_v1");
    let load = [Question { kind: "k", query: Query::State { id: "a".into() } }];
    let error = backend(&store).read(&load).await.expect_err("the table is locked");
    let error = ErrorChain(&error).to_string();
    assert!(error.contains("lock timeout"), "{error}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn heavy_delivery_next_to_an_old_transaction_does_not_reread_the_delivered_messages() -> Outcome {
    const MESSAGES: u32 = 12_000;
    let test = "heavy_delivery_next_to_an_old_transaction_does_not_reread_the_delivered_messages";
    let Some(server) = start_server(test) else { return Ok(()) };
    let _dump = OpenTransaction::begin(&server, "SELECT 1");
    let started = Instant::now();
    let read = entries_read(&server, async |node| {
        let workers = node.entity_set::<super::WorkerClient>()?;
        for _ in 0..MESSAGES / 100 {
            workers.get("sender").send("receiver".into(), Work::Quick, 100).timeout(DEADLINE).await?;
        }
        until_async("all arrive", async || {
            workers.get("receiver").add(0).await.is_ok_and(|count| count == u64::from(MESSAGES))
        })
        .await;
        Ok(())
    })
    .await?;
    // Passing the earlier ones for each page would take 94 entries for each message, in each of two indexes. A sweep and the
    // gauges pass all of them every few seconds.
    let limit = u64::from(MESSAGES) * (40 + started.elapsed().as_secs());
    assert!(read < limit, "{read} entries were read, and the limit is {limit}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn heavy_failing_receiver_with_a_backlog_holds_up_only_that_queue() -> Outcome {
    let Some(server) = start_server("heavy_failing_receiver_with_a_backlog_holds_up_only_that_queue") else {
        return Ok(());
    };
    let (node, workers) = start_host(store_at(server.port())).await?;
    workers.get("sender").send("stuck".into(), Work::Failing, 1).timeout(DEADLINE).await?;
    workers.get("overdue").schedule(Work::Quick, Duration::from_hours(1), 1).timeout(DEADLINE).await?;
    assert!(node.drain(DEADLINE).await);
    // All of them have the same time, and the alarm is behind them in the index.
    server.execute(&[
        "INSERT INTO beamline_tasks_v1 SELECT kind, id, sender_kind, name, number + n, shard, n, method, request, NULL, NULL, 5, 0, NULL
        FROM beamline_tasks_v1, generate_series(1, 30000) n WHERE id = 'stuck'",
        "UPDATE beamline_tasks_v1 SET due = 5 WHERE id = 'overdue'",
    ]);
    let (_node, workers) = start_host(store_at(server.port())).await?;
    workers.get("other sender").send("stuck".into(), Work::Quick, 1).timeout(DEADLINE).await?;
    for id in ["overdue", "stuck"] {
        until_async("a task next to the backlog runs", async || {
            workers.get(id).add(0).await.is_ok_and(|count| count == 1)
        })
        .await;
    }
    let due = "SELECT count(*) FROM beamline_tasks_v1 WHERE due IS NOT NULL AND attempts = 0";
    until("no poll finds the blocked messages", || number(&server, due) == 0).await;
    assert_eq!(number(&server, "SELECT count(*) FROM beamline_tasks_v1"), 30_001);
    Ok(())
}

macro_rules! kinds {
    ($($name:ident $kind:tt)*) => {
        $(
            #[derive(Default, serde::Deserialize, serde::Serialize)]
            struct $name(u8);

            #[beamline::entity(kind = $kind, id = u8, stored)]
            impl $name {
                pub async fn set(&mut self) {
                    self.0 = 1;
                }
            }
        )*

        /// Each kind gets a `Store` of its own, as it does from `Store::from_env`.
        async fn host_kinds(node: &Node, port: u16) -> Outcome {
            $(
                let set = node.host::<$name>().store(store_at(port)).join_timeout(Duration::ZERO).start().await?;
                set.get(1).set().timeout(DEADLINE).await?;
            )*
            Ok(())
        }
    };
}

kinds!(A "a" B "b" C "c" D "d" E "e" F "f" G "g" H "h");

#[tokio::test]
async fn heavy_idle_host_makes_few_queries_however_many_kinds_it_has() -> Outcome {
    let Some(server) = start_server("heavy_idle_host_makes_few_queries_however_many_kinds_it_has") else {
        return Ok(());
    };
    let node = testing::node().await?;
    host_kinds(&node, server.port()).await?;
    let started = Instant::now();
    server.execute(&["ALTER SYSTEM SET log_statement = 'all'", "SELECT pg_reload_conf()"]);
    let count =
        || std::fs::read_to_string(server.folder().join("log")).expect("a log").matches("/* beamline */").count();
    until("the host has made 60 queries", || count() >= 60).await;
    let rate = count() as f64 / started.elapsed().as_secs_f64();
    assert!(rate < 9.0, "{rate} queries a second");
    assert!(number(&server, "SELECT count(*) FROM pg_stat_activity WHERE usename = 'app'") <= 6);
    Ok(())
}
