//! The `beamline` program.

fn main() -> std::process::ExitCode {
    beamline_cli::main()
}
