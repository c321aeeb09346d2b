//! Collects what the [rules](crate::rules) judge. Everything here is plain data once it has arrived, and can be recorded.
//!
//! A BEAM node reduces its data itself, in scripts that `budget` paces. No message and no state is read.

mod budget;
pub(crate) mod names;
pub(crate) mod probe;
pub(crate) mod resources;
pub(crate) mod samples;
pub(crate) mod scan;
mod source;

pub(crate) use budget::Activity;
pub(crate) use source::{Source, Sources};
