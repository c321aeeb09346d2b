//! One presence: a process, a key and its metadata.

use std::fmt;
use std::sync::Arc;

use beamline_term::serde::{self, from_bytes};
use beamline_term::{Pid, Term};
use bytes::Bytes;

/// The memory that an entry takes in the tables, apart from its text.
const OVERHEAD_BYTES: usize = 256;

/// An entry of a topic. A key can have several, for example one for each of a user's tabs.
#[derive(Clone)]
pub struct Entry(Arc<Contents>);

struct Contents {
    /// The number that identifies this entry in its shard.
    serial: u64,
    pid: Pid,
    topic: Box<str>,
    key: Term,
    /// An encoded map.
    meta: Bytes,
    size: usize,
}

impl Entry {
    /// Creates an entry. It copies the terms, so that it does not keep the message that they came in.
    pub(crate) fn new(serial: u64, pid: Pid, topic: &str, key: &Term, meta: &Term) -> Entry {
        let meta = Bytes::from(meta.encode().into_boxed_slice());
        let encoded_key = Bytes::from(key.encode().into_boxed_slice());
        let size = OVERHEAD_BYTES + topic.len() + encoded_key.len() + meta.len();
        let key = Term::decode(&encoded_key).unwrap_or_else(|_| key.clone());
        Entry(Arc::new(Contents { serial, pid, topic: topic.into(), key, meta, size }))
    }

    /// Returns the key: usually a string. A plain `Phoenix.Tracker` and a Phoenix before 1.8.17 keep any term that was tracked.
    pub fn key(&self) -> &Term {
        &self.0.key
    }

    /// Returns the process that the entry belongs to.
    pub fn pid(&self) -> &Pid {
        &self.0.pid
    }

    /// Deserializes the metadata. It also has the string `phx_ref`, which is unique for each version of an entry, and
    /// after an update the previous one as `phx_ref_prev`.
    ///
    /// # Errors
    /// Fails if the metadata does not match the type. Each node chooses its own.
    pub fn meta<'de, T: ::serde::Deserialize<'de>>(&'de self) -> Result<T, serde::Error> {
        from_bytes(&self.0.meta)
    }

    pub(crate) fn meta_term(&self) -> Term {
        Term::decode(&self.0.meta).unwrap_or_else(|_| Term::map([]))
    }

    pub(crate) fn serial(&self) -> u64 {
        self.0.serial
    }

    pub(crate) fn topic(&self) -> &str {
        &self.0.topic
    }

    /// Returns the bytes that count towards the limits.
    pub(crate) fn size(&self) -> usize {
        self.0.size
    }
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entry")
            .field("key", self.key())
            .field("pid", self.pid())
            .field("meta", &self.meta_term())
            .finish()
    }
}
