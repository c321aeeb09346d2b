//! Shared set-up for the example cluster's tests: three nodes of each application, each in a separate OS process.
//!
//! Build the programs with `cargo build --bins`, then run `cargo test -p cluster_tests`.

use std::time::Duration;

use beamline::testing::{Error, LocalCluster, Program};

/// A generous timeout for steps that only take a moment on an idle machine.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// Starts `app_a1` to `app_a3` and `app_b1` to `app_b3` with `arguments`, and waits until they are connected.
///
/// # Errors
/// Fails if a node does not start or the nodes do not connect in time.
pub async fn articles_cluster(arguments: &[&str]) -> Result<LocalCluster, Error> {
    let program = |name: &str| Program::new(name).args(arguments.iter().copied()).env("POSTFIX", "{number}");
    let builder = LocalCluster::builder().programs("app_a", 3, program("app_a")).programs("app_b", 3, program("app_b"));
    let cluster = builder.start().await?;
    cluster.wait_until_connected(DEADLINE).await?;
    Ok(cluster)
}
