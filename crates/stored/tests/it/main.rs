//! Tests the order of commits and output, with a store that the test can hold up. `tests/tests/it/stored` runs all three stores.

mod commits;
mod hosts;
mod job_choices;
mod job_faults;
#[cfg(feature = "axum")]
mod http;
mod shortcuts;
mod slow;
mod valve;
