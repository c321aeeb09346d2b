//! HTTP tests for the notebook pages and actions. Cells run on the local node.

mod desk;
mod edits;
mod files;
mod runs;

use desk::Desk;
