//! Runs the commands in `docs/start/walkthrough.md` and compares their output with the page.
//!
//! In a `console` block, each command starts with `$ ` and is followed by its output. A `console terminal` block keeps
//! running until the next section, and so does a `console shell` block, whose transcript is typed in. A `console hosts`
//! block has app-a1.docker in its /etc/hosts. Cargo commands are skipped, and so are `console cluster` blocks, which need
//! Kubernetes. In expected output, `...` stands for any text.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use whole_clusters::{
    Beam, DEADLINE, Epmd, Otp, Terminal, compose_program, elixir_libraries, path, run_on_machine, skip, wait_until,
};

struct Block {
    section: String,
    kind: String,
    commands: Vec<Step>,
}

/// A command and its expected output. For `iex`, the output is a transcript that includes the input.
struct Step {
    command: String,
    expected_output: String,
}

fn page() -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/start/walkthrough.md")).expect("the page")
}

fn blocks(page: &str) -> Vec<Block> {
    let (mut blocks, mut section, mut open) = (Vec::new(), String::new(), false);
    for line in page.lines() {
        if let Some(title) = line.strip_prefix("## ") {
            section = title.to_owned();
        } else if let Some(kind) = line.strip_prefix("```console") {
            open = true;
            blocks.push(Block { section: section.clone(), kind: kind.trim().to_owned(), commands: Vec::new() });
        } else if line.starts_with("```") {
            open = false;
        } else if open {
            let commands = &mut blocks.last_mut().expect("a block").commands;
            match (line.strip_prefix("$ "), commands.last_mut()) {
                (Some(command), _) => {
                    commands.push(Step { command: command.to_owned(), expected_output: String::new() })
                }
                (None, Some(step)) => step.expected_output.push_str(&format!("{line}\n")),
                (None, None) => panic!("a block without a command: {line}"),
            }
        }
    }
    blocks
}

/// Compares a command's output with the page. The order of lines, the width of columns and the age in `updated 1.4 s ago` can differ.
fn is_expected(printed: &str, expected: &str) -> bool {
    let normalise = |line: &str| {
        let line = line.split_whitespace().collect::<Vec<_>>().join(" ");
        match line.split_once(" updated ") {
            Some((start, age)) if age.ends_with("s ago") => format!("{start} updated AGE ago"),
            _ => line,
        }
    };
    let printed: Vec<String> = printed.lines().map(normalise).collect();
    let is_printed = |wanted: String| {
        printed.iter().any(|line| match wanted.split_once("...") {
            Some((start, end)) => line.starts_with(start) && line.ends_with(end),
            None => *line == wanted,
        })
    };
    printed.len() == expected.lines().count() && expected.lines().map(normalise).all(is_printed)
}

/// The reader's environment: a folder that contains `deploy`, Beamline's programs on the PATH, and a private epmd.
struct Reader {
    folder: PathBuf,
    epmd: Epmd,
    compose: String,
    terminals: Vec<Child>,
    shells: Vec<Terminal>,
}

impl Reader {
    fn new(name: &str, compose: String) -> Self {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        fs::create_dir_all(&folder).expect("a folder");
        let deploy = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy");
        // The link may exist from an earlier run.
        let _ = std::os::unix::fs::symlink(deploy, folder.join("deploy"));
        fs::write(folder.join("hosts"), "127.0.0.1 localhost app-a1.docker\n").expect("a file");
        Self { folder, epmd: Epmd::beamline(), compose, terminals: Vec::new(), shells: Vec::new() }
    }

    /// Returns a shell command that runs `line`.
    fn shell(&self, kind: &str, line: &str) -> Command {
        // The images exist, and `compose::long_images_build_from_source` covers the build.
        let line = line.replace("docker compose", &self.compose).replace(" --build", "");
        let mut shell = match kind {
            "hosts" => whole_clusters::with_hosts(&self.folder.join("hosts"), Path::new("sh")),
            _ => Command::new("sh"),
        };
        let programs = path("beamline").parent().expect("a folder").display().to_string();
        let rest = Otp::Host.search_path();
        shell.args(["-c", &line]).current_dir(&self.folder).env("PATH", format!("{programs}:{rest}"));
        shell.env("ERL_EPMD_PORT", self.epmd.port().to_string()).env("TERM", "dumb").env("LC_ALL", "C.UTF-8");
        if line.contains(" --docker ") {
            // The variable also names the port of the containers' epmd.
            shell.env_remove("ERL_EPMD_PORT");
        }
        for variable in ["BEAMLINE_COOKIE", "BEAMLINE_CONFIG", "BEAMLINE_NODE", "LIBCLUSTER_STRATEGY", "PORT"] {
            shell.env_remove(variable);
        }
        shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        shell
    }

