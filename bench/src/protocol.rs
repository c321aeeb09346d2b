//! The commands and replies of the line protocol, independent of any rival.

use std::io::{BufRead, Write};
use std::time::{Duration, Instant};

use beamline::node::ErrorChain;

/// An error in a rival. It is only ever printed.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// The role that this process runs in.
#[derive(Clone, Debug, PartialEq)]
pub enum Role {
    /// Serves until stdin closes.
    Serve,
    /// Connects to this address and executes commands.
    Client(String),
    /// A rival-specific role, with its arguments.
    Other(Vec<String>),
}

impl Role {
    /// Parses the role from the command line.
    pub fn from_args() -> Role {
        let arguments: Vec<String> = std::env::args().skip(1).collect();
        match arguments.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
            ["serve"] => Role::Serve,
            ["client", address] => Role::Client((*address).to_owned()),
            _ => Role::Other(arguments),
        }
    }
}

/// The condition that ends a measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Stop after this duration.
    Time(Duration),
    /// Stop after this many operations across all callers. Useful for counting instructions.
    Count(u64),
}

impl Limit {
    fn parse(text: &str) -> Option<Limit> {
        if let Some(millis) = text.strip_suffix("ms") {
            return Some(Limit::Time(Duration::from_millis(millis.parse().ok()?)));
        }
        Some(Limit::Count(text.strip_suffix('x')?.parse().ok()?))
    }

    /// Returns one caller's share of the limit.
    pub fn share(self, callers: usize) -> Limit {
        match self {
            Limit::Time(time) => Limit::Time(time),
            Limit::Count(count) => Limit::Count(count.div_ceil(callers.max(1) as u64)),
        }
    }

    /// Returns whether the limit has been reached.
    pub fn reached(self, count: u64, elapsed: Duration) -> bool {
        match self {
            Limit::Time(time) => elapsed >= time,
            Limit::Count(most) => count >= most,
        }
    }
}

/// A command from the driver.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// Make calls of the given kind from `callers` concurrent callers.
    Calls { kind: String, callers: usize, limit: Limit },
    /// Send one-way messages of `size` bytes.
    OneWay { size: usize, limit: Limit },
    /// Connect `count` times, pausing in between so that the peer notices each disconnect.
    Connect { count: usize, pause: Duration },
}

impl Command {
    fn parse(line: &str) -> Option<Command> {
        let words: Vec<&str> = line.split_whitespace().collect();
        Some(match *words.as_slice() {
            ["calls", kind, callers, limit] => {
                Command::Calls { kind: kind.to_owned(), callers: callers.parse().ok()?, limit: Limit::parse(limit)? }
            }
            ["oneway", size, limit] => Command::OneWay { size: size.parse().ok()?, limit: Limit::parse(limit)? },
            ["connect", count, pause] => {
                let Limit::Time(pause) = Limit::parse(pause)? else { return None };
                Command::Connect { count: count.parse().ok()?, pause }
            }
            _ => return None,
        })
    }
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq)]
pub enum Report {
    /// An operation count with the elapsed time and latency percentiles.
    Timed { word: &'static str, count: u64, elapsed: Duration, p50: u64, p99: u64 },
    /// An operation count with the elapsed time.
    Counted { count: u64, elapsed: Duration },
}

impl Report {
    /// Builds a report from individual latencies in nanoseconds.
    pub fn timed(word: &'static str, mut latencies: Vec<u64>, elapsed: Duration) -> Report {
        latencies.sort_unstable();
        let at = |share: f64| {
            let last = latencies.len().saturating_sub(1);
            latencies.get((last as f64 * share) as usize).copied().unwrap_or_default()
        };
        Report::Timed { word, count: latencies.len() as u64, elapsed, p50: at(0.5), p99: at(0.99) }
    }
}

impl std::fmt::Display for Report {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Report::Timed { word, count, elapsed, p50, p99 } => {
                write!(f, "{word} {count} {} {p50} {p99}", elapsed.as_nanos())
            }
            Report::Counted { count, elapsed } => write!(f, "oneway {count} {}", elapsed.as_nanos()),
        }
    }
}

/// Writes a line to the driver.
pub fn print_line(line: impl std::fmt::Display) {
    let mut out = std::io::stdout().lock();
    // Write errors can be ignored: if the driver has exited, stdin closes too.
    let _ = writeln!(out, "{line}").and_then(|()| out.flush());
}

/// Writes a result to the driver. An error is reported with its causes.
pub fn print_result(result: Result<Report, Error>) {
    match result {
        Ok(report) => print_line(report),
        Err(error) => print_line(format_args!("failed {}", ErrorChain(&*error).to_string().replace('\n', " "))),
    }
}

/// Passes each command to `handle` until stdin closes.
pub fn read_commands(mut handle: impl FnMut(Command)) {
    for line in std::io::stdin().lock().lines().map_while(Result::ok) {
        match Command::parse(&line) {
            Some(command) => handle(command),
            None => print_line(format_args!("failed: unknown command `{line}`")),
        }
    }
}

/// Blocks until the driver closes our stdin.
pub fn wait_for_eof() {
    read_commands(|_| print_line("failed: a server takes no commands"));
}

/// Makes sequential calls on this thread until `limit` is reached.
pub fn calls(limit: Limit, mut call: impl FnMut() -> Result<(), Error>) -> Result<Report, Error> {
    let start = Instant::now();
    let (mut latencies, mut before) = (Vec::new(), start);
    while !limit.reached(latencies.len() as u64, before - start) {
        call()?;
        let now = Instant::now();
        latencies.push((now - before).as_nanos() as u64);
        before = now;
    }
    Ok(Report::timed("calls", latencies, before - start))
}
