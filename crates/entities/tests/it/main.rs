//! Tests of entities between Rust nodes, on an in-memory network and a paused clock.

mod calls;
mod common;
mod leases;
mod life_cycle;
mod metrics;
mod moves;
mod singleton;
