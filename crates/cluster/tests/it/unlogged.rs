//! Tests what a program without a `tracing` subscriber says about discovery that cannot work.

use std::{env, io, process::Command};

use beamline_cluster::{Cluster, ClusterEvent, Epmd, MODULE, Topologies, Topology};
use beamline_term::Term;

use crate::nodes::{epmd, node};

/// Set when this test binary runs as the program, to `logged` or `unlogged`.
const ROLE: &str = "BEAMLINE_TEST_ROLE";

async fn make_mistakes() {
    let epmd = epmd().await;
    let mistyped = node("mistyped@127.0.0.1", &epmd).await;
    let _idle = Cluster::builder(&mistyped, Topologies::from_strategy("gosip", None)).start().await.unwrap();
    let status: Term = mistyped.call(mistyped.name(), (MODULE, "status"), ()).await.unwrap();
    assert!(status.to_string().contains("gosip: unknown strategy"), "{status}");

    let outsider = node("outsider@127.0.0.1", &epmd).await;
    outsider.set_cookie(outsider.name(), "another");
    let third = node("third@127.0.0.1", &epmd).await;
    let topology = Topology::new("fixed", Epmd::new([mistyped.name().clone(), third.name().clone()]));
    let builder = Cluster::builder(&outsider, Topologies::new()).topology(topology);
    let mut events = builder.events();
    let _cluster = builder.start().await.unwrap();
    for _ in 0..3 {
        while !matches!(events.next().await.unwrap(), ClusterEvent::Unreachable { .. }) {}
    }
}

#[tokio::test]
async fn prints_each_mistake_once_unless_it_is_logged() {
    if let Ok(role) = env::var(ROLE) {
        if role == "logged" {
            tracing_subscriber::fmt().with_writer(io::sink).init();
        }
        return make_mistakes().await;
    }
    for (role, expected) in [("unlogged", 1), ("logged", 0)] {
        let output = Command::new(env::current_exe().unwrap()).arg("unlogged::").env(ROLE, role).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let printed = String::from_utf8_lossy(&output.stderr);
        assert_eq!(printed.matches("gosip: unknown strategy").count(), expected, "{printed}");
        assert_eq!(printed.matches("the cookies differ").count(), expected, "{printed}");
    }
}
