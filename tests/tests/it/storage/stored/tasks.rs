//! The suite's part about alarms and messages.

use std::sync::atomic::Ordering::Relaxed;

use beamline::prelude::*;
use beamline::{Context, Outcome};

use super::notes::{NotesClient, Unwanted};
use super::{Database, Host};

for_each_store!(
    alarms_are_replaced_and_cancelled,
    due_alarms_run_before_the_next_call,
    failing_alarm_keeps_its_id_until_an_operator_retries_it,
    failing_message_holds_up_only_its_own_queue,
    refusal_returns_to_its_sender,
);

async fn alarms_are_replaced_and_cancelled(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    // The first two are due together, and the first cancels the second.
    let alarms = [("first", 0, "cancel"), ("second", 0, "cancelled"), ("third", 0, "replaced"), ("third", 500, "last")];
    host.entities
        .get("alarms")
        .schedule(alarms.map(|(name, delay, line)| (name.into(), delay, line.into())).into())
        .await?;
    host.wait_for_lines("alarms", &["cancel", "last"]).await;
    Ok(())
}

/// A store looks for an entity's next alarms in another way if it has 200 or more.
async fn due_alarms_run_before_the_next_call(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    for count in [3, 250] {
        let notes = host.entities.get(format!("{count} alarms"));
        let lines = Vec::from_iter((0..count).map(|number| format!("{number:03}")));
        let mut alarms = Vec::from_iter(lines.iter().map(|line| (line.clone(), 0, line.clone())));
        alarms.push(("later".into(), 3_600_000, "too early".into()));
        notes.schedule(alarms).await?;
        let mut found = notes.lines().await?;
        found.sort();
        assert_eq!(found, lines);
    }
    Ok(())
}

async fn failing_alarm_keeps_its_id_until_an_operator_retries_it(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    host.entities.get("card").schedule(vec![("pay".into(), 0, "charge".into())]).await?;
    let task = host.wait_for_failures("card").await;
    let id = task["delivery_id"].as_str().expect("an id");
    let parked = host.tool("parked", &[])?;
    assert!(
        parked.lines().any(|line| [id, "parked", "the outside is down"].iter().all(|part| line.contains(part))),
        "{parked}"
    );
    host.outside.is_up.store(true, Relaxed);
    host.tool("retry", &["card", id])?;
    host.wait_for_lines("card", &["charge"]).await;
    assert_eq!(*host.outside.delivery_ids.lock().expect("not poisoned"), [id; 3]);
    assert!(host.tool("retry", &["card", id]).expect_err("it is gone").contains("no failed alarm"));
    Ok(())
}

async fn failing_message_holds_up_only_its_own_queue(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    let numbers: Vec<String> = (0..70).map(|number| number.to_string()).collect();
    let sender = host.entities.get("sender");
    sender.forward("stuck".into(), vec!["before".into(), "panic".into()]).await?;
    let task = host.wait_for_failures("sender").await;
    sender.forward("stuck".into(), numbers.clone()).await?;
    sender.forward("free".into(), vec!["passed".into()]).await?;
    host.entities.get("other sender").forward("stuck".into(), vec!["passed".into()]).await?;
    host.wait_for_lines("free", &["passed"]).await;
    host.wait_for_lines("stuck", &["before", "passed"]).await;
    host.tool("discard", &["stuck", task["delivery_id"].as_str().expect("an id")])?;
    let expected: Vec<&str> = ["before", "passed"].into_iter().chain(numbers.iter().map(String::as_str)).collect();
    host.wait_for_lines("stuck", &expected).await;
    Ok(())
}

#[derive(Default, serde::Deserialize, serde::Serialize)]
pub(super) struct Clerk(Vec<(u8, Unwanted)>);

#[beamline::entity(kind = "clerk", id = u8, stored)]
impl Clerk {
    pub async fn file(&mut self, cx: &mut Context<Self>, number: u8, line: String) {
        cx.send::<NotesClient>("choosy").add(line, |clerk| clerk.note(number));
    }

    #[on_refusal]
    async fn note(&mut self, number: u8, refusal: Unwanted) {
        self.0.push((number, refusal));
    }

    pub async fn refused(&self) -> Vec<u8> {
        self.0.iter().map(|(number, _)| *number).collect()
    }
}

async fn refusal_returns_to_its_sender(database: &Database) -> Outcome {
    let host = Host::start(database).await?;
    let clerk = host.node.host::<Clerk>().store(database.store()).join_timeout(Duration::ZERO).start().await?.get(1);
    for (number, line) in (1..).zip(["refuse", "taken", "refuse"]) {
        clerk.file(number, line.into()).await?;
    }
    test_support::until_async("both refusals return", async || {
        clerk.refused().await.is_ok_and(|numbers| numbers == [1, 3])
    })
    .await;
    host.wait_for_lines("choosy", &["taken"]).await;
    Ok(())
}