    fn run_block(&mut self, block: &Block) {
        for step in &block.commands {
            if block.kind == "cluster" || step.command.starts_with("cargo ") || step.command.starts_with("export ") {
                continue;
            }
            if block.kind == "terminal" {
                // Use `exec`, so that killing the child stops the command itself.
                let mut shell = self.shell("", &format!("exec env {}", step.command));
                let child = shell.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("a shell");
                self.terminals.push(child);
            } else if block.kind == "shell" {
                self.shells.push(self.type_transcript(&block.kind, step));
            } else if step.command.starts_with("iex ") {
                self.iex(&block.kind, step);
            } else if step.expected_output.is_empty() {
                let output = self.shell(&block.kind, &step.command).output().expect("a shell");
                let printed =
                    String::from_utf8_lossy(&[output.stdout.as_slice(), &output.stderr].concat()).into_owned();
                assert!(output.status.success() && output.stdout.is_empty(), "$ {}\n{printed}", step.command);
            } else {
                // Nodes take a moment to start and connect.
                wait_until(&format!("$ {}", step.command), DEADLINE, || {
                    let output = self.shell(&block.kind, &step.command).output().expect("a shell");
                    let printed = String::from_utf8_lossy(&output.stdout);
                    if is_expected(&printed, &step.expected_output) {
                        return Ok(());
                    }
                    Err(format!("{printed}{}", String::from_utf8_lossy(&output.stderr)))
                });
            }
        }
    }

    fn iex(&self, kind: &str, step: &Step) {
        if !Otp::Host.is_installed("the iex of docs/start/walkthrough.md") {
            return;
        }
        if step.command.contains(" --remsh ") {
            // A remote shell needs a terminal.
            drop(self.type_transcript(kind, step));
            return;
        }
        let (mut input, mut expected) = (String::new(), Vec::new());
        for line in step.expected_output.lines() {
            match line.strip_prefix("iex(").and_then(|rest| rest.split_once("> ")) {
                Some((_, line)) => input.push_str(&format!("{line}\n")),
                None => expected.push(line),
            }
        }
        input.push_str("System.halt()\n");
        let mut shell = self.shell(kind, &step.command);
        let mut iex = shell.stdin(Stdio::piped()).spawn().expect("a shell");
        iex.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("iex should accept input");
        let output = iex.wait_with_output().expect("iex should exit");
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        let results = printed.lines().filter_map(|line| line.strip_prefix("iex(")?.split_once("> "));
        let results: Vec<&str> = results.map(|(_, result)| result).filter(|result| !result.is_empty()).collect();
        assert_eq!(results, expected, "{printed}{}", String::from_utf8_lossy(&output.stderr));
    }

    /// Starts a command on a terminal, and enters each line of its transcript. Each has one line of output.
    fn type_transcript(&self, kind: &str, step: &Step) -> Terminal {
        let shell = self.shell(kind, &format!("exec env {}", step.command));
        let mut arguments = Vec::new();
        let mut variables = Terminal::variables(self.epmd.port());
        for (name, value) in shell.get_envs().filter(|(name, _)| *name != "TERM") {
            let name = name.to_str().expect("a UTF-8 name");
            match value {
                Some(value) => variables.push((name, value.display().to_string())),
                None => arguments.extend(["-u".to_owned(), name.to_owned()]),
            }
        }
        arguments.push(shell.get_program().display().to_string());
        arguments.extend(shell.get_args().map(|argument| argument.display().to_string()));
        let mut terminal = Terminal::start("env", &arguments, &variables);
        let mut lines = step.expected_output.lines();
        while let Some(line) = lines.next() {
            let (prompt, input) = line.split_once("> ").expect("a prompt");
            terminal.assert_eval(&format!("{prompt}> "), input, lines.next().expect("a result"));
        }
        terminal
    }

    /// Kills all commands that are still running.
    fn close_terminals(&mut self) {
        self.shells.clear();
        for mut terminal in self.terminals.drain(..) {
            // The process may have exited already.
            let _ = terminal.kill();
            let _ = terminal.wait();
        }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.close_terminals();
    }
}

