//! The logic behind `#[beamline::service]` and `#[beamline::entity]`, and the types in the signatures of their methods and clients.

// | Module | Contents |
// | --- | --- |
// | `bindings` | generating a client for another crate or for Elixir |
// | `entity`, `service` | what the macro of that name builds on |
// | `failure`, `client_error` | the errors of a method and of its caller |
// | `fields` | whether a release has renamed a field of an entity's state |
// | `refusal`, `value` | how results and parameters travel |

mod bindings;
mod client_error;
mod entity;
mod failure;
mod fields;
mod refusal;
mod service;
mod stale_modules;
mod value;

#[doc(inline)]
pub use beamline_service::{ItemSource, SourceError, SourceItem};
pub use bindings::{Bindings, BindingsError, GeneratedClient};
pub use client_error::ClientError;
pub use entity::{Context, EntityClient, EntityRequest, EntitySet, EntityType, HasId, HostBuilder, Hosting, Json};
pub use failure::{Failure, Outcome};
pub use refusal::{NoRefusal, Refusal};
pub use service::{ItemSink, ServiceCall, ServiceStream};

/// Items for generated code and for Beamline's other crates. They are not part of the API, and can change in any release.
#[doc(hidden)]
pub mod internal {
    pub use futures_core::Stream;
    pub use serde;

    pub use crate::entity::{
        Address, Codec, Environment, Handled, Incoming, KeepsState, Named, Scheduler, Storage, codec,
        codec_with_migration, finish_request, must_stop, named, new_context, positional, run_blocking, storage,
        storage_mut,
    };
    pub use crate::failure::IntoOutcome;
    pub use crate::fields::{Fields, Rename, StateType};
    pub use crate::refusal::Reply;
    pub use crate::service::{call, finish_call, publish, stream};
    pub use crate::stale_modules::warn_if_stale;
    pub use crate::value::{
        Given, NotResult, Probe, Returned, is_default, is_nil, parameter_shape, source_shape, value_shape, written,
    };
}

type BoxError = Box<dyn std::error::Error + Send + Sync>;
