//! Runs the tools with `--k8s` against a real cluster, from a network that reaches only its API server.

use std::path::Path;
use std::time::Duration;

use whole_clusters::{Kubernetes, Program, path, wait_until};

use crate::pods::{FOLDERS, prepare, wait_until_connected};

const LIMIT: Duration = Duration::from_secs(120);

#[test]
#[ignore = "long"]
fn long_tools_reach_each_folder_and_follow_a_rolling_restart() {
    let Some(cluster) = Kubernetes::start("long_tools_reach_each_folder_and_follow_a_rolling_restart", None) else {
        return;
    };
    prepare(&cluster);
    for (folder, kind) in FOLDERS {
        let manifests = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy").join(folder);
        let manifests = manifests.to_str().expect("a UTF-8 path");
        cluster.kubectl(&["apply", "-f", manifests]);
        wait_until_connected(&cluster, folder);
        use_tools(&cluster, &format!("{kind}/app-a"));
        cluster.kubectl(&["delete", "-f", manifests, "--grace-period=1", "--cascade=foreground"]);
    }
}

fn use_tools(cluster: &Kubernetes, workload: &str) {
    let tool = |line: &str| {
        let mut command = cluster.laptop(&path("beamline"));
        command.args(line.split(' ')).args(["--k8s", workload]);
        command
    };
    // A pod's first lookup can precede the Service's records. Its peers connect to it before it tries again.
    wait_until("each pod's discovery works", LIMIT, || {
        let output = tool("doctor").output().expect("beamline should start");
        let report = String::from_utf8_lossy(&output.stdout).into_owned();
        if report.contains("BL627") { Err(report) } else { Ok(()) }
    });
    for (line, expected, times) in
        [("ping", "pong", 1), ("rpc @all length(Node.list())", ": 5\n", 6), ("doctor -v", "the cookies match", 3)]
    {
        let output = tool(line).output().expect("beamline should start");
        assert!(output.status.success(), "{line}: {output:?}");
        assert_eq!(String::from_utf8_lossy(&output.stdout).matches(expected).count(), times, "{line}: {output:?}");
    }
    let logs = Program::spawn(tool("logs -f"));
    let wait_for_log = |text: &str, times: usize| {
        wait_until(text, LIMIT, || if logs.log().matches(text).count() >= times { Ok(()) } else { Err(logs.log()) });
    };
    wait_for_log(": listening", 6);
    cluster.kubectl(&["rollout", "restart", workload]);
    wait_for_log("was deleted", 3);
    wait_for_log(": listening", 9);
    assert!(!logs.log().contains("lost the connection"), "{}", logs.log());
}
