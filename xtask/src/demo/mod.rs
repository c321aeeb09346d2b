//! `cargo xtask demo`: runs an example's nodes as local processes that form a cluster through gossip. Erlang is not
//! required, and nothing listens beyond loopback.

mod article;
mod bank;
mod chat;
mod elixir;
mod epmd;
mod folder;
mod processes;
mod provider;
mod tool;

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGINT, SIGTERM};

use self::epmd::Epmd;
use self::folder::Folder;
use self::processes::ChildProcesses;
use self::tool::Tool;
use crate::packages::{Packages, WITH_TEST_FEATURES};
use crate::run::{cargo, poll_until, succeeds, target_folder};

const USAGE: &str = "\
Run a local gossip cluster of three app_a and three app_b nodes, and its dashboard. If Elixir is
installed, an Elixir node joins. Everything listens on loopback only. Press Ctrl-C to stop.
app_a1 serves http://localhost:4001/ and app_b1 http://localhost:5001/.

Usage: cargo xtask demo [chat | bank] [--cookie COOKIE] [--once] [--no-build]

  chat              Run three nodes of the chat instead. They use DATABASE_URL if it is set
  bank              Run three nodes of the bank instead, on an SQLite file or on DATABASE_URL
  --cookie COOKIE   Cluster cookie [default: secret]. Choose your own on a shared machine: any
                    user who knows it can run code on the Elixir node
  --once            Exit once the cluster has formed
  --no-build        Use the existing binaries instead of building them";

const HOST: &str = "127.0.0.1";
const EPMD_PORT: u16 = 4369;
const STARTUP_TIMEOUT: Duration = Duration::from_secs(20);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(500);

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
    folder: Folder,
    tool: Tool,
    epmd_port: u16,
}

/// The reason that a demo, or a part of it, has not started.
enum StartError {
    Interrupted,
    Failed(String),
}

impl From<String> for StartError {
    fn from(reason: String) -> StartError {
        StartError::Failed(reason)
    }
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
    match built.map_err(StartError::Failed).and_then(|()| demo(example, cookie, once)) {
        Ok(()) => return ExitCode::SUCCESS,
        Err(StartError::Interrupted) => eprintln!("demo: interrupted"),
        Err(StartError::Failed(reason)) => eprintln!("demo: {reason}"),
    }
    ExitCode::FAILURE
}

fn build_programs(example: Example) -> Result<(), String> {
    let programs: &[&str] = match example {
        Example::Article => &["app_a", "app_b"],
        Example::Chat => &["chat"],
        Example::Bank => &["bank"],
    };
    println!("Building {} and beamline ...", programs.join(", "));
    let mut build = cargo();
    // With any other features, the tests and each further demo would compile most crates again.
    build.arg("build").args(Packages::All.arguments()).args([WITH_TEST_FEATURES, "--bin=beamline"]);
    for program in programs {
        build.args(["--bin", program]);
    }
    if succeeds(&mut build) { Ok(()) } else { Err("the build failed".to_owned()) }
}

