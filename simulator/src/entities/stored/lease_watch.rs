//! Finds the evictions in the lease records that the simulated database accepts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use beamline_util::lock;
use serde::Deserialize;
use tracing::info;

use crate::network::Host;

#[derive(Clone, Copy, Debug)]
pub(super) struct Eviction {
    pub(super) evictor: Host,
    pub(super) victim: Host,
    /// Whether the victim's entry is the last one that a program on its machine has written.
    pub(super) is_latest_entry: bool,
}

#[derive(Clone, Default)]
pub(super) struct LeaseWatch(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    evictions: Vec<Eviction>,
    /// The machines whose entries have seized shards.
    evicting: BTreeSet<Host>,
    /// The id under which each machine's current program has written.
    ids: BTreeMap<Host, String>,
    tokens: Vec<u64>,
}

#[derive(Deserialize)]
struct Record {
    revision: u64,
    hosts: BTreeMap<String, Entry>,
    tokens: Vec<u64>,
}

#[derive(Deserialize)]
struct Entry {
    node: String,
    renewed: u64,
    shards: BTreeSet<u16>,
    #[serde(default)]
    seized: BTreeSet<u16>,
}

impl Entry {
    fn host(&self) -> Host {
        let number = self.node.strip_prefix('n').and_then(|rest| rest.split_once('@')?.0.parse().ok());
        Host(number.expect("a machine's node name"))
    }
}

impl LeaseWatch {
    pub(super) fn evictions(&self) -> Vec<Eviction> {
        lock(&self.0).evictions.clone()
    }

    /// Returns the token of each shard, which changes whenever that moves.
    pub(super) fn tokens(&self) -> Vec<u64> {
        lock(&self.0).tokens.clone()
    }

    pub(super) fn is_evicting(&self, host: Host) -> bool {
        lock(&self.0).evicting.contains(&host)
    }

    /// Records that a machine has a new program, which has no entry yet.
    pub(super) fn forget(&self, host: Host) {
        lock(&self.0).ids.remove(&host);
    }

    /// Records that one record has replaced another.
    pub(super) fn observe(&self, old: Option<&str>, new: &str) {
        let parse = |text| serde_json::from_str::<Record>(text).expect("a lease record");
        let new = parse(new);
        let mut state = lock(&self.0);
        state.tokens.clone_from(&new.tokens);
        let Some((id, writer)) = new.hosts.iter().find(|(_, entry)| entry.renewed == new.revision) else { return };
        let evictor = writer.host();
        state.ids.insert(evictor, id.clone());
        if writer.seized.is_empty() {
            state.evicting.remove(&evictor);
            return;
        }
        state.evicting.insert(evictor);
        for (id, entry) in old.map(parse).into_iter().flat_map(|old| old.hosts) {
            if new.hosts.contains_key(&id) || writer.seized.is_disjoint(&(&entry.shards | &entry.seized)) {
                continue;
            }
            let victim = entry.host();
            let eviction = Eviction { evictor, victim, is_latest_entry: state.ids.get(&victim) == Some(&id) };
            info!("{eviction:?}");
            state.evictions.push(eviction);
        }
    }
}
