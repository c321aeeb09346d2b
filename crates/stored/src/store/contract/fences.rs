//! Checks the writes that a store itself must reject.

use crate::error::StoreError;
use crate::protocol::queries::{Query, Question};
use crate::protocol::rows::{Claim, EntityWrite, Queue, ShardWrite, Stamp, StateRow, TaskStep};
use crate::store::{Store, backend};

/// Takes and writes shards of the kind `fenced`.
pub async fn late_and_repeated_writes_change_nothing(store: &Store) -> Result<(), StoreError> {
    let store = backend(store);
    let take = async |shard, token| {
        store.take("fenced", &[Claim { shard, token }]).await.expect("an answer").pop().map(|fence| fence.stamp)
    };
    let commit = async |writes: &[ShardWrite]| store.commit("fenced", writes).await.expect("an answer");
    let write = |shard: u16, old, new: i64| {
        let id = shard.to_string().into();
        let state = Some(StateRow { state: Some(new.to_string().into()), ..StateRow::blank(&id, 1) });
        ShardWrite { shard, old, new: Stamp(new), entities: vec![EntityWrite { id, state, ..EntityWrite::default() }] }
    };
    let [three, nine] = [take(3, 5).await, take(9, 5).await].map(|stamp| stamp.expect("a free shard"));
    assert_eq!(commit(&[write(3, three, 1)]).await, [3]);
    assert_eq!(commit(&[write(3, three, 1)]).await, [3], "a repeat is confirmed");
    assert_eq!(commit(&[write(3, Stamp(1), 2)]).await, [3]);
    assert_eq!(commit(&[write(3, three, 1), write(9, nine, 1)]).await, [9], "a late copy is refused");
    let probe = |shard, stamp| ShardWrite { shard, old: Stamp(stamp), new: Stamp(stamp), entities: Vec::new() };
    for _ in 0..2 {
        assert_eq!(commit(&[probe(3, 2), probe(9, 1)]).await, [3, 9], "an empty batch can keep the stamps");
    }
    assert_eq!(take(3, 4).await, None);
    let taken = take(3, 6).await.expect("a higher token");
    assert!(commit(&[write(3, Stamp(2), 3)]).await.is_empty(), "the former owner is refused");
    let queue = Queue { kind: "fenced".into(), id: "3".into(), sender_kind: "fenced".into(), name: "9".into() };
    let mut stale = write(3, taken, 4);
    stale.entities[0].steps.push(TaskStep::Finish { queue, number: 1, delivery_id: "lost in a restore".into() });
    assert!(commit(&[stale]).await.is_empty());
    assert_eq!(
        store.read(&[Question { kind: "fenced", query: Query::State { id: "3".into() } }]).await?[0][0]["state"],
        "2"
    );
    Ok(())
}
