//! Integration tests for `beamline-term`, built as one binary with a module per topic.

#![allow(clippy::unwrap_used, reason = "a failed step should fail the test")]

mod common;
mod deep;
mod differential;
mod encoding;
mod golden;
mod header;
mod hostile;
mod inspect;
mod limits;
mod properties;
mod serde;
