//! Collects the cluster data that the dashboard and the observer show.
//!
//! [`Sampler`] polls each node in a separate task, tracks cluster membership and shares the results between all
//! viewers. Details of a single node are queried on demand through [`ObservedNode`]. Those queries are cached and
//! rate-limited, so that viewers cannot overload a node. No code is loaded into any node, and this crate does not
//! depend on HTTP or terminals.
//!
//! | Module | Contents |
//! | --- | --- |
//! | [`identity`], [`metrics`], [`topology`] | Data polled from every node |
//! | [`process`], [`application`] | Process lists, process details and supervision trees |
//! | [`system`], [`port`], [`table`], [`module`], [`distribution`] | The resources of one node |
//! | [`top`], [`checks`], [`recording`] | The top processes and problems of the whole cluster, live and on disk |
//! | [`name`] | Cluster-wide names |
//! | [`diagnosis`] | Doctor results |
//! | [`state`], [`mesh`], [`history`], [`event`], [`snapshot`] | Membership and history, without I/O |
//! | [`client`], [`query_cache`], [`error`] | Remote calls, their cache and their errors |
//! | [`columns`], [`selection`], [`mod@unit`] | Table columns, top-N selection and number formatting |

pub mod application;
pub mod checks;
pub mod client;
pub mod columns;
mod deprecated;
pub mod diagnosis;
pub mod distribution;
pub mod error;
pub mod event;
pub mod history;
pub mod identity;
pub mod mesh;
pub mod metrics;
pub mod module;
pub mod name;
mod observed_node;
pub mod port;
pub mod process;
pub mod query_cache;
mod receiver;
pub mod recording;
mod sampler;
pub mod selection;
pub mod snapshot;
pub mod state;
pub mod system;
pub mod table;
mod terms;
pub mod top;
pub mod topology;
pub mod unit;
mod utilisation;

pub use deprecated::*;
pub use observed_node::ObservedNode;
pub use sampler::{Cluster, Sampler};

#[cfg(test)]
mod real_cluster_tests;
#[cfg(test)]
mod real_node_tests;
