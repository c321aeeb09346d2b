//! The line protocol that the rivals implement on stdin and stdout, so that one driver can measure programs in any
//! language.
//!
//! `RIVAL serve` prints `ready ADDRESS` and serves until its stdin closes. `RIVAL client ADDRESS` connects, prints
//! `ready` and replies to each command on stdin with one line:
//!
//! | command | reply |
//! | --- | --- |
//! | `calls KIND CALLERS LIMIT` | `calls COUNT NANOSECONDS P50 P99`, latencies in nanoseconds |
//! | `deposits SUBSCRIBERS LIMIT` | like `calls`, timed until each subscriber has every event; only in `bench.erl` |
//! | `oneway SIZE LIMIT` | `oneway COUNT NANOSECONDS`, timed until the receiver confirms every message |
//! | `connect COUNT PAUSEms` | `connect COUNT NANOSECONDS P50 P99`, for establishing new connections |
//!
//! `LIMIT` is a duration (`400ms`) or a count (`1000x`). A rival that cannot execute a command replies with
//! `failed REASON`. `bench.erl` implements the same protocol.
//!
//! A `KIND` of the form `VIA:NAME:SIZE` is a workload, such as `service:row_stream:30000`. Each of its calls is one whole
//! stream, upload or batch.
//!
//! # Profiling
//!
//! Counting instructions or system calls needs a fixed number of calls, which you can request through this protocol:
//!
//! ```text
//! $ export ERL_EPMD_PORT=14369
//! $ bench/target/release/rival_beamline serve        # prints: ready NODE
//! $ echo "calls erpc 1 10000x" | valgrind --tool=callgrind bench/target/release/rival_beamline client NODE
//! $ echo "calls erpc 64 64000x" | strace -c -f bench/target/release/rival_beamline client NODE
//! ```
//!
//! To see where the time goes, attach `perf record -e cpu-clock -p PID` to either end. For the codec, run
//! `bench/target/terms/terms encode|decode NAME TIMES`.

#[cfg(feature = "network")]
pub mod asynchronous;
pub mod cpu;
pub mod database;
pub mod distance;
pub mod floors;
#[cfg(feature = "network")]
pub mod protocol;
pub mod user;

#[cfg(feature = "network")]
pub use protocol::{Command, Error, Limit, Report, Role};
