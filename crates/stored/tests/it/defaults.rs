//! A choice that equals the type's default, under a release with another default.

use beamline::prelude::*;
use beamline::stored::Store;
use beamline::{Context, Outcome, testing};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::valve::valve;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Deserialize, Serialize)]
struct Locked;

/// Declares a release whose entities import what their host shares, if anything.
macro_rules! release {
    ($name:ident, $default:expr) => {
        #[derive(Deserialize, Serialize)]
        struct $name {
            newsletter: bool,
        }

        impl Default for $name {
            fn default() -> $name {
                $name { newsletter: $default }
            }
        }

        #[beamline::entity(kind = "settings", shared = Option<bool>, stored)]
        impl $name {
            pub async fn set(&mut self, is_on: bool) {
                self.newsletter = is_on;
            }

            pub async fn refuse(&mut self) -> Result<(), Locked> {
                Err(Locked)
            }

            pub async fn opt_out(&self, cx: &mut Context<Self>, id: String) {
                cx.send::<$name>(id).set(false);
            }

            pub async fn delete(&mut self, cx: &mut Context<Self>) {
                cx.delete();
            }

            /// Returns the setting, and whether the entity exists.
            pub async fn get(&self, cx: &mut Context<Self>) -> (bool, bool) {
                (self.newsletter, cx.exists())
            }

            #[import]
            async fn import(&mut self, cx: &mut Context<Self>) {
                self.newsletter = cx.shared().unwrap_or(self.newsletter);
            }
        }
    };
}

release!(OptIn, false);
release!(OptOut, true);

#[tokio::test(start_paused = true)]
async fn only_a_successful_write_pins_the_default() -> Outcome {
    let store = Store::memory();
    let node = testing::node().await?;
    let old = node.host_with::<OptIn>(None).store(store.clone()).start().await?;
    old.get("call").set(false).await?;
    old.get("key").set(false).idempotency_key("a").await?;
    old.get("sender").opt_out("message".into()).await?;
    old.get("returned").delete().await?;
    old.get("returned").set(false).await?;
    old.get("read").get().await?;
    assert!(old.get("refused").refuse().await.is_err());
    old.get("deleted").set(false).await?;
    old.get("deleted").delete().await?;
    old.get("erased").set(false).await?;
    old.erase("erased").await?;
    store.skip_time(Duration::ZERO).await;
    assert_eq!(old.get("call").get().await?, (false, false));
    node.drain(5 * SECOND).await;

    let node = testing::node().await?;
    let new = node.host_with::<OptOut>(None).store(store.clone()).start().await?;
    for id in ["call", "key", "message", "returned"] {
        assert_eq!(new.get(id).get().timeout(60 * SECOND).await?, (false, false), "{id}");
    }
    for id in ["read", "refused", "deleted", "erased"] {
        assert_eq!(new.get(id).get().await?, (true, false), "{id}");
    }
    assert_eq!(store.list::<OptOut>(None).await?, ["sender"]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn pinned_entity_is_still_imported_unless_it_was_deleted() -> Outcome {
    let store = Store::memory();
    let node = testing::node().await?;
    let settings = node.host_with::<OptIn>(None).store(store.clone()).start().await?;
    settings.get("deleted").delete().await?;
    for id in ["new", "deleted"] {
        settings.get(id).set(false).await?;
    }
    node.drain(5 * SECOND).await;

    let node = testing::node().await?;
    let settings = node.host_with::<OptIn>(Some(true)).store(store).start().await?;
    assert_eq!(settings.get("new").get().timeout(60 * SECOND).await?, (true, true));
    assert_eq!(settings.get("deleted").get().await?, (false, false));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn default_is_pinned_once_and_before_the_reply() -> Outcome {
    let (valve, store) = valve();
    let node = testing::node().await?;
    let ada = node.host_with::<OptIn>(None).store(store).start().await?.get("ada");
    ada.get().await?;
    let commits = valve.commits.lock().await;
    let first = tokio::spawn(ada.set(false));
    sleep(SECOND / 10).await;
    assert!(!first.is_finished());
    drop(commits);
    first.await??;
    let before = *valve.commits.lock().await;
    ada.set(false).await?;
    assert_eq!(*valve.commits.lock().await, before);
    Ok(())
}
