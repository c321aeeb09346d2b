//! Releases whose states have other fields under the same version.

use std::collections::BTreeMap;

use beamline::node::transport::Memory;
use beamline::prelude::*;
use beamline::stored::{Json, Store, StoredEntity};
use beamline::{ErrorChain, Outcome, testing};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::barriers::start_node;

const SECOND: Duration = Duration::from_secs(1);

/// Declares a release of the kind `account`, with these fields besides its balance.
macro_rules! release {
    ($name:ident $(($($option:tt)*))? { $($fields:tt)* }) => {
        #[derive(Default, Deserialize, Serialize)]
        #[serde(default)]
        struct $name {
            balance: u64,
            $($fields)*
        }

        #[beamline::entity(kind = "account", stored, $($($option)*)?)]
        impl $name {
            pub async fn deposit(&mut self, cents: u64) -> u64 {
                self.balance += cents;
                self.balance
            }
        }
    };
}

#[derive(Default, Deserialize, Serialize)]
struct Line {
    note: Option<String>,
}

#[derive(Default, Deserialize, Serialize)]
struct RenamedLine {
    remark: Option<String>,
}

release!(First {});
release!(Bonus { bonus: u64 });
release!(BonusCents { bonus_cents: u64 });
release!(Nickname { nickname: String });
release!(Pinned {
    #[serde(rename = "bonus")]
    bonus_cents: u64
});
release!(Aliased {
    #[serde(alias = "bonus")]
    bonus_cents: u64
});
release!(Migrated(version = 2, migrate = rename_bonus) { bonus_cents: u64 });
release!(Orders { orders: BTreeMap<String, Vec<Line>> });
release!(RenamedOrders { orders: BTreeMap<String, Vec<RenamedLine>> });

fn rename_bonus(_: u16, state: &mut Json) -> Outcome {
    let fields = state.as_object_mut().ok_or("not an object")?;
    let bonus = fields.remove("bonus").ok_or("no bonus")?;
    fields.insert("bonus_cents".into(), bonus);
    Ok(())
}

async fn start<E: StoredEntity<Shared = ()>>(store: &Store) -> Outcome<Node> {
    let node = testing::node().await?;
    node.host::<E>().store(store.clone()).start().await?;
    Ok(node)
}

/// Runs a release that stores an account, and stops it.
async fn deploy<E: StoredEntity<Shared = ()>>(store: &Store) -> Outcome {
    let node = start::<E>(store).await?;
    node.entity_set::<FirstClient>()?.get("ada").deposit(1).timeout(60 * SECOND).await?;
    node.drain(5 * SECOND).await;
    Ok(())
}

async fn refusal<E: StoredEntity<Shared = ()>>(store: &Store) -> Outcome<String> {
    let node = testing::node().await?;
    let error = node.host::<E>().store(store.clone()).start().await.err().ok_or("the release has started")?;
    Ok(ErrorChain(&error).to_string())
}

#[tokio::test(start_paused = true)]
async fn renaming_release_does_not_start_until_it_migrates() -> Outcome {
    let store = Store::memory();
    deploy::<Bonus>(&store).await?;
    // A refused start leaves nothing that would let the next one pass.
    for _ in 0..2 {
        let error = refusal::<BonusCents>(&store).await?;
        for part in ["account", "`bonus`", "`bonus_cents`", "`version`"] {
            assert!(error.contains(part), "{error}");
        }
    }
    deploy::<Pinned>(&store).await?;
    deploy::<Migrated>(&store).await
}

#[tokio::test(start_paused = true)]
async fn rename_inside_a_collection_is_refused() -> Outcome {
    let store = Store::memory();
    deploy::<Orders>(&store).await?;
    let error = refusal::<RenamedOrders>(&store).await?;
    assert!(error.contains("`orders[][].note`"), "{error}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn release_that_still_reads_the_old_name_starts() -> Outcome {
    let store = Store::memory();
    deploy::<Bonus>(&store).await?;
    deploy::<Aliased>(&store).await
}

#[tokio::test(start_paused = true)]
async fn added_fields_roll_out_and_back() -> Outcome {
    let store = Store::memory();
    deploy::<First>(&store).await?;
    deploy::<Bonus>(&store).await?;
    deploy::<First>(&store).await?;
    deploy::<Nickname>(&store).await?;
    // It has run before, so one of its hosts may only be restarting.
    deploy::<Bonus>(&store).await
}

#[tokio::test(start_paused = true)]
async fn withdrawn_canary_does_not_hold_up_the_next_release() -> Outcome {
    let store = Store::memory();
    let network = Memory::default();
    let stable = start_node(&network, 1).await?;
    let canary = start_node(&network, 2).await?;
    canary.connect(stable.name()).await?;
    stable.host::<First>().store(store.clone()).start().await?.get("ada").deposit(1).await?;
    sleep(30 * SECOND).await;
    canary.host::<Bonus>().store(store.clone()).start().await?;
    sleep(30 * SECOND).await;
    refusal::<Nickname>(&store).await?;
    assert!(canary.drain(30 * SECOND).await);
    sleep(2 * SECOND).await;
    start::<Nickname>(&store).await.map(drop)
}

#[tokio::test(start_paused = true)]
async fn canary_that_never_gets_a_shard_does_not_count() -> Outcome {
    let store = Store::memory();
    let stable = start::<First>(&store).await?;
    stable.entity_set::<FirstClient>()?.get("ada").deposit(1).await?;
    sleep(30 * SECOND).await;
    // It is not connected to the other host, as with a wrong cookie.
    let canary = start::<Bonus>(&store).await?;
    sleep(SECOND).await;
    canary.stop().await;
    start::<Nickname>(&store).await.map(drop)
}

#[tokio::test(start_paused = true)]
async fn kind_without_rows_can_rename_its_fields() -> Outcome {
    let store = Store::memory();
    start::<Bonus>(&store).await?.drain(5 * SECOND).await;
    deploy::<BonusCents>(&store).await?;
    refusal::<Bonus>(&store).await.map(drop)
}
