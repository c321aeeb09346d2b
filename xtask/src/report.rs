//! The summary of a test run: results and timings, parsed from the output of cargo or nextest and from the skip log.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use crate::scope::LONG;

/// The program that runs the tests.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Runner {
    Nextest,
    Cargo,
}

/// The number of slowest tests to list.
const SLOWEST: usize = 10;

/// The results of a test run.
#[derive(Debug, Default)]
pub(crate) struct Report {
    pub(crate) passed: usize,
    pub(crate) failed: Vec<String>,
    pub(crate) skipped: Vec<String>,
    /// The name and start time of each stage. A stage ends when the next one starts.
    stages: Vec<(&'static str, Instant)>,
    /// The stages that ran next to those, and how long they took.
    background_stages: Vec<(&'static str, Duration)>,
    /// The time that each test took, as the runner printed it.
    times: Vec<(Duration, String)>,
}

impl Report {
    /// Runs checks as a command, and prints their results.
    pub(crate) fn run(checks: impl FnOnce(&mut Report)) -> ExitCode {
        let mut report = Report::default();
        checks(&mut report);
        report.print();
        if report.failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }

    /// Runs `background` on another thread during `foreground`, and records the results of both.
    pub(crate) fn in_parallel<T>(
        &mut self,
        foreground: impl FnOnce(&mut Report) -> T,
        background: fn(&mut Report),
    ) -> T {
        let thread = std::thread::spawn(move || {
            let mut report = Report::default();
            background(&mut report);
            (report.stage_times(), report)
        });
        let result = foreground(self);
        self.stage("waiting for the background stages");
        let Ok((stages, other)) = thread.join() else {
            self.check("the background stages", false);
            return result;
        };
        self.background_stages.extend(stages);
        self.passed += other.passed;
        self.failed.extend(other.failed);
        self.skipped.extend(other.skipped);
        result
    }

    /// Adds the results of a stage. A test can fail in several stages, so each line names its own.
    pub(crate) fn add(&mut self, stage: &str, results: Report) {
        self.passed += results.passed;
        self.failed.extend(results.failed.iter().map(|line| format!("[{stage}] {line}")));
        self.skipped.extend(results.skipped.iter().map(|line| format!("[{stage}] {line}")));
        self.times.extend(results.times);
    }

    /// Starts a new stage and ends the previous one.
    pub(crate) fn stage(&mut self, name: &'static str) {
        println!("\n== {name}");
        self.stages.push((name, Instant::now()));
    }

    /// Records the result of a workspace-wide check, such as formatting or lints.
    pub(crate) fn check(&mut self, name: &str, success: bool) {
        if success {
            self.passed += 1;
        } else {
            self.failed.push(name.to_owned());
        }
    }

    /// Parses one line of output. Only the given runner's format counts, because test output can resemble the other's.
    pub(crate) fn read_line(&mut self, runner: Runner, line: &str) {
        let text = strip_colour(line);
        match runner {
            Runner::Nextest => match nextest_result(text.trim()) {
                Some(result) if result.success => {
                    self.passed += 1;
                    self.times.push((result.time, result.name));
                }
                // nextest repeats each failure in its summary.
                Some(result) if !self.failed.contains(&result.name) => {
                    self.times.push((result.time, result.name.clone()));
                    self.failed.push(result.name);
                }
                _ => {}
            },
            Runner::Cargo => self.read_cargo_line(text.trim()),
        }
    }

    /// Parses a line such as `test codec::tests::round_trip ... ok`.
    fn read_cargo_line(&mut self, text: &str) {
        let Some((name, result)) = text.strip_prefix("test ").and_then(|text| text.rsplit_once(" ... ")) else {
            return;
        };
        match result {
            "ok" => self.passed += 1,
            "FAILED" => self.failed.push(name.to_owned()),
            // The long run has a stage for these.
            _ if name.contains(LONG) => {}
            _ if result.starts_with("ignored") => self.skipped.push(format!("{name}: marked as ignored")),
            _ => {}
        }
    }

    /// Applies the skip log. A skipped test returns early, so the runner has counted it as passed.
    pub(crate) fn read_skips(&mut self, log: &str) {
        let mut lines: Vec<&str> = log.lines().filter_map(|line| line.trim().strip_prefix("skipped: ")).collect();
        lines.sort_unstable();
        lines.dedup();
        self.passed = self.passed.saturating_sub(lines.len());
        self.skipped.extend(lines.into_iter().map(str::to_owned));
    }

    /// Counts a skipped test as failed if the tool it needs could have been installed. Used in CI.
    pub(crate) fn forbid_skips(&mut self, installable: impl Fn(&str) -> bool) {
        let (failed, skipped) = std::mem::take(&mut self.skipped)
            .into_iter()
            .partition(|line| line.split_once(": needs ").is_some_and(|(_, tool)| installable(tool)));
        self.failed.extend::<Vec<String>>(failed);
        self.skipped = skipped;
    }

    /// Prints the timings and the skipped and failed tests. The last line contains only the totals.
    fn print(&mut self) {
        self.print_times();
        println!();
        for (title, lines) in [("Skipped:", &self.skipped), ("Failed:", &self.failed)] {
            if !lines.is_empty() {
                println!("{title}");
                lines.iter().for_each(|line| println!("  {line}"));
            }
        }
        println!("{} passed, {} failed, {} skipped", self.passed, self.failed.len(), self.skipped.len());
    }
}

impl Report {
    fn stage_times(&self) -> Vec<(&'static str, Duration)> {
        let ends = self.stages.iter().skip(1).map(|(_, start)| *start).chain([Instant::now()]);
        self.stages.iter().zip(ends).map(|((name, start), end)| (*name, end - *start)).collect()
    }

    fn print_times(&mut self) {
        let stages = self.stage_times();
        println!("\nSeconds  Stage");
        for (name, time) in &stages {
            println!("{:>7}  {name}", time.as_secs());
        }
        println!("{:>7}  total", stages.iter().map(|(_, time)| time).sum::<Duration>().as_secs());
        for (name, time) in &self.background_stages {
            println!("{:>7}  {name}, in the background", time.as_secs());
        }
        self.times.sort_by(|one, other| other.cmp(one));
        if !self.times.is_empty() {
            println!("\nSeconds  Slowest tests");
        }
        for (time, name) in self.times.iter().take(SLOWEST) {
            println!("{:>7.1}  {name}", time.as_secs_f64());
        }
    }
}

/// The result of one test.
#[derive(Debug, PartialEq, Eq)]
struct TestResult {
    success: bool,
    time: Duration,
    name: String,
}

/// Parses a nextest line such as `PASS [   0.012s] (  1/120) beamline-term codec::tests::round_trip`.
fn nextest_result(text: &str) -> Option<TestResult> {
    let (word, rest) = text.split_once(" [")?;
    let success = match word.trim() {
        "PASS" | "LEAK" => true,
        "FAIL" | "TIMEOUT" | "ABORT" | "FAIL + LEAK" => false,
        signal if signal.starts_with("SIG") => false,
        _ => return None,
    };
    let (seconds, name) = rest.split_once("s]")?;
    let time = Duration::try_from_secs_f64(seconds.trim().parse().ok()?).ok()?;
    let name = name.trim();
    // Older versions of nextest do not print the counter.
    let name = name.strip_prefix('(').and_then(|counted| counted.split_once(')')).map_or(name, |(_, name)| name.trim());
    Some(TestResult { success, time, name: name.to_owned() })
}

fn strip_colour(line: &str) -> String {
    let mut text = String::with_capacity(line.len());
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        if character == '\u{1b}' {
            characters.by_ref().find(char::is_ascii_alphabetic);
        } else {
            text.push(character);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(runner: Runner, lines: &[&str]) -> Report {
        let mut report = Report::default();
        lines.iter().for_each(|line| report.read_line(runner, line));
        report
    }

    #[test]
    fn parses_cargo_test_output() {
        let report = read(
            Runner::Cargo,
            &[
                "running 3 tests",
                "test codec::round_trip ... ok",
                "test codec::limits ... FAILED",
                "test src/lib.rs - Node (line 12) ... ok",
                "test codec::huge ... ignored, takes an hour",
                "test result: FAILED. 2 passed; 1 failed; 1 ignored; 0 measured; finished in 0.01s",
            ],
        );
        assert_eq!(report.passed, 2);
        assert_eq!(report.failed, ["codec::limits"]);
        assert_eq!(report.skipped, ["codec::huge: marked as ignored"]);
    }

    #[test]
    fn parses_nextest_output_and_counts_failures_once() {
        let report = read(
            Runner::Nextest,
            &[
                "test codec::limits ... FAILED",
                "        PASS [   0.004s] (  1/120) beamline-term codec::round_trip",
                "        \u{1b}[31;1mFAIL\u{1b}[0m [   0.004s] (  2/120) beamline-term codec::limits",
                "     SIGKILL [   0.004s] beamline-term codec::killed",
                "     Summary [   0.012s] 3 tests run: 1 passed, 2 failed, 0 skipped",
                "        FAIL [   0.004s] (  2/120) beamline-term codec::limits",
                "        SLOW [> 60.000s] beamline-term codec::slow",
            ],
        );
        assert_eq!(report.passed, 1);
        assert_eq!(report.failed, ["beamline-term codec::limits", "beamline-term codec::killed"]);
        assert_eq!(report.times[0], (Duration::from_millis(4), "beamline-term codec::round_trip".to_owned()));
    }

    #[test]
    fn skipped_tests_do_not_count_as_passed() {
        let mut report = read(Runner::Cargo, &["test a ... ok", "test b ... ok", "test c ... ok"]);
        report.read_skips("skipped: a: needs erl\nskipped: a: needs erl\nskipped: b: needs docker\n");
        assert_eq!(report.passed, 1);
        assert_eq!(report.skipped, ["a: needs erl", "b: needs docker"]);
        report.forbid_skips(|tool| tool == "erl");
        assert_eq!(report.failed, ["a: needs erl"]);
        assert_eq!(report.skipped, ["b: needs docker"]);
    }
}
