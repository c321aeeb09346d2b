//! The `commands` suite: how long an operator waits for a command of the `beamline` program, next to the usual alternative.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Read};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Instant;

use beamline_bench::database::Database;

use crate::mesh::{start_serving, start_synced};
use crate::peer::{Network, Program, Testbed};
use crate::results::ResultsSection;
use crate::rounds::median;
use crate::table::{Table, format_optional};
use crate::{Error, Options};

/// The manifests of one application, with `#` for its number.
const APPLICATION: &str = include_str!("application.yaml");

/// When a command counts as done.
#[derive(Clone, Copy)]
enum Done {
    /// It has exited with success, after at least this many lines.
    Exit(usize),
    /// It has printed this many lines, and is then killed.
    Lines(usize),
}

struct Timings<'a, 'b> {
    testbed: &'a Testbed,
    program: PathBuf,
    rounds: usize,
    results: &'a mut ResultsSection<'b>,
    table: Table,
}

pub fn commands(testbed: &Testbed, options: &Options, results: &mut ResultsSection) -> Result<(), Error> {
    let program = std::env::var_os("BEAMLINE_PROGRAM").filter(|_| testbed.has(Program::Elixir, Network::Loopback));
    let Some(program) = program.map(PathBuf::from) else {
        results.append("Skipped: needs Elixir, and the `beamline` program in `BEAMLINE_PROGRAM`.");
        results.check("all", None, 1.0);
        return Ok(());
    };
    let table = Table::new(&["", "ms", "baseline", "ms", "ratio"]);
    let mut timings = Timings { testbed, program, rounds: options.rounds, results, table };
    timings.rpc()?;
    timings.logs()?;
    timings.services()?;
    timings.stored_list()?;
    timings.k8s_check()?;
    timings.results.append(&timings.table.finish());
    Ok(())
}

/// The baseline of `k8s check`, which only parses the file.
pub fn parse_yaml(path: &str) -> Result<(), Error> {
    use saphyr::{LoadableYamlNode, MarkedYaml};
    MarkedYaml::load_from_str(&std::fs::read_to_string(path)?)?;
    Ok(())
}

impl Timings<'_, '_> {
    fn rpc(&mut self) -> Result<(), Error> {
        let node = self.testbed.start(Program::Elixir, &["serve"], None, Network::Loopback)?;
        let line = r#""order #{&1} has been shipped\n""#;
        for (label, code, lines, recorded) in [
            ("`rpc`, one line", "IO.puts(node())".to_owned(), 1, 17.0),
            ("`rpc`, 10 000 lines one by one", format!("Enum.each(1..10_000, &IO.write({line}))"), 10_000, 1.8),
        ] {
            let ours = self.beamline(&["rpc", &node.address, &code, "--timeout", "1m"]);
            let baseline = ("`elixir --rpc-eval`", self.elixir(&["--rpc-eval", &node.address, &code]));
            self.compare(label, ours, baseline, Done::Exit(lines), recorded)?;
        }
        // With several nodes, printed text goes to stderr.
        let code = format!("IO.write(Enum.map(1..100_000, &{line}))");
        let ours = self.beamline(&["rpc", "@all", &code, "--via", &node.address, "--timeout", "1m"]);
        let baseline = ("`elixir --rpc-eval`", self.elixir(&["--rpc-eval", &node.address, &code]));
        self.compare("`rpc @all`, 100 000 lines at once", ours, baseline, Done::Exit(100_000), 1.2)
    }

    fn logs(&mut self) -> Result<(), Error> {
        let node = self.testbed.start(Program::Elixir, &["serve"], None, Network::Loopback)?;
        run(&mut self.elixir(&["--rpc-eval", &node.address, "Bench.Logs.start()"]), Done::Exit(0))?;
        for (label, lines, recorded) in [("`logs`, the first event", 10, 2.0), ("`logs`, 1000 events", 1000, 0.6)] {
            let ours = self.beamline(&["logs", &node.address, "--follow", "--rate", "2000"]);
            let baseline = ("a handler in Elixir", self.elixir(&["--rpc-eval", &node.address, "Bench.Logs.follow()"]));
            self.compare(label, ours, baseline, Done::Lines(lines), recorded)?;
        }
        Ok(())
    }

