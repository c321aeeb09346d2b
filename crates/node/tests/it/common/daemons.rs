//! Helpers for running and querying epmd servers, both Beamline's and OTP's.

use std::process::{Child, Command, Stdio};

use beamline_node::epmd::{Auto, Client, Daemon, Epmd, Name, Registrant, ServerOptions};

/// A child process that is killed when dropped.
pub(crate) struct ChildGuard(pub(crate) Child);

impl Drop for ChildGuard {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns true if the `PATH` has a working `erl` and `epmd`, and records a skipped test otherwise.
pub(crate) fn has_erlang() -> bool {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("epmd");
    test_support::Otp::Host.has_erlang(test) && test_support::has_programs(test, &["epmd"])
}

/// Reports that the current test is skipped.
pub(crate) fn skip(needs: &str) {
    test_support::skip(std::thread::current().name().unwrap_or("epmd"), needs);
}

pub(crate) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub(crate) fn node(text: &str, port: u16) -> Registrant {
    Registrant::new(format!("{text}@127.0.0.1").parse().unwrap(), port)
}

/// Returns an `Epmd::Auto` that never starts the system's epmd.
pub(crate) fn embedded_epmd(port: u16) -> Epmd {
    let mut auto = Auto::on_port(port);
    auto.daemon = Daemon::Never;
    Epmd::Auto(auto)
}

pub(crate) fn on_loopback(port: u16) -> ServerOptions {
    let mut options = ServerOptions::default();
    options.port = port;
    options.addresses = Some(vec![]);
    options
}

pub(crate) async fn names(port: u16) -> Vec<String> {
    let mut names: Vec<_> = match Client::local(port).names().await {
        Ok(names) => names.into_iter().map(|node| node.name.to_string()).collect(),
        Err(_) => return vec![],
    };
    names.sort();
    names
}

pub(crate) async fn real_epmd(port: u16, more: &[&str]) -> ChildGuard {
    let epmd = Command::new("epmd").args(["-port", &port.to_string()]).args(more).stderr(Stdio::null()).spawn();
    let epmd = ChildGuard(epmd.unwrap());
    test_support::until_async("epmd listens", async || Client::local(port).names().await.is_ok()).await;
    epmd
}
