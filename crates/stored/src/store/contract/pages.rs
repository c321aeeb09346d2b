//! Checks the queries that serve many requests at once.

use serde_json::{from_value, json};

use crate::error::StoreError;
use crate::protocol::queries::{Query, Question, QueueStart};
use crate::protocol::rows::{Claim, EntityWrite, MAX_PAGE, PAGE, ShardWrite, Stamp, TaskRow, TaskStep};
use crate::store::{Store, backend};

const KIND: &str = "pages";

fn message(to: &str, sender: &str, number: u64, size: usize) -> TaskStep {
    let row = json!({
        "kind": KIND, "id": to, "sender_kind": KIND, "name": sender, "number": number, "shard": 0, "delivery_id": "d",
        "method": "m", "request": "A".repeat(size), "due": null, "attempts": 0,
    });
    TaskStep::Put(from_value(row).expect("a task"))
}

/// Stores and reads many messages of the kind `pages`.
pub async fn pages_end_at_their_size_or_their_bytes(store: &Store) -> Result<(), StoreError> {
    let backend = backend(store);
    let mut steps = Vec::new();
    for number in 1..=300 {
        steps.extend([message("small", "a", number, 4), message("small", "b", number, 4)]);
    }
    for number in 1..=120 {
        steps.extend([message("medium", "a", number, 10_000), message("large", "a", number, 20_000)]);
    }
    let key = from_value(json!({ "id": "a", "key": "\"{used}\", é", "request": "", "reply": "", "expires": i64::MAX }))
        .expect("a key");
    let entities = vec![EntityWrite { id: "a".into(), steps, keys: vec![key], ..EntityWrite::default() }];
    let fence = backend.take(KIND, &[Claim { shard: 0, token: 1 }]).await?.remove(0);
    backend.commit(KIND, &[ShardWrite { shard: 0, old: fence.stamp, new: Stamp(1), entities }]).await?;

    let start = |name: &str| QueueStart { sender_kind: KIND.to_owned(), name: name.to_owned(), number: 0 };
    let next_tasks =
        |id: &str| Query::NextTasks { id: id.into(), queues: vec![start("b"), start("a")], size: MAX_PAGE };
    let used_keys = Query::UsedKeys { id: "a".into(), keys: vec!["new".to_owned(), "\"{used}\", é".to_owned()] };
    let queries = [next_tasks("small"), next_tasks("none"), next_tasks("medium"), next_tasks("large"), used_keys];
    let mut answers = backend.read(&queries.map(|query| Question { kind: KIND, query })).await?;
    assert_eq!(answers.pop(), Some(json!([{ "name": "\"{used}\", é" }])));
    let pages: Vec<Vec<TaskRow>> = from_value(answers.into()).expect("pages of tasks");
    assert_eq!(Vec::from_iter(pages.iter().map(Vec::len)), [MAX_PAGE, 0, 104, PAGE]);
    let expected = (1..=300).map(|number| ("b", number)).chain((1..=212).map(|number| ("a", number)));
    assert!(pages[0].iter().map(|task| (task.queue.name.as_str(), task.number)).eq(expected));
    Ok(())
}
