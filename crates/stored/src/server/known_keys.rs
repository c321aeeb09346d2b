//! Finds out whether an entity has used a key, with as few queries as its memory allows.
//!
//! An entity reads up to 64 of its keys, and keeps up to 100 000 hashes of those and the ones that it has written. If
//! it found fewer than 64, a new key needs no query. Otherwise it looks up the keys of the next 512 queued calls in one
//! query. A miss holds until the session ends, because only the entity adds keys.

use std::collections::HashSet;
use std::hash::BuildHasher;
use std::sync::Arc;

use beamline_entities::internal::queued_requests;

use super::{Obstacle, Session};
use crate::error::Cause;
use crate::protocol::queries::{Name, ask};
use crate::protocol::rows::{KeyRow, PAGE};
use crate::protocol::wire::Builtin;
use crate::protocol::{MAX_NAME_SIZE, check_name};

/// The most hashes that an entity keeps in memory.
const MAX_KNOWN: usize = 100_000;

/// How many of the queued requests have their keys looked up together with that of the running one.
const LOOK_AHEAD: usize = 512;

/// What an entity has learned about its keys in its session. Only it adds any, so that stays true.
#[derive(Default)]
pub(super) struct KnownKeys {
    /// The hashes of keys that may be in use. They include all that were written since this was created.
    hashes: HashSet<u64>,
    /// Whether the store has no others.
    is_complete: bool,
    /// The keys of queued requests that the store lacked.
    missing: HashSet<String>,
}

impl KnownKeys {
    /// Returns the row of a key, if it has one. The caller may then write it.
    pub(super) async fn look_up(
        known: &mut Option<Box<KnownKeys>>,
        session: &Session,
        key: &str,
    ) -> Result<Option<KeyRow>, Obstacle> {
        known.take_if(|known| known.hashes.len() >= MAX_KNOWN);
        let known = match known {
            Some(known) => known,
            empty => empty.insert(Box::new(KnownKeys::read(session).await?)),
        };
        if !known.is_certain(key) {
            known.look_ahead(session, key).await?;
        }
        let is_missing = known.missing.remove(key);
        if !known.insert(key) {
            session.committed().await?;
        } else if known.is_complete || is_missing {
            return Ok(None);
        }
        let Session { host, id, .. } = session;
        Ok(host.read(ask::Key { id: Arc::clone(id), key: key.to_owned(), now: host.now() }).await?.pop())
    }

    async fn read(session: &Session) -> Result<KnownKeys, Obstacle> {
        session.committed().await?;
        let stored: Vec<Name> = session.host.read(ask::Keys { id: Arc::clone(&session.id) }).await?;
        let mut known = KnownKeys { is_complete: stored.len() < PAGE, ..KnownKeys::default() };
        for row in stored {
            known.insert(&row.name);
        }
        Ok(known)
    }

    /// Returns whether another look ahead would tell nothing new about a key.
    fn is_certain(&self, key: &str) -> bool {
        self.is_complete || self.missing.contains(key) || self.hashes.contains(&self.hash(key))
    }

    /// Sorts this key and those of the queued requests into `hashes` and `missing`, if there are such requests.
    async fn look_ahead(&mut self, session: &Session, key: &str) -> Result<(), Obstacle> {
        let mut keys = Vec::from_iter(queued_requests(LOOK_AHEAD).iter().filter_map(Builtin::key_of));
        keys.retain(|key| check_name("the key", key, MAX_NAME_SIZE).is_ok());
        if keys.is_empty() {
            return Ok(());
        }
        keys.push(key.to_owned());
        let query = ask::UsedKeys { id: Arc::clone(&session.id), keys: keys.clone() };
        let used: Vec<Name> = match session.host.read(query).await {
            // Another request's key must not fail this one.
            Err(error) if error.cause() == Cause::Rejected => return Ok(()),
            result => result?,
        };
        self.missing = HashSet::from_iter(keys);
        for row in used {
            self.missing.remove(&row.name);
            self.insert(&row.name);
        }
        Ok(())
    }

    fn hash(&self, key: &str) -> u64 {
        self.hashes.hasher().hash_one(key)
    }

    /// Returns whether the key is new to this set.
    fn insert(&mut self, key: &str) -> bool {
        self.hashes.insert(self.hash(key))
    }
}
