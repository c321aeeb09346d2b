//! Which methods wait for their entity's earlier commits before they start.

use std::sync::{Arc, Mutex};

use beamline::prelude::*;
use beamline::{Context, Outcome, testing};
use tokio::time::sleep;

use crate::valve::valve;

const SECOND: Duration = Duration::from_secs(1);

/// The names of the methods that have acted on the outside.
#[derive(Clone, Default)]
struct Mailer(Arc<Mutex<Vec<&'static str>>>);

impl Mailer {
    fn record(&self, method: &'static str) {
        self.0.lock().expect("not poisoned").push(method);
    }

    async fn send(&self, method: &'static str) {
        self.record(method);
    }

    fn sent(&self) -> Vec<&'static str> {
        let mut sent = self.0.lock().expect("not poisoned").clone();
        sent.sort_unstable();
        sent
    }
}

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Till(u64);

#[beamline::entity(kind = "till", id = u8, shared = Mailer, stored)]
impl Till {
    pub async fn deposit(&mut self) {
        self.0 += 1;
    }

    pub async fn direct(&self, cx: &mut Context<Self>) {
        cx.shared().send("direct").await;
    }

    pub async fn indirect(&self, cx: &mut Context<Self>) {
        self.mail(cx).await;
    }

    async fn mail(&self, cx: &Context<Self>) {
        cx.shared().send("indirect").await;
    }

    pub async fn joined(&self, cx: &mut Context<Self>) {
        tokio::join!(cx.shared().send("joined"));
    }

    pub async fn spawned(&self, cx: &mut Context<Self>) {
        let mailer = cx.shared().clone();
        tokio::spawn(async move { mailer.record("spawned") });
    }

    pub async fn plain(&mut self, cx: &mut Context<Self>) {
        self.deposit().await;
        cx.shared().record("plain");
    }

    #[pipelined]
    pub async fn pipelined(&self, cx: &mut Context<Self>) {
        cx.shared().send("pipelined").await;
    }
}

#[tokio::test(start_paused = true)]
async fn method_that_awaits_the_outside_waits_for_earlier_commits() -> Outcome {
    for is_lost in [false, true] {
        let (valve, store) = valve();
        let mailer = Mailer::default();
        let node = testing::node().await?;
        let tills = node.host_with::<Till>(mailer.clone()).store(store).start().await?;
        let restore = valve.memory.back_up();
        for id in 0..6 {
            tills.get(id).deposit().await?;
        }
        let commits = valve.commits.lock().await;
        for id in 0..6 {
            tokio::spawn(tills.get(id).deposit());
        }
        sleep(SECOND / 10).await;
        tokio::spawn(tills.get(0).direct());
        tokio::spawn(tills.get(1).indirect());
        tokio::spawn(tills.get(2).joined());
        tokio::spawn(tills.get(3).spawned());
        tokio::spawn(tills.get(4).plain());
        tokio::spawn(tills.get(5).pipelined());
        sleep(SECOND / 10).await;
        assert_eq!(mailer.sent(), ["pipelined", "plain"]);
        if is_lost {
            restore();
        }
        drop(commits);
        sleep(SECOND).await;
        assert_eq!(mailer.sent().len(), if is_lost { 2 } else { 6 }, "{:?}", mailer.sent());
    }
    Ok(())
}
