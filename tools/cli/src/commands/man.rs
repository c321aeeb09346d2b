//! `beamline man`: writes man pages, generated from the same definitions as `--help`.

use std::path::PathBuf;

use clap::{Args, Command};

use crate::error::CliError;
use crate::exit::Exit;

#[derive(Debug, Args)]
pub(super) struct ManArguments {
    /// Folder for the pages. It is created if necessary
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
}

pub(super) fn run(ManArguments { out }: &ManArguments, program: Command) -> Result<Exit, CliError> {
    match std::fs::create_dir_all(out).and_then(|()| clap_mangen::generate_to(program, out)) {
        Ok(()) => Ok(Exit::Ok),
        Err(error) => Err(CliError::new(
            Exit::Failure,
            format!("cannot write man pages to {}: {error}; pass a writable folder to --out", out.display()),
        )),
    }
}
