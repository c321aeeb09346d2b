//! The static program finds services without the C library's resolver, which can crash in a module of `nsswitch.conf`.

use std::fs;
use std::process::Command;

use whole_clusters::{compose_program, skip};

const KUBECONFIG: &str = r#"{
  "current-context": "shop",
  "contexts": [{"name": "shop", "context": {"cluster": "shop"}}],
  "clusters": [{"name": "shop", "cluster": {"server": "http://localhost:1"}}]
}"#;

const TOPOLOGIES: &str = r#"
[topologies.http]
strategy = "consul"
config = { base_url = "http://localhost:1", service.name = "shop", node_basename = "shop" }

[topologies.database]
strategy = "postgres"
config.url = "postgres://shop@localhost:1/shop"
"#;

/// The C library finds no host here, so a refused connection shows that the built-in resolver has run.
#[test]
#[ignore = "long"]
fn long_services_are_found_without_the_c_library() {
    if let Err(needs) = compose_program() {
        return skip("long_services_are_found_without_the_c_library", needs);
    }
    let folder = tempfile::tempdir().expect("a folder");
    let mut mounts = Vec::new();
    for (name, text) in [
        ("nsswitch.conf", "hosts: missing\n"),
        // Docker's own file also lists ::1, which a container can lack.
        ("hosts", "127.0.0.1 localhost\n"),
        ("kubeconfig", KUBECONFIG),
        ("beamline.toml", TOPOLOGIES),
    ] {
        let file = folder.path().join(name);
        fs::write(&file, text).expect("a file");
        mounts.push(format!("--volume={}:/etc/{name}:ro", file.display()));
    }
    let run = |line: &str| {
        let mut docker = Command::new("docker");
        // Root can read the files with any umask.
        docker.args(["run", "--rm", "--network=none", "--user=0", "--env=BEAMLINE_COOKIE=unused"]).args(&mounts);
        let output = docker.args(["notebook", "beamline"]).args(line.split(' ')).output().expect("docker should run");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    let ping = run("ping --k8s deploy/shop --kubeconfig /etc/kubeconfig");
    assert!(ping.contains("Kubernetes API at http://localhost:1: Connection refused"), "{ping}");
    let doctor = run("doctor shop@127.0.0.1 --config /etc/beamline.toml");
    assert!(doctor.contains("Consul at http://localhost:1: Connection refused"), "{doctor}");
    assert!(doctor.contains("PostgreSQL at localhost:1: Connection refused"), "{doctor}");
}
