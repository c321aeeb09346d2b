//! Reads the tables of a configuration file. It knows no strategy: each one reads its own keys from a [`Section`].

mod problem;
mod section;

pub use problem::{ConfigError, Problem};
pub(crate) use section::{Section, SourceFile, closest_match};
