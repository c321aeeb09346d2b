//! The guides of the manual. Each starts with a problem, shows a complete example, and then gives the rules.
//!
//! The rest of the manual starts at `docs/README.md` in the repository. The guides refer to these parts of it.
//!
//! # The Mix package
//!
//! Elixir calls services and entities through the package in `elixir/beamline`. Add it to `deps`, with the URL of your
//! clone:
//!
//! ```text
//! {:beamline, git: "file:///path/to/beamline", subdir: "elixir/beamline"}
//! ```
//!
//! It can also run a Rust program under a supervisor; see `docs/start/mix-package.md`. Its calls have the telemetry
//! spans `[:beamline, :call]` and `[:beamline, :stream]`; see `docs/start/elixir-callers.md`. For a Phoenix
//! application that sends messages in its Ecto transactions, see `docs/tutorial/phoenix.md#your-own-rows`.
//!
//! # Deploying
//!
//! `docs/deploy/security.md` says what the cookie protects, and `docs/deploy/kubernetes.md` has manifests.
//! `docs/deploy/troubleshooting.md` has the usual reasons why a node does not join, and `docs/tools/reach.md` shows how to get in from a laptop.
//! `docs/reference/builtins.md` lists the functions that every node exports, and `docs/reference/performance.md` has measurements.
//!
//! # Tools
//!
//! | command | what it does | page |
//! | --- | --- | --- |
//! | `beamline bindings rust NODE MODULE` | prints typed calls for a module of a running node | `docs/tools/bindings.md` |
//! | `beamline doctor NODE` | explains why a node cannot connect or commit | `docs/tools/doctor.md`, `docs/reference/error-codes.md` |
//! | `beamline dashboard NODE` | shows a cluster in the browser, and serves its metrics | `docs/tools/dashboard.md` |
//!
//! # Database URLs
//!
//! A PostgreSQL URL has the keys of `psql`, such as `sslmode=verify-full`, `sslrootcert` and `connect_timeout`. The
//! `PG` variables apply where it has no value; see `docs/reference/configuration.md`.
//!
//! # Examples
//!
//! Each file in `examples/` answers one question. Run one with `cargo run -p examples --example nightly`.

// This module only exists in the documentation. A link definition here overrides the page's own, which names a file.

/// [applications]: crate::guide::applications
/// [discovery]: crate::guide::discovery
/// [reach]: crate::guide#deploying
/// [security]: crate::guide#deploying
/// [visibility]: crate::node::Visibility
/// [epmd]: crate::guide::corner_cases#epmd-is-killed-or-restarted
///
#[doc = include_str!("../docs/guide/nodes.md")]
pub mod nodes {}

/// [names]: crate::guide::names_and_groups
/// [service]: crate::guide::services
/// [visibility]: crate::node::Visibility
///
#[doc = include_str!("../docs/guide/node-registry.md")]
pub mod node_registry {}

/// [access]: crate::guide::calls#access-rules
/// [overload]: crate::guide::overload
/// [erlang]: crate::guide::erlang
/// [telemetry]: crate::guide#the-mix-package
/// [mix]: crate::guide#the-mix-package
/// [bindings]: crate::guide#tools
/// [health]: crate::guide#tools
/// [entities]: crate::guide::entities
/// [discovery]: crate::guide::discovery
/// [metrics]: crate::guide::metrics
/// [methods]: crate::guide::methods
/// [jobs]: crate::guide::jobs
///
#[doc = include_str!("../docs/guide/services.md")]
#[cfg(any(not(doctest), feature = "app"))]
pub mod services {}

/// [service]: crate::guide::services
/// [semantics]: crate::CallError
/// [bindings]: crate::guide#tools
/// [built-ins]: crate::guide#deploying
/// [client]: crate::guide::client
/// [terms]: crate::guide::terms
///
#[doc = include_str!("../docs/guide/calls.md")]
pub mod calls {}

