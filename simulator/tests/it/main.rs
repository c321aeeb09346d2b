//! Runs the `simulate` program.

mod scripts;
mod seeds;

use std::process::Command;

/// Runs a simulation, and returns its output as an error if it failed.
fn simulate(arguments: &str) -> Result<String, String> {
    let output = Command::new(env!("CARGO_BIN_EXE_simulate")).args(arguments.split(' ')).output();
    let output = output.expect("the simulator starts");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() { Ok(text) } else { Err(format!("cargo xtask simulate {arguments}: {text}")) }
}
