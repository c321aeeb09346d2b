//! A machine that can only be reached through its `sshd`. It runs `shop@198.18.0.1`, which is connected to
//! `peer@198.18.0.2` on a private network. It has separate processes, so a search for the cookie sees no other node.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use test_support::processes_with;

use crate::{DEADLINE, Otp, Program, path, skip, unique, wait_until};

const NAMESPACES: [&str; 6] = ["--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"];

/// The machine, and a client's keys and configuration, in which it is `web1`. All are removed when dropped.
pub struct Sshd {
    folder: PathBuf,
    _machine: Program,
}

impl Sshd {
    /// The cookie of both nodes.
    pub const COOKIE: &str = "only-on-the-server";

    /// Starts the machine with extra lines for `sshd_config`. Records a skip and returns `None` without a prerequisite.
    pub fn start(test: &str, settings: &str) -> Option<Self> {
        for program in ["sshd", "ip"] {
            if !Path::new("/usr/sbin").join(program).exists() {
                skip(test, program);
                return None;
            }
        }
        if !Command::new("unshare").args(NAMESPACES).arg("true").output().is_ok_and(|output| output.status.success()) {
            skip(test, "root (namespaces)");
            return None;
        }
        if !Otp::Host.is_installed(test) {
            return None;
        }
        // The path must be short enough for a socket.
        let folder = Path::new("/tmp").join(unique("sshd").replace('@', "_"));
        fs::create_dir(&folder).expect("a new folder");
        fs::create_dir(folder.join("tmp")).expect("a folder");
        configure_server(&folder, settings);
        let mut command = Command::new("unshare");
        command.args(NAMESPACES).args(["sh", "-c", include_str!("sshd.sh")]).current_dir(&folder).env_clear();
        command.env("PATH", format!("{}:/usr/sbin", Otp::Host.search_path()));
        command.env("HOME", &folder).env("RELEASE_COOKIE", Self::COOKIE);
        let mut machine = Program::spawn(command);
        wait_until("the nodes are connected", DEADLINE, || {
            machine.assert_running();
            if machine.log().contains("ready\n") { Ok(()) } else { Err(machine.log()) }
        });
        let network = format!("/proc/{}/ns/net", machine.id());
        let sshd = Self { folder, _machine: machine };
        sshd.configure_client(&network);
        Some(sshd)
    }

    /// Writes a configuration with a jump host, and with the settings that get in the way of tunnels.
    fn configure_client(&self, network: &str) {
        let folder = self.folder.display();
        let beamline = path("beamline");
        let config = format!(
            "HostName 127.0.0.1\nIdentityFile {folder}/key\nIdentityAgent none\nUserKnownHostsFile {folder}/known_hosts\n\
             Host jump\nProxyCommand nsenter --net={network} {beamline:?} relay %h %p\n\
             Host web1\nProxyJump jump\nControlMaster auto\nControlPath {folder}/tmp/own\nControlPersist yes\n\
             RemoteCommand exit 1\nRequestTTY force\nLogLevel QUIET\nForkAfterAuthentication yes\n\
             LocalForward {folder}/tmp/forward localhost:22\n"
        );
        fs::write(self.folder.join("config"), config).expect("a file");
        self.add_program("ssh", &format!("exec /usr/bin/ssh -F {folder}/config \"$@\""));
    }

    /// Puts a shell script on the client's `PATH`.
    pub fn add_program(&self, name: &str, script: &str) {
        let file = self.folder.join(name);
        fs::write(&file, format!("#!/bin/sh\n{script}\n")).expect("a file");
        fs::set_permissions(file, fs::Permissions::from_mode(0o755)).expect("a file");
    }

    /// Returns the client's home folder. It has the file `key`, and the temporary folder `tmp`.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the client's environment.
    pub fn variables(&self, otp: Otp) -> Vec<(&'static str, String)> {
        let folder = self.folder.display();
        vec![
            ("PATH", format!("{folder}:{}", otp.search_path())),
            ("HOME", folder.to_string()),
            ("TMPDIR", format!("{folder}/tmp")),
        ]
    }

    /// Returns a command that runs `beamline` as the client.
    pub fn beamline(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(path("beamline"));
        command.args(arguments).env_clear().envs(self.variables(Otp::Host));
        command
    }

    /// Returns the ids of the client's processes.
    pub fn client_processes(&self) -> Vec<String> {
        processes_with(&format!("TMPDIR={}/tmp", self.folder.display()))
    }

    /// Sends a signal to the client's processes that have this argument.
    #[track_caller]
    pub fn signal_client(&self, argument: &str, signal: &str) {
        let candidates = processes_with(argument);
        let ids = self.client_processes().into_iter().filter(|id| candidates.contains(id));
        assert!(
            test_support::kill_command().args(["-s", signal]).args(ids).status().expect("kill should run").success()
        );
    }

    /// Waits until the client has no process and no temporary file.
    #[track_caller]
    pub fn wait_until_client_is_clean(&self) {
        wait_until("nothing is left", DEADLINE, || {
            let processes = self.client_processes();
            let files = Vec::from_iter(fs::read_dir(self.folder.join("tmp")).expect("a folder"));
            if processes.is_empty() && files.is_empty() { Ok(()) } else { Err(format!("{processes:?} {files:?}")) }
        });
    }
}

fn configure_server(folder: &Path, settings: &str) {
    for key in ["key", "host_key"] {
        let made =
            Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(folder.join(key)).status();
        assert!(made.expect("ssh-keygen should run").success());
    }
    let host_key = fs::read_to_string(folder.join("host_key.pub")).expect("a key");
    fs::write(folder.join("known_hosts"), format!("127.0.0.1 {host_key}")).expect("a file");
    fs::write(folder.join(".bashrc"), "printf 'Welcome!'").expect("a file");
    let home = folder.display();
    let config = format!(
        "HostKey {home}/host_key\nAuthorizedKeysFile {home}/key.pub\nAuthenticationMethods publickey\nStrictModes no\n\
         KexAlgorithms curve25519-sha256\nPermitUserRC no\nSetEnv HOME={home}\n{settings}\n"
    );
    fs::write(folder.join("sshd_config"), config).expect("a file");
}

impl Drop for Sshd {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}
