//! A real Kubernetes control plane for one test: etcd, the API server and its controllers. It runs from optional test
//! assets that `cargo xtask tools` unpacks. There is no kubelet, so the test marks pods as ready itself.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::{free_port, skip, unique};

/// The location of the assets, unless `BEAMLINE_KUBE` is set.
const DEFAULT_ASSETS: &str = "/var/cache/beamline/kube";

/// A running API server, used with the `default` namespace. It is stopped when dropped.
pub struct KubeApiServer {
    assets: PathBuf,
    run: PathBuf,
    ports: [u16; 3],
}

impl KubeApiServer {
    /// Starts the server. Records a skip and returns `None` if a prerequisite is missing.
    pub fn start(test: &str) -> Option<Self> {
        let assets = std::env::var_os("BEAMLINE_KUBE").map_or_else(|| DEFAULT_ASSETS.into(), PathBuf::from);
        let program = |name: &str| assets.join("bin").join(name);
        if !program("kube-apiserver").is_file() {
            skip(test, "kube-apiserver (test assets that are not in the repository)");
            return None;
        }
        if !test_support::has_programs(test, &["etcd", "kubectl", "curl", "jq", "openssl"]) {
            return None;
        }
        let run = std::env::temp_dir().join(unique("kube").replace('@', "_"));
        let tools = run.join("tools/bin");
        fs::create_dir_all(&tools).expect("the folder should be created");
        for name in ["kube-apiserver", "kube-controller-manager"] {
            std::os::unix::fs::symlink(program(name), tools.join(name)).expect("the link should be created");
        }
        let kube = Self { assets, run, ports: [two_free_ports(), free_port(), free_port()] };
        kube.resume();
        Some(kube)
    }

    /// Stops the server and keeps its data.
    pub fn stop(&self) {
        self.script("stop.sh", &[]);
    }

    /// Restarts the server after [`stop`](Self::stop).
    pub fn resume(&self) {
        self.script("start.sh", &[]);
    }

    /// Returns the address to use as `kubernetes_master`.
    pub fn server(&self) -> String {
        format!("127.0.0.1:{}", self.ports[1])
    }

    /// Returns the path of an administrator's kubeconfig.
    pub fn kubeconfig(&self) -> PathBuf {
        self.run.join("kubeconfig")
    }

    /// Creates a temporary folder that is removed with the server.
    pub fn folder(&self, name: &str) -> PathBuf {
        let folder = self.run.join(name);
        fs::create_dir_all(&folder).expect("the folder should be created");
        folder
    }

    /// Creates a service account folder like the one in a pod. `token` can get and list pods. `token-watch` can also
    /// watch pods, endpoints and endpoint slices.
    pub fn account(&self, token: &str) -> PathBuf {
        let folder = self.folder(&format!("account-{token}"));
        for (from, to) in [(self.run.join("sa/ca.crt"), "ca.crt"), (self.run.join(token), "token")] {
            fs::copy(from, folder.join(to)).expect("the file should be copied");
        }
        fs::write(folder.join("namespace"), "default").expect("the file should be written");
        folder
    }

    /// Returns a certificate that did not sign the server's certificate.
    pub fn untrusted_certificate(&self) -> String {
        fs::read_to_string(self.run.join("pki/admin.crt")).expect("the certificate")
    }

    /// Runs `kubectl` with `input` on stdin.
    pub fn kubectl(&self, arguments: &[&str], input: &str) {
        let mut command = Command::new("kubectl");
        command.env("KUBECONFIG", self.kubeconfig()).args(arguments);
        run(&mut command, input);
    }

    /// Restores the initial accounts and permissions.
    pub fn restore_permissions(&self) {
        let file = self.assets.join("bootstrap.yaml");
        self.kubectl(&["apply", "-f", file.to_str().expect("a UTF-8 path")], "");
    }

    /// Assigns a node and an address to a pod, and marks it as not ready.
    pub fn bind(&self, pod: &str, address: &str) {
        self.script("setip.sh", &[pod, address, "False"]);
    }

    /// Marks a pod as ready, in a single request. The pod must have an address.
    pub fn make_ready(&self, pod: &str) {
        let status = r#"{"status": {"conditions": [{"type": "Ready", "status": "True"}]}}"#;
        let path = format!("/api/v1/namespaces/default/pods/{pod}/status");
        self.request(
            &path,
            &["-X", "PATCH", "-H", "Content-Type: application/strategic-merge-patch+json", "-d", status],
        );
    }

    /// Compacts etcd's history, so that a watch cannot resume from an older resource version.
    pub fn compact(&self) {
        let etcd = format!("http://127.0.0.1:{}/v3/kv", self.ports[0]);
        let post = |path: &str, body: &str| {
            let mut command = Command::new("curl");
            command.args(["-fsS", "-d", body]).arg(format!("{etcd}/{path}"));
            run(&mut command, "")
        };
        let response = post("range", r#"{"key": "AA=="}"#);
        let revision = response.split("\"revision\":\"").nth(1).and_then(|rest| rest.split('"').next());
        let revision = revision.expect("etcd should return its revision");
        post("compaction", &format!(r#"{{"revision": "{revision}", "physical": true}}"#));
    }

    fn request(&self, path: &str, arguments: &[&str]) {
        let pki = |file: &str| self.run.join("pki").join(file);
        let mut command = Command::new("curl");
        command.args(["-fsS", "-o", "/dev/null", "--cacert"]).arg(pki("ca.crt"));
        command.arg("--cert").arg(pki("admin.crt")).arg("--key").arg(pki("admin.key"));
        command.args(arguments).arg(format!("https://{}{path}", self.server()));
        run(&mut command, "");
    }

    fn script(&self, name: &str, arguments: &[&str]) {
        let mut command = Command::new("bash");
        command.arg(self.assets.join(name)).args(arguments).env("KUBE_RUN", &self.run).env("KEEP", "1");
        for (variable, port) in ["ETCD_PORT", "API_PORT", "KCM_PORT"].into_iter().zip(self.ports) {
            command.env(variable, port.to_string());
        }
        run(&mut command, "");
    }
}

impl Drop for KubeApiServer {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("-- the API server's log:\n{}", tail(&self.run.join("log/kube-apiserver.log")));
        }
        let mut command = Command::new("bash");
        command.arg(self.assets.join("stop.sh")).env("KUBE_RUN", &self.run);
        // The server may have stopped already.
        let _ = command.stdin(Stdio::null()).output();
        let _ = fs::remove_dir_all(&self.run);
    }
}

/// Returns the first of two consecutive free ports, because etcd needs both.
fn two_free_ports() -> u16 {
    let mut first = free_port();
    loop {
        let next = free_port();
        if next == first + 1 {
            return first;
        }
        first = next;
    }
}

fn run(command: &mut Command, input: &str) -> String {
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = child.unwrap_or_else(|error| panic!("{command:?}: {error}"));
    // If the child exits without reading, its own output explains why.
    let _ = child.stdin.take().expect("a pipe").write_all(input.as_bytes());
    let output = child.wait_with_output().expect("the output should be readable");
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{command:?}: {stdout}{}", String::from_utf8_lossy(&output.stderr));
    stdout
}

fn tail(path: &Path) -> String {
    let text = fs::read_to_string(path).unwrap_or_default();
    let lines: Vec<_> = text.lines().rev().take(20).collect();
    lines.into_iter().rev().collect::<Vec<_>>().join("\n")
}
