//! Tests `beamline::testing` with in-process nodes, including its error messages.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use beamline::node::NodeBuilder;
use beamline::prelude::*;
use beamline::testing::{Error, LocalCluster, Program};
use tokio::sync::Notify;

const DEADLINE: Duration = Duration::from_secs(60);

async fn three_nodes_with_short_ticktime() -> Result<LocalCluster, Error> {
    let start = |builder: NodeBuilder| builder.net_ticktime(Duration::from_secs(1)).start();
    let cluster = LocalCluster::builder().nodes("app_a", 3, start).start().await?;
    cluster.wait_until_connected(DEADLINE).await?;
    Ok(cluster)
}

#[tokio::test]
async fn names_nodes_like_elixir_local_cluster() -> Result<(), Error> {
    let cluster = LocalCluster::start("app_a", 2).await?;
    cluster.wait_until_connected(DEADLINE).await?;
    let names: Vec<String> = cluster.names().iter().map(ToString::to_string).collect();
    assert_eq!(names, ["app_a1@127.0.0.1", "app_a2@127.0.0.1"]);
    let name: Atom = cluster.call(1, ("erlang", "node"), ()).await?;
    assert_eq!(name, "app_a2@127.0.0.1");
    assert_eq!(cluster.node(0)?.list(), cluster.names()[1..]);
    // Two clusters that run at the same time are isolated from each other.
    let other = LocalCluster::start("app_a", 1).await?;
    let other_port = other.node(0)?.port();
    assert_ne!(cluster.node(0)?.port(), other_port);
    assert_eq!(other.list(0).await?, []);
    Ok(())
}

#[tokio::test]
async fn kept_values_live_as_long_as_the_node() -> Result<(), Error> {
    let start = async |builder: NodeBuilder| {
        let node = builder.start().await?;
        let entry = NodeRegistry::new(&node).register(node.name().alive()).await?;
        Ok::<_, beamline::Error>((node, entry))
    };
    let cluster = LocalCluster::builder().nodes("s", 2, start).start().await?;
    let names = |cluster: &LocalCluster| {
        let registry = NodeRegistry::new(&cluster.node(0)?);
        Ok::<_, Error>(registry.all().iter().map(|(name, _)| name.to_string()).collect::<Vec<_>>())
    };
    let wait = async |expected: usize| {
        cluster
            .wait_for("the names are registered", DEADLINE, async || match names(&cluster) {
                Ok(names) if names.len() == expected => Ok(()),
                other => Err(format!("{other:?}")),
            })
            .await
    };
    wait(2).await?;
    cluster.stop(1).await?;
    wait(1).await?;
    cluster.start_again(1).await?;
    wait(2).await
}

#[tokio::test]
async fn killed_node_disconnects_and_can_restart() -> Result<(), Error> {
    let cluster = three_nodes_with_short_ticktime().await?;
    cluster.kill(2).await?;
    cluster.wait_until_lists(0, [1], DEADLINE).await?;
    assert_matches!(cluster.kill(2).await, Err(Error::NotRunning(_)));
    assert_matches!(cluster.node(2), Err(Error::NotRunning(_)));
    cluster.start_again(2).await?;
    cluster.wait_until_connected(DEADLINE).await?;
    assert_matches!(cluster.start_again(2).await, Err(Error::Running(_)));
    Ok(())
}

#[tokio::test]
async fn paused_node_times_out_and_reconnects_on_resume() -> Result<(), Error> {
    let cluster = three_nodes_with_short_ticktime().await?;
    cluster.pause("app_a2")?;
    cluster.wait_until_lists("app_a1", ["app_a3"], DEADLINE).await?;
    assert!(cluster.list("app_a2").await.is_err(), "a paused node must not reply");
    cluster.resume("app_a2")?;
    cluster.wait_until_connected(DEADLINE).await
}