fn demo(example: Example, cookie: &str, once: bool) -> Result<(), StartError> {
    let epmd_port = std::env::var("ERL_EPMD_PORT").ok().and_then(|port| port.parse().ok()).unwrap_or(EPMD_PORT);
    let epmd = epmd::probe(epmd_port)?;
    let (name, nodes) = match example {
        Example::Article => ("demo", article::nodes()?),
        Example::Chat => ("demo-chat", three_nodes("chat")),
        Example::Bank => ("demo-bank", bank::nodes()?),
    };
    if let Epmd::Running(taken) = &epmd {
        epmd::check_names(&nodes, taken)?;
    }
    let folder = Folder::create(target_folder().join(name), cookie)?;
    let tool = Tool::new(&folder.cookie_file(), epmd_port);
    let mut demo = Demo { processes: ChildProcesses::new()?, interrupted: interrupts()?, folder, tool, epmd_port };
    let mut started = Vec::new();
    if let Epmd::Absent = epmd {
        demo.start_epmd()?;
        started.push(format!("Started beamline epmd on port {epmd_port}"));
    }
    for node in &nodes {
        let mut command = node.command(&demo.folder);
        if let Example::Article = example {
            // The logs of six nodes would push the link and the commands off the screen.
            command.stderr(demo.folder.create_log(&node.name)?);
        }
        demo.processes.start(&node.name, &mut command)?;
        started.push(format!("Started {:<16} http://localhost:{}/", node.name, node.port));
    }
    let started = started.join("\n");
    match example {
        Example::Article => article::present(&mut demo, &nodes, &started)?,
        Example::Bank => bank::present(&mut demo, &nodes, &started)?,
        Example::Chat => chat::present(&mut demo, &nodes, &started)?,
    }
    if !once {
        println!("Press Ctrl-C to stop the demo.");
        // Stopping a node is part of every demo.
        match example {
            Example::Bank => bank::supervise(&mut demo, &nodes)?,
            Example::Article | Example::Chat => {
                while demo.interrupted.recv_timeout(EXIT_POLL_INTERVAL).is_err() {
                    demo.processes.report_exits();
                }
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
    variables: Vec<(&'static str, String)>,
}

impl Node {
    fn new(app: &'static str, postfix: u8, port: u16) -> Node {
        Node { app, postfix, name: format!("{app}{postfix}@{HOST}"), port, variables: Vec::new() }
    }

    fn command(&self, folder: &Folder) -> Command {
        let mut command = Command::new(program(self.app));
        command
            .args(["--name", &self.name, "--cookie-file"])
            .arg(folder.cookie_file())
            .arg("--config")
            .arg(folder.topology_file())
            .env("BEAMLINE_HTTP_ADDRESS", HOST)
            .envs(self.variables.clone())
            .env("START_SERVER", "true")
            .env("PORT", self.port.to_string())
            .env("POSTFIX", self.postfix.to_string());
        command
    }
}

fn program(name: &str) -> PathBuf {
    target_folder().join("debug").join(name)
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
    fn start_epmd(&mut self) -> Result<(), String> {
        let port = self.epmd_port;
        let mut command = Command::new(program("beamline"));
        self.processes.start("epmd", command.args(["epmd", "-port", &port.to_string(), "-address", HOST]))?;
        poll_until(STARTUP_TIMEOUT, Duration::from_millis(20), || TcpStream::connect((HOST, port)).ok().map(drop))
            .ok_or_else(|| format!("epmd did not start listening on port {port}"))
    }

    /// Starts a program with a log file, and returns the first line of its output that starts with `prefix`.
    fn start_and_wait_for_line(
        &mut self,
        name: &str,
        command: &mut Command,
        prefix: &str,
    ) -> Result<String, StartError> {
        let log = self.folder.create_log(name)?;
        let line = self.processes.start_and_find_line(name, command, prefix, log)?;
        self.wait(|| {
            line.try_recv().map_err(|_| format!("{name} did not start within {} s", STARTUP_TIMEOUT.as_secs()))
        })
    }

    fn wait_until_ready(&mut self, nodes: &[Node]) -> Result<(), StartError> {
        self.wait_for(nodes, |node| page(node.port, "/readyz").is_none().then(|| format!("{} is not ready", node.name)))
    }

    fn print_pids(&self) {
        for (name, child) in self.processes.children.iter().filter(|(name, _)| name != "epmd") {
            println!("  {name} has PID {}", child.id());
        }
        println!();
    }

    /// Polls the nodes until `problem` finds none with any of them.
    fn wait_for(&mut self, nodes: &[Node], problem: impl Fn(&Node) -> Option<String>) -> Result<(), StartError> {
        self.wait(|| {
            let incomplete: Vec<String> = nodes.iter().filter_map(&problem).collect();
            if incomplete.is_empty() {
                return Ok(());
            }
            Err(format!(
                "the cluster did not form within {} s:\n  {}\nCheck that your firewall allows UDP port 45892 on loopback.",
                STARTUP_TIMEOUT.as_secs(),
                incomplete.join("\n  ")
            ))
        })
    }

    /// Repeats `attempt` until it succeeds. Fails at Ctrl-C, if a program exits, or with the last error at the timeout.
    fn wait<T>(&mut self, attempt: impl Fn() -> Result<T, String>) -> Result<T, StartError> {
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        loop {
            let problem = match attempt() {
                Ok(value) => return Ok(value),
                Err(problem) => problem,
            };
            if self.interrupted.try_recv().is_ok() {
                return Err(StartError::Interrupted);
            }
            if let Some((name, status)) = self.processes.find_exited() {
                let output = match self.folder.read_log(name) {
                    Some(log) => format!("its log:\n{}", log.trim_end()),
                    None => "see its output above".to_owned(),
                };
                return Err(format!("{name} exited unexpectedly ({status}); {output}").into());
            }
            if Instant::now() > deadline {
                return Err(problem.into());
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
    // On macOS, binding to loopback succeeds even while another program listens on all addresses.
    let bound = match TcpStream::connect((HOST, port)) {
        Ok(_) => Err(std::io::ErrorKind::AddrInUse.into()),
        Err(_) => TcpListener::bind((HOST, port)),
    };
    bound.map(drop).map_err(|error| {
        format!("port {port} is taken ({error}); stop the process that uses it (see `ss -ltnp 'sport = :{port}'`)")
    })
}

/// Returns the first free port from `first` upwards. These ports are below the ephemeral range, so a starting node
/// cannot take one by chance.
fn free_port_from(first: u16) -> u16 {
    (first..first.saturating_add(200)).find(|port| ensure_port_free(*port).is_ok()).unwrap_or(first)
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
        let listener = TcpListener::bind((HOST, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        assert!(ensure_port_free(port).unwrap_err().contains(&format!("port {port} is taken")));
    }
}
