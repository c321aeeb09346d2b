//! Tests of entities between Rust nodes, on an in-memory network and a paused clock.

#![allow(clippy::unwrap_used, reason = "tests should panic when a step fails")]

mod calls;
mod common;
mod drains;
mod forwarding;
mod idle_readers;
mod kept;
mod leases;
mod life_cycle;
mod metrics;
mod moves;
mod nested;
mod overload;
mod protocol;
mod reads;
mod rollouts;
mod saturation;
mod silence;
mod singleton;
mod solitude;
mod transit;
mod wires;
