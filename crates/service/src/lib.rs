//! Serve a module on any number of nodes, and call it by name from Rust or Elixir.
//!
//! The guide for users is the documentation of `beamline::service`.

// | Module | Contents |
// | --- | --- |
// | `client` | finding, choosing and calling replicas |
// | `replica` | accepting clients and serving their calls |
// | `running`, `sink`, `source`, `resource`, `context` | running calls, for a replica and for the Mix package's port |
// | `flow` | the windows and batches of streams |
// | `channel` | batches of frames between two processes |
// | `frame` | the frames themselves |
// | `level` | which of them a peer knows |
//
// # How a service is called
//
// 1. A replica is a process in a `pg` group. `client/pool` follows that group, and opens a `client/link` to each
//    member. The replica starts a `replica/session` for each link.
// 2. `client/request` runs in the caller's task. It asks `client/choice` for a link, and adds a frame to that link's
//    `channel/outbox`. Calls that are pending together share a message.
// 3. The session takes a message's frames together. It runs a quick function inline, and any other in a task
//    (`running`). The node's function table applies the access rules and the concurrency limit (`functions/policy`).
// 4. The link stores a message's replies, and then wakes their callers. A call that has no result by the link's next
//    tick starts its timer, and any other news lets its request decide whether to try another replica (`client/call`).
//
// A `Sink` and `send` find their call through a task-local `context`, which follows it to the blocking pool. Links and
// sessions are system processes, so a drain waits for their calls and unsent frames, but not for the processes.
//
// The Mix package has the same parts under `Beamline.Service` and `Beamline.Replica`. Both languages must keep the same
// rules for choosing and retrying, which the tables in `elixir/beamline/test/rules` test, and the same protocol
// (`crates/service/protocol.md`).
//
// `pg` ignores hidden connections, so `Beamline.HiddenPeers` introduces the scopes at their ends to each other.
// `Beamline.Replica.Rejection` decides whether a call that matched no clause can have had an effect.

#[doc(hidden)]
pub mod bindings;
mod channel;
mod client;
mod context;
mod flow;
mod frame;
mod level;
mod packing;
#[cfg(all(feature = "port", unix))]
pub mod port;
mod replica;
mod resource;
mod running;
mod sink;
mod source;
pub mod status;

#[doc(inline)]
pub use beamline_node::dispatcher::is_cancelled;
use beamline_node::{Module, Node, PgError};
pub use client::{Call, CallStream, Client, ClientOptions, ServiceError, SourceItem};
pub use context::send;
pub use resource::Resource;
pub use sink::Sink;
pub use source::{ItemSource, SourceError};

/// Items for Beamline's other crates. They are not part of the API, and can change in any release.
#[doc(hidden)]
pub mod internal {

    pub use crate::channel::{
        Channel, Endpoint, Inbox, Outbox, Oversized, Peer, ProtocolError, Role, listen, set_listed,
    };
    pub use crate::client::chance::seed_choices;
    pub use crate::client::round_trip::{RoundTrip, hint_for};
    pub use crate::client::upload::Feed;
    pub use crate::context::{call_timeout, mark_service};
    pub use crate::level::{LEVEL_NAMED, Level, OUTDATED, report_outdated};
    pub use crate::packing::{Unpacked, Unpacker};
    pub use crate::replica::{MAX_INLINE_SIZE, serve_forwarder};
    pub use crate::source::SourcePlaceholder;

    /// The frames that ports and services share.
    pub mod frame {
        pub use crate::frame::*;
    }
}

/// The `pg` scope of all services. A service's group is its module name.
const SCOPE: &str = "beamline_services";

type HashMap<K, V> = std::collections::HashMap<K, V, foldhash::fast::RandomState>;

/// The methods of a [`Node`] that serve and call services. It is part of the prelude, and only `Node` implements it.
pub trait Services: sealed::Sealed {
    /// [Exports](Node::export) a module, and makes this node a replica of the service with the module's name.
    ///
    /// Calls can arrive at once, so finish any setup first. The node serves until it [drains](Node::drain) or stops.
    /// Serving another module with the same name adds its functions to the service.
    ///
    /// # Errors
    /// Fails if another local process has the name `beamline_services`.
    fn serve(&self, module: Module) -> impl Future<Output = Result<(), PgError>> + Send;

    /// Returns the client for a service, such as `"Elixir.Pricing"`. The service need not be running yet.
    ///
    /// A node has one client per service, so it is cheap to call this for every request.
    fn service(&self, name: &'static str) -> Client;
}

impl Services for Node {
    async fn serve(&self, module: Module) -> Result<(), PgError> {
        replica::serve(self, module, replica::Work::Any).await
    }

    fn service(&self, name: &'static str) -> Client {
        Client::new(self, name)
    }
}

mod sealed {
    pub trait Sealed {}

    impl Sealed for beamline_node::Node {}
}
