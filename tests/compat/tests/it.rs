//! Checks that programs written against earlier commits still run.

use std::process::Command;
use std::time::Duration;

use beamline::term::{Term, term};
use beamline::testing::LocalCluster;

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

#[test]
fn moved_and_hidden_items() {
    succeeds(env!("CARGO_BIN_EXE_paths_621c334"));
    succeeds(env!("CARGO_BIN_EXE_paths_3f16e63"));
}

#[test]
fn macros_and_stored_entities() {
    succeeds(env!("CARGO_BIN_EXE_bank_d994f9c7"));
}

#[test]
fn jobs_schedules_and_http() {
    succeeds(env!("CARGO_BIN_EXE_bank_6bcbdaee"));
}

#[test]
fn idempotent_reads_and_recordings() {
    succeeds(env!("CARGO_BIN_EXE_rooms_2d1a66b1"));
}

#[test]
fn monitor_of_32ea49bd() {
    succeeds(env!("CARGO_BIN_EXE_monitor_32ea49bd"));
}

#[tokio::test]
async fn example_service_of_621c334() -> beamline::Result<()> {
    let deadline = Duration::from_secs(60);
    let cluster = LocalCluster::programs(env!("CARGO_BIN_EXE_pricing_621c334"), 2).await?;
    cluster.wait_until_connected(deadline).await?;
    let quote: Term = cluster.call(0, ("Elixir.Pricing", "quote"), term!(%{sku: "a", qty: 2})).await?;
    assert_eq!(quote, term!({:ok, %{total: 10}}));
    cluster.stop(0).await?;
    let nightly = async || {
        let holder = cluster.call::<Term>(1, ("global", "whereis_name"), "pricing_nightly").await;
        match holder {
            Ok(Term::Pid(pid)) if pid.node() == cluster.names()[1].as_atom() => Ok(()),
            other => Err(format!("{other:?}")),
        }
    };
    Ok(cluster.wait_for("the other node runs the singleton", deadline, nightly).await?)
}
