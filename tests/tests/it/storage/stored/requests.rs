//! The suite's part about calls, keys and events.

use std::assert_matches;

use beamline::prelude::*;
use beamline::stored::EventError;
use beamline::{FailureKind, Outcome};

use super::notes::{Added, Notes, Unwanted};
use super::{Database, Host};

for_each_store!(
    failed_request_changes_nothing,
    key_remembers_replies_and_refusals,
    entity_is_imported_listed_and_deleted,
    events_follow_from_any_number,
);

/// A text that would end a literal in SQL.
const HOSTILE: &str = "'\"\\ $q$); -- é😀\n$q";

async fn failed_request_changes_nothing(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    let notes = host.entities.get("failing");
    notes.add("first".into()).await?;
    let long = "a".repeat(65 << 10);
    for (line, cause) in [
        ("refuse", "Unwanted"),
        ("fail", "told to fail"),
        ("panic", "told to panic"),
        ("lossy", "a message: the field `_weight` would not read back"),
        ("undead", "has deleted its entity"),
        ("nan", "would not read back equal"),
        ("\0", "NUL"),
        ("large", "the limit is 1048576"),
        (&long, "the limit is 65536"),
    ] {
        let (failed, neighbour) =
            tokio::join!(notes.add_loudly(line.into()), host.entities.get("neighbour").add("fine".into()));
        let error = failed.expect_err("it fails").to_string();
        assert!(error.contains(cause), "{error}");
        neighbour?;
    }
    assert!(host.entities.get("\0").lines().await.expect_err("an invalid id").to_string().contains("NUL"));
    assert_eq!(host.tool("show", &["failing"])?, "version 1, 32 bytes, last event 1\n");
    assert!(!host.entities.get("listener").exists().await?);
    notes.add_loudly("second".into()).await?;
    host.wait_for_lines("failing", &["first", "second", "echo"]).await;
    host.wait_for_lines("listener", &["heard"]).await;
    Ok(())
}

async fn key_remembers_replies_and_refusals(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    let notes = host.entities.get(HOSTILE);
    let add = |line: &str, key: &str| notes.add(line.into()).idempotency_key(key);
    assert_eq!(tokio::try_join!(add(HOSTILE, HOSTILE), add(HOSTILE, HOSTILE), add("b", "b"))?, (1, 1, 2));
    assert_eq!(add("fail", "fault").await.expect_err("a fault").failure_kind(), FailureKind::Fault);
    assert_eq!(add("c", "fault").await?, 3);
    for _ in 0..2 {
        assert_eq!(add("refuse", "refusal").await.expect_err("a refusal").refusal(), Some(&Unwanted));
        let tags = (0..9).map(|tag| (tag.to_string(), (0..9).collect())).collect();
        assert_eq!(notes.tag(tags).idempotency_key("tags").await?, 12);
    }
    for key in ["b", "refusal", "", "\0", &"k".repeat(256)] {
        assert_eq!(add("other", key).await.expect_err("an invalid key").failure_kind(), FailureKind::InvalidRequest);
    }
    assert_eq!(host.entities.get("keys are per entity").add("other".into()).idempotency_key("b").await?, 1);
    Ok(())
}

async fn entity_is_imported_listed_and_deleted(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    let notes = host.entities.get("legacy 1");
    assert_eq!(notes.add("secret".into()).await?, 2);
    assert!(host.entities.get("legacy 2").exists().await?);
    assert_eq!(database.store().list::<Notes>(Some("legacy")).await?[..2], ["legacy 1", "legacy 2"]);
    assert!(!host.tool("show", &["legacy 1"])?.contains("secret"));
    assert!(host.tool("show", &["legacy 1", "--state"])?.contains("secret"));
    for query in [
        "SELECT id FROM beamline_states WHERE state -> 'lines' ->> 1 = 'secret'",
        "SELECT id FROM beamline_events WHERE event ->> 'line' = 'secret'",
    ] {
        assert!(database.sql(query).is_none_or(|ids| ids == ["legacy 1"]), "{query}");
    }

    notes.schedule(vec![("later".into(), u64::MAX, "never".into())]).await?;
    assert!(host.tool("show", &["legacy 1"])?.contains(r#"alarm "later""#));
    notes.delete().await?;
    assert!(!notes.exists().await?);
    assert_eq!(host.tool("show", &["legacy 1"])?, "the entity does not exist\n");
    assert!(host.tool("list", &["--after", "legacy"])?.starts_with("legacy 2\n"));
    assert_eq!(notes.add("again".into()).await?, 1);
    assert_eq!(host.entities.events("legacy 1", 1).next().await.expect("an item")?.decode::<Added>()?.line, "again");
    Ok(())
}

async fn events_follow_from_any_number(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    let read = async |after: u64| -> Outcome {
        let mut events = host.entities.events("events", after);
        for number in after + 1..=80 {
            let event = events.next().await.expect("an item")?;
            assert_eq!((event.number(), event.name()), (number, "Added"));
            assert_eq!(event.decode::<Added>()?.line, number.to_string());
        }
        Ok(())
    };
    let write = async {
        for number in 1..=80 {
            host.entities.get("events").add(number.to_string()).idempotency_key(number).await?;
        }
        Ok(())
    };
    tokio::try_join!(read(0), write)?;
    read(7).await?;
    assert_matches!(host.entities.events("events", u64::MAX).next().await, Some(Err(EventError::Restored)));
    Ok(())
}
