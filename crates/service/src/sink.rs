//! The sending end of a stream.

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use beamline_node::Raise;
use beamline_node::internal::hosting::blocking::block_on_keeping_core;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;

use crate::context::CallContext;
use crate::level::{LEVEL_NAMED, OUTDATED};

/// The sending end of a stream. A function that takes it as its last argument is a lazy stream in Elixir, and a
/// [`CallStream`](crate::CallStream) in Rust. The stream ends when the function returns, with an error if it returns
/// `{:error, reason}`.
///
/// ```
/// # use beamline::{node::Module, service::Sink};
/// let module = Module::new("Elixir.Numbers").function("below", |limit: u64, sink: Sink| async move {
///     for number in 0..limit {
///         sink.send(number).await?;
///     }
///     Ok(())
/// });
/// ```
#[derive(Clone, Deserialize)]
#[serde(try_from = "Placeholder")]
pub struct Sink {
    call: Option<Arc<CallContext>>,
}

/// The argument that a caller sends in the place of a sink. The generators recognise a stream by its key.
#[derive(Deserialize, Serialize)]
#[serde(rename = "Sink")]
pub(crate) struct Placeholder {
    pub(crate) beamline_sink: u64,
    /// A replica or a program of 0.1.7 only sends `ITEMS` frames if this is set.
    #[serde(default)]
    pub(crate) lists: bool,
}

impl TryFrom<Placeholder> for Sink {
    type Error = String;

    fn try_from(placeholder: Placeholder) -> Result<Sink, String> {
        let call = CallContext::current();
        let may_be_outdated =
            call.as_ref().is_some_and(|call| call.producer.is_some() && call.caller.level < LEVEL_NAMED);
        // Such a caller would ignore the `ITEMS` frames, and take the stream for an empty one.
        if may_be_outdated && !placeholder.lists {
            return Err(format!("the caller {OUTDATED}"));
        }
        Ok(Sink { call })
    }
}

// A sink only adds whole items to a queue, so a panic cannot leave it inconsistent.
impl UnwindSafe for Sink {}
impl RefUnwindSafe for Sink {}

impl fmt::Debug for Sink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sink").finish_non_exhaustive()
    }
}

impl Sink {
    /// Sends an item. This waits while the consumer is a whole window behind. That is 32 items at first, and grows up to
    /// 4 MiB while the consumer keeps up.
    ///
    /// # Errors
    /// Fails if the stream has ended, if the function was not called as a stream, or if the item cannot be encoded or
    /// exceeds 512 MiB.
    pub async fn send(&self, item: impl Serialize) -> Result<(), Raise> {
        let Some(producer) = self.call.as_ref().and_then(|call| call.producer.as_ref()) else {
            let advice = "use `Beamline.stream` or `Client::stream`";
            return Err(Raise::runtime_error(format!("cannot send an item: the call is not a stream; {advice}")));
        };
        let Some(term) = producer.try_send(&item)? else { return Ok(()) };
        // The box keeps this future small, which every item pays for.
        Box::pin(producer.send(term)).await
    }

    /// Like [`send`](Sink::send), for a function that is exported with `Module::blocking`.
    ///
    /// # Panics
    /// Panics in async code.
    pub fn blocking_send(&self, item: impl Serialize) -> Result<(), Raise> {
        Handle::try_current().map_err(Raise::from_error)?;
        block_on_keeping_core(self.send(item))
    }
}
