//! The static program finds hosts and its user without the C library, which can crash in a module of `nsswitch.conf`.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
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
config.url = "postgres://localhost:1/shop"
"#;

const DOCTOR: &str = "doctor shop@127.0.0.1 --config /etc/beamline.toml";

/// A refused connection shows that the built-in resolver has run.
#[test]
#[ignore = "long"]
fn long_services_are_found_without_the_c_library() {
    if let Err(needs) = compose_program() {
        return skip("long_services_are_found_without_the_c_library", needs);
    }
    let ping = run(&["--network=none"], "ping --k8s deploy/shop --kubeconfig /etc/kubeconfig");
    assert!(ping.contains("Kubernetes API at http://localhost:1: Connection refused"), "{ping}");
    let doctor = run(&["--network=none"], DOCTOR);
    assert!(doctor.contains("Consul at http://localhost:1: Connection refused"), "{doctor}");
    assert!(doctor.contains("PostgreSQL at localhost:1: Connection refused"), "{doctor}");
}

#[test]
#[ignore = "long"]
fn long_relay_connects_without_the_c_library() {
    if let Err(needs) = compose_program() {
        return skip("long_relay_connects_without_the_c_library", needs);
    }
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    assert_eq!(run(&["--network=host"], &format!("relay localhost {port}")), "connected\n");
}

#[test]
#[ignore = "long"]
fn long_user_without_an_account_needs_a_name_for_postgres() {
    if let Err(needs) = compose_program() {
        return skip("long_user_without_an_account_needs_a_name_for_postgres", needs);
    }
    let unnamed = run(&["--network=none", "--user=54321"], DOCTOR);
    assert!(unnamed.contains("PGUSER"), "{unnamed}");
    let named = run(&["--network=none", "--user=54321", "--env=USER=shop"], DOCTOR);
    assert!(named.contains("PostgreSQL at localhost:1: Connection refused"), "{named}");
}

/// Runs `beamline` in a container where the C library finds no host and no user, and returns all of its output.
fn run(docker_options: &[&str], line: &str) -> String {
    let folder = tempfile::tempdir().expect("a folder");
    let mut docker = Command::new("docker");
    docker.args(["run", "--rm", "--env=BEAMLINE_COOKIE=unused"]).args(docker_options);
    for (name, text) in [
        ("nsswitch.conf", "hosts: missing\npasswd: missing\n"),
        // Docker's own file also lists ::1, which a container can lack.
        ("hosts", "127.0.0.1 localhost\n"),
        ("kubeconfig", KUBECONFIG),
        ("beamline.toml", TOPOLOGIES),
    ] {
        let file = folder.path().join(name);
        fs::write(&file, text).expect("a file");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).expect("permissions");
        docker.arg(format!("--volume={}:/etc/{name}:ro", file.display()));
    }
    let output = docker.args(["notebook", "beamline"]).args(line.split(' ')).output().expect("docker should run");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}
