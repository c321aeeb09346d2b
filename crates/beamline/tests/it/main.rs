//! Tests that use the library as its users do, with test clusters.
#![cfg(all(feature = "testing", unix))]

mod causes;
// The program has every strategy.
#[cfg(feature = "cli")]
mod manual;
#[cfg(feature = "stored")]
mod recipes;
mod servers;
mod shutdown;
mod testing;
#[cfg(feature = "cli")]
mod tools;
