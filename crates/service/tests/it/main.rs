//! Services between nodes in one process. The clock is simulated unless a test needs real threads.

mod calls;
mod choosing;
mod common;
mod distance;
mod failures;
mod frame;
mod idle;
mod level;
mod limits;
mod metrics;
mod overload;
mod protocol;
mod rules;
mod sizes;
mod streams;
