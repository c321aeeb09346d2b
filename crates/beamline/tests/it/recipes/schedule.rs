//! A schedule that runs once in a cluster.

use beamline::{Context, Outcome, prelude::*, stored::Store};

const DAY: Duration = Duration::from_hours(24);

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Billing {
    days: u64,
}

#[beamline::entity(kind = "billing", stored)]
impl Billing {
    pub async fn days(&self) -> u64 {
        self.days
    }

    pub async fn schedule(&mut self, cx: &mut Context<Self>) {
        if !cx.exists() {
            cx.repeating_alarm("daily", DAY, DAY).close_day();
        }
    }

    #[alarm]
    async fn close_day(&mut self) {
        self.days += 1; // send your messages or start your jobs here
    }
}

async fn start_billing(node: &Node, store: Store) -> Outcome {
    let billing = node.host::<Billing>().store(store).start().await?;
    Ok(billing.get("main").schedule().idempotency_key("start").await?)
}

mod tests {
    use beamline::testing::{self, LocalCluster};

    use super::*;

    async fn days(node: &Node) -> Outcome<u64> {
        Ok(node.entity_set::<BillingClient>()?.get("main").days().await?)
    }

    #[tokio::test(start_paused = true)]
    async fn crashes_neither_delay_nor_repeat_a_run() -> Outcome {
        let store = Store::memory();
        for expected in [1, 3, 5] {
            let node = testing::node().await?;
            start_billing(&node, store.clone()).await?;
            // The key expires in this time, so the next start runs `schedule` again.
            store.skip_time(Duration::from_hours(42)).await;
            assert_eq!(days(&node).await?, expected);
            node.stop().await;
        }
        Ok(())
    }

    #[tokio::test]
    async fn nodes_that_start_together_share_one_schedule() -> Outcome {
        let store = Store::memory();
        let cluster = LocalCluster::start("billing", 2).await?;
        cluster.wait_until_connected(Duration::from_secs(60)).await?;
        let first = cluster.node(0)?;
        let second = cluster.node(1)?;
        tokio::try_join!(start_billing(&first, store.clone()), start_billing(&second, store.clone()))?;
        store.skip_time(Duration::from_hours(60)).await;
        assert_eq!(days(&first).await?, 2);
        assert_eq!(days(&second).await?, 2);
        Ok(())
    }
}
