//! Tests that use the library as its users do, with test clusters.
#![cfg(all(feature = "testing", unix))]

mod servers;
mod shutdown;
mod testing;
