//! `beamline notebook`: serves notebooks to a browser. The `run` subcommand runs a notebook without one.

mod arguments;
mod run;
mod serve;

pub(super) use self::arguments::NotebookArguments;
use self::arguments::NotebookCommand;
use crate::error::CliError;
use crate::exit::Exit;

pub(super) async fn run(arguments: NotebookArguments) -> Result<Exit, CliError> {
    match arguments.command {
        Some(NotebookCommand::Run(arguments)) => run::run(*arguments).await,
        None => serve::run(arguments.serve).await,
    }
}
