//! Values that stay in this program while an Elixir process has a handle to them.
//!
//! Encoding a [`Resource`] adds it to a table, and sends a `RESOURCE` frame ahead of the reply. The *holder*, which is the
//! Elixir process at the other end of the port or channel, then monitors the caller and sends `CLOSE` when that exits.

use std::any::{Any, type_name};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, Mutex};

use beamline_term::{Atom, Pid};
use beamline_util::{boxed, lock};
use serde::{Deserialize, Serialize, Serializer, ser};
use tokio::runtime::Handle as Runtime;

use crate::context::CallContext;
use crate::frame;

/// The number of handles that one holder can have open.
const MAX_HANDLES: usize = 1_000_000;

type Value = Arc<dyn Any + Send + Sync>;

/// The values of all open handles. An id is random, so one from before a restart finds nothing.
static VALUES: Mutex<BTreeMap<u64, Value>> = Mutex::new(BTreeMap::new());

/// A value that stays in this program, such as a search index or a model. Elixir gets a `%Beamline.Resource{}` for it.
///
/// Return one from a function, and take it as an argument later. The calling process owns the handle, and other processes
/// can use it. The value is dropped on the blocking pool when the owner exits or closes it, or when the last running call
/// with it ends. Calls can use it concurrently, so put a `Mutex` around what they change.
///
/// ```
/// use std::sync::Mutex;
///
/// use beamline::prelude::*;
/// use beamline::service::Resource;
///
/// type Words = Resource<Mutex<Vec<String>>>;
///
/// let module = Module::new("Elixir.Words")
///     .function("new", async || Ok(Words::new(Mutex::default())))
///     .function("add", async |words: Words, word: String| Ok(words.lock().unwrap().push(word)));
/// ```
///
/// Only callers that use the Mix package can receive one. Each time that you return a resource that you have kept, the caller
/// gets a new handle. If you return one that was an argument, it gets the same handle back.
#[derive(Deserialize)]
#[serde(try_from = "Handle", bound = "T: Send + Sync + 'static")]
pub struct Resource<T> {
    value: Arc<T>,
    /// The handle that it was passed as.
    handle: Option<Handle>,
}

#[derive(Clone, Deserialize, Serialize)]
#[serde(rename = "Elixir.Beamline.Resource")]
struct Handle {
    holder: Pid,
    /// The replica that has the value, or `None` for a port.
    node: Option<Atom>,
    id: u64,
}

impl Handle {
    fn why_missing(&self) -> &'static str {
        let call = CallContext::current();
        match call.as_ref().and_then(|call| call.caller.holder.as_ref()) {
            Some(holder) if holder.node != self.node || (holder.is_port() && holder.pid != self.holder) => {
                "the resource is in another program or replica than the one that got this call; \
                 open related resources with the option `to: first_resource`"
            }
            _ => "the resource was closed, its owner has exited, or its program has restarted",
        }
    }
}

impl<T: Send + Sync + 'static> Resource<T> {
    /// Wraps a value. It only gets a handle once a function returns it.
    pub fn new(value: T) -> Resource<T> {
        Resource { value: Arc::new(value), handle: None }
    }
}

impl<T: Send + Sync + 'static> TryFrom<Handle> for Resource<T> {
    type Error = String;

    fn try_from(handle: Handle) -> Result<Resource<T>, String> {
        let value = lock(&VALUES).get(&handle.id).cloned();
        let value = value.ok_or_else(|| handle.why_missing())?;
        let value = value.downcast().map_err(|_| format!("the resource is not a {}", type_name::<T>()))?;
        Ok(Resource { value, handle: Some(handle) })
    }
}

impl<T: Send + Sync + 'static> Serialize for Resource<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if let Some(handle) = self.handle.as_ref().filter(|handle| lock(&VALUES).contains_key(&handle.id)) {
            return handle.serialize(serializer);
        }
        let unsupported = || ser::Error::custom("only a caller with the Mix package can receive a resource");
        let call = CallContext::current().ok_or_else(unsupported)?;
        let holder = call.caller.holder.as_ref().ok_or_else(unsupported)?;
        let handle = holder.open(Arc::clone(&self.value) as Value).map_err(ser::Error::custom)?;
        call.send(frame::RESOURCE, &handle.id).map_err(|raise| ser::Error::custom(raise.reason))?;
        handle.serialize(serializer)
    }
}

impl<T> Deref for Resource<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

/// A clone shares the value, but not the handle.
impl<T> Clone for Resource<T> {
    fn clone(&self) -> Resource<T> {
        Resource { value: Arc::clone(&self.value), handle: None }
    }
}

impl<T> fmt::Debug for Resource<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Resource<{}>", type_name::<T>())
    }
}

/// The handles that were given out through one port or channel.
pub(crate) struct Holder {
    pid: Pid,
    node: Option<Atom>,
    /// `None` once the channel has closed.
    ids: Mutex<Option<BTreeSet<u64>>>,
}

impl Holder {
    /// Describes the process at the other end. `node` is this node, if the calls come to a replica.
    pub(crate) fn new(pid: Pid, node: Option<Atom>) -> Holder {
        Holder { pid, node, ids: Mutex::new(Some(BTreeSet::new())) }
    }

    pub(crate) fn is_port(&self) -> bool {
        self.node.is_none()
    }

    fn open(&self, value: Value) -> Result<Handle, &'static str> {
        let mut ids = lock(&self.ids);
        let ids = ids.as_mut().ok_or("the caller has disconnected")?;
        if ids.len() >= MAX_HANDLES {
            return Err("a million resources are open; close those that are no longer needed");
        }
        // A larger integer would be slower on the BEAM.
        let id = rand::random::<u64>() >> 5;
        ids.insert(id);
        lock(&VALUES).insert(id, value);
        Ok(Handle { holder: self.pid.clone(), node: self.node.clone(), id })
    }

    /// Closes a handle unless it is closed already. `done` runs once its value has been dropped.
    pub(crate) fn close(&self, id: u64, done: impl FnOnce() + Send + 'static) {
        let is_open = lock(&self.ids).as_mut().is_some_and(|ids| ids.remove(&id));
        drop_values(is_open.then_some(id), done);
    }

    pub(crate) fn close_all(&self) {
        if let Some(ids) = lock(&self.ids).take().filter(|ids| !ids.is_empty()) {
            drop_values(ids, || {});
        }
    }
}

/// Removes values from the table at once. Dropping them can flush files, so that happens on the blocking pool.
fn drop_values(ids: impl IntoIterator<Item = u64>, done: impl FnOnce() + Send + 'static) {
    drop_on_pool(ids.into_iter().filter_map(|id| lock(&VALUES).remove(&id)).collect(), Box::new(done));
}

fn drop_on_pool(values: Vec<Value>, done: Box<dyn FnOnce() + Send>) {
    let Ok(runtime) = Runtime::try_current() else { return };
    let dropping = runtime.spawn_blocking(move || drop(values));
    runtime.spawn(boxed(async move {
        // A value that panics in `drop` is closed all the same.
        let _ = dropping.await;
        done();
    }));
}
