//! Notebooks, and the evaluator that they share with the shell.

pub(crate) mod evaluator;
mod heavy_browser;
pub(crate) mod notebook;
mod notebook_kino;
mod notebook_runtime;
mod notebook_saving;
