//! The reasons why bindings cannot be written.

use beamline_node::{CallError, NodeName};
use beamline_term::Atom;

use crate::error::CliError;
use crate::exit::Exit;

/// The error returned when a module cannot be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum BindingsError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("cannot find the module {module:?} on {node}; check its name")]
    NotFound { module: Atom, node: NodeName },
    #[error("cannot read the specs of {0:?}: it has no .beam file; compile it with Mix or elixirc")]
    NoFile(Atom),
    #[error(
        "cannot read the specs of {0:?}: its debug info is stripped; use a development node, or build the release \
         with `strip_beams: [keep: [\"Dbgi\", \"Docs\"]]`"
    )]
    Stripped(Atom),
    #[error("cannot write Elixir bindings: {0} is not a Rust node; to call it from Rust, run: beamline bindings rust")]
    NotRust(NodeName),
}

impl From<BindingsError> for CliError {
    fn from(error: BindingsError) -> CliError {
        match error {
            BindingsError::Call(error) => error.into(),
            error => CliError::caused_by(Exit::Failure, &error),
        }
    }
}
