//! One entity cannot stop the others.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use beamline::prelude::*;
use beamline::stored::Store;
use beamline::{EntitySet, Outcome, testing};
use beamline_entities::internal::shard_of_id;
use beamline_stored::internal::{Query, Question, backend};
use test_support::{until_async, until_ok};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use whole_clusters::{DEADLINE, HOST};

use super::worker::{Outside, Work, WorkerClient};
use super::{OpenTransaction, builder, number, start_host, start_server, store_at};

/// Returns some ids in the shard of "bad", and some elsewhere.
fn neighbours() -> Vec<String> {
    let ids = || (0..).map(|number| format!("n{number}"));
    ids().filter(|id| shard_of_id(id, 256) == shard_of_id("bad", 256)).take(4).chain(ids().take(8)).collect()
}

/// Changes "bad" between its neighbours, and returns its error. Each of the others must succeed at its first attempt.
async fn fail_among_neighbours(workers: &EntitySet<WorkerClient>) -> Outcome<String> {
    let mut before = Vec::new();
    for id in neighbours() {
        before.push(workers.get(id).add(0).timeout(DEADLINE).await?);
    }
    let add = |id: &str| tokio::spawn(workers.get(id).add(1).timeout(DEADLINE));
    let mut calls = Vec::from_iter(neighbours().iter().map(|id| add(id)));
    let bad = add("bad");
    calls.extend(neighbours().iter().map(|id| add(id)));
    for call in calls {
        call.await??;
    }
    for (id, before) in neighbours().into_iter().zip(before) {
        assert_eq!(workers.get(id).add(0).timeout(DEADLINE).await?, before + 2);
    }
    Ok(bad.await?.expect_err("its change cannot be committed").to_string())
}

// On one thread, the requests are all in the journal before the writer takes its batch.
#[tokio::test]
async fn rejected_change_fails_only_its_entity_with_sqlite() -> Outcome {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("test.db");
    let (_node, workers) = start_host(Store::from_url(&format!("sqlite:{}", file.display()))?).await?;
    workers.get("bad").add(1).await?;
    rusqlite::Connection::open(file)?.execute_batch(
        "CREATE TRIGGER rule BEFORE UPDATE ON beamline_states_v1 WHEN NEW.id = 'bad' BEGIN SELECT RAISE(ABORT, 'no'); END",
    )?;
    let error = fail_among_neighbours(&workers).await?;
    assert!(error.contains("has rejected"), "{error}");
    assert_eq!(workers.get("bad").add(0).await?, 1);
    Ok(())
}

async fn trigger_fails_only_its_entity(test: &str, action: &str, cause: &str) -> Outcome {
    let Some(server) = start_server(test) else { return Ok(()) };
    let (_node, workers) = start_host(store_at(server.port())).await?;
    workers.get("bad").add(1).timeout(DEADLINE).await?;
    server.execute(&[
        "CREATE SEQUENCE runs; GRANT USAGE ON runs TO app",
        &format!("CREATE FUNCTION rule() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM nextval('runs'); {action}; END $$"),
        "CREATE TRIGGER rule BEFORE UPDATE ON beamline_states_v1 FOR EACH ROW WHEN (NEW.id = 'bad') EXECUTE FUNCTION rule()",
    ]);
    let error = fail_among_neighbours(&workers).await?;
    assert!(error.contains(cause), "{error}");
    let runs = number(&server, "SELECT last_value FROM runs");
    assert!(runs <= 6, "it was sent {runs} times");
    assert_eq!(workers.get("bad").add(0).timeout(DEADLINE).await?, 1);
    Ok(())
}

#[tokio::test]
async fn rejected_change_fails_only_its_entity() -> Outcome {
    trigger_fails_only_its_entity("rejected_change_fails_only_its_entity", "RAISE 'no'", "SQLSTATE P0001").await
}

#[tokio::test]
async fn heavy_unknown_error_fails_only_its_entity() -> Outcome {
    let action = "RAISE insufficient_privilege";
    trigger_fails_only_its_entity("heavy_unknown_error_fails_only_its_entity", action, "insufficient_privilege").await
}

#[tokio::test]
async fn heavy_endless_change_fails_only_its_entity() -> Outcome {
    let action = "PERFORM pg_sleep(3600)";
    trigger_fails_only_its_entity("heavy_endless_change_fails_only_its_entity", action, "canceling statement").await
}

#[tokio::test]
async fn heavy_locked_row_fails_its_entity_and_a_locked_table_none() -> Outcome {
    let Some(server) = start_server("heavy_locked_row_fails_its_entity_and_a_locked_table_none") else { return Ok(()) };
    let (_node, workers) = start_host(store_at(server.port())).await?;
    workers.get("bad").add(1).timeout(DEADLINE).await?;
    let lock = OpenTransaction::begin(&server, "SELECT FROM beamline_states_v1 WHERE id = 'bad' FOR UPDATE");
    let error = fail_among_neighbours(&workers).await?;
    assert!(error.contains("lock timeout"), "{error}");
    drop(lock);
    assert_eq!(workers.get("bad").add(1).idempotency_key("later").timeout(DEADLINE).await?, 2);

    let lock = OpenTransaction::begin(&server, "LOCK beamline_states_v1 IN SHARE MODE");
    let call = tokio::spawn(workers.get("first").add(1).timeout(DEADLINE));
    until_async("the host is not ready", async || !workers.is_ready()).await;
    drop(lock);
    assert_eq!(call.await??, 2);
    until_async("the host is ready again", async || workers.is_ready()).await;
    Ok(())
}

