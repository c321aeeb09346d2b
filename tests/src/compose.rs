//! Runs the compose file on a Docker engine, under a unique project name.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use crate::{Terminal, skip};

/// The required images, built by `cargo xtask image`.
const IMAGES: [&str; 4] = ["app-a", "app-b", "bank", "notebook"];

/// A running compose project. It is taken down when dropped.
pub struct Compose {
    program: Vec<&'static str>,
    files: Vec<PathBuf>,
    project: String,
}

impl Compose {
    /// Starts the project from `files`. Records a skip and returns `None` if a prerequisite is missing.
    pub fn up(test: &str, files: &[&Path]) -> Option<Self> {
        let compose = Self::new(test, files)?;
        compose.compose(&["up", "--detach"]);
        Some(compose)
    }

    /// Like [`up`](Self::up), but starts nothing.
    pub fn new(test: &str, files: &[&Path]) -> Option<Self> {
        let program = match compose_program() {
            Ok(program) => program,
            Err(needs) => {
                skip(test, needs);
                return None;
            }
        };
        let files = files.iter().map(|file| file.to_path_buf()).collect();
        Some(Self { program, files, project: format!("beamline{}", std::process::id()) })
    }

    /// Runs a compose command and returns its stdout. Panics if it fails.
    #[track_caller]
    pub fn compose(&self, arguments: &[&str]) -> String {
        let mut command = self.command();
        checked_output(command.args(arguments))
    }

    /// Returns the container ID of a service.
    #[track_caller]
    pub fn container(&self, service: &str) -> String {
        self.compose(&["ps", "-q", service]).trim().to_owned()
    }

    /// Runs a program in a service's container, attached to a new terminal.
    pub fn terminal(&self, service: &str, program: &[&str]) -> Terminal {
        let mut exec = self.command();
        exec.args(["exec", service]).args(program);
        let arguments: Vec<String> = exec.get_args().map(|argument| argument.to_string_lossy().into_owned()).collect();
        Terminal::start(self.program[0], &arguments, &[])
    }

    /// Returns the project's name.
    pub fn project(&self) -> &str {
        &self.project
    }

    /// Returns the name of the network that the services share.
    pub fn network(&self) -> String {
        format!("{}_cluster-network", self.project)
    }

    fn command(&self) -> Command {
        let mut command = Command::new(self.program[0]);
        command.args(&self.program[1..]).args(["--project-name", &self.project]);
        for file in &self.files {
            command.arg("--file").arg(file);
        }
        command
    }
}

impl Drop for Compose {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let logs = self.command().args(["logs", "--no-color", "--tail", "12"]).output();
            eprintln!("{}", logs.map(|logs| text(&logs)).unwrap_or_default());
        }
        // The project may be gone already.
        let _ = self.command().args(["down", "--timeout", "2", "--remove-orphans", "--volumes"]).output();
    }
}

/// Returns the command line that runs compose, or the missing prerequisite: the engine, compose or the images.
pub fn compose_program() -> Result<Vec<&'static str>, &'static str> {
    if !succeeds(Command::new("docker").arg("info")) {
        return Err("docker (a running engine)");
    }
    let plugin = succeeds(Command::new("docker").args(["compose", "version"]));
    if !plugin && !succeeds(Command::new("docker-compose").arg("version")) {
        return Err("docker compose");
    }
    if !IMAGES.iter().all(|image| succeeds(Command::new("docker").args(["image", "inspect", image]))) {
        return Err("the images of `cargo xtask image`");
    }
    Ok(if plugin { vec!["docker", "compose"] } else { vec!["docker-compose"] })
}

/// Runs `docker` and returns its stdout. Panics if it fails.
#[track_caller]
pub fn docker(arguments: &[&str]) -> String {
    checked_output(Command::new("docker").args(arguments))
}

/// Returns whether this user can run [`with_hosts`]. Otherwise it records a skip for `test`.
pub fn can_replace_hosts(test: &str) -> bool {
    let is_allowed = succeeds(Command::new("unshare").args(["--mount", "true"]));
    if !is_allowed {
        skip(test, "root (mount namespaces)");
    }
    is_allowed
}

/// Returns a command that sees `file` as `/etc/hosts`. The rest of the machine is unaffected.
pub fn with_hosts(file: &Path, program: &Path) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", "mount --bind \"$1\" /etc/hosts && shift && exec \"$@\"", "sh"]);
    command.arg(file).arg(program);
    command
}

#[track_caller]
fn checked_output(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().expect("should run");
    assert!(output.status.success(), "{command:?}: {}", text(&output));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[output.stdout.as_slice(), &output.stderr].concat()).into_owned()
}

fn succeeds(command: &mut Command) -> bool {
    let quiet = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    quiet.status().is_ok_and(|status| status.success())
}
