//! `cargo xtask`: development tasks for Beamline.
//!
//! This crate has almost no dependencies, so it builds quickly. It runs cargo and the workspace's binaries, and never
//! links to their crates.

mod assets;
mod bench;
mod checks;
mod demo;
mod dist;
mod fuzz;
mod image;
mod links;
mod module_layers;
mod packages;
mod report;
mod run;
mod semver;
mod simulate;
mod suite;
mod tidy;
mod tools;

use std::process::ExitCode;

const USAGE: &str = "\
Development tasks for Beamline.

Usage: cargo xtask COMMAND

  demo [chat]     Run a local six-node cluster, or three nodes of the chat, until you press Ctrl-C
  test            Run all checks and tests
  test --core     Check and test only the library
  test --quick    Run most of them (5 minutes on two cores, excluding the build)
  test --long     Run the tests that are too slow for every change
  bench [SUITE]   Benchmark Beamline against OTP and other libraries (`bench --help` lists the suites)
  simulate [SEED] Run clusters on a simulated network with random faults
  fuzz            Fuzz the code that parses untrusted input, for ten minutes per target
  image           Build the images in deploy/ (requires a Docker engine)
  dist            Build static programs, a tar file and a Debian package, with checksums
  semver          Check that the public API has lost nothing (requires cargo-semver-checks)
  tidy            Check the project rules, such as crate layers and module comments
  tools           Install the tools that the tests need (requires Debian and root)

Run `cargo xtask COMMAND --help` for its options.";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Some((command, rest)) = arguments.split_first() else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    let rest: Vec<&str> = rest.iter().map(String::as_str).collect();
    match (command.as_str(), rest.as_slice()) {
        ("demo", rest) => demo::main(rest),
        ("test", rest) => suite::main(rest),
        ("bench", rest) => bench::main(rest),
        ("simulate", rest) => simulate::main(rest),
        ("fuzz", rest) => fuzz::main(rest),
        ("image", rest) => image::main(rest),
        ("dist", rest) => dist::main(rest),
        ("semver", []) => semver::main(),
        ("tidy", []) => tidy::main(),
        ("tools", []) => tools::main(),
        ("help" | "--help" | "-h", _) | ("semver" | "tidy" | "tools", ["--help" | "-h"]) => {
            println!("{USAGE}");
            ExitCode::SUCCESS
        }
        _ => {
            eprintln!("xtask: unknown command `{}`\n\n{USAGE}", arguments.join(" "));
            ExitCode::from(2)
        }
    }
}
