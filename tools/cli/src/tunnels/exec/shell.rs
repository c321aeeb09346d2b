//! One run of the user's command: a `sh` that has said where it is, and waits for one script.

use std::net::IpAddr;
use std::time::Duration;

use beamline_term::escape_controls;
use tokio::io::{AsyncReadExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use crate::tunnels::child::{OWN_ADDRESSES, Piped, addresses, ask, command_line, last_line, read_line};
use crate::tunnels::relay::{self, Attempt, Relay};
use crate::tunnels::{ErrorKind, Host, ReachError};

/// How long a command that has closed its output gets to say why.
const LAST_WORDS: Duration = Duration::from_millis(500);

/// The most that is kept of a command's diagnostics, in bytes.
const MAX_DIAGNOSTICS: usize = 4096;

/// A machine or a container.
#[derive(Clone)]
pub(super) struct Place {
    pub(super) name: String,
    /// Tells it from any other, also from one with the same name.
    pub(super) id: String,
    pub(super) addresses: Vec<IpAddr>,
    pub(super) relay: Relay,
}

impl Place {
    pub(super) fn host(&self) -> Host {
        let label = format!("host {}", escape_controls(&self.name));
        Host { name: self.name.clone(), label, instance: self.id.clone(), address: self.addresses.first().copied() }
    }
}

/// Whether the command may talk to the user.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Run {
    First,
    /// The tool may be using the terminal.
    Later,
}

pub(super) struct Shell {
    command: Piped,
    pub(super) place: Place,
}

impl Shell {
    pub(super) async fn start(command_line: &str, run: Run) -> Result<Shell, ReachError> {
        let mut command = match run {
            Run::First => Piped::spawn_in_foreground(command_line).await?,
            Run::Later => {
                let mut local = Command::new("/bin/sh");
                // This makes an `ssh` fail that would wait for a password.
                local.env("SSH_ASKPASS", "false").env("SSH_ASKPASS_REQUIRE", "force");
                Piped::spawn(local.args(["-c", command_line]))?
            }
        };
        let Piped { stdin, stdout, stderr, .. } = &mut command;
        let mut diagnostics = Vec::new();
        let lines = {
            let mut listening = std::pin::pin!(async {
                let mut chunk = [0; 1024];
                while let Ok(length @ 1..) = stderr.read(&mut chunk).await {
                    if run == Run::First {
                        show(&chunk[..length]);
                    }
                    diagnostics.extend_from_slice(&chunk[..length]);
                    diagnostics.drain(..diagnostics.len().saturating_sub(MAX_DIAGNOSTICS));
                }
            });
            let mut greeting = std::pin::pin!(greet(stdin, stdout));
            tokio::select! {
                lines = &mut greeting => {
                    if lines.is_none() {
                        let _ = timeout(LAST_WORDS, listening).await;
                    }
                    lines
                }
                () = &mut listening => greeting.await,
            }
        };
        // Unlike a login, the shell reads its input, and so notices when the tool has gone.
        command.dismiss_guard();
        let Some([kind, name, id, relay, own_addresses]) = lines else {
            let cause = format!("the command of --exec has ended without giving a shell: {}", last_line(&diagnostics));
            let fix = "check that it runs `sh` without -t, and passes on its standard input, as `docker exec -i NAME sh` does";
            return Err(ReachError::new(ErrorKind::Unreachable, cause, fix));
        };
        if kind != "pipes" {
            let cause = "the command of --exec allocates a terminal, which would echo and change the bytes of a tunnel";
            return Err(ReachError::new(ErrorKind::Usage, cause, "remove its option for that, such as -t or --pty"));
        }
        let relay = match relay.as_str() {
            "bash" => Relay::Bash,
            "beamline" => Relay::Beamline,
            _ => Relay::Erl,
        };
        let place = Place { id: format!("{name} {id}"), name, addresses: addresses(&own_addresses), relay };
        Ok(Shell { command, place })
    }

    /// Returns the output of a script.
    pub(super) async fn run(mut self, script: &str) -> Result<Vec<u8>, ReachError> {
        self.command.start_script(&format!("{{ {script}\n}} </dev/null")).await;
        Ok(self.command.output().await?.stdout)
    }

    /// Connects to the port on the first of these hosts that accepts.
    pub(super) async fn relay(mut self, hosts: &[String], port: u16) -> Result<Attempt, ReachError> {
        let port = port.to_string();
        let hosts = command_line(&Vec::from_iter(hosts.iter().map(String::as_str)));
        let [first, second] = relay::VARIABLES;
        let words = self.place.relay.words("\0", &port);
        let relay = command_line(&words).replace("'\0'", "\"$host\"");
        // These are the exit codes after `refused`.
        let script = format!(
            "for host in {hosts}; do {first} {second} {relay}; code=$?; case $code in 1 | 69) ;; *) break ;; esac; done; exit $code"
        );
        self.command.start_script(&script).await;
        Attempt::of(self.command).await
    }
}

/// Returns the lines of `greeting.sh`, and one with the addresses.
async fn greet(stdin: &mut ChildStdin, stdout: &mut BufReader<ChildStdout>) -> Option<[String; 5]> {
    // A terminal takes lines of limited length, and its shell prints prompts, so the first question is short.
    if !ask(stdin, stdout, "if [ -t 0 ] || [ -t 1 ]; then echo terminal; else echo pipes; fi").await {
        return None;
    }
    let mut lines = [const { String::new() }; 5];
    lines[0] = read_line(stdout).await?;
    if lines[0] == "pipes" {
        ask(stdin, stdout, &format!(":\n{}echo $({OWN_ADDRESSES})", include_str!("greeting.sh"))).await.then_some(())?;
        for line in &mut lines[1..] {
            *line = read_line(stdout).await?;
        }
    }
    Some(lines)
}

/// Passes on what the command says, which can be a prompt without a line break.
fn show(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    eprint!("{}", Vec::from_iter(text.split('\n').map(|line| escape_controls(line.trim_end_matches('\r')))).join("\n"));
}
