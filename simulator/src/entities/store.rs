//! A lease store that is slow, has outages, and sometimes hides whether a write succeeded.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use beamline_entities::LeaseStore;
use beamline_util::lock;
use tokio::time::sleep;

use crate::network::Host;
use crate::random_millis;
use crate::trace::now;

#[derive(Clone, Default)]
pub(super) struct Store(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    texts: BTreeMap<String, String>,
    /// Until when each machine's requests fail.
    outages: BTreeMap<Host, Duration>,
    /// The writes that are stuck in the network. They arrive during later requests, long after their senders gave up.
    stuck: Vec<Write>,
}

struct Write {
    name: String,
    old: Option<String>,
    new: String,
}

/// One machine's connection to the store.
pub(super) struct StoreClient(pub(super) Store, pub(super) Host);

impl Store {
    pub(super) fn cut_off(&self, host: Host, duration: Duration) {
        lock(&self.0).outages.insert(host, now() + duration);
    }

    pub(super) fn had_outage_within(&self, time: Duration) -> bool {
        lock(&self.0).outages.values().any(|end| now() < *end + time)
    }

    pub(super) fn heal(&self) {
        let mut state = lock(&self.0);
        state.outages.clear();
        state.stuck.clear();
    }
}

impl State {
    fn apply(&mut self, Write { name, old, new }: Write) -> bool {
        let is_current = self.texts.get(&name) == old.as_ref();
        if is_current {
            self.texts.insert(name, new);
        }
        is_current
    }
}

impl StoreClient {
    /// Waits for a request or a response to travel, and returns whether it arrived.
    pub(super) async fn travel(&self) -> bool {
        sleep(random_millis(0..=5)).await;
        let mut state = lock(&self.0.0);
        if let Some(write) = state.stuck.pop_if(|_| rand::random_ratio(1, 10)) {
            state.apply(write);
        }
        state.outages.get(&self.1).is_none_or(|end| now() >= *end)
    }
}

async fn fail<T>() -> Result<T, &'static str> {
    sleep(if rand::random() { Duration::ZERO } else { Duration::MAX }).await;
    Err("the connection was reset")
}

impl LeaseStore for StoreClient {
    type Error = &'static str;

    async fn read(&self, name: &str) -> Result<Option<String>, &'static str> {
        let has_arrived = self.travel().await;
        let text = lock(&self.0.0).texts.get(name).cloned();
        if has_arrived && self.travel().await { Ok(text) } else { fail().await }
    }

    async fn swap(&self, name: &str, old: Option<&str>, new: &str) -> Result<bool, &'static str> {
        let write = Write { name: name.to_owned(), old: old.map(str::to_owned), new: new.to_owned() };
        if !self.travel().await {
            lock(&self.0.0).stuck.push(write);
            return fail().await;
        }
        let is_written = lock(&self.0.0).apply(write);
        if self.travel().await { Ok(is_written) } else { fail().await }
    }
}
