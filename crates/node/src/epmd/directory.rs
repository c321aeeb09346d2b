//! Coalescing concurrent epmd lookups.
//!
//! epmd needs one connection per request, and most requests time out if thousands arrive together. A node therefore
//! sends each epmd one request at a time. Lookups that queue up during a request are all served by a single request for
//! the list of names.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use beamline_proto::epmd::{Listed, Name};
use tokio::time::timeout;

use super::client::EpmdTransport;
use super::{Client, EpmdError};
use crate::transport::Transport;

/// A client that looks up node ports on any number of hosts. It does not cache: a result is never older than its
/// request.
#[derive(Debug, Default)]
pub struct Directory {
    /// The epmds that have lookups in progress.
    queues: Mutex<HashMap<SocketAddr, Weak<EpmdQueue>>>,
    transport: EpmdTransport,
}

/// The queue of lookups for one epmd.
#[derive(Debug, Default)]
struct EpmdQueue {
    /// The number of lookups that have joined the queue.
    tickets: AtomicU64,
    /// Locked during a request.
    last: tokio::sync::Mutex<NamesReply>,
}

/// The latest reply to a request for all names.
#[derive(Debug)]
struct NamesReply {
    /// The last lookup that this reply is fresh enough for.
    last_ticket: u64,
    names: Result<Vec<Listed>, EpmdError>,
}

impl Default for NamesReply {
    fn default() -> NamesReply {
        NamesReply { last_ticket: 0, names: Ok(Vec::new()) }
    }
}

impl Directory {
    /// Creates a directory that reaches epmd through [`Transport::connect_epmd`].
    pub(crate) fn over(transport: &Arc<dyn Transport>) -> Directory {
        Directory { queues: Mutex::default(), transport: EpmdTransport::new(Arc::clone(transport)) }
    }

    /// Looks up a node's port. Tries the host's epmd at each address in turn until one replies.
    ///
    /// # Errors
    /// Fails if the node is not registered, or if no address replies. `deadline` is the timeout for each address.
    pub async fn port(&self, addresses: &[SocketAddr], name: &Name, deadline: Duration) -> Result<u16, EpmdError> {
        let mut last = EpmdError::Unreachable {
            address: super::local(0),
            source: Arc::new(io::Error::new(io::ErrorKind::InvalidInput, "no address to query")),
        };
        for &address in addresses {
            let client = Client::over(&self.transport, address).deadline(deadline);
            let result = timeout(deadline, self.queue(address).port(&client, name)).await;
            match result.unwrap_or(Err(EpmdError::TimedOut { address, after: deadline })) {
                // The next address may reach the same daemon, or the only one that is running.
                Err(error @ (EpmdError::Unreachable { .. } | EpmdError::TimedOut { .. })) => last = error,
                result => return result,
            }
        }
        Err(last)
    }

    fn queue(&self, address: SocketAddr) -> Arc<EpmdQueue> {
        let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(queue) = queues.get(&address).and_then(Weak::upgrade) {
            return queue;
        }
        queues.retain(|_, queue| queue.strong_count() > 0);
        let queue = Arc::default();
        queues.insert(address, Arc::downgrade(&queue));
        queue
    }
}

impl EpmdQueue {
    async fn port(&self, client: &Client, name: &Name) -> Result<u16, EpmdError> {
        let ticket = self.tickets.fetch_add(1, Ordering::Relaxed) + 1;
        let mut last = self.last.lock().await;
        if last.last_ticket < ticket {
            let last_ticket = self.tickets.load(Ordering::Relaxed);
            if last_ticket == ticket {
                return client.lookup(name).await.map(|node| node.port);
            }
            *last = NamesReply { last_ticket, names: client.names().await };
        }
        let names = last.names.as_ref().map_err(EpmdError::clone)?;
        let found = names.iter().find(|node| node.name == *name).map(|node| node.port);
        found.ok_or_else(|| EpmdError::NotRegistered {
            address: client.address(),
            name: name.clone(),
            registered: names.iter().map(|node| node.name.clone()).collect(),
        })
    }
}
