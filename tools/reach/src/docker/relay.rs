//! Opens a stream through `docker exec`, with a program that the container already has.
//!
//! A relay prints `connected` or `refused` on a line, and then copies bytes until either side closes. Docker closes its
//! input when the tool exits or is killed. The host and the port are arguments, and never part of a script.

use tokio::process::Command;

use crate::child::{Piped, last_line, read_line};
use crate::{ReachError, Stream};

/// A program that can relay a stream.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Relay {
    Bash,
    Beamline,
    Erl,
}

/// The result of starting a relay.
pub(super) enum Attempt {
    Connected(Stream),
    Refused,
    /// The container lacks the program, or has a `beamline` without the command.
    Missing,
    /// Docker failed for this reason.
    Failed(String),
}

impl Relay {
    /// All relays, ordered by the memory that they take from the container.
    pub(super) const ALL: [Relay; 3] = [Relay::Bash, Relay::Beamline, Relay::Erl];

    pub(super) async fn open(self, container: &str, host: &str, port: u16) -> Result<Attempt, ReachError> {
        let port = port.to_string();
        let mut command = Command::new("docker");
        command.args(["exec", "--interactive", "--env=BASH_ENV=", "--env=TOKIO_WORKER_THREADS=1", container]);
        match self {
            Relay::Bash => command.args(["bash", "-c", include_str!("relay.bash"), host, &port]),
            Relay::Beamline => command.args(["beamline", "relay", host, &port]),
            Relay::Erl => command.args(["sh", "-c", include_str!("relay.sh"), host, &port, include_str!("relay.erl")]),
        };
        let mut relay = Piped::spawn(&mut command)?;
        match read_line(&mut relay.stdout).await.as_deref() {
            Some("connected") => Ok(Attempt::Connected(relay.into_stream())),
            Some("refused") => Ok(Attempt::Refused),
            _ => {
                let output = relay.output().await?;
                match output.status.code() {
                    Some(2 | 126 | 127) => Ok(Attempt::Missing),
                    _ => Ok(Attempt::Failed(last_line(&output.stderr))),
                }
            }
        }
    }
}