#[doc = include_str!("../docs/guide/terms.md")]
pub mod terms {}

/// [calls]: crate::guide::calls#calling-rust-from-elixir
/// [entities]: crate::guide::entities
/// [keys]: crate::guide::stored_entities#idempotency-keys
/// [null]: crate::term::serde::null
/// [records]: crate::guide::terms#records
/// [services]: crate::guide::services
/// [terms]: crate::guide::terms
///
#[doc = include_str!("../docs/guide/erlang.md")]
pub mod erlang {}

/// [bindings]: crate::guide#tools
/// [terms]: crate::guide::terms
/// [tls]: crate::node::Tls
///
#[doc = include_str!("../docs/guide/client.md")]
pub mod client {}

/// [names]: crate::guide::names_and_groups
/// [semantics]: crate::guide::semantics
///
#[doc = include_str!("../docs/guide/processes.md")]
pub mod processes {}

/// [service]: crate::guide::services
/// [visibility]: crate::node::Visibility
/// [lease store]: crate::entities::Leases
/// [conflicts]: crate::names::Resolve
/// [noderegistry]: crate::guide::node_registry
///
#[doc = include_str!("../docs/guide/names-and-groups.md")]
pub mod names_and_groups {}

/// [mix]: crate::guide#the-mix-package
/// [metrics]: crate::guide::metrics
/// [methods]: crate::guide::methods
/// [stored]: crate::guide::stored_entities
/// [saturated]: crate::guide::overload#a-saturated-node
/// [shutdown]: crate::guide::shutdown#how-long-a-shutdown-takes
/// [ticks]: crate::guide::nodes#watching-nodes
/// [upgrades]: crate::guide::upgrades
/// [readiness]: crate::guide::applications#readiness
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
/// [urls]: crate::guide#database-urls
/// [applications]: crate::guide::applications
/// [entities]: crate::guide::entities
/// [kubernetes]: crate::guide#deploying
/// [calls]: crate::guide::calls
/// [names]: crate::guide::names_and_groups
/// [troubleshooting]: crate::guide#deploying
/// [restart]: crate::guide::corner_cases#a-peer-restarts-under-the-same-name
///
#[doc = include_str!("../docs/guide/discovery.md")]
pub mod discovery {}

/// [http]: crate::guide::applications
///
#[doc = include_str!("../docs/guide/shutdown.md")]
#[cfg(any(not(doctest), feature = "app"))]
pub mod shutdown {}

/// [methods]: crate::guide::methods
/// [entity-state]: crate::guide::entities#changing-the-state
/// [state]: crate::guide::stored_entities#changing-the-state
/// [storage]: crate::guide::storage#upgrades
/// [stored]: crate::guide::stored_entities
///
#[doc = include_str!("../docs/guide/upgrades.md")]
pub mod upgrades {}

/// [access rules]: crate::guide::calls#access-rules
///
#[doc = include_str!("../docs/guide/tracing.md")]
#[cfg(any(not(doctest), feature = "opentelemetry"))]
pub mod tracing {}

/// [broken link]: crate::guide::semantics#one-broken-link
///
#[doc = include_str!("../docs/guide/testing.md")]
#[cfg(any(not(doctest), all(feature = "testing", unix)))]
pub mod testing {}

/// [service]: crate::guide::services
/// [entity]: crate::guide::entities
/// [overload]: crate::guide::overload
/// [upgrades]: crate::guide::upgrades
///
#[doc = include_str!("../docs/guide/methods.md")]
pub mod methods {}

/// [entities]: crate::guide::entities
/// [failures]: crate::guide#the-mix-package
/// [keys]: crate::guide::stored_entities#idempotency-keys
/// [limits]: crate::guide::services#limits-and-cpu-bound-work
/// [performance]: crate::guide#deploying
/// [services]: crate::guide::services
///
#[doc = include_str!("../docs/guide/overload.md")]
pub mod overload {}

