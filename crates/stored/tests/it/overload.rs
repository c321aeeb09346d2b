//! An overloaded stored entity leaves time for its commits.

use beamline::prelude::*;
use beamline::{Outcome, testing};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::valve::valve;

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Tally(usize);

#[beamline::entity(kind = "tally", id = u8, stored)]
impl Tally {
    #[pipelined]
    pub async fn work(&mut self) {
        sleep(Duration::from_millis(40)).await;
        self.0 += 1;
    }

    pub async fn count(&self) -> usize {
        self.0
    }
}

#[tokio::test(start_paused = true)]
async fn most_committed_calls_get_their_replies_although_commits_are_slow() -> Outcome {
    let node = testing::node().await?;
    let (valve, store) = valve();
    let tallies = node.host::<Tally>().store(store).start().await?;
    tallies.get(0).count().await?;
    valve.delay_answers(Duration::from_millis(300));
    let mut calls = JoinSet::new();
    for _ in 0..2000 {
        calls.spawn(tallies.get(0).work().timeout(Duration::from_secs(2)).into_future());
        sleep(Duration::from_millis(32)).await;
    }
    let replies = calls.join_all().await.into_iter().flatten().count();
    let commits = tallies.get(0).count().await?;
    assert!(replies > commits / 4 * 3, "{replies} of {commits}");
    Ok(())
}
