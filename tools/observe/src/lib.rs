//! Collects the cluster data that the dashboard and the observer show.
//!
//! [`Sampler`] polls each node in a separate task, tracks cluster membership and shares the results between all
//! viewers. Details of a single node are queried on demand through `ObservedNode`. Those queries are cached and
//! rate-limited, so that viewers cannot overload a node. No code is loaded into any node, and this crate does not
//! depend on HTTP or terminals.
//!
//! A program only needs [`Sampler`] and [`recording`], to pass them to the dashboard. The other modules serve
//! Beamline's own tools, and are hidden.
//!
//! # Cost to the nodes
//!
//! - A sample only calls functions that return at once. The process count and a BEAM node's run queue are read
//!   separately, so that they do not count the other calls. Process lists omit the processes that answer those calls.
//! - A scan makes one `process_info` call per process. One tool runs at most one scan of processes, ports, tables or a
//!   tree on a node at a time, and repeats a query only after five times its duration.
//! - After their first 15 scans, the checks scan once per refresh or per 10 s, for at most a twentieth of the time.
//!   Each scan adds one `sys:get_state` for each supervisor that did some work. A BEAM node also pings each peer every
//!   5 s, or ten peers a second in a large cluster, which never opens a connection.
//! - A query's process is killed when the query times out, or when the viewer leaves. The checks run on for 35 s after
//!   that. The process is also linked to the tool. If the tool is suspended or the network fails silently, the node
//!   notices that after its `net_ticktime`.
//! - While a viewer shows a BEAM node, one process there holds the `scheduler_wall_time` flag, which the node resets
//!   when its last holder exits. No other system flag is changed.

// | Module | Contents |
// | --- | --- |
// | `identity`, `metrics`, `topology` | Data polled from every node |
// | `process`, `application` | Process lists, process details and supervision trees |
// | `system`, `port`, `table`, `module`, `distribution` | The resources of one node |
// | `top`, `checks`, `recording` | The top processes and problems of the whole cluster, live and on disk |
// | `name`, `service` | Cluster-wide names, and the replicas of services |
// | `diagnosis` | Doctor results |
// | `state`, `mesh`, `history`, `event`, `snapshot` | Membership and history, without I/O |
// | `client`, `query_cache`, `error` | Remote calls, their cache and their errors |
// | `columns`, `selection`, `unit` | Table columns, top-N selection and number formatting |

#[doc(hidden)]
pub mod application;
#[doc(hidden)]
pub mod checks;
#[doc(hidden)]
pub mod client;
#[doc(hidden)]
pub mod columns;
mod deprecated;
#[doc(hidden)]
pub mod diagnosis;
#[doc(hidden)]
pub mod distribution;
#[doc(hidden)]
pub mod error;
#[doc(hidden)]
pub mod event;
#[doc(hidden)]
pub mod history;
#[doc(hidden)]
pub mod identity;
#[doc(hidden)]
pub mod mesh;
#[doc(hidden)]
pub mod metrics;
#[doc(hidden)]
pub mod module;
#[doc(hidden)]
pub mod name;
mod observed_node;
#[doc(hidden)]
pub mod port;
#[doc(hidden)]
pub mod process;
#[doc(hidden)]
pub mod query_cache;
mod receiver;
pub mod recording;
mod sampler;
#[doc(hidden)]
pub mod selection;
#[doc(hidden)]
pub mod service;
#[doc(hidden)]
pub mod snapshot;
#[doc(hidden)]
pub mod state;
#[doc(hidden)]
pub mod system;
#[doc(hidden)]
pub mod table;
mod terms;
#[doc(hidden)]
pub mod top;
#[doc(hidden)]
pub mod topology;
#[doc(hidden)]
pub mod unit;
mod utilisation;

#[doc(hidden)]
pub use deprecated::*;
#[doc(hidden)]
pub use observed_node::ObservedNode;
pub use sampler::{Cluster, Sampler};

#[cfg(test)]
mod real_cluster_tests;
#[cfg(test)]
mod real_node_tests;
