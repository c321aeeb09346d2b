//! Starts rivals on the requested cores and network, and exchanges lines with them.
//!
//! Rivals exit when their stdin closes, so they never outlive the driver.

use std::cell::Cell;
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use beamline_bench::cpu::NO_SPINNING;
use beamline_bench::distance;

use crate::Error;
use crate::machine::{self, CpuMeter};

const REPLY_TIMEOUT: Duration = Duration::from_secs(90);

/// The prefixes that identify a protocol line in a rival's output.
const REPLY_PREFIXES: [&str; 7] = ["ready", "calls", "oneway", "connect", "full", "synced", "failed"];

/// An implementation under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    Beamline,
    /// A Beamline node without the code of the workloads.
    Node,
    Otp,
    /// An OTP node with the Mix package and the workloads, whose schedulers do not spin.
    Elixir,
    /// The same with GenStage.
    GenStage,
    /// An Elixir node with Phoenix.PubSub.
    Phoenix,
    Std,
    Tokio,
    Tonic,
    Ractor,
    ErlRpc,
    ErlDist,
}

/// The network between a client and its server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Network {
    /// The host's loopback interface.
    Loopback,
    /// A private loopback without delayed ACKs, so that programs that omit TCP_NODELAY do not stall.
    QuickAck,
    /// Loopback, with distribution over TLS.
    Tls,
    /// Loopback, with a proxy that makes a round trip 2 ms longer. The client must be a BEAM node.
    Distant,
}

/// The benchmark environment: available programs, epmd instances and networks.
pub struct Testbed {
    folder: PathBuf,
    beam: Option<PathBuf>,
    epmd_port: u16,
    quick_ack: Option<Namespace>,
    epmds: Vec<Peer>,
    counter: Cell<u32>,
    /// The installed OTP version.
    pub otp: Option<String>,
    /// The rows that cannot be measured on this machine, with the reasons.
    pub skipped: Vec<String>,
}

impl Testbed {
    /// Detects the available tools, compiles the Erlang rival and starts a private epmd.
    pub fn open() -> Result<Testbed, Error> {
        let executable = std::env::current_exe()?;
        let folder = executable.parent().ok_or("the executable has no parent directory")?.to_owned();
        let mut testbed = Testbed {
            beam: None,
            epmd_port: TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port(),
            quick_ack: None,
            epmds: Vec::new(),
            counter: Cell::new(0),
            otp: machine::otp(),
            skipped: Vec::new(),
            folder,
        };
        if testbed.otp.is_some() {
            testbed.beam = testbed.compile();
        }
        if testbed.beam.is_none() {
            testbed.skipped.push("OTP, erl_rpc, erl_dist and mixed pairs: need `erl` and `erlc`".to_owned());
        }
        if !testbed.folder.join("rival_ractor").is_file() {
            testbed
                .skipped
                .push("ractor_cluster: not built (feature `ractor`; its TLS library needs a C compiler)".to_owned());
        }
        for library in ["gen_stage", "phoenix_pubsub"] {
            if !elixir_libraries().join(library).is_dir() {
                testbed.skipped.push(format!("the rows of {library}: `BEAMLINE_ELIXIR_LIBS` lacks that library"));
            }
        }
        match Namespace::open() {
            Ok(namespace) => testbed.quick_ack = Some(namespace),
            Err(reason) => testbed.skipped.push(format!("erl_rpc and erl_dist with `quickack 1`: {reason}")),
        }
        for network in [Network::Loopback, Network::QuickAck] {
            if testbed.beam.is_some() && testbed.has_network(network) {
                // A daemon has its own session. In ours, Linux would give epmd no more CPU time than each of 200 nodes.
                let mut command = testbed.command("setpriv", None, network);
                command.args(["--pdeathsig", "KILL", "setsid", "epmd", "-port", &testbed.epmd_port.to_string()]);
                // It logs every node that is killed.
                command.stderr(Stdio::null());
                testbed.epmds.push(Peer::start(command)?);
            }
        }
        Ok(testbed)
    }

    fn compile(&self) -> Option<PathBuf> {
        let source = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("src/bench.erl");
        let compiled = Command::new("erlc").arg("-o").arg(&self.folder).arg(source).status();
        self.compile_package();
        compiled.is_ok_and(|status| status.success()).then(|| self.folder.clone())
    }

    /// Compiles the Mix package for the Erlang rival. Without Elixir, the rows that need it report a failure.
    fn compile_package(&self) {
        let mut command = Command::new("elixir");
        command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/src/package.exs")).arg(self.folder.join("package"));
        _ = command.status();
    }

    /// Starts measuring CPU usage. epmd counts as part of the benchmark rather than as background load.
    pub fn start_cpu_meter(&self, processes: impl IntoIterator<Item = u32>) -> CpuMeter {
        CpuMeter::start(processes.into_iter().chain(self.epmds.iter().map(Peer::id)).collect())
    }

