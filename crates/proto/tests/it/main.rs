//! Tests of the crate's public API, built as one binary with a module for each part of the protocol.

#![allow(clippy::unwrap_used, reason = "tests should panic when a step fails")]

mod authenticated_gossip;
mod control;
mod epmd;
mod frames;
mod global;
mod gossip;
mod links;
mod pg;
