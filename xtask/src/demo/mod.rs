//! `cargo xtask demo`: runs an example's nodes as local processes that form a cluster through gossip. Erlang is not
//! required.

mod article;
mod bank;
mod chat;
mod processes;

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::{Command, ExitCode};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGINT, SIGTERM};

use self::processes::ChildProcesses;
use crate::run::{cargo, poll_until, succeeds, target_folder};

const USAGE: &str = "\
Run a local gossip cluster of three app_a and three app_b nodes. Press Ctrl-C to stop.
app_a1 serves http://localhost:4001/ and app_b1 http://localhost:5001/.

Usage: cargo xtask demo [chat | bank] [--cookie COOKIE] [--once] [--no-build]

  chat              Run three nodes of the chat instead. They use DATABASE_URL if it is set
  bank              Run three nodes of the bank instead, on an SQLite file or on DATABASE_URL
  --cookie COOKIE   Cluster cookie [default: secret]
  --once            Exit once the cluster has formed
  --no-build        Use the existing binaries instead of building them";

const HOST: &str = "127.0.0.1";
const EPMD_PORT: u16 = 4369;
const STARTUP_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone, Copy)]
enum Example {
    Article,
    Chat,
    Bank,
}

/// A running demo.
struct Demo {
    processes: ChildProcesses,
    interrupted: Receiver<()>,
}

pub(crate) fn main(arguments: &[&str]) -> ExitCode {
    let mut cookie = "secret";
    let mut example = Example::Article;
    let mut once = false;
    let mut build = true;
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        match (*argument, rest.as_slice().first()) {
            ("chat", _) => example = Example::Chat,
            ("bank", _) => example = Example::Bank,
            ("--once", _) => once = true,
            ("--no-build", _) => build = false,
            ("--cookie", Some(value)) => {
                cookie = value;
                rest.next();
            }
            ("--help" | "-h", _) => {
                println!("{USAGE}");
                return ExitCode::SUCCESS;
            }
            _ => {
                eprintln!("{USAGE}");
                return ExitCode::from(2);
            }
        }
    }
    let built = if build { build_programs(example) } else { Ok(()) };
    match built.and_then(|()| demo(example, cookie, once)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("demo: {error}");
            ExitCode::FAILURE
        }
    }
}

fn build_programs(example: Example) -> Result<(), String> {
    let (programs, arguments) = match example {
        Example::Article => ("app_a, app_b", article::BUILD),
        Example::Chat => ("chat", chat::BUILD),
        Example::Bank => ("bank", bank::BUILD),
    };
    println!("Building {programs} and beamline ...");
    if succeeds(cargo().arg("build").args(arguments)) { Ok(()) } else { Err("the build failed".to_owned()) }
}

fn demo(example: Example, cookie: &str, once: bool) -> Result<(), String> {
    let epmd = probe_epmd()?;
    let nodes = match example {
        Example::Article => article::nodes()?,
        Example::Chat => three_nodes("chat"),
        Example::Bank => three_nodes("bank"),
    };
    let interrupted = interrupts()?;
    let mut processes = ChildProcesses::new()?;
    match epmd {
        Epmd::Running(taken) => check_names(&nodes, &taken)?,
        Epmd::Absent(port) => {
            let mut command = program("beamline");
            processes.start("epmd", command.args(["epmd", "-port", &port.to_string()]))?;
            poll_until(STARTUP_TIMEOUT, Duration::from_millis(20), || TcpStream::connect((HOST, port)).ok())
                .ok_or_else(|| format!("epmd did not start listening on port {port}"))?;
            println!("Started beamline epmd on port {port}");
        }
    }
    for node in &nodes {
        processes.start(&node.name, &mut node.command(cookie))?;
        println!("Started {:<16} http://localhost:{}/", node.name, node.port);
    }
    let mut demo = Demo { processes, interrupted };
    match example {
        Example::Article => article::present(&mut demo, &nodes, cookie)?,
        Example::Bank => bank::present(&mut demo, &nodes, cookie)?,
        Example::Chat => chat::present(&mut demo, &nodes, cookie)?,
    }
    if !once {
        println!("Press Ctrl-C to stop the demo.");
        while demo.interrupted.recv_timeout(Duration::from_millis(500)).is_err() {
            match example {
                Example::Article => demo.processes.ensure_running()?,
                // Stopping a node is part of this demo.
                Example::Chat | Example::Bank => demo.processes.report_exits(),
            }
        }
    }
    println!("Stopping {} processes.", demo.processes.children.len());
    Ok(())
}

/// The settings of one demo node.
struct Node {
    app: &'static str,
    postfix: u8,
    name: String,
    port: u16,
}

impl Node {
    fn new(app: &'static str, postfix: u8, port: u16) -> Node {
        Node { app, postfix, name: format!("{app}{postfix}@{HOST}"), port }
    }

    fn command(&self, cookie: &str) -> Command {
        let mut command = program(self.app);
        command
            .args(["--name", &self.name, "--cookie", cookie])
            .env("LIBCLUSTER_STRATEGY", "gossip")
            .env("START_SERVER", "true")
            .env("PORT", self.port.to_string())
            .env("POSTFIX", self.postfix.to_string());
        command
    }
}