fn run_sections(reader: &mut Reader, is_selected: impl Fn(&str) -> bool) {
    let blocks: Vec<Block> = blocks(&page()).into_iter().filter(|block| is_selected(&block.section)).collect();
    assert!(!blocks.is_empty());
    let mut section = String::new();
    for block in &blocks {
        if block.section != section {
            reader.close_terminals();
            section = block.section.clone();
        }
        reader.run_block(block);
    }
    reader.close_terminals();
}

#[test]
fn local_sections_match_their_output() {
    run_sections(&mut Reader::new("article", String::new()), |section| {
        !["Docker Compose", "Gossip"].contains(&section)
    });
}

/// Is set in a test that has been started again on a simulated machine.
const ON_MACHINE: &str = "BEAMLINE_TEST_ON_MACHINE";

/// Runs the section on gossip with this kind, and lets two Elixir nodes join as the page shows.
fn elixir_nodes_join(test: &str, strategy: &str, module: &str) {
    // The page uses the default interface, so the test runs on a machine whose heartbeats cannot reach a real network.
    if std::env::var_os(ON_MACHINE).is_none() {
        let program = std::env::current_exe().expect("this program");
        let script = format!(
            "/usr/sbin/ip route add 224.0.0.0/4 dev lo src 127.0.0.1 && {ON_MACHINE}=1 {program:?} --exact {test} --nocapture"
        );
        if let Some(printed) = run_on_machine(test, "lan", "127.0.0.1 localhost lan\n", &script) {
            assert!(printed.contains("ok. 1 passed"), "{printed}");
        }
        return;
    }
    let page = page().replace("authenticated_gossip", strategy).replace("AuthenticatedGossip", module);
    let mut reader = Reader::new(&format!("article-{strategy}"), String::new());
    for block in blocks(&page).iter().filter(|block| block.section == "Gossip") {
        reader.run_block(block);
    }
    let Some(libraries) = elixir_libraries(test, "libcluster").filter(|_| Otp::Host.is_installed(test)) else { return };
    if !libraries.join(format!("libcluster/ebin/Elixir.Cluster.Strategy.{module}.beam")).is_file() {
        return skip(test, "libcluster 3.6.1 or later in BEAMLINE_ELIXIR_LIBS");
    }
    // The libraries take the place of the line before it, which is `Mix.install`.
    let topology = page.lines().find(|line| line.starts_with("Cluster.Supervisor")).expect("the Elixir topology");
    let mut nodes = ["me@127.0.0.1", "you@127.0.0.1"].map(|name| {
        let mut command = Otp::Host.command("elixir");
        command.env("ERL_EPMD_PORT", reader.epmd.port().to_string()).env("ERL_LIBS", &libraries);
        let mut beam = Beam::from_command(command, name, "secret", "-start_epmd false");
        beam.eval(&format!("{{:ok, _}} = Application.ensure_all_started(:libcluster); {{:ok, _}} = {topology}; :ok"));
        beam
    });
    for beam in &mut nodes {
        beam.eval_until("length(Node.list())", "3");
        assert_eq!(beam.eval(":rpc.call(:\"app_a@127.0.0.1\", AppA, :hello, [])"), ":world");
        assert_eq!(beam.eval(":rpc.call(:\"app_b@127.0.0.1\", AppB, :hello, [])"), ":world");
    }
}

#[test]
fn elixir_nodes_join_by_gossip() {
    elixir_nodes_join("walkthrough::elixir_nodes_join_by_gossip", "gossip", "Gossip");
}

#[test]
fn elixir_nodes_join_by_authenticated_gossip() {
    elixir_nodes_join(
        "walkthrough::elixir_nodes_join_by_authenticated_gossip",
        "authenticated_gossip",
        "AuthenticatedGossip",
    );
}

#[test]
#[ignore = "long"]
fn long_compose_section_matches_its_output() {
    let test = "long_compose_section_matches_its_output";
    let compose = match compose_program() {
        Ok(program) => program.join(" "),
        Err(needs) => return skip(test, needs),
    };
    if !whole_clusters::can_replace_hosts(test) {
        return;
    }
    let mut reader = Reader::new("article-compose", compose);
    // Clean up before the test, in case an earlier run was killed, and afterwards, even if this one fails.
    let down =
        |reader: &Reader| reader.shell("", "docker compose -f deploy/compose.yaml down --timeout 2 --volumes").output();
    let _ = down(&reader);
    let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        run_sections(&mut reader, |section| section == "Docker Compose");
    }));
    let _ = down(&reader);
    if let Err(panic) = result {
        std::panic::resume_unwind(panic);
    }
}
