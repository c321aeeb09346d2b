//! Errors in a configuration file.

use std::{fmt, io, path::PathBuf, sync::Arc};

/// An error from loading a configuration file.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration file {path:?}")]
    Read {
        /// The path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        source: Arc<io::Error>,
    },
    /// The file is invalid.
    #[error("{}", lines(problems))]
    Wrong {
        /// The problems, in file order. There are from 1 to 100.
        problems: Vec<Problem>,
    },
}

/// A problem at one location in a configuration file. It displays as `file:line:column: text`, which editors can jump
/// to.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Problem {
    /// The file name, as the caller gave it.
    pub file: Arc<str>,
    /// The line number, starting at 1.
    pub line: usize,
    /// The column in characters, starting at 1.
    pub column: usize,
    /// A description of the problem and of what was expected.
    pub text: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}: {}", self.file, self.line, self.column, self.text)
    }
}

fn lines(problems: &[Problem]) -> String {
    problems.iter().map(Problem::to_string).collect::<Vec<_>>().join("\n")
}