/// [discovery]: crate::guide::discovery
/// [configuration]: crate::node::environment
/// [shutdown]: crate::guide::shutdown
/// [files]: crate::guide::corner_cases#http-clients-use-up-the-open-files
/// [stored entities]: crate::guide::stored_entities
///
#[doc = include_str!("../docs/guide/applications.md")]
#[cfg(any(not(doctest), feature = "axum"))]
pub mod applications {}

/// [entity]: crate::guide::entities
/// [events]: crate::guide::events
/// [jobs]: crate::guide::jobs
/// [parked]: crate::guide::storage#work-that-fails
/// [methods]: crate::guide::methods
/// [storage]: crate::guide::storage
/// [old host]: crate::guide::corner_cases#an-old-host-meets-a-newer-state
/// [order]: crate::guide::corner_cases#alarms-messages-and-calls-are-due-together
///
#[doc = include_str!("../docs/guide/stored-entities.md")]
#[cfg(any(not(doctest), all(feature = "app", feature = "stored")))]
pub mod stored_entities {}

/// [querying]: crate::guide::stored_entities#querying
/// [search]: crate::guide::stored_recipes#feeding-a-search-index
/// [stored]: crate::guide::stored_entities
/// [retention]: crate::guide::corner_cases#a-retention-is-set-later
///
#[doc = include_str!("../docs/guide/events.md")]
pub mod events {}

/// [alarms]: crate::guide::stored_entities#alarms
/// [examples]: crate::guide#examples
/// [interrupted]: crate::guide::corner_cases#a-job-is-interrupted
/// [late]: crate::guide::corner_cases#a-message-from-a-transaction-is-late
/// [methods]: crate::guide::methods
/// [operators]: crate::guide::storage#work-that-fails
/// [phoenix]: crate::guide#the-mix-package
/// [stored]: crate::guide::stored_entities
///
#[doc = include_str!("../docs/guide/jobs.md")]
#[cfg(any(not(doctest), all(feature = "stored", feature = "testing")))]
pub mod jobs {}

/// [jobs]: crate::guide::jobs
/// [limits]: crate::guide::stored_entities#limits
/// [schedules]: crate::guide::jobs#schedules
/// [singleton]: crate::guide::names_and_groups#one-per-cluster
/// [stored]: crate::guide::stored_entities
///
#[doc = include_str!("../docs/guide/stored-recipes.md")]
#[cfg(any(not(doctest), feature = "stored"))]
pub mod stored_recipes {}

/// [stored]: crate::guide::stored_entities
/// [urls]: crate::guide#database-urls
/// [outbox]: crate::guide::jobs#a-message-from-your-own-transaction
/// [querying]: crate::guide::stored_entities#querying
/// [erasing]: crate::guide::stored_entities#erasing-a-persons-data
/// [metrics]: crate::guide::metrics
/// [commit]: crate::guide::stored_entities#one-commit
/// [development]: crate::guide::applications#on-your-machine
///
#[doc = include_str!("../docs/deploy/storage.md")]
pub mod storage {}

/// [codes]: crate::guide#tools
/// [lost]: crate::guide::entities#when-state-is-lost
/// [failover]: crate::guide::stored_entities#when-a-host-fails
/// [dashboard]: crate::guide#tools
/// [doctor]: crate::guide#tools
///
#[doc = include_str!("../docs/reference/metrics.md")]
pub mod metrics {}

/// [limits]: crate::node::Limits
///
#[doc = include_str!("../docs/reference/semantics.md")]
pub mod semantics {}

/// [failover]: crate::guide::stored_entities#when-a-host-fails
/// [operators]: crate::guide::storage#work-that-fails
/// [shutdown]: crate::guide::shutdown#how-long-a-shutdown-takes
///
#[doc = include_str!("../docs/reference/corner-cases.md")]
pub mod corner_cases {}
