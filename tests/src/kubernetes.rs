//! A real single-node Kubernetes cluster on this machine: API server, kubelet, containerd, kube-proxy and CoreDNS. Its
//! scripts are test assets that are not in the repository.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::skip;

/// The folder that caches the cluster's programs and images between runs.
const FOLDER: &str = "/var/cache/beamline/kubernetes";

/// A running cluster. It is stopped when dropped.
pub struct Kubernetes {
    scripts: PathBuf,
    kubeconfig: String,
}

impl Kubernetes {
    /// Starts the cluster, with CoreDNS caching names for `dns_cache` seconds. Records a skip and returns `None` if a
    /// prerequisite is missing.
    pub fn start(test: &str, dns_cache: Option<u32>) -> Option<Self> {
        let Some(scripts) = std::env::var_os("BEAMLINE_KUBERNETES").map(PathBuf::from) else {
            skip(test, "kubernetes (scripts that are not in the repository)");
            return None;
        };
        let has_programs = Path::new(FOLDER).join("tools/bin/kubelet").is_file();
        let programs =
            ["containerd", "runc", "ctr", "iptables", "nft", "openssl", "ip", "cc", "docker", "/usr/lib/cni/bridge"];
        let programs = programs.into_iter().chain((!has_programs).then_some("micromamba"));
        if !test_support::has_programs(test, &Vec::from_iter(programs)) {
            return None;
        }
        let mut start = Command::new(scripts.join("start.sh"));
        start.arg(FOLDER).env_remove("DNS_CACHE").envs(dns_cache.map(|seconds| ("DNS_CACHE", seconds.to_string())));
        let kubeconfig = output(&mut start).trim().to_owned();
        Some(Self { scripts, kubeconfig })
    }

    /// Copies images from the Docker engine.
    pub fn import_images(&self, images: &[&str]) {
        let mut save =
            Command::new("docker").arg("save").args(images).stdout(Stdio::piped()).spawn().expect("docker should run");
        let mut import = Command::new("ctr");
        import.args([
            "--address",
            &format!("{FOLDER}/containerd.sock"),
            "--namespace",
            "k8s.io",
            "images",
            "import",
            "-",
        ]);
        output(import.stdin(save.stdout.take().expect("a pipe")));
        assert!(save.wait().expect("docker should exit").success(), "docker could not save {images:?}");
    }

    /// Runs `kubectl` and returns its stdout. Panics if it fails.
    #[track_caller]
    pub fn kubectl(&self, arguments: &[&str]) -> String {
        let mut kubectl = Command::new(format!("{FOLDER}/tools/bin/kubectl"));
        output(kubectl.env("KUBECONFIG", &self.kubeconfig).args(arguments))
    }

    /// Returns a command that runs without privileges, and can reach only the API server.
    pub fn laptop(&self, program: &Path) -> Command {
        let mut command = Command::new(self.scripts.join("laptop.sh"));
        command.arg(FOLDER).arg(program).env_remove("BEAMLINE_COOKIE").env_remove("BEAMLINE_NODE");
        command
    }

    /// Returns the objects of `kind` that have `label`.
    #[track_caller]
    pub fn list(&self, kind: &str, label: &str) -> Vec<Value> {
        let list = self.kubectl(&["get", kind, "--selector", label, "--output", "json"]);
        let mut list: Value = serde_json::from_str(&list).expect("JSON");
        list["items"].as_array_mut().map(std::mem::take).expect("a list")
    }
}

impl Drop for Kubernetes {
    fn drop(&mut self) {
        let stopped = Command::new(self.scripts.join("stop.sh")).arg(FOLDER).status();
        if !stopped.is_ok_and(|status| status.success()) {
            eprintln!("the Kubernetes cluster in {FOLDER} could not be stopped");
        }
    }
}

/// Runs a command and returns its stdout. Panics if it fails.
#[track_caller]
fn output(command: &mut Command) -> String {
    let output = command.stderr(Stdio::inherit()).output().expect("the program should start");
    assert!(output.status.success(), "{command:?} failed with {}", output.status);
    String::from_utf8_lossy(&output.stdout).into_owned()
}
