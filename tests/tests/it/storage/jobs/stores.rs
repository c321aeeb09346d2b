//! Jobs in each of the three stores, and what operators do with them.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use beamline::{Outcome, prelude::*};
use test_support::{until, until_async};
use whole_clusters::{DEADLINE, Program, Site, wait_until};

use super::agent::Act::*;
use super::{Host, names};
use crate::common::Database;

for_each_store!(
    name_is_in_use_until_the_result,
    values_arrive_as_they_are,
    renewed_alarm_keeps_its_time_after_a_failure,
    operator_retries_and_discards,
    restore_brings_a_job_back_under_its_id,
);

async fn start(database: &Database) -> Outcome<Host> {
    Host::with_epmd(&database.store(), &Arc::default(), |agents| agents).await
}

#[tokio::test(flavor = "multi_thread")]
async fn heavy_fan_out_beyond_a_page_runs_each_job_once() -> Outcome {
    let postgres = Database::pooled("heavy_fan_out_beyond_a_page_runs_each_job_once");
    for database in postgres.into_iter().chain([Database::sqlite()]) {
        let host = Host::on(beamline::testing::node().await?, &database.store(), &Arc::default()).await?;
        host.entities.get("a").start(names(1100), vec![Succeed]).timeout(DEADLINE).await?;
        for count in (100..=1100).step_by(100) {
            until_async("results arrive", async || {
                host.entities.get("a").lines().await.is_ok_and(|lines| lines.len() >= count)
            })
            .await;
        }
        assert_eq!(host.outside.starts().len(), 1100);
        assert_eq!(database.sql("SELECT name FROM beamline_tasks_v1"), Some(Vec::new()));
    }
    Ok(())
}

async fn name_is_in_use_until_the_result(database: &Database) -> Outcome {
    let host = start(database).await?;
    let agent = host.entities.get("names");
    // The second request runs before the first is committed.
    let results = tokio::join!(biased; host.start("names", "x", &[Wait]), agent.start_echo("x".into(), 1.into()));
    assert_matches!(results, (Ok(()), Err(_)));
    until("the job runs", || host.outside.waiting() == 1).await;
    assert!(host.start("names", "x", &[Succeed]).await.is_err());
    tokio::try_join!(agent.cancel("x".into()), agent.cancel("x".into()))?;
    until("the job stops", || host.outside.waiting() == 0).await;
    host.wait_for_lines("names", &["x: Cancelled true"]).await;
    agent.start_and_cancel("x".into()).await?;
    host.wait_for_lines("names", &["x: Cancelled true", "x: Cancelled false"]).await;
    assert_eq!(host.outside.starts().len(), 1);
    Ok(())
}

async fn values_arrive_as_they_are(database: &Database) -> Outcome {
    let host = start(database).await?;
    let id = format!("' \"\n{}", "é".repeat(510));
    let terms: [Term; 3] = [(atom("error"), atom("timeout")).into(), atom("nil").into(), (1.5, "\0").into()];
    for (name, term) in ["", "{\"a\", \\}", &"n".repeat(255)].into_iter().zip(terms) {
        host.entities.get(&id).start_echo(name.into(), term).await?;
    }
    host.wait_for_lines(&id, &["echo: true"; 3]).await;
    Ok(())
}

async fn renewed_alarm_keeps_its_time_after_a_failure(database: &Database) -> Outcome {
    let host = start(database).await?;
    host.outside.failures.store(1, Relaxed);
    host.entities.get("subscriber").subscribe().await?;
    host.wait_for_lines("subscriber", &["renewed"]).await;
    // A second run would be due before this result.
    host.start("subscriber", "x", &[Fail, Succeed]).await?;
    host.wait_for_lines("subscriber", &["renewed", "x: attempt 2"]).await;
    Ok(())
}

async fn operator_retries_and_discards(database: &Database) -> Outcome {
    let host = start(database).await?;
    let epmd = host.epmd();
    let node = host.node.name().as_str();
    let tool = |command, rest: &[&str]| {
        let arguments = [&["stored", command, node, "agent", "--cookie", "c", "--timeout", "60s"], rest].concat();
        Program::run("beamline", epmd.port(), &arguments)
    };
    let has_failed = async || host.failed().await.is_ok_and(|tasks| tasks.len() == 1);
    host.start("<i> a", "x", &[RetryInADay]).await?;
    until_async("the job fails", has_failed).await;
    let job = host.failed().await?.remove(0).delivery_id;
    for output in [tool("parked", &[]), tool("show", &["<i> a"])] {
        let text = String::from_utf8(output.stdout)?;
        assert!(text.contains(r#"agent "<i> a"  waiting job "x""#), "{text}");
    }
    assert!(!tool("retry", &["another", &job]).status.success());
    assert!(tool("retry", &["<i> a", &job]).status.success());
    until_async("the job fails again", has_failed).await;
    let starts = host.outside.starts().into_iter().filter(|start| start.id == job);
    assert_eq!(Vec::from_iter(starts.map(|start| start.attempt)), [1, 1]);

    let path = format!("/n/{node}/stored/agent");
    let action = format!("{path}/{job}?id=%3Ci%3E%20a");
    for flag in ["--readonly", "--allow-destructive"] {
        let dashboard = Site::start(epmd.port(), &["dashboard", node, "--cookie", "c", flag]);
        wait_until("the dashboard lists the job", DEADLINE, || {
            let (_, page) = dashboard.get(&path, "text/html");
            if page.contains("&lt;b&gt;later") { Ok(()) } else { Err(page) }
        });
        let may_act = flag != "--readonly";
        assert_eq!(dashboard.get(&path, "text/html").1.contains(&format!("{job}?id=%3Ci%3E%20a")), may_act);
        assert!(dashboard.post(&action, "verdict=discard") >= 400);
        assert_eq!(dashboard.post(&action, "verdict=discard&sure=yes") < 400, may_act);
    }
    host.wait_for_lines("<i> a", &["x: Cancelled true"]).await;
    Ok(())
}

async fn restore_brings_a_job_back_under_its_id(database: &Database) -> Outcome {
    let host = start(database).await?;
    let earlier = host.outside.starts().len();
    host.start("restored", "x", &[Wait]).await?;
    until("the job runs", || host.outside.waiting() == 1).await;
    let restore = database.back_up();
    host.outside.gate.send_replace(true);
    host.wait_for_lines("restored", &["x: attempt 1"]).await;
    restore();
    until("the job runs again", || host.outside.starts().len() == earlier + 2).await;
    host.wait_for_lines("restored", &["x: attempt 1"]).await;
    let starts = host.outside.starts();
    assert_eq!(starts[earlier].id, starts[earlier + 1].id);
    Ok(())
}
