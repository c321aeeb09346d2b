//! Runs the `simulate` program.

mod seeds;
