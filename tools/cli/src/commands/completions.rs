//! `beamline completions`: prints a completion script, generated from the same definitions as `--help`.

use clap::{Args, Command};
use clap_complete::Shell;

use crate::exit::Exit;
use crate::output::write;

const COMPLETIONS_HELP: &str = "\
Examples:
  source <(beamline completions bash)   In ~/.bashrc
  source <(beamline completions zsh)    In ~/.zshrc, after compinit
  beamline completions fish | source    In ~/.config/fish/config.fish";

#[derive(Debug, Args)]
#[command(after_help = COMPLETIONS_HELP)]
pub(super) struct CompletionsArguments {
    /// Shell that will run the script
    shell: Shell,
}

pub(super) fn run(arguments: &CompletionsArguments, mut program: Command) -> Exit {
    // The generator panics if a write fails, so it does not get stdout.
    let mut script = Vec::new();
    clap_complete::generate(arguments.shell, &mut program, "beamline", &mut script);
    write(&String::from_utf8_lossy(&script));
    Exit::Ok
}
