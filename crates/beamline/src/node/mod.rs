//! A node and all its parts: settings, limits, TLS, epmd and transports.
//!
//! ```no_run
//! use beamline::prelude::*;
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let node = Node::builder("app_a@127.0.0.1")
//!     .cookie("secret")
//!     .module(Module::new("Elixir.AppA").function("hello", || async { Ok(atom("world")) }))
//!     .start()
//!     .await?;
//! let peer = "app_b@127.0.0.1".parse()?;
//! let reply: Atom = node.call(&peer, ("Elixir.AppB", "hello"), ()).await?;
//! # Ok(())
//! # }
//! ```
//!
//! The types for [calls](crate::calls), [processes](crate::processes), [servers](crate::servers), [supervisors](crate::supervisors),
//! [names](crate::names) and [groups](crate::groups) have their own modules.
//!
//! # Wrong calls
//!
//! A peer that calls a function wrongly gets Erlang's error reasons. The explanation is in the first stack frame, as
//! `[error_info: %{cause: text}]`.
//!
//! | mistake | reason | text |
//! | --- | --- | --- |
//! | an argument of the wrong type | `:function_clause` | `Pricing.quote/1 argument 1 .qty: expected u64, found a binary` |
//! | a misspelt name or the wrong arity | `:undef` | `did you mean Pricing.quote/1?` |
//!
//! The Rust node also logs a wrong argument, at most once in 10 seconds per function. The path and the description are
//! each cut off after 200 characters. A suggestion only names a function that the caller is allowed to call.
//!
//! # Failed calls and casts
//!
//! If a function fails during a call, the Rust node logs its name and the error's message, at most every 10 s for each function. A
//! throw and a normal exit are no faults.
//!
//! If a function fails or is missing after `:erpc.cast`, `:rpc.cast` or `Node.spawn`, the Rust node logs its name and
//! the type of the error, at most every 10 s for each function. The line has neither the arguments nor the error's
//! message. A panic, a service's fault and arguments that cannot be decoded are logged with their messages, as for a
//! call. A returned `Err` is no fault. A cast that a limit or an access rule rejects is logged at the same rate.
//!
//! # Functions for the tools
//!
//! `:erlang.system_info(:beamline_hidden_members)` lists a rust-only node's visible peers, or a visible node's
//! rust-only peers. The item `:beamline_draining` is `true` at the start of a drain, before the node rejects calls.
//! `:beamline_resources` gives `beamline health` the number of open files, and Linux's files about the memory of the
//! program, its container and its machine. `:net_kernel.beamline_probe/1` asks a peer that is already connected whether
//! it has run out of file descriptors. `:net_kernel.beamline_activity/0` returns the counts of the node's routes, servers and outgoing
//! calls, and of the functions and methods that the caller may call. It also has the oldest running calls, the busiest entities, the
//! recent stalls, and the places in the source that have panicked or logged an error.
//!
//! A node that serves a module also has `Beamline.Replica.list/0`, with the counts that `beamline services` shows. A
//! host of entities has `Beamline.Entities.list/0`, with each kind's status and the cause of any trouble. Each kind's
//! own module has `beamline_ready?/0`, which `Beamline.ready?/1` calls.
//!
//! # Funs
//!
//! A capture such as `&Prices.version/0` only names a function. It works with `:erpc`, `Node.spawn`, `:proc_lib.spawn`
//! and `apply`, under the same access rules as a direct call. An anonymous function (`fn -> .. end`, `&(&1 + 1)`) or a
//! capture without a module (`&version/0`) is code, which a Rust node never runs.
//!
//! | the fun is | error reason |
//! | --- | --- |
//! | anonymous | `{:notsup, "cannot run an anonymous function: .."}`; after a cast or a plain spawn, the Rust node logs a warning, at most every 10 s |
//! | not exported | `:undef` |
//! | not allowed for the calling node | `:access_denied` |
//! | given the wrong number of arguments | `{:badarity, {fun, arguments}}` |
//! | nested in more than 8 calls of `apply` | `:undef` |
//!
//! # Log events
//!
//! When you call a function on a BEAM node, that node forwards the function's `Logger` and `:logger` events. The Rust
//! node logs them to the `tracing` target `beamline::remote`.
//!
//! | remote level | `tracing` level |
//! | --- | --- |
//! | `debug` | `DEBUG` |
//! | `info`, `notice` | `INFO` |
//! | `warning` | `WARN` |
//! | `error`, `critical`, `alert`, `emergency` | `ERROR` |
//!
//! The field `severity` holds the remote level. The fields `node`, `pid`, `mfa`, `file` and `line` show the origin, if
//! the event includes it. Other metadata is dropped, and reports are printed as Erlang terms.
//!
//! # Security
//!
//! `docs/deploy/security.md` explains what a peer can do, and how to protect a cluster.
//!
//! The handshake exchanges MD5 digests of the cookie and a random challenge, never the cookie itself.
//! [`Node::set_cookie`], [`NodeBuilder::cookie_for`] and `-setcookie NODE COOKIE` set a different cookie for one peer.
//! A `--cookie-file` that everyone can read, such as a release's `releases/COOKIE`, causes a warning.
//!
//! The protocol allows a relay attack, against Erlang and Beamline nodes alike. The dialing node authenticates first,
//! so an attacker who gets a node to dial them can forward another node's challenge and use the response to connect to
//! that node.
//!
//! Two of the built-in functions have side effects. `net_kernel:set_net_ticktime` changes the node's tick time, so any
//! member can make it notice dead peers later or drop idle ones. `global:resolve_it/4` kills or notifies the processes
//! in a name conflict, which a peer can also do with signals.
//!
//! Only local programs can register nodes with epmd, dump its state or stop it. A gossip `secret` hides node names from
//! eavesdroppers, but does not authenticate senders. A replayed datagram can make a node dial a former member. The
//! number of such dials is limited.
//!
//! Input is validated before memory is allocated for it. Pending handshakes are limited in number and time, and there
//! are limits on message size, atoms, nesting depth and compressed data. The parsers of terms, distribution traffic,
//! epmd, gossip, presence, service and entity frames, announcements, lease records, Elixir code and notebooks are
//! fuzzed.

