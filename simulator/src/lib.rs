//! A deterministic simulator. It runs real Beamline nodes on a simulated network and clock, in one thread.
//!
//! | module | purpose |
//! | --- | --- |
//! | `network` | TCP, multicast and epmd, with delays and partitions |
//! | `world` | the machines, each with a separate Tokio runtime, and the loop that advances time |
//! | `app`, `workload` | the program that each node runs, and its random activity |
//! | `otp` | a model of OTP's `global`, for peers that stand in for BEAM nodes |
//! | `fault` | the faults and their random selection |
//! | `ledger`, `check` | the record of what really happened, and the checks against it |
//! | [`chaos`], [`entities`], [`scale`] | the three kinds of run |
//!
//! Nothing here may use a real socket, clock or second thread. The binary seeds the process's entropy source, so
//! `rand::random`, `HashMap` and `tokio::select!` are deterministic.

mod app;
mod broken_link;
pub mod chaos;
mod check;
pub mod entities;
mod fault;
mod ledger;
mod network;
mod otp;
mod presence;
#[cfg(test)]
mod regressions;
pub mod scale;
mod service;
pub mod trace;
mod workload;
mod world;

use std::ops::RangeInclusive;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The description of a broken promise.
pub type Violation = String;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn random_millis(range: RangeInclusive<u64>) -> Duration {
    Duration::from_millis(rand::random_range(range))
}
