//! Why a pool's statement has no result.

use beamline_util::ExternalError;

/// The error of a statement. Only after [`Failure::Rejected`] is it certain that the statement has changed nothing.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Failure {
    /// No suitable server was found.
    #[error(transparent)]
    NoServer(ExternalError),
    /// The server has rolled the statement back.
    #[error("{error}")]
    Rejected {
        /// The SQLSTATE.
        code: String,
        /// The name of the constraint, if one was violated.
        constraint: Option<String>,
        /// The server's message, which can quote a value.
        error: ExternalError,
    },
    /// The connection was lost, or has timed out.
    #[error(transparent)]
    NoAnswer(ExternalError),
    /// The statement is committed on the primary, but a failover could lose it.
    #[error("the synchronous standby has not confirmed a commit; check pg_stat_replication")]
    Unreplicated,
    /// The connection does not lead to the store's current primary. The next one will.
    #[error("the database's primary has changed")]
    ServerChanged,
}

impl Failure {
    /// Returns whether it is a deadlock or a serialisation failure, after which the same statement can succeed.
    pub fn is_collision(&self) -> bool {
        self.code().starts_with("40")
    }

    /// Returns the SQLSTATE, or an empty text if the server has sent none.
    pub fn code(&self) -> &str {
        match self {
            Failure::Rejected { code, .. } => code,
            _ => "",
        }
    }
}