    fn services(&mut self) -> Result<(), Error> {
        for (size, services, recorded) in [(1, 1, 28.0), (30, 50, 12.0)] {
            let nodes = start_serving(self.testbed, size, services)?;
            let names = Vec::from_iter(nodes.iter().map(|node| node.address.as_str())).join(" ");
            let code = format!(
                "for {{:ok, replicas}} <- :erpc.multicall(~w({names})a, Beamline.Replica, :list, []), \
                 replica <- replicas, do: IO.puts(replica.service)"
            );
            let ours = self.beamline(&["services", &nodes[0].address]);
            let baseline = ("`:erpc.multicall`", self.elixir(&["--eval", &code]));
            let label = format!("`services`, {size} × {services} replicas");
            self.compare(&label, ours, baseline, Done::Exit(size * services), recorded)?;
        }
        Ok(())
    }

    fn stored_list(&mut self) -> Result<(), Error> {
        for (count, recorded) in [(100, 2.4), (30_000, 0.9)] {
            let database = Database::start().map_err(|error| error.to_string())?;
            let mut host = start_synced(self.testbed, Program::Beamline, 1)?.remove(0);
            host.numbers::<0>(&format!("store {} {count}", database.url))?;
            let ours = self.beamline(&["stored", "list", &host.address, "journal", "--all"]);
            let query = "SELECT id FROM beamline_states WHERE kind = 'journal' ORDER BY id";
            let baseline = ("`psql`", self.command("psql", &[&database.url, "-Atc", query]));
            self.compare(&format!("`stored list`, {count} ids"), ours, baseline, Done::Exit(count), recorded)?;
        }
        Ok(())
    }

    fn k8s_check(&mut self) -> Result<(), Error> {
        let driver = std::env::current_exe()?;
        let path = driver.with_file_name("applications.yaml").display().to_string();
        for (count, recorded) in [(10, 0.23), (2000, 0.5)] {
            std::fs::write(&path, String::from_iter((0..count).map(|id| APPLICATION.replace('#', &id.to_string()))))?;
            let ours = self.beamline(&["k8s", "check", &path]);
            let baseline = ("parsing the YAML", self.command(&driver, &["parse-yaml", &path]));
            self.compare(&format!("`k8s check`, {count} applications"), ours, baseline, Done::Exit(0), recorded)?;
        }
        Ok(())
    }

    fn command(&self, program: impl AsRef<OsStr>, arguments: &[&str]) -> Command {
        let mut command = self.testbed.command(program, None, Network::Loopback);
        command.args(arguments).env("BEAMLINE_COOKIE", "bench");
        command
    }

    fn beamline(&self, arguments: &[&str]) -> Command {
        self.command(&self.program, arguments)
    }

    /// Starts a hidden node, as `bin/RELEASE rpc` does.
    fn elixir(&self, arguments: &[&str]) -> Command {
        let name = format!("operator_{}@127.0.0.1", std::process::id());
        let node = ["--hidden", "--erl", "-start_epmd false", "--cookie", "bench", "--name", &name];
        self.command("elixir", &[&node, arguments].concat())
    }

    fn compare(
        &mut self,
        label: &str,
        mut ours: Command,
        (baseline, mut theirs): (&str, Command),
        done: Done,
        recorded: f64,
    ) -> Result<(), Error> {
        eprintln!("{label}");
        let mut rounds = Vec::new();
        for _ in 0..=self.rounds {
            let [ours, theirs] = [run(&mut ours, done)?, run(&mut theirs, done)?];
            rounds.push([ours, theirs, theirs / ours]);
        }
        // The first round warms up.
        let medians = [0, 1, 2].map(|column| median(rounds[1..].iter().map(|round| round[column]).collect()));
        let [ours, theirs, ratio] = medians.map(format_optional);
        self.table.row(&[label.to_owned(), ours, baseline.to_owned(), theirs, ratio]);
        self.results.check(&format!("{label} vs {baseline}"), medians[2], recorded);
        Ok(())
    }
}

/// Returns the milliseconds until the command is done. The lines of stdout and stderr count alike.
fn run(command: &mut Command, done: Done) -> Result<f64, Error> {
    let (reader, writer) = std::io::pipe()?;
    let started = Instant::now();
    let mut child = command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer).spawn()?;
    // Otherwise `command` keeps the pipe open.
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let mut reader = BufReader::new(reader);
    let mut output = String::new();
    let is_done = match done {
        Done::Exit(lines) => {
            reader.read_to_string(&mut output)?;
            child.wait()?.success() && output.lines().count() >= lines
        }
        Done::Lines(lines) => (0..lines).all(|_| matches!(reader.read_line(&mut output), Ok(1..))),
    };
    let milliseconds = started.elapsed().as_secs_f64() * 1e3;
    _ = child.kill();
    child.wait()?;
    if is_done {
        Ok(milliseconds)
    } else {
        Err(format!("{:?} has failed: {output:.1000}", command.get_program()).into())
    }
}
