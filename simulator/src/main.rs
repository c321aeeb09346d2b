//! Runs one simulation. `cargo xtask simulate` starts this program once per seed.
//!
//! Linking `mad_turmoil` replaces the C library's `getrandom` and freezes `clock_gettime`, so this program cannot
//! measure real time.

use std::alloc::System;
use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use cap::Cap;
use clap::Parser;
use rand::SeedableRng;
use rand::rngs::StdRng;
use simulator::{Violation, changing_lists, chaos, entities, scale, scripts, trace};

#[global_allocator]
static HEAP: Cap<System> = Cap::new(System, usize::MAX);

/// The memory that libraries may keep in statics after a run. A leaked node is several times larger.
const STATIC_BYTES: usize = 8 << 10;

/// The memory that the program keeps for the counts of each method, function, server and target of calls.
const RECORD_BYTES: usize = 1536;

/// Run Beamline nodes on a simulated network, inject faults, and check the result
#[derive(Parser)]
struct Arguments {
    /// The seed for every random choice
    seed: u64,
    /// The number of visible nodes [default: 3 to 7]
    #[arg(long, value_parser = clap::value_parser!(u16).range(2..))]
    nodes: Option<u16>,
    /// How many of the nodes follow OTP's `global` [default: random]
    #[arg(long)]
    otp: Option<u16>,
    /// Add rust-only and hidden nodes [default: for every fourth seed, unless --nodes is given]
    #[arg(long, conflicts_with = "scale")]
    mixed: bool,
    /// Run entities with and without leases, instead of the usual activity
    #[arg(long, conflicts_with_all = ["otp", "mixed", "hours", "scale"])]
    entities: bool,
    /// Check that entities keep their state through overlapping operations
    #[arg(long, conflicts_with_all = ["otp", "mixed", "hours", "scale", "entities"])]
    operations: bool,
    /// Run stored entities, on a store that applies writes late, twice or without answering
    #[arg(long, conflicts_with_all = ["otp", "mixed", "hours", "scale", "entities", "operations"])]
    stored: bool,
    /// Change the discovery lists of running nodes, some of which never prune
    #[arg(long, conflicts_with_all = ["otp", "mixed", "hours", "scale", "entities", "operations", "stored"])]
    lists: bool,
    /// Make those nodes report that they prune, to see that the checks find it
    #[arg(long, requires = "lists")]
    lying_keepers: bool,
    /// Deploy releases with changed states under load, and roll some back
    #[arg(long, conflicts_with_all = ["otp", "mixed", "hours", "scale", "entities", "operations", "stored", "lists"])]
    rollouts: bool,
    /// Add one kind of trouble that a production database has
    #[arg(long, requires = "stored")]
    trouble: Option<entities::stored::Trouble>,
    /// Give that store a defect, to see that the checks find it
    #[arg(long, requires = "stored")]
    plant: Option<entities::stored::Defect>,
    /// Repeat rounds of faults for this many simulated hours [default: one round]
    #[arg(long, value_parser = hours)]
    hours: Option<Duration>,
    /// Measure a cluster of this shape instead of injecting faults
    #[arg(long, requires = "nodes")]
    scale: Option<scale::Shape>,
    /// Run the script with this name, instead of random faults
    #[arg(long, value_parser = scripts::find, conflicts_with_all = [
        "nodes", "otp", "mixed", "hours", "entities", "operations", "stored", "lists", "rollouts",
    ])]
    script: Option<scripts::Script>,
    /// Print the faults and the nodes' logs
    #[arg(long)]
    trace: bool,
    /// Also print every message between nodes
    #[arg(long)]
    wire: bool,
}

fn hours(text: &str) -> Result<Duration, &'static str> {
    let duration = text.parse().ok().and_then(|hours: f64| Duration::try_from_secs_f64(hours * 3600.0).ok());
    duration.ok_or("expected a number of hours, such as 0.5")
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let seed = arguments.seed;
    if arguments.trace || arguments.wire {
        trace::print(arguments.wire);
    }
    // Nodes catch the panics of their processes, which would hide them from the checks.
    std::panic::set_hook(Box::new(move |panic| {
        // This must not panic again if stdout is closed.
        let _ = writeln!(std::io::stdout(), "seed {seed} failed: {panic}");
        std::process::exit(1);
    }));
    mad_turmoil::rand::set_rng(StdRng::seed_from_u64(seed));
    match run(arguments) {
        Ok(summary) => {
            println!("seed {seed} passed: {summary}");
            ExitCode::SUCCESS
        }
        Err(violation) => {
            println!("seed {seed} failed: {violation}");
            ExitCode::FAILURE
        }
    }
}

fn run(
    Arguments {
        seed,
        nodes,
        otp,
        mixed,
        entities,
        operations,
        stored,
        lists,
        lying_keepers,
        rollouts,
        trouble,
        plant,
        hours,
        scale,
        script,
        ..
    }: Arguments,
) -> Result<String, Violation> {
    let population = chaos::Population { visible: nodes, otp, mixed: mixed || nodes.is_none() && seed % 4 == 0 };
    let before = HEAP.allocated();
    // A new thread has not drawn any entropy yet, and frees its thread-local caches when it exits.
    let simulation = std::thread::spawn(move || match scale.zip(nodes) {
        Some((shape, nodes)) => scale::run(shape, nodes, || HEAP.allocated()),
        None if let Some(script) = script => script().map(|()| "the script has ended".to_owned()),
        None if lists => changing_lists::run(nodes, lying_keepers),
        None if entities => entities::run(nodes),
        None if stored => entities::stored::run(nodes, trouble, plant),
        None if rollouts => entities::rollouts::run(nodes),
        None if operations => entities::operations::run(nodes, seed % 2 == 0),
        None => chaos::run(population, hours.unwrap_or_default(), || HEAP.allocated()),
    });
    let summary = simulation.join().map_err(|_| "the simulation panicked")??;
    // A script ends without stopping its nodes.
    if script.is_some() {
        return Ok(summary);
    }
    let records = RECORD_BYTES * beamline_node::internal::activity::record_count();
    match HEAP.allocated().saturating_sub(before + records) {
        0..=STATIC_BYTES => Ok(summary),
        leaked => Err(format!("{leaked} bytes are still allocated after all nodes have stopped")),
    }
}
