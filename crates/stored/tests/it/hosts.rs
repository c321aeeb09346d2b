//! Which stores a host accepts, and when it gives up.

use beamline::Outcome;
use beamline::entities::Leases;
use beamline::prelude::*;
use beamline::stored::Store;
use beamline::testing::{self, LocalCluster};
use beamline_entities::status::hosts_on;
use beamline_stored::internal::{Query, custom_store};
use test_support::{DEADLINE, until_async};

use crate::valve::{Panic, valve};

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Flag(bool);

#[beamline::entity(kind = "flag", id = u8, stored)]
impl Flag {
    pub async fn set(&mut self) {
        self.0 = true;
    }
}

#[cfg(feature = "sqlite")]
#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Lamp(bool);

#[cfg(feature = "sqlite")]
#[beamline::entity(kind = "lamp", id = u8, stored)]
impl Lamp {
    pub async fn is_on(&self) -> bool {
        self.0
    }
}

#[tokio::test]
async fn hosts_with_different_stores_do_not_share_a_kind() -> Outcome {
    let cluster = LocalCluster::start("a", 2).await?;
    cluster.wait_until_connected(DEADLINE).await?;
    let stores = [Store::memory(), Store::memory()];
    let first =
        cluster.node("a1")?.host::<Flag>().store(stores[0].clone()).join_timeout(Duration::ZERO).start().await?;
    first.get(0).set().timeout(DEADLINE).await?;
    let node = cluster.node("a2")?;
    let second = node.host::<Flag>().store(stores[1].clone()).start().await?;
    let stands_by = async || {
        let hosts = hosts_on(&node, node.name(), DEADLINE).await;
        hosts.is_ok_and(|hosts| hosts[0].status == "standby")
    };
    until_async("the second host stands by", stands_by).await;
    for id in 0..50 {
        second.get(id).set().timeout(DEADLINE).await?;
    }
    assert_eq!(stores[0].list::<Flag>(None).await?.len(), 50);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn host_whose_task_panics_is_unready_and_frees_its_shards() -> Outcome {
    let reader = Panic::Query(|query| matches!(query, Query::State { .. }));
    let poller = Panic::Query(|query| matches!(query, Query::Identity {}));
    let maintenance = Panic::Query(|query| matches!(query, Query::Unhosted { .. }));
    for panic in [Panic::Commit, reader, poller, maintenance] {
        let (valve, store) = valve();
        let node = testing::node().await?;
        let flags = node.host::<Flag>().store(store).whole_lease().start().await?;
        flags.get(0).set().await?;
        assert!(flags.is_ready());
        valve.panics.get_or_init(|| panic);
        let call = tokio::spawn(flags.get(1).set().timeout(Duration::from_hours(1)));
        tokio::time::sleep(Duration::from_secs(7)).await;
        assert!(!flags.is_ready());
        assert!(call.is_finished());
        let status = hosts_on(&node, node.name(), DEADLINE).await?.remove(0);
        assert_eq!(status.shards, 0);
        assert!(status.trouble.is_some_and(|trouble| trouble.contains("has panicked")));

        // The successor does not have to wait for a lease to expire.
        let store = custom_store(valve.memory.clone(), Leases::new(valve.memory));
        let successor = testing::node().await?;
        let flags = successor.host::<Flag>().store(store).whole_lease().start().await?;
        flags.get(1).set().timeout(Duration::from_secs(1)).await?;
        tokio::time::timeout(DEADLINE, node.drain(Duration::from_hours(1))).await?;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn host_that_cannot_read_its_stamps_is_unready() -> Outcome {
    let (valve, store) = valve();
    let node = testing::node().await?;
    let flags = node.host::<Flag>().store(store).start().await?;
    flags.get(0).set().await?;
    assert!(flags.is_ready());
    valve.fence_answer.get_or_init(|| "unreadable".into());
    tokio::time::sleep(Duration::from_secs(7)).await;
    assert!(!flags.is_ready());
    let status = hosts_on(&node, node.name(), DEADLINE).await?.remove(0);
    assert!(status.trouble.is_some_and(|trouble| trouble.contains("the query Fences")));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn restarted_host_says_that_it_waits_for_its_earlier_lease() -> Outcome {
    let store = Store::memory();
    let start = || Node::builder("a@localhost").cookie("c").listen(beamline::node::Listen::Off).start();
    let node = start().await?;
    node.host::<Flag>().store(store.clone()).whole_lease().start().await?.get(0).set().await?;
    node.stop().await;
    let node = start().await?;
    let flags = node.host::<Flag>().store(store).whole_lease().start().await?;
    tokio::time::sleep(Duration::from_secs(4)).await;
    let trouble = hosts_on(&node, node.name(), DEADLINE).await?.remove(0).trouble.unwrap_or_default();
    assert!(trouble.contains("an earlier host with its name"), "{trouble}");
    flags.get(0).set().timeout(DEADLINE).await?;
    Ok(())
}

#[tokio::test]
async fn node_has_one_store() -> Outcome {
    let node = testing::node().await?;
    node.host::<Flag>().store(Store::memory()).start().await?;
    let error = node.host::<Flag>().store(Store::memory()).start().await.expect_err("another store");
    assert!(error.to_string().contains("a second store"), "{error}");
    Ok(())
}

#[tokio::test]
async fn failed_start_is_not_blamed_on_a_dropped_handle() -> Outcome {
    let log = tempfile::NamedTempFile::new()?;
    let _guard = test_support::subscribe(tracing_subscriber::fmt().with_writer(log.reopen()?).finish());
    let node = testing::node().await?;
    node.host::<Flag>().store(Store::memory()).start().await?;
    node.host::<Flag>().store(Store::memory()).start().await.expect_err("another store");
    drop(node);
    assert!(!std::fs::read_to_string(&log)?.contains("last handle"));
    drop(testing::node().await?);
    assert!(std::fs::read_to_string(&log)?.contains("last handle"));
    Ok(())
}

#[cfg(feature = "sqlite")]
#[tokio::test]
async fn test_nodes_only_use_a_url_that_the_test_passes() -> Outcome {
    const URL: &str = "sqlite::memory:";
    if std::env::var_os("DATABASE_URL").is_none_or(|url| url != URL) {
        let mut again = std::process::Command::new(std::env::current_exe()?);
        again.args(["--exact", "hosts::test_nodes_only_use_a_url_that_the_test_passes"]);
        let output = again.env("DATABASE_URL", URL).output()?;
        assert!(String::from_utf8_lossy(&output.stdout).contains(" 1 passed"), "{output:?}");
        return Ok(());
    }
    let cluster = LocalCluster::start("a", 1).await?;
    for node in [testing::node().await?, cluster.node("a1")?] {
        let error = node.host::<Flag>().store(Store::from_env()?).start().await.expect_err("the URL is inherited");
        assert!(error.to_string().contains("Store::from_url"), "{error}");
        node.host::<Flag>().store(Store::from_url(URL)?).start().await?;
    }
    let node = Node::builder("a@localhost").cookie("c").listen(beamline::node::Listen::Off).start().await?;
    node.host::<Flag>().store(Store::from_env()?).start().await?;
    Ok(())
}

#[cfg(feature = "sqlite")]
#[tokio::test]
async fn default_file_is_only_for_loopback() -> Outcome {
    let node = Node::builder("a@192.0.2.1").cookie("c").listen(beamline::node::Listen::Off).start().await?;
    let error = node.host::<Flag>().store(Store::from_url("")?).start().await.expect_err("not on loopback");
    assert!(error.to_string().contains("set DATABASE_URL"), "{error}");
    Ok(())
}

#[cfg(feature = "sqlite")]
#[tokio::test]
async fn later_kind_only_replaces_a_lost_store_in_development() -> Outcome {
    use beamline_entities::internal::{AppMode, set_app_mode};

    for is_development in [false, true] {
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("store.db");
        let store = Store::from_url(&format!("sqlite:{}", file.display()))?;
        let node = testing::node().await?;
        set_app_mode(&node, AppMode { is_development, is_confined: false });
        node.host::<Flag>().store(store.clone()).start().await?.get(0).set().timeout(DEADLINE).await?;
        std::fs::remove_file(&file)?;
        let result = node.host::<Lamp>().store(store).start().await;
        assert_eq!(result.is_ok(), is_development, "{:?}", result.err());
        assert_eq!(file.exists(), is_development);
    }
    Ok(())
}

#[cfg(feature = "sqlite")]
#[test]
fn sqlite_does_not_wait_for_a_full_blocking_pool() -> Outcome {
    let runtime = tokio::runtime::Builder::new_multi_thread().max_blocking_threads(1).enable_all().build()?;
    let (_release, released) = std::sync::mpsc::channel::<()>();
    runtime.spawn_blocking(move || released.recv());
    runtime.block_on(async {
        let node = testing::node().await?;
        let host = node.host::<Flag>().store(Store::from_url("sqlite::memory:")?).start();
        tokio::time::timeout(DEADLINE, host).await??.get(0).set().timeout(DEADLINE).await?;
        Ok(())
    })
}

#[cfg(feature = "sqlite")]
#[tokio::test(start_paused = true)]
async fn paused_clock_waits_for_sqlite() -> Outcome {
    let node = testing::node().await?;
    let flags = node.host::<Flag>().store(Store::from_url("sqlite::memory:")?).start().await?;
    flags.get(0).set().await?;
    tokio::time::sleep(Duration::from_secs(15)).await;
    flags.get(1).set().timeout(Duration::from_millis(100)).await?;
    Ok(())
}

#[test]
fn invalid_url_is_not_shown() {
    for url in ["mysql://a:hunter2@b/c", "postgres://a:hunter2@b:port/c", "hunter2"] {
        let error = beamline::Error::from(Store::from_url(url).expect_err("an invalid URL"));
        assert!(!error.to_string().contains("hunter2"), "{error}");
    }
}