    /// Returns the folder for the certificates and `tls.conf`.
    pub fn tls_folder(&self) -> PathBuf {
        self.folder.join("tls")
    }

    fn has_network(&self, network: Network) -> bool {
        network != Network::QuickAck || self.quick_ack.is_some()
    }

    /// Returns whether this rival can run on this machine.
    pub fn has(&self, program: Program, network: Network) -> bool {
        self.has_network(network)
            && match program {
                Program::Otp => self.beam.is_some(),
                Program::Elixir => self.beam.is_some() && self.folder.join("package/elixir").is_dir(),
                Program::GenStage => {
                    self.has(Program::Elixir, network) && elixir_libraries().join("gen_stage").is_dir()
                }
                Program::Phoenix => self.beam.is_some() && elixir_libraries().join("phoenix_pubsub").is_dir(),
                Program::ErlRpc | Program::ErlDist => self.beam.is_some() && self.binary(program).is_file(),
                _ => self.binary(program).is_file(),
            }
    }

    fn binary(&self, program: Program) -> PathBuf {
        self.folder.join(match program {
            Program::Beamline | Program::Otp | Program::Elixir | Program::GenStage | Program::Phoenix => {
                "rival_beamline"
            }
            Program::Node => "rival_node",
            Program::Std => "rival_std",
            Program::Tokio => "rival_tokio",
            Program::Tonic => "rival_tonic",
            Program::Ractor => "rival_ractor",
            Program::ErlRpc => "rival_erl_rpc",
            Program::ErlDist => "rival_erl_dist",
        })
    }

    /// Builds a command that runs `program` on the given cores and network.
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>, cores: Option<&str>, network: Network) -> Command {
        let mut words: Vec<&str> = Vec::new();
        if let (Network::QuickAck, Some(namespace)) = (network, &self.quick_ack) {
            words.extend(["ip", "netns", "exec", &namespace.0]);
        }
        if let Some(cores) = cores {
            words.extend(["taskset", "-c", cores]);
        }
        let mut command = match words.split_first() {
            Some((first, rest)) => {
                let mut command = Command::new(first);
                command.args(rest).arg(program);
                command
            }
            None => Command::new(program),
        };
        if network == Network::Tls {
            let options = self.tls_folder().join("tls.conf");
            command.env("ERL_FLAGS", format!("-proto_dist inet_tls -ssl_dist_optfile {}", options.display()));
        }
        command.env("ERL_EPMD_PORT", self.epmd_port.to_string());
        command
    }

    /// Builds a command that runs a rival under Callgrind, which also counts atomic operations.
    pub fn callgrind(&self, program: Program) -> Command {
        let mut command = self.command("valgrind", None, Network::Loopback);
        command
            .args(["--tool=callgrind", "--collect-bus=yes"])
            .arg(format!("--callgrind-out-file={}", self.folder.join("callgrind.out").display()));
        command.arg(self.binary(program));
        command
    }

    /// Starts the proxy of [`Network::Distant`] for a node, and returns the flags with which a BEAM node dials it.
    pub fn distant_flags(&self, node: &str) -> Result<Vec<String>, Error> {
        let names = machine::command_output("epmd", &["-port", &self.epmd_port.to_string(), "-names"]);
        let entry = format!("name {} at port ", node.split('@').next().unwrap_or(node));
        let port = names.as_ref().and_then(|names| names.split_once(&entry)?.1.split(' ').next());
        let proxy = distance::start(port.ok_or("epmd does not list the server")?.parse()?, Duration::from_millis(2))?;
        Ok(["-dist_listen", "false", "-erl_epmd_port", &proxy.to_string()].map(str::to_owned).into())
    }

    /// Starts a rival and waits until it is ready.
    pub fn start(
        &self,
        program: Program,
        arguments: &[&str],
        cores: Option<&str>,
        network: Network,
    ) -> Result<Peer, Error> {
        let mut peer = self.launch(program, arguments, cores, network)?;
        let line = peer.read_line()?;
        let address =
            line.strip_prefix("ready").ok_or_else(|| format!("cannot start {program:?} {arguments:?}: {line}"))?;
        peer.address = address.trim().to_owned();
        Ok(peer)
    }

    /// Starts a rival like [`start`](Testbed::start), but does not wait for it.
    pub fn launch(
        &self,
        program: Program,
        arguments: &[&str],
        cores: Option<&str>,
        network: Network,
    ) -> Result<Peer, Error> {
        let mut command = match (program, &self.beam) {
            (Program::Otp | Program::Elixir | Program::GenStage, Some(beam)) => {
                let number = self.counter.replace(self.counter.get() + 1);
                let mut command = self.command("erl", cores, network);
                command.args(["-noshell", "-start_epmd", "false", "-setcookie", "bench", "-name"]);
                command.arg(format!("otp_{number}_{}@127.0.0.1", std::process::id()));
                if arguments.first() == Some(&"idle") {
                    command.args(["+P", "2000000"]);
                }
                if program == Program::GenStage {
                    command.arg("-pa").arg(elixir_libraries().join("gen_stage/ebin"));
                }
                if program != Program::Otp {
                    command.args(NO_SPINNING).args(["-run", "bench", "load_package"]);
                }
                command.arg("-pa").arg(beam).args(["-run", "bench", "main"]).stderr(Stdio::null());
                command
            }
            (Program::Phoenix, _) => {
                let number = self.counter.replace(self.counter.get() + 1);
                let mut command = self.command("elixir", cores, network);
                command.args(["--erl", "-start_epmd false", "--cookie", "bench", "--name"]);
                command.arg(format!("elixir_{number}_{}@127.0.0.1", std::process::id()));
                command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/src/pubsub.exs"));
                command.env("ERL_LIBS", elixir_libraries()).stderr(Stdio::null());
                command
            }
            _ => self.command(self.binary(program), cores, network),
        };
        command.args(arguments);
        Peer::start(command)
    }
}

