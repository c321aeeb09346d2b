//! Free ports and private epmd instances.

use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use crate::{HOST, Otp, wait_until};

/// Returns a port that was free a moment ago. It is below the system's ephemeral range, and each test process starts
/// its search at a different offset to avoid collisions.
pub fn free_port() -> u16 {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let start = std::process::id().wrapping_mul(7919);
    for _ in 0..12_000 {
        let port = 20_000 + (start.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) % 12_000) as u16;
        if TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok() {
            return port;
        }
    }
    panic!("no port from 20000 to 32000 is free");
}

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