#[tokio::test]
async fn partition_blocks_connections_until_healed() -> Result<(), Error> {
    let cluster = three_nodes_with_short_ticktime().await?;
    cluster.partition([0], [1, 2])?;
    cluster.wait_until_lists(0, [0usize; 0], DEADLINE).await?;
    cluster.wait_until_lists(1, [2], DEADLINE).await?;
    let local = cluster.node(0)?;
    let remote = cluster.name(1)?;
    let error = local.connect(&remote).await.expect_err("the nodes are partitioned");
    assert!(error.to_string().contains("app_a2@127.0.0.1"), "{error}");
    cluster.heal([0], [1])?;
    local.connect(&remote).await.expect("the partition is healed");
    assert!(local.connect(&cluster.name(2)?).await.is_err(), "this pair is still partitioned");
    cluster.heal_all();
    cluster.wait_until_connected(DEADLINE).await
}

#[tokio::test]
async fn nodes_stay_disconnected_without_discovery() -> Result<(), Error> {
    let start = |builder: NodeBuilder| builder.start();
    let cluster = LocalCluster::builder().nodes("app_a", 2, start).discovery(false).start().await?;
    let error = cluster.wait_until_connected(Duration::from_millis(300)).await.expect_err("discovery is off");
    assert!(error.to_string().contains("last result: app_a1@127.0.0.1 lists no nodes"), "{error}");
    cluster.node(0)?.connect(&cluster.name(1)?).await.expect("an explicit connect succeeds");
    cluster.wait_until_connected(DEADLINE).await
}

#[tokio::test]
async fn wait_timeout_reports_last_result() -> Result<(), Error> {
    let cluster = LocalCluster::start("app_a", 1).await?;
    let mut polls = 0;
    let poll = async || {
        polls += 1;
        Err::<(), _>(if polls < 3 { "too early" } else { "5 jobs left" })
    };
    let error =
        cluster.wait_for("the queue is empty", Duration::from_millis(500), poll).await.expect_err("the wait times out");
    assert_eq!(error.to_string(), "timed out after 500ms waiting until the queue is empty (last result: 5 jobs left)");
    let hang = async || std::future::pending::<Result<(), String>>().await;
    let error =
        cluster.wait_for("the poll returns", Duration::from_millis(50), hang).await.expect_err("the wait times out");
    assert!(error.to_string().contains("did not finish"), "{error}");
    Ok(())
}

#[tokio::test]
async fn reports_invalid_nodes_and_programs() -> Result<(), Error> {
    let cluster = LocalCluster::start("app_a", 2).await?;
    let error = cluster.stop("app_c1").await.expect_err("the node does not exist");
    assert_eq!(error.to_string(), "the cluster has no node app_c1; use one of app_a1@127.0.0.1, app_a2@127.0.0.1");
    assert_matches!(LocalCluster::start("a b@", 1).await, Err(Error::Name { .. }));
    let start = |builder: NodeBuilder| builder.start();
    let twice = LocalCluster::builder().nodes("a", 1, start).nodes("a", 1, start).start().await;
    assert_matches!(twice, Err(Error::SameName(_)));
    let error = LocalCluster::programs("no_such_program", 1).await.expect_err("the program does not exist");
    assert!(error.to_string().contains("cargo build --bin"), "{error}");
    Ok(())
}

#[tokio::test]
async fn early_exit_reports_status_and_output() {
    let program =
        Program::new("/bin/sh").args(["-c", "echo \"no $0 for number $N, nor a cookie\" >&2; exit 3", "{name}"]);
    let program = program.env("N", "{number}").env("UNUSED", "{cookie}");
    let error = LocalCluster::builder().programs("p", 1, program).start().await.expect_err("the program exits");
    let Error::Ended { node, status, output } = &error else { panic!("{error}") };
    assert_eq!((node.as_str(), status.code()), ("p1@127.0.0.1", Some(3)));
    assert_eq!(output, "no p1@127.0.0.1 for number 1, nor a cookie\n");
}

