//! Evaluates a notebook's cells on a node. Independent of HTTP and file I/O.
//!
//! `outline` describes the code cells, and `plan` decides when each one runs and whether its result is current.
//! `engine` runs them, `output` stores the results, and `state` is the view that pages get. `convert` maps to and from
//! the file format. `headless` runs a notebook without a browser.

mod engine;
mod file;
pub mod headless;
mod outline;
mod output;
mod plan;
mod state;

pub(crate) use engine::Engine;
pub(crate) use file::{cell_id, kept, outline, section_id};
pub(crate) use outline::CellId;
pub(crate) use output::{Failure, Outcome, Output, Table};
pub(crate) use plan::{Ask, Evaluation, Mark};
pub(crate) use state::{CellState, Question, RuntimeState, Update};
