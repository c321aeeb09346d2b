//! Every script that Beamline's tools run on a user's BEAM nodes, and the one loader for the Erlang ones.
//!
//! The sources are in this crate's folders `erlang/` and `elixir/`. The node interprets them, so they need no compiler
//! and add no module. [`erlang`] and [`elixir`] list what each script is for. This crate is not part of Beamline's
//! public API.
//!
//! The tests lint every script, and allow only the calls that `otp_calls.txt` lists with their costs.

pub mod elixir;
pub mod erlang;
mod loader;

pub use loader::{Evaluated, PacedScript, Script};

#[cfg(test)]
mod tests;
