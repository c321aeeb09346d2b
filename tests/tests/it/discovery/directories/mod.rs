//! Tests the strategies that ask a service, with `beamline node` and `beamline doctor`. PostgreSQL is real. EC2, ECS
//! and Consul are local servers that respond as the API references describe.

mod aws_credentials;
mod consul;
mod ec2;
mod ecs;
mod kubernetes_leases;
mod kubernetes_proxy;
mod mock;
mod postgres;

use std::process::Command;

use tempfile::NamedTempFile;
use whole_clusters::{DEADLINE, Program, free_port, path, wait_until};

use mock::{MockServer, Response};

/// Every secret in these tests contains this word.
const SECRET: &str = "hush";
const COOKIE: &str = "hush/cookie=";

/// A topology, and the only environment variables that its programs get.
struct Setup {
    file: NamedTempFile,
    variables: Vec<(String, String)>,
    /// The port on which all nodes listen, each on a different address.
    port: String,
}

impl Setup {
    fn new(strategy: &str, config: &str, variables: &[(&str, &str)]) -> Setup {
        let file = NamedTempFile::new().expect("a file");
        let text = format!(
            "[topologies.t]\nstrategy = {strategy:?}\nprune = true\ngrace_period = 0\n[topologies.t.config]\n{config}"
        );
        std::fs::write(&file, text).expect("the file should be written");
        let mut variables: Vec<_> =
            variables.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        // No test may reach a real metadata service.
        if !variables.iter().any(|(name, _)| name == "AWS_EC2_METADATA_SERVICE_ENDPOINT") {
            variables.push(("AWS_EC2_METADATA_DISABLED".into(), "true".into()));
        }
        Setup { file, variables, port: free_port().to_string() }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(path("beamline"));
        command.args(arguments).env_clear().envs(self.variables.iter().cloned());
        command
            .env("HOME", "/nonexistent")
            .env("BEAMLINE_COOKIE", COOKIE)
            .env("RUST_LOG", "info,beamline_cluster=debug");
        command
    }

    /// Starts `shop@127.0.0.NUMBER`. Only the node with the number 10 runs the topology.
    fn node(&self, number: u8) -> Program {
        let mut command = self.command(&["node", "--name", &name(number), "--peer-port", &self.port]);
        if number == 10 {
            command.env("BEAMLINE_CONFIG", self.file.path());
        } else {
            // If these nodes were connected to each other, node 10 would keep an unlisted one.
            command.env("ERL_AFLAGS", "-connect_all false");
        }
        let node = Program::spawn(command);
        wait_for_log(&node, "is up on port", 1);
        node
    }

    #[track_caller]
    fn wait_for_peers(&self, numbers: &[u8]) {
        let expected: Vec<_> = numbers.iter().copied().map(name).collect();
        wait_until("node 10 has exactly these peers", DEADLINE, || {
            let output = self.command(&["nodes", &name(10), "--peer-port", &self.port]).output().expect("should run");
            let mut peers: Vec<_> = String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect();
            peers.sort();
            if output.status.success() && peers == expected { Ok(()) } else { Err(format!("{output:?}")) }
        });
    }

    /// Checks that the doctor's report on discovering node 11 contains all of `parts`.
    #[track_caller]
    fn assert_doctor(&self, parts: &[&str]) {
        self.assert_doctor_on(&name(11), parts);
    }

    #[track_caller]
    fn assert_doctor_on(&self, node: &str, parts: &[&str]) {
        let report = self.doctor(node).split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(parts.iter().all(|part| report.contains(part)) && !report.contains(SECRET), "{report}");
    }

    /// Checks that the strategy logs exactly these lines about ignored settings. Each is a level and a part of the text.
    #[track_caller]
    fn assert_ignores(&self, expected: &[(&str, &str)]) {
        let output = self.doctor(&name(11));
        let lines = Vec::from_iter(output.lines().filter(|line| line.contains("ignor")));
        assert_eq!(lines.len(), expected.len(), "{output}");
        for (level, text) in expected {
            assert!(lines.iter().any(|line| line.contains(level) && line.contains(text)), "{level} {text}: {output}");
        }
        assert!(!output.contains(SECRET), "{output}");
    }

    /// Returns the doctor's report and its log.
    fn doctor(&self, node: &str) -> String {
        let mut command = self.command(&["doctor", node, "--peer-port", &self.port, "--only", "config,strategy", "-v"]);
        let output = command.env("BEAMLINE_CONFIG", self.file.path()).output().expect("should run");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }

    /// Runs three nodes while the server lists 11 and 12. Checks that no fault removes a node, and that a shorter list
    /// does. Each fault comes with the doctor's code and the message that it causes.
    fn assert_survives(&self, server: &MockServer, faults: &[(Response, &str, &str)]) {
        let nodes = [11, 12, 10].map(|number| self.node(number));
        self.wait_for_peers(&[11, 12]);
        for (response, code, message) in faults {
            server.state().fault = Some(response.clone());
            self.assert_doctor(&[code, message]);
            // Two answers in a row would remove a node.
            wait_for_log(&nodes[2], message, 2);
            server.state().fault = None;
        }
        assert!(!nodes[2].log().contains("disconnected from"), "{}", nodes[2].log());
        for members in [&[12][..], &[]] {
            server.state().members = members.to_vec();
            self.wait_for_peers(members);
        }
        assert!(!nodes[2].log().contains(SECRET), "{}", nodes[2].log());
    }
}

fn name(number: u8) -> String {
    format!("shop@127.0.0.{number}")
}

#[track_caller]
fn wait_for_log(program: &Program, text: &str, count: usize) {
    wait_until(
        text,
        DEADLINE,
        || if program.log().matches(text).count() >= count { Ok(()) } else { Err(program.log()) },
    );
}
