//! Discovery tests that use real sockets and files, built as one binary with a module per topic.

#![allow(clippy::unwrap_used, reason = "tests panic on failure")]

mod admission;
mod authenticated_gossip;
#[cfg(feature = "dns")]
mod dns;
#[cfg(feature = "dns")]
mod dns_cluster;
#[cfg(feature = "kubernetes")]
mod kubernetes;
#[cfg(feature = "dns")]
mod name_server;
mod nodes;
#[cfg(feature = "kubernetes")]
mod pinned_api;
mod reconciling;
mod strategies;
mod unlogged;
