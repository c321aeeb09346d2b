//! Collects what the [rules](crate::rules) judge. Everything here is plain data once it has arrived, and can be recorded.
//!
//! A BEAM node reduces its data itself, in scripts that `budget` paces and that stay within its [room](crate::room).

pub(crate) mod activity;
mod budget;
mod code;
pub(crate) mod errors;
pub(crate) mod names;
pub(crate) mod peers;
pub(crate) mod probe;
pub(crate) mod restarts;
pub(crate) mod samples;
pub(crate) mod scan;
mod source;
pub(crate) mod traces;
pub(crate) mod work;

pub(crate) use budget::Activity;
pub(crate) use source::{Source, Sources};