pub mod transport;

#[cfg(feature = "dns")]
pub use beamline_node::dns;
pub use beamline_node::{
    AutoConnect, Cause, ConnectError, Cookie, DownReason, Epmd, ErrorChain, Events, Family, HostResolver, Limits,
    Listen, Node, NodeBuilder, NodeEvent, NodeName, NodeSet, Resolver, Route, Side, StartError, Step, StopReason,
    SystemResolver, TickTime, TickTimeChange, Tls, Visibility, environment, metrics,
};
pub use beamline_proto::NameError;

/// The settings and errors of [`Epmd`], the daemon that maps the node names on a host to ports.
pub mod epmd {
    pub use beamline_node::epmd::{Auto, Daemon, EpmdError};
}

/// The errors of [`Tls`].
pub mod tls {
    pub use beamline_node::tls::{TlsError, TlsFailure};
}

// Programs also use these paths. Each is documented in its topic's module.
#[doc(hidden)]
pub use self::environment::{Environment, EnvironmentError, ErlFlags};
#[doc(hidden)]
pub use crate::{
    calls::{
        Access, BlockingFunction, Call, CallError, CallFailure, FailureKind, Function, FunctionName, Kind, Module,
        Origin, Raise, Ran, block_on,
    },
    groups::{Change, GroupWatch, Members, Pg, PgError, PgName},
    names::{
        Global, GlobalName, GlobalSendError, LocalRegisterError, Lock, LockError, NameChanges, RegisterError, Resolve,
    },
    processes::{
        AliasKind, Destination, Down, Exit, Mark, Message, MonitorOptions, Process, ProcessInfo, Reason, SendError,
        SpawnOn, Spawned, Timer,
    },
    servers::{Answer, Caller, GenServer, MultiCall, Next, Replies, Request, Server, StartServer, StartServerError},
    supervisors::{
        ChildCounts, ChildInfo, ChildSpec, ChildState, Restart, Shutdown, Strategy, Supervisor, SupervisorError,
        SupervisorHandle,
    },
    term::Creation,
};
