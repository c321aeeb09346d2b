//! HTTP tests for the notebook pages and actions. Cells run on the local node.

mod edits;
mod files;
mod runs;
mod site;

use site::TestSite;
