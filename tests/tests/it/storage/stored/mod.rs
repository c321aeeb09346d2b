//! One suite for stored entities, which runs against all three stores.

mod agreement;
mod contract;
mod elixir;
mod elixir_application;
mod elixir_operations;
mod erasure;
mod notes;
mod postgres;
mod releases;
mod requests;
mod restarts;
mod tasks;
mod trouble;

use std::sync::Arc;

use beamline::Outcome;
use beamline::prelude::*;
use test_support::until_ok;
use whole_clusters::Program;

use self::notes::Notes;
use crate::common::{Database, start_node};

#[tokio::test(flavor = "multi_thread")]
async fn tool_lists_one_page_of_ids_or_all() -> Outcome {
    let host = Host::start(&Database::memory()).await?;
    let ids = Vec::from_iter((0..1002).map(|number| format!("{number:04}")));
    for id in &ids {
        host.entities.get(id).add("line".into()).await?;
    }
    assert_eq!(Vec::from_iter(host.tool("list", &[])?.lines()), ids[..1000]);
    assert_eq!(Vec::from_iter(host.tool("list", &["--all"])?.lines()), ids);
    // The last page is empty here.
    let json = host.tool("list", &["--all", "--after", "0001", "--json"])?;
    assert_eq!(serde_json::from_str::<Vec<String>>(&json)?, ids[2..]);
    Ok(())
}

type Host = crate::common::Host<Notes>;

impl Host {
    async fn start(database: &Database) -> Outcome<Host> {
        Host::with_epmd(&database.store(), &Arc::default(), |notes| notes.max_attempts(2).join_timeout(Duration::ZERO))
            .await
    }

    async fn wait_for_lines(&self, id: &str, expected: &[&str]) {
        until_ok(&format!("{id} has {expected:?}"), async || match self.entities.get(id).lines().await {
            Ok(lines) if lines == expected => Ok(()),
            other => Err(other),
        })
        .await;
    }

    /// Runs `beamline stored`, and returns its output or its error.
    fn tool(&self, command: &str, rest: &[&str]) -> Result<String, String> {
        let arguments =
            [&["stored", command, self.node.name().as_str(), "notes", "--cookie", "c", "--timeout", "60s"], rest]
                .concat();
        let output = Program::run("beamline", self.epmd().port(), &arguments);
        let [text, error] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        if output.status.success() { Ok(text) } else { Err(error) }
    }

    /// Waits until one of the entity's tasks has failed twice, and returns what the tool prints about it.
    async fn wait_for_failures(&self, id: &str) -> serde_json::Value {
        until_ok("a task fails twice", async || {
            tokio::time::sleep(Duration::from_millis(300)).await;
            let report: serde_json::Value = serde_json::from_str(&self.tool("show", &[id, "--json"])?).expect("JSON");
            let mut tasks = report["tasks"].as_array().into_iter().flatten();
            tasks.find(|task| task["attempts"].as_u64() >= Some(2)).cloned().ok_or(report.to_string())
        })
        .await
    }
}
