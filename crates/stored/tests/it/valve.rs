//! A store that the test can hold up, and that records its requests.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use beamline::entities::Leases;
use beamline::stored::{Json, Store};
use beamline_stored::internal::{
    Backend, Claim, EventBatch, EventRange, Fence, IfMissing, Memory, Query, Question, ShardWrite, StoreFuture, Time,
    custom_store,
};
use tokio::sync::Mutex;

/// A store that counts its commits. They wait while the test has locked the count.
#[derive(Clone, Default)]
pub(crate) struct Valve {
    pub(crate) memory: Memory,
    pub(crate) commits: Arc<Mutex<u64>>,
    answer_time: Arc<std::sync::Mutex<Duration>>,
    query_time: Arc<std::sync::Mutex<Duration>>,
    queries: Arc<std::sync::Mutex<Vec<Query>>>,
    /// How many events each range has asked for.
    pub(crate) ranges: Arc<std::sync::Mutex<Vec<usize>>>,
    /// Queries for the stamps wait while the test has locked this.
    pub(crate) fence_queries: Arc<Mutex<()>>,
    /// What queries for the stamps return from now on.
    pub(crate) fence_answer: Arc<OnceLock<Json>>,
    /// The requests that panic from now on.
    pub(crate) panics: Arc<OnceLock<Panic>>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Panic {
    Commit,
    Query(fn(&Query) -> bool),
}

impl Valve {
    /// Answers each further commit this long after it has applied.
    pub(crate) fn delay_answers(&self, time: Duration) {
        *self.answer_time.lock().expect("not poisoned") = time;
    }

    /// Lets each further query take this long.
    pub(crate) fn delay_queries(&self, time: Duration) {
        *self.query_time.lock().expect("not poisoned") = time;
    }

    /// Returns how many of the queries so far are of this sort.
    pub(crate) fn count(&self, is_meant: fn(&Query) -> bool) -> usize {
        self.queries.lock().expect("not poisoned").iter().filter(|query| is_meant(query)).count()
    }
}

impl Backend for Valve {
    fn open(&self, if_missing: IfMissing) -> StoreFuture<'_, String> {
        self.memory.open(if_missing)
    }

    fn take<'a>(&'a self, kind: &'static str, claims: &'a [Claim]) -> StoreFuture<'a, Vec<Fence>> {
        self.memory.take(kind, claims)
    }

    fn commit<'a>(&'a self, kind: &'static str, writes: &'a [ShardWrite]) -> StoreFuture<'a, Vec<u16>> {
        Box::pin(async move {
            assert!(!matches!(self.panics.get(), Some(Panic::Commit)), "a planted panic");
            *self.commits.lock().await += 1;
            let answer = self.memory.commit(kind, writes).await;
            let time = *self.answer_time.lock().expect("not poisoned");
            if !time.is_zero() {
                tokio::time::sleep(time).await;
            }
            answer
        })
    }

    fn read<'a>(&'a self, questions: &'a [Question]) -> StoreFuture<'a, Vec<Json>> {
        if let Some(Panic::Query(is_meant)) = self.panics.get() {
            assert!(!questions.iter().any(|question| is_meant(&question.query)), "a planted panic");
        }
        self.queries.lock().expect("not poisoned").extend(questions.iter().map(|question| question.query.clone()));
        Box::pin(async move {
            if questions.iter().any(|question| matches!(question.query, Query::Fences {})) {
                drop(self.fence_queries.lock().await);
            }
            let time = *self.query_time.lock().expect("not poisoned");
            if !time.is_zero() {
                tokio::time::sleep(time).await;
            }
            let mut answers = self.memory.read(questions).await?;
            for (question, answer) in questions.iter().zip(&mut answers) {
                if let (Query::Fences {}, Some(planted)) = (&question.query, self.fence_answer.get()) {
                    answer.clone_from(planted);
                }
            }
            Ok(answers)
        })
    }

    fn read_events(&self, kind: &'static str, range: EventRange) -> StoreFuture<'_, EventBatch> {
        self.ranges.lock().expect("not poisoned").push(range.count);
        self.memory.read_events(kind, range)
    }

    fn read_fields(&self, kind: &'static str) -> StoreFuture<'_, Option<String>> {
        self.memory.read_fields(kind)
    }

    fn write_fields(&self, kind: &'static str, record: String) -> StoreFuture<'_, ()> {
        self.memory.write_fields(kind, record)
    }

    fn has_rows(&self, kind: &'static str) -> StoreFuture<'_, bool> {
        self.memory.has_rows(kind)
    }

    fn expire(&self, since: Time, until: Time) -> StoreFuture<'_, Option<Time>> {
        self.memory.expire(since, until)
    }

    fn now(&self) -> Time {
        self.memory.now()
    }
}

pub(crate) fn valve() -> (Valve, Store) {
    let valve = Valve::default();
    (valve.clone(), custom_store(valve.clone(), Leases::new(valve.memory)))
}
