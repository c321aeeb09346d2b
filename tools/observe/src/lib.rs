//! Collects the cluster data that the dashboard and the observer show.
//!
//! [`Sources`] polls each node in a separate task, tracks cluster membership and shares the results between all
//! viewers. Details of a single node are queried on demand through [`Subject`]. Those queries are cached and
//! rate-limited, so that viewers cannot overload a node. No code is loaded into any node, and this crate does not
//! depend on HTTP or terminals.
//!
//! | Module | Contents |
//! | --- | --- |
//! | [`identity`], [`metrics`], [`topology`] | Data polled from every node |
//! | [`process`], [`application`] | Process lists, process details and supervision trees |
//! | [`system`], [`port`], [`table`], [`module`], [`distribution`] | The resources of one node |
//! | [`name`] | Cluster-wide names |
//! | [`diagnosis`] | Doctor results |
//! | [`state`], [`mesh`], [`history`], [`event`], [`snapshot`] | Membership and history, without I/O |
//! | [`client`], [`query_cache`], [`error`] | Remote calls, their cache and their errors |
//! | [`selection`], [`mod@unit`] | Top-N selection and number formatting |

pub mod application;
pub mod ask;
pub mod clinic;
pub mod distribution;
pub mod event;
pub mod figures;
pub mod history;
pub mod identity;
mod load;
pub mod memo;
pub mod mesh;
pub mod module;
pub mod name;
pub mod pick;
pub mod port;
pub mod process;
mod read;
mod sampler;
pub mod seen;
pub mod state;
mod subject;
pub mod system;
pub mod table;
pub mod topology;
pub mod trouble;
pub mod unit;

pub use sampler::{Cluster, Sources};
pub use subject::Subject;

#[cfg(test)]
mod real_node_tests;
#[cfg(test)]
mod real_tests;
