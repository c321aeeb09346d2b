//! The suite's part about a restored store, and about other releases.

use std::assert_matches;

use beamline::prelude::*;
use beamline::stored::{EventError, Json, StoredEntity};
use beamline::{Context, EntitySet, FailureKind, Outcome};
use serde::{Deserialize, Serialize};
use test_support::until_async;
use whole_clusters::{DEADLINE, Epmd};

use super::notes::Unwanted;
use super::{Database, Host, start_node};

for_each_store!(restore_is_noticed, deployment_and_rollback_lose_nothing,);

async fn restore_is_noticed(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    let [idle, busy] = ["idle", "busy"].map(|id| host.entities.get(id));
    tokio::try_join!(idle.add("kept".into()), busy.add("kept".into()))?;
    let restore = database.back_up();
    tokio::try_join!(idle.add("lost".into()), busy.add("lost".into()))?;
    let mut reader = host.entities.events("busy", 1);
    let cursor = reader.next().await.expect("an item")?.cursor();
    restore();
    assert_eq!(busy.add("reuses 2".into()).idempotency_key("a").await?, 2);
    assert_matches!(reader.next().await, Some(Err(EventError::Restored)));
    busy.add("third".into()).await?;
    assert_matches!(host.entities.events("busy", cursor).next().await, Some(Err(EventError::Restored)));
    host.wait_for_lines("idle", &["kept"]).await;
    Ok(())
}

/// The next release has another field, another parameter and another method, but the same version.
#[derive(Default, Deserialize, Serialize)]
struct Starred {
    lines: Vec<String>,
    weight: f64,
    #[serde(default)]
    stars: u64,
}

#[beamline::entity(kind = "notes", stored)]
impl Starred {
    #[alias = "add"]
    pub async fn append(
        &mut self,
        cx: &mut Context<Self>,
        line: String,
        #[default] stars: u64,
    ) -> Result<usize, Unwanted> {
        self.lines.push(line);
        self.stars += stars;
        cx.emit(stars);
        Ok(self.lines.len())
    }

    pub async fn star(&mut self) {
        self.stars += 1;
    }
}

/// A newer kind, which sends a message that only the later releases understand.
#[derive(Default, Deserialize, Serialize)]
struct Fan;

#[beamline::entity(kind = "fan", stored)]
impl Fan {
    pub async fn star(&self, cx: &mut Context<Self>, id: String) {
        cx.send::<Starred>(id).star();
    }
}

/// The release after that counts the lines.
#[derive(Default, Deserialize, Serialize)]
struct Counted {
    count: usize,
    stars: u64,
}

fn count_lines(version: u16, state: &mut Json) -> Outcome {
    assert_eq!(version, 1);
    *state =
        serde_json::json!({ "count": state["lines"].as_array().ok_or("no lines")?.len(), "stars": state["stars"] });
    Ok(())
}

#[beamline::entity(kind = "notes", stored, version = 2, migrate = count_lines)]
impl Counted {
    pub async fn get(&self) -> (usize, u64) {
        (self.count, self.stars)
    }

    pub async fn star(&mut self) {
        self.stars += 1;
    }
}

async fn host<E: StoredEntity<Shared = ()>>(node: &Node, database: &Database) -> Outcome<EntitySet<E::Client>> {
    Ok(node
        .host::<E>()
        .store(database.store())
        .event_retention(Duration::ZERO)
        .join_timeout(Duration::ZERO)
        .start()
        .await?)
}

async fn deployment_and_rollback_lose_nothing(database: &Database) -> Outcome {
    let epmd = Epmd::beamline();
    let old = Host::start(database).await?;
    old.entities.get("idle").add("kept".into()).await?;
    old.entities.get("legacy 2").delete().await?;
    for number in 1..=80 {
        old.entities.get("events").add(number.to_string()).idempotency_key(number).await?;
    }
    old.entities.get("sleeper").schedule(vec![("wake".into(), 1500, "woken".into())]).await?;
    assert!(old.node.drain(DEADLINE).await);

    let node = start_node(&epmd).await?;
    let starred = host::<Starred>(&node, database).await?;
    for number in 1..=80 {
        assert_eq!(starred.get("events").append(number.to_string(), 0).idempotency_key(number).await?, number);
    }
    starred.get("shared").append("new".into(), 5).await?;
    assert!(node.drain(DEADLINE).await);

    let old = Host::start(database).await?;
    assert_eq!(old.entities.get("shared").add("old".into()).await?, 2);
    assert!(!old.entities.get("legacy 2").exists().await?, "a deleted entity is not imported again");
    host::<Fan>(&old.node, database).await?.get("ada").star("shared".into()).await?;
    assert!(!old.wait_for_failures("shared").await["due"].is_null(), "it is not parked");
    let has_expired = async || matches!(old.entities.events("shared", 0).next().await, Some(Err(EventError::Expired)));
    until_async("the first event expires", has_expired).await;
    until_async("the alarm fires", async || {
        old.tool("show", &["sleeper", "--state"]).is_ok_and(|text| text.contains("woken"))
    })
    .await;
    assert!(old.node.drain(DEADLINE).await);

    let node = start_node(&epmd).await?;
    let counted = host::<Counted>(&node, database).await?;
    until_async("the message arrives", async || counted.get("shared").get().await.is_ok_and(|found| found == (2, 6)))
        .await;
    assert!(
        counted
            .get("idle")
            .star()
            .await
            .expect_err("it has no stars")
            .to_string()
            .contains("cannot read the stored state")
    );
    assert!(node.drain(DEADLINE).await);

    let old = Host::start(database).await?;
    let error = old.entities.get("shared").delete().await.expect_err("a newer version");
    assert_eq!(error.failure_kind(), FailureKind::NotUnderstood);
    assert!(old.tool("show", &["shared", "--state"])?.contains(r#"{"count":2,"stars":6}"#));
    assert_eq!(old.entities.get("idle").lines().await?, ["kept"]);
    Ok(())
}
