//! Free ports and private epmd instances.

use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

pub use test_support::free_port;

use crate::{HOST, Otp, wait_until};

/// A private epmd for one test. It is killed when dropped.
pub struct Epmd {
    port: u16,
    child: Child,
}

impl Epmd {
    /// Starts the epmd of an Erlang installation.
    pub fn erlang(otp: Otp) -> Self {
        Self::start(otp.command("epmd"), free_port())
    }

    /// Starts `beamline epmd`.
    pub fn beamline() -> Self {
        let mut command = Command::new(crate::program::path("beamline"));
        command.arg("epmd");
        Self::start(command, free_port())
    }

    fn start(mut command: Command, port: u16) -> Self {
        command.args(["-port", &port.to_string(), "-address", HOST]);
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let mut epmd = Self { port, child: child.expect("epmd should start") };
        wait_until("epmd listens", crate::DEADLINE, || {
            if let Ok(Some(status)) = epmd.child.try_wait() {
                panic!("epmd exited unexpectedly: {status}");
            }
            TcpStream::connect((HOST, port)).map(drop)
        });
        epmd
    }

    /// Replaces this epmd with a new `beamline epmd` on the same port. All registrations are lost.
    pub fn replace(&mut self) {
        self.stop();
        let mut command = Command::new(crate::program::path("beamline"));
        command.arg("epmd");
        *self = Self::start(command, self.port);
    }

    /// Stops this epmd.
    pub fn stop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Returns the port, for `ERL_EPMD_PORT`.
    pub fn port(&self) -> u16 {
        self.port
    }
}

impl Drop for Epmd {
    fn drop(&mut self) {
        self.stop();
    }
}