fn program(name: &str) -> Command {
    let target = target_folder();
    Command::new(target.join("debug").join(name))
}

fn three_nodes(app: &'static str) -> Vec<Node> {
    let mut nodes = Vec::new();
    let mut port = 4000;
    for number in 1..=3 {
        port = free_port_from(port + 1);
        nodes.push(Node::new(app, number, port));
    }
    nodes
}

impl Demo {
    fn wait_until_ready(&mut self, nodes: &[Node]) -> Result<(), String> {
        self.wait_for(nodes, |node| page(node.port, "/readyz").is_none().then(|| format!("{} is not ready", node.name)))
    }

    fn print_pids(&self) {
        for (name, child) in self.processes.children.iter().filter(|(name, _)| name != "epmd") {
            println!("  {name} has PID {}", child.id());
        }
        println!();
    }

    /// Polls the nodes until `problem` finds none with any of them.
    fn wait_for(&mut self, nodes: &[Node], problem: impl Fn(&Node) -> Option<String>) -> Result<(), String> {
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        loop {
            let incomplete: Vec<String> = nodes.iter().filter_map(&problem).collect();
            if incomplete.is_empty() {
                return Ok(());
            }
            if self.interrupted.try_recv().is_ok() {
                return Err("interrupted".to_owned());
            }
            self.processes.ensure_running()?;
            if Instant::now() > deadline {
                return Err(format!(
                    "the cluster did not form within {} s:\n  {}\nCheck that your firewall allows multicast on port 45892.",
                    STARTUP_TIMEOUT.as_secs(),
                    incomplete.join("\n  ")
                ));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Fetches the body of a page, if its status is 200.
fn page(port: u16, path: &str) -> Option<String> {
    let mut stream = TcpStream::connect((HOST, port)).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(2))).ok()?;
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").as_bytes()).ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    response.strip_prefix("HTTP/1.1 200")?.split_once("\r\n\r\n").map(|(_, body)| body.to_owned())
}

fn ensure_port_free(port: u16) -> Result<(), String> {
    TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).map(drop).map_err(|error| {
        format!("port {port} is taken ({error}); stop the process that uses it (see `ss -ltnp 'sport = :{port}'`)")
    })
}

/// Returns the first free port from `first` upwards. These ports are below the ephemeral range, so a starting node
/// cannot take one by chance.
fn free_port_from(first: u16) -> u16 {
    (first..first.saturating_add(200)).find(|port| ensure_port_free(*port).is_ok()).unwrap_or(first)
}

/// The state of the epmd port.
enum Epmd {
    /// Nothing is listening on this port.
    Absent(u16),
    /// epmd is running and has these names registered.
    Running(BTreeSet<String>),
}

fn probe_epmd() -> Result<Epmd, String> {
    let port = std::env::var("ERL_EPMD_PORT").ok().and_then(|port| port.parse().ok()).unwrap_or(EPMD_PORT);
    let Ok(mut stream) = TcpStream::connect((HOST, port)) else {
        return Ok(Epmd::Absent(port));
    };
    let not_epmd = || {
        format!(
            "port {port} is taken by a program that is not epmd; stop it, or use another epmd port: \
             ERL_EPMD_PORT=4370 cargo xtask demo"
        )
    };
    let mut response = Vec::new();
    // NAMES_REQ is a length and the code 110. The reply is epmd's port, followed by lines of text.
    stream.set_read_timeout(Some(Duration::from_secs(2))).map_err(|_| not_epmd())?;
    stream.write_all(&[0, 1, 110]).map_err(|_| not_epmd())?;
    // Use whatever arrived before an error, because another program might never close the connection.
    let _ = stream.read_to_end(&mut response);
    match response.split_first_chunk::<4>() {
        Some((head, names)) if u32::from_be_bytes(*head) == u32::from(port) => Ok(Epmd::Running(
            String::from_utf8_lossy(names)
                .lines()
                .filter_map(|line| line.split_whitespace().nth(1).map(str::to_owned))
                .collect(),
        )),
        _ => Err(not_epmd()),
    }
}

fn check_names(nodes: &[Node], taken: &BTreeSet<String>) -> Result<(), String> {
    let ours = nodes.iter().filter_map(|node| node.name.split('@').next());
    let clash: Vec<&str> = ours.filter(|name| taken.contains(*name)).collect();
    if clash.is_empty() {
        return Ok(());
    }
    Err(format!(
        "already registered with epmd: {}; stop those nodes (is another demo running?) or use another epmd port: \
         ERL_EPMD_PORT=4370 cargo xtask demo",
        clash.join(", ")
    ))
}

fn interrupts() -> Result<Receiver<()>, String> {
    let mut signals = signal_hook::iterator::Signals::new([SIGINT, SIGTERM])
        .map_err(|error| format!("cannot listen for Ctrl-C: {error}"))?;
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        for _ in signals.forever() {
            // Sending only fails if the demo is already shutting down.
            let _ = sender.send(());
        }
    });
    Ok(receiver)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_port_in_use() {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        assert!(ensure_port_free(port).unwrap_err().contains(&format!("port {port} is taken")));
    }
}
