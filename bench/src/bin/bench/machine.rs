//! Describes the machine and measures its background load.

use std::collections::HashMap;
use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

/// Linux counts CPU time in hundredths of a second.
const TICK: Duration = Duration::from_millis(10);

/// Returns a command's stdout as a single line, or `None` if the command fails.
pub fn command_output(program: &str, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program).args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().replace('\n', " "))
}

/// Returns the number of cores available to this process.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Returns the CPU's model name.
pub fn cpu() -> String {
    let text = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = text.lines().find_map(|line| line.strip_prefix("model name"));
    model
        .and_then(|line| line.split_once(": "))
        .map_or_else(|| "an unknown CPU".to_owned(), |(_, name)| name.to_owned())
}

/// Returns the OTP version, such as `25.3`, if `erl` is installed.
pub fn otp() -> Option<String> {
    const VERSION: &str = "\
        {ok, V} = file:read_file(filename:join([code:root_dir(), \"releases\", erlang:system_info(otp_release), \
        \"OTP_VERSION\"])), io:put_chars(V), halt().";
    command_output("erl", &["-noshell", "-eval", VERSION])
}

/// Returns the total CPU time used by all threads of these processes.
pub fn cpu_time(processes: impl IntoIterator<Item = u32>) -> Duration {
    processes.into_iter().filter_map(|id| stat_time(id, 14)).sum()
}

/// Returns the CPU time of all the driver's child processes that have exited.
pub fn children_cpu_time() -> Option<Duration> {
    stat_time(std::process::id(), 16)
}

/// Adds the user time in this field of `/proc/PID/stat` to the system time in the next one.
fn stat_time(process: u32, field: usize) -> Option<Duration> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    // The name is field 2 and can contain spaces, so split after its closing parenthesis.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(field - 3);
    let mut ticks = || fields.next()?.parse::<u32>().ok();
    Some(TICK * (ticks()? + ticks()?))
}

/// Returns the CPU time of every process except `ours` and the driver.
///
/// This reads scheduler statistics, because a ten-node mesh forms within one of the ticks that [`cpu_time`] counts.
fn background_cpu_times(ours: &[u32]) -> HashMap<u32, Duration> {
    let driver = std::process::id();
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let processes = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    processes.filter(|id| *id != driver && !ours.contains(id)).map(|id| (id, runtime(id))).collect()
}

fn runtime(process: u32) -> Duration {
    let threads = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let nanoseconds = threads.filter_map(|thread| {
        let text = fs::read_to_string(thread.path().join("schedstat")).ok()?;
        text.split_whitespace().next()?.parse::<u64>().ok()
    });
    Duration::from_nanos(nanoseconds.sum())
}

/// A measurement of CPU usage over an interval.
pub struct CpuMeter {
    start: Instant,
    others: HashMap<u32, Duration>,
    ours: Duration,
    processes: Vec<u32>,
}

/// The CPU usage that a [`CpuMeter`] measured.
#[derive(Clone, Copy, Debug)]
pub struct CpuUsage {
    /// The average number of cores used by other processes.
    pub background_load: f64,
    /// The CPU time of the benchmarked processes.
    pub ours: Duration,
}

impl CpuMeter {
    /// Starts measuring. These processes and the driver do not count as background load.
    pub fn start(processes: Vec<u32>) -> CpuMeter {
        let ours = cpu_time(processes.iter().copied());
        CpuMeter { others: background_cpu_times(&processes), start: Instant::now(), ours, processes }
    }

    /// Stops measuring and returns the usage since the start.
    pub fn stop(self) -> CpuUsage {
        let elapsed = self.start.elapsed().as_secs_f64().max(0.001);
        let ours = cpu_time(self.processes.iter().copied()).saturating_sub(self.ours);
        let before = |id| self.others.get(id).copied().unwrap_or_default();
        let others = background_cpu_times(&self.processes);
        let others: Duration = others.iter().map(|(id, now)| now.saturating_sub(before(id))).sum();
        CpuUsage { background_load: others.as_secs_f64() / elapsed, ours }
    }
}

/// Waits up to `timeout` for the background load to drop to `limit` cores.
pub fn wait_for_quiet(limit: f64, timeout: Duration) {
    let end = Instant::now() + timeout;
    while Instant::now() < end {
        let meter = CpuMeter::start(Vec::new());
        std::thread::sleep(Duration::from_millis(200));
        if meter.stop().background_load <= limit {
            return;
        }
    }
}
