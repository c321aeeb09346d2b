//! `cargo xtask demo`: runs the article's six nodes as local processes that form a cluster through gossip. Erlang is
//! not required.
//!
//! The children never outlive this program, even if it is killed. A watchdog shell reads their pids from a pipe and
//! kills them when the pipe closes.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGINT, SIGTERM};

use crate::run::{cargo, poll_until, succeeds, target_folder};

const USAGE: &str = "\
Run a local gossip cluster of three app_a and three app_b nodes. Press Ctrl-C to stop.
app_a1 serves http://localhost:4001/ and app_b1 http://localhost:5001/.

Usage: cargo xtask demo [--cookie COOKIE] [--once] [--no-build]

  --cookie COOKIE   Cluster cookie [default: secret]
  --once            Exit once all nodes are connected and app_a1's page has been printed
  --no-build        Use the existing binaries instead of building them";

const HOST: &str = "127.0.0.1";
const EPMD_PORT: u16 = 4369;
const STARTUP_TIMEOUT: Duration = Duration::from_secs(20);

/// A script that kills the pids it has read if its stdin closes before it reads `done`.
const WATCHDOG_SCRIPT: &str = "trap '' INT TERM HUP
pids=
while read -r pid; do [ \"$pid\" = done ] && exit 0; pids=\"$pids $pid\"; done
kill -9 $pids 2>/dev/null";

pub(crate) fn main(arguments: &[&str]) -> ExitCode {
    let mut cookie = "secret";
    let mut once = false;
    let mut build = true;
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        match (*argument, rest.as_slice().first()) {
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
    if build && let Err(error) = build_programs() {
        eprintln!("demo: {error}");
        return ExitCode::FAILURE;
    }
    match demo(cookie, once) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("demo: {error}");
            ExitCode::FAILURE
        }
    }
}

fn build_programs() -> Result<(), String> {
    println!("Building app_a, app_b and beamline ...");
    let mut build = cargo();
    build.args(["build", "--quiet", "-p", "app_a", "-p", "app_b", "-p", "beamline"]);
    if succeeds(build.args(["--features", "beamline/cli"])) { Ok(()) } else { Err("the build failed".to_owned()) }
}

fn demo(cookie: &str, once: bool) -> Result<(), String> {
    let epmd = probe_epmd()?;
    for port in [4001, 5001] {
        ensure_port_free(port)?;
    }
    let interrupted = interrupts()?;
    let mut processes = ChildProcesses::new()?;
    match epmd {
        Epmd::Running(taken) => check_names(&taken)?,
        Epmd::Absent(port) => {
            let mut command = program("beamline");
            processes.start("epmd", command.args(["epmd", "-port", &port.to_string()]))?;
            poll_until(STARTUP_TIMEOUT, Duration::from_millis(20), || TcpStream::connect((HOST, port)).ok())
                .ok_or_else(|| format!("epmd did not start listening on port {port}"))?;
            println!("Started beamline epmd on port {port}");
        }
    }
    let nodes = nodes();
    for node in &nodes {
        processes.start(&node.name, &mut node.command(cookie))?;
        println!("Started {:<16} http://localhost:{}/", node.name, node.port);
    }
    let started = Instant::now();
    let page = wait_until_connected(&nodes, &mut processes, &interrupted)?;
    println!(
        "\nEvery node is connected to the other five, {} ms after the last one started.\n",
        started.elapsed().as_millis()
    );
    println!("$ curl http://localhost:4001/\n{page}\n");
    println!("If you have Elixir installed, you can join the cluster from iex:\n");
    println!("  iex --name me@{HOST} --cookie {cookie}");
    println!("  iex> Node.connect(:\"app_a1@{HOST}\")");
    println!("  iex> :rpc.call(:\"app_b1@{HOST}\", AppB, :hello, [])\n");
    if !once {
        println!("Press Ctrl-C to stop the demo.");
        loop {
            if interrupted.recv_timeout(Duration::from_millis(500)).is_ok() {
                break;
            }
            processes.ensure_running()?;
        }
    }
    println!("Stopping {} processes.", processes.children.len());
    Ok(())
}

/// The settings of one demo node.
struct Node {
    app: &'static str,
    postfix: u8,
    name: String,
    port: u16,
}

fn nodes() -> Vec<Node> {
    let mut nodes = Vec::new();
    for (app, first_port) in [("app_a", 4001), ("app_b", 5001)] {
        let mut next = first_port;
        for postfix in 1..=3 {
            let name = format!("{app}{postfix}@{HOST}");
            // The other nodes also serve a page, which shows when they are fully connected.
            let port = if postfix == 1 { first_port } else { free_port_from(next) };
            next = port + 1;
            nodes.push(Node { app, postfix, name, port });
        }
    }
    nodes
}