fn elixir_libraries() -> PathBuf {
    std::env::var_os("BEAMLINE_ELIXIR_LIBS").unwrap_or_default().into()
}

/// A network namespace with only a loopback interface. Creating one needs root.
struct Namespace(String);

impl Namespace {
    fn open() -> Result<Namespace, String> {
        let name = format!("beamline-bench-{}", std::process::id());
        let ip = |arguments: &[&str]| {
            let output =
                Command::new("ip").args(arguments).output().map_err(|error| format!("cannot run `ip`: {error}"))?;
            let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            if output.status.success() { Ok(()) } else { Err(format!("`ip {}` failed: {stderr}", arguments.join(" "))) }
        };
        ip(&["netns", "add", &name])?;
        let namespace = Namespace(name);
        ip(&["-n", &namespace.0, "link", "set", "lo", "up"])?;
        let route =
            ["dev", "lo", "proto", "kernel", "scope", "host", "src", "127.0.0.1", "table", "local", "quickack", "1"];
        for to in ["127.0.0.1", "127.0.0.0/8"] {
            let change = ["-n", &namespace.0, "route", "change", "local", to];
            ip(&[change.as_slice(), route.as_slice()].concat())?;
        }
        Ok(namespace)
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        _ = Command::new("ip").args(["netns", "del", &self.0]).status();
    }
}

/// A running rival.
pub struct Peer {
    child: Child,
    stdin: Option<ChildStdin>,
    lines: Receiver<String>,
    /// The address from the rival's `ready` line.
    pub address: String,
}

impl Peer {
    fn start(mut command: Command) -> Result<Peer, Error> {
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = spawned.map_err(|error| format!("cannot run {command:?}: {error}"))?;
        let (sender, lines) = channel();
        let (stdin, stdout) = (child.stdin.take(), child.stdout.take().ok_or("the child process has no stdout")?);
        std::thread::spawn(move || {
            let lines = BufReader::new(stdout).lines().map_while(Result::ok);
            // OTP's logger writes to stdout too.
            for line in lines.filter(|line| REPLY_PREFIXES.iter().any(|prefix| line.starts_with(prefix))) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
        Ok(Peer { child, stdin, lines, address: String::new() })
    }

    /// Returns the OS process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Waits for the next protocol line.
    pub fn read_line(&mut self) -> Result<String, Error> {
        Ok(self
            .lines
            .recv_timeout(REPLY_TIMEOUT)
            .map_err(|error| format!("no reply from process {}: {error}", self.id()))?)
    }

    /// Sends a command, and returns the numbers in its reply.
    pub fn numbers<const N: usize>(&mut self, command: &str) -> Result<[f64; N], Error> {
        self.send_line(command)?;
        self.read_numbers()
    }

    /// Returns the numbers in the next protocol line.
    pub fn read_numbers<const N: usize>(&mut self) -> Result<[f64; N], Error> {
        let line = self.read_line()?;
        let numbers = line.split_whitespace().skip(1).map(|word| word.parse().ok()).collect::<Option<Vec<f64>>>();
        numbers.and_then(|numbers| numbers.try_into().ok()).ok_or_else(|| format!("unexpected reply: {line}").into())
    }

    /// Writes a line to the rival's stdin.
    pub fn send_line(&mut self, line: &str) -> Result<(), Error> {
        let stdin = self.stdin.as_mut().ok_or("the rival's stdin is closed")?;
        writeln!(stdin, "{line}")?;
        Ok(stdin.flush()?)
    }
}

impl Peer {
    /// Kills the process without waiting for it to exit.
    pub fn kill(&mut self) {
        _ = self.child.kill();
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        drop(self.stdin.take());
        let end = Instant::now() + Duration::from_secs(1);
        while Instant::now() < end {
            if !matches!(self.child.try_wait(), Ok(None)) {
                return;
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        _ = self.child.kill();
        _ = self.child.wait();
    }
}
