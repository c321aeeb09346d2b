//! The suite's part about erasing an entity.

use std::assert_matches;

use beamline::prelude::*;
use beamline::stored::{EraseErrorKind, EventError};
use beamline::{FailureKind, Outcome};
use beamline_stored::internal::{Query, Question, backend, contract};
use serde_json::Value;
use whole_clusters::{DEADLINE, Epmd};

use super::notes::NotesClient;
use super::{Database, Host, start_node};

for_each_store!(
    data_goes_and_counters_stay,
    sent_messages_stay,
    waiting_messages_need_force,
    unreadable_state_is_erased,
    more_rows_than_one_commit_takes_are_erased,
);

async fn data_goes_and_counters_stay(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    let [person, neighbour] = ["legacy person", "legacy person 2"].map(|id| host.entities.get(id));
    for notes in [&person, &neighbour] {
        assert_eq!(notes.add("private".into()).idempotency_key("first").await?, 2);
        notes.add("private too".into()).await?;
        notes.schedule(vec![("later".into(), u64::MAX, "private".into())]).await?;
    }
    let mut behind = host.entities.events("legacy person", 0);
    let first = behind.next().await.expect("an item")?.cursor();
    let last = behind.next().await.expect("an item")?.cursor();

    host.entities.erase("legacy person").await?;
    assert_is_erased(database, "legacy person").await?;
    assert_eq!(belongings(database, "legacy person 2").await?, [1, 1, 1]);
    assert_eq!(neighbour.lines().await?, ["imported", "private", "private too"]);
    assert!(!person.exists().await?);
    assert!(person.lines().await?.is_empty(), "it is not imported again");
    assert_matches!(host.entities.events("legacy person", first).next().await, Some(Err(EventError::Expired)));

    assert_eq!(person.add("new".into()).idempotency_key("first").await?, 1, "the key is forgotten");
    assert_matches!(host.entities.events("legacy person", 0).next().await, Some(Err(EventError::Expired)));
    assert_matches!(host.entities.events("legacy person", first).next().await, Some(Err(EventError::Expired)));
    assert_eq!(host.entities.events("legacy person", last).next().await.expect("an item")?.number(), 3);

    host.entities.erase("legacy unseen").await?;
    assert!(host.entities.get("legacy unseen").lines().await?.is_empty(), "it is never imported");
    assert_eq!(host.entities.erase("a\0").await.expect_err("an invalid id").kind(), EraseErrorKind::Failed);
    Ok(())
}

async fn sent_messages_stay(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    let payer = host.entities.get("payer");
    payer.forward("payee".into(), vec!["fail".into(), "sent before".into()]).await?;
    let task = host.wait_for_failures("payee").await;
    host.entities.erase("payer").await?;
    payer.forward("payee".into(), vec!["sent after".into()]).await?;
    host.tool("discard", &["payee", task["delivery_id"].as_str().expect("an id")])?;
    host.wait_for_lines("payee", &["sent before", "sent after"]).await;
    Ok(())
}

async fn waiting_messages_need_force(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    let addressee = host.entities.get("addressee");
    addressee.add("private".into()).await?;
    host.entities.get("writer").forward("addressee".into(), vec!["fail".into(), "waiting".into()]).await?;
    let task = host.wait_for_failures("addressee").await;

    let error = host.entities.erase("addressee").await.expect_err("messages are waiting");
    assert_eq!(error.kind(), EraseErrorKind::MessagesWaiting);
    let error = host.tool("erase", &["addressee"]).expect_err("messages are waiting");
    assert!(error.contains("--force"), "{error}");
    assert_eq!(addressee.lines().await?, ["private"]);

    host.entities.erase("addressee").force().await?;
    assert_eq!(addressee.add("private again".into()).await?, 1);
    assert_eq!(host.tool("erase", &["addressee", "--force"])?, "erased notes \"addressee\"\n");
    host.tool("discard", &["addressee", task["delivery_id"].as_str().expect("an id")])?;
    host.wait_for_lines("addressee", &["waiting"]).await;
    Ok(())
}

async fn unreadable_state_is_erased(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    for (id, version, state) in [("garbled", 1, r#"{"lines":7}"#), ("from a later release", 9, "{}")] {
        contract::put_state(&database.store(), "notes", id, version, state).await?;
        let notes = host.entities.get(id);
        assert_eq!(notes.lines().await.expect_err("it is unreadable").failure_kind(), FailureKind::NotUnderstood);
        host.entities.erase(id).await?;
        assert_is_erased(database, id).await?;
        assert_eq!(notes.add("new".into()).await?, 1);
    }
    Ok(())
}

async fn more_rows_than_one_commit_takes_are_erased(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    let count = contract::overfill(&database.store(), "notes", "hoarder").await?;
    let alarms = (1..=count).map(|number| (number.to_string(), u64::MAX, String::new())).collect();
    host.entities.get("hoarder").schedule(alarms).await?;
    assert_eq!(belongings(database, "hoarder").await?, [1, 1, 1]);

    host.entities.erase("hoarder").timeout(DEADLINE).await?;
    assert_is_erased(database, "hoarder").await?;
    host.entities.get("hoarder").add("new".into()).await?;
    assert_eq!(host.entities.events("hoarder", count).next().await.expect("an item")?.number(), count + 1);
    Ok(())
}

/// The same kind before it was stored. It does not know the request.
#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Older;

#[beamline::entity(kind = "notes")]
impl Older {
    pub async fn exists(&self) -> bool {
        true
    }
}

#[tokio::test]
async fn owner_that_cannot_erase_is_named_as_the_cause() -> Outcome {
    let epmd = Epmd::beamline();
    let node = start_node(&epmd).await?;
    node.host::<Older>().join_timeout(Duration::ZERO).start().await?;
    let error = node.entity_set::<NotesClient>()?.erase("ada").await.expect_err("an unknown request");
    assert_eq!(error.kind(), EraseErrorKind::OlderRelease);
    assert!(error.to_string().contains("older release"), "{error}");
    Ok(())
}

async fn read(database: &Database, query: Query) -> Outcome<Value> {
    Ok(backend(&database.store()).read(&[Question { kind: "notes", query }]).await?[0][0].clone())
}

/// Returns 1 or 0 for each of events, keys and alarms.
async fn belongings(database: &Database, id: &str) -> Outcome<[Value; 3]> {
    let found = read(database, Query::Belongings { id: id.into() }).await?;
    Ok(["events", "keys", "alarms"].map(|what| found[what].clone()))
}

async fn assert_is_erased(database: &Database, id: &str) -> Outcome {
    let row = read(database, Query::State { id: id.into() }).await?;
    assert_eq!(row["id"], id);
    assert_eq!(row["state"], Value::Null);
    assert_eq!(belongings(database, id).await?, [0, 0, 0]);
    for table in ["states", "events", "keys_v1", "tasks_v1"] {
        let rows = database.sql(&format!("SELECT count(*) FROM beamline_{table} WHERE id = '{id}'"));
        assert!(rows.is_none_or(|rows| rows == ["0"]), "{table} has rows of {id}");
    }
    Ok(())
}
