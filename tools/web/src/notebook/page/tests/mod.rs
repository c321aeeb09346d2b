//! HTTP tests for the notebook pages and actions. Cells run on the local node.

mod edits;
mod files;
mod runs;
mod site;

use std::assert_matches;

use site::TestSite;

#[test]
fn full_disk_is_not_blamed_on_permissions() {
    let source = std::io::ErrorKind::StorageFull.into();
    let problem = super::file_problem(super::FileError::Io { operation: "write", path: "a.livemd".into(), source });
    assert_matches!(problem, super::Problem::Conflict { advice, .. } if advice.contains("space"));
}
