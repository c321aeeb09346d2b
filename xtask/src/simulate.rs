//! `cargo xtask simulate`: builds the simulator and runs it once per seed, on all cores.

use std::fs::{self, File};
use std::ops::Range;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

use crate::run::{cargo, succeeds, target_folder};

const USAGE: &str = "\
Run real nodes on a simulated network with random faults, and check the promises of docs/reference/semantics.md.

Usage: cargo xtask simulate [SEED | FIRST..END] [OPTIONS]

Without a seed, this runs 100 new ones, or one with --hours or --scale.
The trace of a failure is saved in target/traces.

  --nodes N       The number of visible nodes [default: 3 to 7]
  --otp N         How many of the nodes follow OTP's `global` [default: random]
  --mixed         Add rust-only and hidden nodes [default: for every fourth seed, unless --nodes is given]
  --entities      Run entities with and without leases, instead of the usual activity
  --lists         Change the discovery lists of running nodes, some of which never prune
  --operations    Check that entities keep their state through overlapping operations
  --rollouts      Deploy releases with changed states under load, and roll some back
  --stored        Run stored entities, on a store that applies writes late, twice or without answering
  --trouble KIND  Add trouble to that store: standby, old-primary, copy, culprits, evictions, lists, jobs or overload
  --plant DEFECT  Give that store a defect, to see that the checks find it
  --hours H       Repeat rounds of faults for this many simulated hours [default: one round]
  --scale SHAPE   Measure a cluster instead of injecting faults: mesh, plain-mesh or sparse
  --script NAME   Run a script from simulator/src/scripts.rs, instead of random faults
  --trace         Print the faults and the nodes' logs
  --wire          Also print every message between nodes";

/// The simulator's exit code for invalid arguments.
const USAGE_ERROR: i32 = 2;

pub(crate) fn main(arguments: &[&str]) -> ExitCode {
    if arguments.iter().any(|argument| matches!(*argument, "--help" | "-h")) {
        println!("{USAGE}");
        return ExitCode::SUCCESS;
    }
    let Some((seeds, options)) = parse(arguments) else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    if !succeeds(cargo().args(["build", "--profile", "simulation", "--package", "simulator"])) {
        return ExitCode::FAILURE;
    }
    let target = target_folder();
    let (count, seeds, started) = (seeds.end - seeds.start, Mutex::new(seeds), Instant::now());
    let work = || {
        let next = || seeds.lock().ok()?.next();
        std::iter::from_fn(next).filter(|seed| !passes(&target, *seed, options)).count()
    };
    let failed: usize = std::thread::scope(|scope| {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let workers: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        workers.into_iter().map(|worker| worker.join().unwrap_or(1)).sum()
    });
    println!("{failed} of {count} seeds failed in {:.1?}", started.elapsed());
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Splits the arguments into the seeds and the simulator's options.
fn parse<'a>(arguments: &'a [&'a str]) -> Option<(Range<u64>, &'a [&'a str])> {
    let Some((seeds, options)) = arguments.split_first().filter(|(first, _)| !first.starts_with('-')) else {
        let first = 100 * SystemTime::UNIX_EPOCH.elapsed().as_ref().map_or(0, Duration::as_secs);
        let is_long = arguments.iter().any(|option| option.starts_with("--scale") || option.starts_with("--hours"));
        return Some((first..first + if is_long { 1 } else { 100 }, arguments));
    };
    let seeds = match seeds.split_once("..") {
        Some((first, end)) => first.parse().ok()?..end.parse().ok()?,
        None => seeds.parse().ok().and_then(|seed: u64| Some(seed..seed.checked_add(1)?))?,
    };
    (!seeds.is_empty()).then_some((seeds, options))
}

/// Runs one seed. If it fails, replays it to save its trace.
fn passes(target: &Path, seed: u64, options: &[&str]) -> bool {
    let mut command = Command::new(target.join("simulation/simulate"));
    match command.arg(seed.to_string()).args(options).status() {
        Ok(status) if status.success() => return true,
        Ok(status) if status.code() == Some(USAGE_ERROR) => std::process::exit(USAGE_ERROR),
        _ if options.contains(&"--trace") => return false,
        _ => {}
    }
    let path = target.join(format!("traces/{seed}.txt"));
    let file = fs::create_dir_all(target.join("traces")).and_then(|()| File::create(&path));
    match file.and_then(|file| command.arg("--trace").stdout(file).status()) {
        Ok(_) => println!("  trace: {}\n  replay: cargo xtask simulate {seed} {}", path.display(), options.join(" ")),
        Err(error) => println!("  cannot save the trace of seed {seed}: {error}"),
    }
    false
}
