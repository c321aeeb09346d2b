//! Checks that programs written against commit 12b1cd0 still run.

use std::process::Command;

fn succeeds(program: &str) {
    let output = Command::new(program).output().expect("the program starts");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{program}: {}\n{text}", output.status);
}

#[test]
fn nodes_that_find_and_call_each_other() {
    succeeds(env!("CARGO_BIN_EXE_service"));
}

#[test]
fn processes_and_servers() {
    succeeds(env!("CARGO_BIN_EXE_processes"));
}

#[test]
fn names_groups_topics_and_terms() {
    succeeds(env!("CARGO_BIN_EXE_names"));
}

#[test]
fn flags_tools_and_test_clusters() {
    succeeds(env!("CARGO_BIN_EXE_tools"));
}
