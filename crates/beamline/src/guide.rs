//! The guides of the manual. Each starts with a problem, shows a complete example, and then gives the rules.
//!
//! The rest of the manual, with deployment, the tools and the semantics, starts at `docs/README.md` in the repository.

// This module only exists in the documentation. A link definition here overrides the page's own, which names a file.

/// [access]: crate::guide::calls#access-rules
/// [resources]: crate::service::Resource
/// [telemetry]: crate::guide
/// [mix]: crate::guide
/// [bindings]: crate::guide
/// [entities]: crate::guide::entities
/// [discovery]: crate::guide::discovery
/// [limits]: crate::node::Limits
/// [metrics]: crate::guide
/// [trace]: crate::guide::tracing
/// [methods]: crate::guide::methods
///
#[doc = include_str!("../docs/guide/services.md")]
#[cfg(any(not(doctest), feature = "app"))]
pub mod services {}

/// [service]: crate::guide::services
/// [semantics]: crate::CallError
/// [bindings]: crate::guide
///
#[doc = include_str!("../docs/guide/calls.md")]
pub mod calls {}

#[doc = include_str!("../docs/guide/terms.md")]
pub mod terms {}

/// [names]: crate::guide::names_and_groups
/// [semantics]: crate::guide
///
#[doc = include_str!("../docs/guide/processes.md")]
pub mod processes {}

/// [service]: crate::guide::services
/// [presence]: crate::guide::presence
/// [visibility]: crate::node::Visibility
/// [lease store]: crate::entities::Leases
/// [conflicts]: crate::names::Resolve
///
#[doc = include_str!("../docs/guide/names-and-groups.md")]
pub mod names_and_groups {}

/// [mix]: crate::guide
/// [metrics]: crate::guide
/// [trace]: crate::guide::tracing
/// [methods]: crate::guide::methods
/// [stored]: crate::guide::stored_entities
///
#[doc = include_str!("../docs/guide/entities.md")]
#[cfg(any(not(doctest), feature = "app"))]
pub mod entities {}

#[doc = include_str!("../docs/guide/presence.md")]
pub mod presence {}

/// [service]: crate::guide::services
///
#[doc = include_str!("../docs/guide/recipes.md")]
pub mod recipes {}

/// [configuration]: crate#features
///
#[doc = include_str!("../docs/guide/discovery.md")]
pub mod discovery {}

/// [http]: crate::guide::applications
///
#[doc = include_str!("../docs/guide/shutdown.md")]
#[cfg(any(not(doctest), feature = "app"))]
pub mod shutdown {}

/// [jobs]: crate::guide::jobs
/// [methods]: crate::guide::methods
/// [state]: crate::guide::stored_entities#changing-the-state
/// [storage]: crate::guide
/// [stored]: crate::guide::stored_entities
///
#[doc = include_str!("../docs/guide/upgrades.md")]
pub mod upgrades {}

/// [access rules]: crate::guide::calls#access-rules
///
#[doc = include_str!("../docs/guide/tracing.md")]
#[cfg(any(not(doctest), feature = "opentelemetry"))]
pub mod tracing {}

/// [broken link]: crate::guide
///
#[doc = include_str!("../docs/guide/testing.md")]
#[cfg(any(not(doctest), all(feature = "testing", unix)))]
pub mod testing {}

/// [service]: crate::guide::services
/// [entity]: crate::guide::entities
/// [upgrades]: crate::guide::upgrades
///
#[doc = include_str!("../docs/guide/methods.md")]
pub mod methods {}

/// [discovery]: crate::guide::discovery
/// [configuration]: crate::node::environment
/// [shutdown]: crate::guide::shutdown
///
#[doc = include_str!("../docs/guide/applications.md")]
#[cfg(any(not(doctest), feature = "axum"))]
pub mod applications {}

/// [entity]: crate::guide::entities
/// [events]: crate::guide::events
/// [jobs]: crate::guide::jobs
/// [parked]: crate::guide
/// [methods]: crate::guide::methods
/// [storage]: crate::guide
///
#[doc = include_str!("../docs/guide/stored-entities.md")]
#[cfg(any(not(doctest), all(feature = "app", feature = "stored")))]
pub mod stored_entities {}

/// [querying]: crate::guide::stored_entities#querying
/// [stored]: crate::guide::stored_entities
///
#[doc = include_str!("../docs/guide/events.md")]
pub mod events {}

/// [alarms]: crate::guide::stored_entities
/// [examples]: crate::guide
/// [failover]: crate::guide::stored_entities
/// [limits]: crate::guide::stored_entities
/// [methods]: crate::guide::methods
/// [operators]: crate::guide
/// [stored]: crate::guide::stored_entities
///
#[doc = include_str!("../docs/guide/jobs.md")]
#[cfg(any(not(doctest), all(feature = "stored", feature = "testing")))]
pub mod jobs {}
