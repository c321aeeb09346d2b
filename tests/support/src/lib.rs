//! What the tests of all packages share. It depends on no Beamline crate, so any of them can use it.

mod folders;
mod isolation;
mod otp;
mod ports;
mod programs;
mod rules;
mod seed;
mod skip;
mod speed;
mod system;
mod wait;

pub use folders::{in_target_folder, profile_folder};
pub use isolation::{passed_in_own_process, subscribe};
pub use otp::{Otp, elixir_libraries};
pub use ports::free_port;
pub use programs::{find_program, has_programs, kill_command, output_of};
pub use rules::rules;
pub use seed::seed;
pub use skip::skip;
pub use speed::{CpuTime, is_benchmark, speed_target};
pub use system::{has_loopback_range, processes_with, resident_kib};
pub use wait::{DEADLINE, until, until_async, until_ok, wait_until};
