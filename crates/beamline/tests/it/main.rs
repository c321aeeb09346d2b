//! Tests that use the library as its users do, with test clusters.
#![cfg(all(feature = "testing", unix))]

// The program has every strategy.
#[cfg(feature = "cli")]
mod manual;
mod servers;
mod shutdown;
mod testing;