impl Node {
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

/// Polls all six pages until each lists the other five nodes, and returns the first page.
fn wait_until_connected(
    nodes: &[Node],
    processes: &mut ChildProcesses,
    interrupted: &Receiver<()>,
) -> Result<String, String> {
    let deadline = Instant::now() + STARTUP_TIMEOUT;
    loop {
        let pages: Vec<String> = nodes.iter().map(|node| page(node.port).unwrap_or_default()).collect();
        let incomplete: Vec<String> =
            nodes.iter().zip(&pages).filter_map(|(node, page)| missing_peers(node, nodes, page)).collect();
        if incomplete.is_empty() {
            return Ok(pages.into_iter().next().unwrap_or_default());
        }
        if interrupted.try_recv().is_ok() {
            return Err("interrupted".to_owned());
        }
        processes.ensure_running()?;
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

/// Describes the peers that are missing from a node's page, if any.
fn missing_peers(node: &Node, nodes: &[Node], page: &str) -> Option<String> {
    let listed = page.split_once("Node.list: ").map_or("", |(_, list)| list);
    let missing: Vec<&str> = nodes
        .iter()
        .map(|other| other.name.as_str())
        .filter(|name| *name != node.name && !listed.contains(&format!("\"{name}\"")))
        .collect();
    (!missing.is_empty()).then(|| format!("{} is not connected to {}", node.name, missing.join(", ")))
}

/// Fetches the body of `GET /`.
fn page(port: u16) -> Option<String> {
    let mut stream = TcpStream::connect((HOST, port)).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(2))).ok()?;
    stream.write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    response.split_once("\r\n\r\n").map(|(_, body)| body.to_owned())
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

fn check_names(taken: &BTreeSet<String>) -> Result<(), String> {
    let names = nodes();
    let ours = names.iter().filter_map(|node| node.name.split('@').next());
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

/// The child processes and their watchdog.
struct ChildProcesses {
    watchdog: Child,
    children: Vec<(String, Child)>,
}

impl ChildProcesses {
    fn new() -> Result<Self, String> {
        use std::os::unix::process::CommandExt;
        let mut command = Command::new("sh");
        // Use a separate process group, so that Ctrl-C does not kill the watchdog first.
        command.args(["-c", WATCHDOG_SCRIPT]).stdin(Stdio::piped()).stdout(Stdio::null()).process_group(0);
        let watchdog = command.spawn().map_err(|error| format!("cannot run sh: {error}"))?;
        Ok(Self { watchdog, children: Vec::new() })
    }

    fn start(&mut self, name: &str, command: &mut Command) -> Result<(), String> {
        use std::os::unix::process::CommandExt;
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).process_group(0).spawn();
        let child = child.map_err(|error| format!("cannot start {name}: {error}"))?;
        let id = child.id();
        self.children.push((name.to_owned(), child));
        let pipe = self.watchdog.stdin.as_mut().ok_or("the watchdog's stdin is closed")?;
        writeln!(pipe, "{id}").map_err(|error| format!("cannot write to the watchdog: {error}"))
    }

    fn ensure_running(&mut self) -> Result<(), String> {
        for (name, child) in &mut self.children {
            if let Ok(Some(status)) = child.try_wait() {
                return Err(format!("{name} exited unexpectedly ({status}); see its output above"));
            }
        }
        Ok(())
    }
}

impl Drop for ChildProcesses {
    fn drop(&mut self) {
        for (_, child) in self.children.iter_mut().rev() {
            // A child that has already exited only needs to be reaped.
            let _ = child.kill();
            let _ = child.wait();
        }
        if let Some(mut pipe) = self.watchdog.stdin.take() {
            let _ = writeln!(pipe, "done");
        }
        let _ = self.watchdog.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_peers_missing_from_page() {
        let nodes = nodes();
        let all: Vec<String> = nodes[1..].iter().map(|node| format!(":\"{}\"", node.name)).collect();
        let page = format!("Hey from AppA :\"app_a1@{HOST}\"! Node.list: [{}]", all.join(", "));
        assert_eq!(missing_peers(&nodes[0], &nodes, &page), None);
        assert!(
            missing_peers(&nodes[1], &nodes, &page)
                .is_some_and(|text| text.ends_with("is not connected to app_a1@127.0.0.1"))
        );
    }

    #[test]
    fn watchdog_kills_children_when_pipe_closes() {
        let mut sleeper = Command::new("sleep").arg("600").spawn().unwrap();
        let mut processes = ChildProcesses::new().unwrap();
        writeln!(processes.watchdog.stdin.as_mut().unwrap(), "{}", sleeper.id()).unwrap();
        // Simulate being killed: close the pipe without sending `done`.
        drop(processes.watchdog.stdin.take());
        let status = poll_until(Duration::from_secs(10), Duration::from_millis(10), || sleeper.try_wait().unwrap());
        assert!(status.is_some_and(|status| !status.success()));
    }

    #[test]
    fn reports_port_in_use() {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        assert!(ensure_port_free(port).unwrap_err().contains(&format!("port {port} is taken")));
    }
}