#[tokio::test]
async fn heavy_alarm_that_is_set_very_often_is_one_row() -> Outcome {
    let Some(server) = start_server("heavy_alarm_that_is_set_very_often_is_one_row") else { return Ok(()) };
    let (_node, workers) = start_host(store_at(server.port())).await?;
    workers.get("a").schedule(Work::Quick, Duration::from_hours(1), 25_000).timeout(DEADLINE).await?;
    assert_eq!(number(&server, "SELECT pg_relation_size('beamline_tasks_v1')"), 8192);
    Ok(())
}

/// Passes bytes on, but once told to, keeps back the Sync that ends each commit of a state.
async fn stalling_proxy(port: u16, stalls: Arc<AtomicBool>) -> Outcome<u16> {
    const SYNC: [u8; 5] = *b"S\0\0\0\x04";
    let listener = TcpListener::bind((HOST, 0)).await?;
    let own_port = listener.local_addr()?.port();
    let relay = move |client: TcpStream, stalls: Arc<AtomicBool>| async move {
        let (mut from_client, mut to_client) = client.into_split();
        let (mut from_server, mut to_server) = TcpStream::connect((HOST, port)).await?.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_client).await });
        let mut buffer = vec![0; 1 << 16];
        loop {
            let count = from_client.read(&mut buffer).await?;
            let bytes = &buffer[..count];
            let is_commit = bytes.windows(8).any(|window| window == br#""count":"#);
            if let Some(rest) = bytes.strip_suffix(&SYNC).filter(|_| is_commit && stalls.load(Relaxed)) {
                to_server.write_all(rest).await?;
                return std::future::pending().await;
            }
            if count == 0 {
                return std::io::Result::Ok(());
            }
            to_server.write_all(bytes).await?;
        }
    };
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, Arc::clone(&stalls)));
        }
    });
    Ok(own_port)
}

#[tokio::test]
async fn heavy_takeover_ends_the_backend_of_a_host_that_vanished_within_a_commit() -> Outcome {
    let Some(server) = start_server("heavy_takeover_ends_the_backend_of_a_host_that_vanished_within_a_commit") else {
        return Ok(());
    };
    let stalls = Arc::new(AtomicBool::new(false));
    let port = stalling_proxy(server.port(), Arc::clone(&stalls)).await?;
    let (node, workers) = start_host(store_at(port).lease_time(Duration::from_secs(3))).await?;
    stalls.store(true, Relaxed);
    let _unfinished = tokio::spawn(workers.get("first").add(100));
    let stalled = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'ClientRead' AND backend_xid IS NOT NULL";
    until_async("a commit holds its locks", async || number(&server, stalled) == 1).await;
    node.stop().await;

    let node = testing::node().await?;
    let workers = builder(&node, store_at(server.port()), &Arc::default()).start().await?;
    assert_eq!(workers.get("first").add(1).idempotency_key("next").timeout(DEADLINE).await?, 2);
    Ok(())
}

/// Starts one host after the other, until the fatal task is parked.
async fn fatal_task_is_parked(store: impl Fn() -> Store, is_alarm: bool) -> Outcome {
    let outside = Arc::new(Outside::default());
    let start = async || -> Outcome<_> {
        let node = testing::node().await?;
        let builder = builder(&node, store().lease_time(Duration::from_secs(2)), &outside);
        Ok((node, builder.max_attempts(1).start().await?))
    };
    let (mut node, mut workers) = start().await?;
    for id in neighbours() {
        workers.get("sender").send(id.clone(), Work::Slow, 2).idempotency_key(id).await?;
    }
    if is_alarm {
        workers.get("bad").schedule(Work::Fatal, Duration::from_millis(200), 1).await?;
    } else {
        workers.get("sender").send("bad".into(), Work::Fatal, 1).await?;
    }
    let observer = store();
    let parked = async || backend(&observer).read(&[Question { kind: "worker", query: Query::Parked {} }]).await;
    loop {
        tokio::select! {
            () = outside.crash.notified() => {}
            () = until_async("a task is parked", async || parked().await.is_ok_and(|rows| !rows[0][0].is_null())) => break,
        }
        assert!(outside.fatal_runs.load(Relaxed) <= 5, "it is not parked");
        node.stop().await;
        (node, workers) = start().await?;
    }
    for id in neighbours() {
        until_ok("a neighbour has its messages", async || match workers.get(&id).add(0).await {
            Ok(2) => Ok(()),
            other => Err(other),
        })
        .await;
    }
    let parked = parked().await?.remove(0);
    assert_eq!(parked.as_array().map(Vec::len), Some(1), "{parked}");
    assert_eq!(parked[0]["id"], "bad");
    assert!(parked[0]["due"].is_null());
    Ok(())
}

#[tokio::test]
async fn heavy_fatal_alarm_is_parked_and_its_neighbours_are_not() -> Outcome {
    let Some(server) = start_server("heavy_fatal_alarm_is_parked_and_its_neighbours_are_not") else { return Ok(()) };
    fatal_task_is_parked(|| store_at(server.port()), true).await
}

#[tokio::test]
async fn heavy_fatal_message_is_parked_and_its_neighbours_are_not_with_sqlite() -> Outcome {
    let folder = tempfile::tempdir()?;
    let url = format!("sqlite:{}", folder.path().join("test.db").display());
    fatal_task_is_parked(|| Store::from_url(&url).expect("a valid URL"), false).await
}
