//! Applies generated histories to the stores, and compares their answers to every query after each step. The simulator only
//! has the store in memory, so its findings hold for the others as far as they agree with that.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use beamline_entities::Leases;
use serde_json::from_value;

use super::history::{Action, History, KINDS, NAMES, Size};
use super::queries;
use crate::error::StoreError;
use crate::protocol::queries::{Query, Question};
use crate::protocol::rows::{EventRange, Fence, Shard, ShardWrite, Stamp};
use crate::store::{Backend, IfMissing, Memory, Store, backend, custom_store};

/// A store, and what a host would know of it. Each store draws its own stamps.
struct Subject {
    store: Store,
    stamps: BTreeMap<(&'static str, Shard), Stamp>,
    batches: Vec<(&'static str, Vec<ShardWrite>)>,
}

impl Subject {
    async fn open(store: Store, identity: &str) -> Result<Subject, StoreError> {
        backend(&store).open(IfMissing::Create(identity.to_owned())).await?;
        Ok(Subject { store, stamps: BTreeMap::new(), batches: Vec::new() })
    }

    /// Returns the shards that the store has granted or confirmed.
    async fn apply(&mut self, action: Action) -> Result<BTreeSet<Shard>, StoreError> {
        match action {
            Action::Take(kind, claims) => {
                let fences = backend(&self.store).take(kind, &claims).await?;
                self.stamps.extend(fences.iter().map(|fence| ((kind, fence.shard), fence.stamp)));
                Ok(fences.iter().map(|fence| fence.shard).collect())
            }
            Action::Commit { kind, mut writes, lost_shard } => {
                for write in writes.iter_mut().filter(|write| Some(write.shard) != lost_shard) {
                    write.old = self.stamps.get(&(kind, write.shard)).copied().unwrap_or(write.old);
                }
                self.batches.push((kind, writes));
                self.send(0).await
            }
            Action::Resend { age } => self.send(age).await,
            Action::Expire(mut since, until) => {
                while let Some(rest) = backend(&self.store).expire(since, until).await? {
                    since = rest;
                }
                Ok(BTreeSet::new())
            }
        }
    }

    async fn send(&mut self, age: usize) -> Result<BTreeSet<Shard>, StoreError> {
        let Some((kind, writes)) = self.batches.iter().nth_back(age) else { return Ok(BTreeSet::new()) };
        let shards = backend(&self.store).commit(kind, writes).await?;
        self.stamps.extend(shards.iter().map(|shard| ((*kind, *shard), writes[0].new)));
        Ok(shards.into_iter().collect())
    }

    async fn check_stamps(&self, place: &str) -> Result<(), StoreError> {
        let answers = backend(&self.store).read(&KINDS.map(|kind| Question { kind, query: Query::Fences {} })).await?;
        let mut stamps = BTreeMap::new();
        for (kind, answer) in KINDS.into_iter().zip(answers) {
            stamps.extend(
                from_value::<Vec<Fence>>(answer).expect(place).iter().map(|fence| ((kind, fence.shard), fence.stamp)),
            );
        }
        assert_eq!(stamps, self.stamps, "{place}");
        Ok(())
    }
}

/// Runs one history for each seed, and every eighth is crowded. Before each, it opens a `store` and lets `clear` empty its tables.
pub async fn compare_with_memory(
    store: impl Fn() -> Store,
    clear: impl Fn(),
    seeds: Range<u64>,
) -> Result<(), StoreError> {
    let blank = Memory::default();
    let identity = blank.open(IfMissing::Fail).await?;
    let mut coverage = BTreeMap::<String, bool>::new();
    for seed in seeds {
        let memory = blank.duplicate();
        let mut model = Subject::open(custom_store(memory.clone(), Leases::new(memory.clone())), &identity).await?;
        let mut subject = Subject::open(store(), &identity).await?;
        clear();
        let size = if seed.is_multiple_of(8) { Size::Crowded } else { Size::Small };
        let mut history = History::new(seed, size);
        for step in 0..size.steps() {
            let place = format!("seed {seed}, step {step}");
            let action = history.action(step, &memory.task_rows());
            assert_eq!(subject.apply(action.clone()).await?, model.apply(action).await?, "{place}");
            model.check_stamps(&place).await?;
            subject.check_stamps(&place).await?;

            for (id, count) in NAMES.into_iter().zip([2048, 3, 100, 2048]) {
                let range = EventRange { id: id.into(), after: step as u64, count };
                let expected = backend(&model.store).read_events(KINDS[0], range.clone()).await?;
                assert_eq!(backend(&subject.store).read_events(KINDS[0], range).await?, expected, "{place}");
                *coverage.entry("a range of events".to_owned()).or_default() |= expected.count() > 64;
            }

            let questions = queries::generate(&mut history, step, &memory.task_rows());
            let expected = backend(&model.store).read(&questions).await?;
            let found = backend(&subject.store).read(&questions).await?;
            assert_eq!(found.len(), questions.len(), "{place}");
            for ((question, expected), found) in questions.iter().zip(expected).zip(found) {
                let name = format!("{:?}", question.query).chars().take_while(char::is_ascii_alphabetic).collect();
                *coverage.entry(name).or_default() |=
                    queries::compare(&memory, question, [expected, found], &place).await?;
            }
        }
    }
    coverage.retain(|_, was_full| !*was_full);
    assert!(coverage.is_empty(), "no history has filled a page of {:?}", coverage.keys());
    Ok(())
}