#[tokio::test]
async fn programs_get_a_temporary_store_instead_of_the_inherited_one() -> std::io::Result<()> {
    if std::env::var_os("DATABASE_URL").is_none_or(|url| url != "sqlite:real.db") {
        let mut again = std::process::Command::new(std::env::current_exe()?);
        again.args(["--exact", "testing::programs_get_a_temporary_store_instead_of_the_inherited_one"]);
        let output = again.env("DATABASE_URL", "sqlite:real.db").output()?;
        assert!(String::from_utf8_lossy(&output.stdout).contains(" 1 passed"), "{output:?}");
        return Ok(());
    }
    let script = r#"touch "$BEAMLINE_SQLITE_FILE" && echo "${DATABASE_URL-unset} $BEAMLINE_SQLITE_FILE"; exit 3"#;
    let plain = Program::new("/bin/sh").args(["-c", script]);
    for (program, expected) in [(plain.clone(), "unset"), (plain.env("DATABASE_URL", "chosen"), "chosen")] {
        let error = LocalCluster::builder().programs("p", 1, program).start().await.expect_err("the program exits");
        let Error::Ended { output, .. } = &error else { panic!("{error}") };
        let (url, file) = output.trim_end().split_once(' ').expect("two values");
        assert_eq!(url, expected);
        assert!(!std::path::Path::new(file).exists(), "{file} outlives its cluster");
        assert!(error.to_string().contains("do not inherit DATABASE_URL"), "{error}");
    }
    Ok(())
}

#[tokio::test]
async fn drain_finishes_running_calls_and_runs_terminate() -> Result<(), Error> {
    struct Worker(Arc<Notify>, Arc<AtomicBool>);

    impl GenServer for Worker {
        type Call = ();
        type Reply = u8;
        type Cast = ();
        type Info = ();

        async fn call(&mut self, (): (), _: Caller<u8>, _: &mut Process) -> Answer<u8> {
            self.0.notify_one();
            tokio::time::sleep(Duration::from_secs(1)).await;
            7.into()
        }

        async fn terminate(&mut self, _: &Term, _: &mut Process) {
            self.1.store(true, Ordering::Relaxed);
        }
    }

    let cluster = LocalCluster::start("app_a", 1).await?;
    let started = Arc::new(Notify::new());
    let has_terminated = Arc::new(AtomicBool::new(false));
    let worker = Worker(Arc::clone(&started), Arc::clone(&has_terminated));
    let server = cluster.node(0)?.start_server(worker).await.expect("the server starts");
    let call = tokio::spawn(cluster.client().call_server::<u8>(server.pid().expect("a pid"), ()));
    started.notified().await;
    cluster.drain(0).await?;
    assert_eq!(call.await.expect("no panic")?, 7);
    assert!(has_terminated.load(Ordering::Relaxed));
    cluster.start_again(0).await
}

#[tokio::test]
async fn silent_partition_of_one_link_leaves_one_node_out_until_it_heals() -> Result<(), Error> {
    let start = |builder: NodeBuilder| builder.net_ticktime(Duration::from_secs(2)).start();
    let cluster = LocalCluster::builder().nodes("app_a", 3, start).start().await?;
    cluster.wait_until_connected(DEADLINE).await?;
    let nodes = [cluster.node(0)?, cluster.node(1)?, cluster.node(2)?];
    // The nodes must have exchanged their names, or `global` would not report the loss.
    for node in &nodes {
        node.global().sync().await;
    }
    cluster.partition_silently([0], [2])?;
    let ping = nodes[0].call::<bool>(nodes[2].name(), ("erlang", "is_alive"), ()).timeout(Duration::from_millis(200));
    assert_matches!(ping.await, Err(CallError::Timeout { .. }), "no connection closes");

    let is_out = async |node: &Node| {
        let rejection = node.connect(nodes[1].name()).await.err();
        rejection.is_some_and(|error| error.cause().code() == "BL606")
    };
    let one_is_out = async || {
        let middle = nodes[1].list();
        let outsider = if middle == [nodes[0].name().clone()] { &nodes[2] } else { &nodes[0] };
        if middle.len() == 1 && is_out(outsider).await { Ok(()) } else { Err(format!("{middle:?}")) }
    };
    cluster.wait_for("one end stays out", DEADLINE, one_is_out).await?;
    cluster.heal_all();
    cluster.wait_until_connected(DEADLINE).await
}

#[test]
fn raises_a_low_limit_on_open_files() -> std::io::Result<()> {
    let script = r#"ulimit -S -n 20 && exec "$0" names_nodes_like_elixir_local_cluster"#;
    let output = std::process::Command::new("sh").args(["-c", script]).arg(std::env::current_exe()?).output()?;
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
    Ok(())
}
