//! `beamline health`: watches a cluster for half a minute, and prints what is wrong with it.

use std::io::{IsTerminal, stderr, stdout};
use std::time::{Duration, Instant};

use beamline_doctor::Options;
use beamline_node::NodeName;
use beamline_node::internal::with_way_in;
use beamline_observe::Sampler;
use beamline_observe::checks::{Finding, Report};
use beamline_observe::diagnosis::DoctorRunner;
use beamline_observe::internal::{self, NodeSummary, Parts};
use beamline_observe::unit;
use beamline_term::escape_controls;
use clap::Args;
use serde::Serialize;
use tokio::task::JoinSet;

use crate::client::start_client;
use crate::doctor_options::connection_options;
use crate::error::CliError;
use crate::exit::Exit;
use crate::monitor::ClusterArguments;
use crate::output::{JsonArguments, allows_colour, print, print_json};

/// A leak needs nearly this long to show.
const WATCHING_TIME: Duration = Duration::from_secs(28);

/// The doctor examines at most this many nodes.
const MAX_EXAMINED: usize = 6;

const HEALTH_HELP: &str = "\
It looks for processes that wait for each other, leaks and backlogs, limits that
are near, busy schedulers, restart loops, and lost nodes and connections. It
installs no code, reads no messages or state, and needs no runtime_tools.

Examples:
  beamline health app_a@127.0.0.1      Check app_a's cluster
  beamline health --k8s deploy/shop    Check a cluster on Kubernetes
  beamline health app_a -o json        Print the findings as JSON

Exit codes:
  0  No errors (there may be warnings)
  1  Errors found
  2  Invalid arguments
  3  No errors found, but a node or a check failed, or ran out of time";

const HEALTH_DETAILS: &str = "\
Errors:
  Wait             Somebody waits for a process that has had unread messages for
                   10 s, and neither it nor what it waits for has progressed. It
                   also counts if 50 callers wait, and its queue has not shrunk.
                   Each root or cycle is one finding.
  Pool             For 10 s, an Ecto pool has waiters, and its connections stay
                   with the same processes, or it has none.
  Full connection  For 10 s, a connection to another node keeps senders
                   suspended. One sender that still progresses does not count.
  Lost node        It does not respond, or left in the last 15 minutes and is
                   not back, or went down three times in that time.
  Broken link      A connection is missing, or open but silent for 5 s.
  Discovery        A topology fails. A node that it cannot dial is a warning.
  Restart loop     A supervisor restarted a child in five different seconds of
                   the last minute, and within the last 15 s.
  Entities         A host cannot commit. Its other troubles are warnings.

Warnings:
  Limit            A container's memory is at 80%, without the page cache. Open
                   files, processes, ports or atoms are at 70%. It is an error
                   from 95% and from 85%.
  Backlog          A process has 1000 messages for 5 s, or those of one kind
                   have that many together and keep growing.
  Growing process  It grows steadily by 1 MiB per minute, beyond 16 MiB and
                   beyond its earlier size. From 64 MiB on, 16 MiB per minute is
                   enough.
  Leak             A node grows steadily for 24 s, beyond its peak of the last
                   two minutes. The thresholds per minute are 4 MiB of ETS,
                   16 MiB of binaries, 32 MiB of other memory, 300 atoms or
                   processes, and 30 ports or files. It names what explains at
                   least half of that. Binaries that nothing explains count from
                   256 MiB, and memory outside the VM's count from 128 MiB.
  CPU              For 10 s, all schedulers are 95% busy, a container is
                   throttled in half of its periods, or one process never waits.

What it can miss:
  - A wait is only seen in the calls of gen, erpc, proc_lib, io and Task, and
    not in Mnesia's locks or a receive that you wrote.
  - The binaries in an ETS bag of over 1000 rows are not counted.
  - The BEAM does not record who creates atoms.
  - Restart loops are found among the 300 busiest supervisors of a node, each of
    at most 4 MiB.
  - A Rust node cannot report a single task that never yields. An idle link
    between two Rust nodes only counts as silent once a tick is lost.
  - A scan that takes over 22 s skips the remaining processes, and says so.

Nodes that were lost before it started:
  A node that you name is always reported if it is down. For others, the result
  depends on the survivors, which cannot tell a crash from a planned stop:

  - Two or more BEAM nodes with prevent_overlapping_partitions, the default
    since OTP 25, remember the name and the time. It is an error if the node is
    still gone, and otherwise a note.
  - Any other BEAM node remembers the name for about a minute, or while it holds
    one of its pids. It is a warning, and can also be a shell with a custom
    name.
  - Rust nodes remember nothing, unless discovery still lists the node.";

/// The arguments of `beamline health`.
#[derive(Debug, Args)]
#[command(after_help = HEALTH_HELP)]
#[command(after_long_help = format!("{HEALTH_HELP}\n\n{HEALTH_DETAILS}"))]
pub(super) struct HealthArguments {
    #[command(flatten)]
    cluster: ClusterArguments,
    #[command(flatten)]
    output: JsonArguments,
}

/// The result, which is also the JSON document.
#[derive(Default, Serialize)]
struct Health {
    schema_version: u32,
    summary: String,
    is_complete: bool,
    findings: Vec<Problem>,
    nodes: Vec<NodeSummary>,
    notes: Vec<String>,
}

/// A finding, with the keys of the observer's JSON.
#[derive(Serialize)]
struct Problem {
    weight: &'static str,
    node: String,
    key: String,
    what: String,
    #[serde(rename = "try")]
    advice: String,
    pid: Option<String>,
    chain: Vec<internal::Hop>,
    #[serde(skip)]
    lines: Vec<String>,
}

pub(super) async fn run(arguments: HealthArguments) -> Result<Exit, CliError> {
    let health = check(arguments.cluster).await.map_err(|error| match error.exit() {
        Exit::Usage => error,
        _ => error.with_exit(Exit::Unfinished),
    })?;
    if arguments.output.is_json() {
        print_json(&health);
    } else {
        health.print();
    }
    Ok(match health.findings.iter().any(|problem| problem.weight == "error") {
        true => Exit::Failure,
        false if health.is_complete => Exit::Ok,
        false => Exit::Unfinished,
    })
}

async fn check(cluster: ClusterArguments) -> Result<Health, CliError> {
    let (client, targets) = cluster.resolve("health").await?;
    let doctor = connection_options(&client.cookie, &client.ports);
    let mut health = match start_client(client, &targets, "health").await {
        Ok(node) => {
            let report = watch(&Sampler::new(&node, targets, None)).await;
            node.stop().await;
            Health::of(&report)
        }
        Err(error) if matches!(error.exit(), Exit::Usage | Exit::Config) => return Err(error),
        Err(error) => Health::unreachable(&targets, &error),
    };
    health.add_causes(doctor).await;
    Ok(Health { schema_version: 1, ..health })
}

async fn watch(sampler: &Sampler) -> Report {
    let is_terminal = stderr().is_terminal();
    let started = Instant::now();
    if !is_terminal {
        eprintln!("watching for about 30 s");
    }
    sampler.settled().await;
    let progress = |report: &Report| {
        if is_terminal {
            let found = report.summary.split(';').next().unwrap_or_default();
            eprint!("\r\x1b[Kwatching for about 30 s: {} s, {found}", started.elapsed().as_secs());
        }
    };
    let report = internal::watch(sampler, WATCHING_TIME.saturating_sub(started.elapsed()), progress).await;
    if is_terminal {
        eprint!("\r\x1b[K");
    }
    report
}

impl Problem {
    fn of(finding: &Finding) -> Problem {
        Problem {
            weight: if finding.is_error { "error" } else { "warning" },
            node: finding.node.clone(),
            key: finding.key.clone(),
            what: finding.what.clone(),
            advice: with_way_in(&finding.advice),
            pid: finding.pid.clone(),
            chain: Parts::of(finding).chain.to_vec(),
            lines: Parts::lines(finding),
        }
    }
}

impl Health {
    fn of(report: &Report) -> Health {
        Health {
            summary: report.summary.clone(),
            is_complete: internal::is_complete(report),
            findings: report.findings.iter().map(Problem::of).collect(),
            nodes: internal::nodes(report).to_vec(),
            notes: report.notes.clone(),
            ..Health::default()
        }
    }

    fn unreachable(targets: &[NodeName], error: &CliError) -> Health {
        let errors = error.to_string();
        let problem = |node: &NodeName| {
            let reason = errors.lines().find(|line| line.contains(node.as_str())).unwrap_or(&errors);
            let what = format!("was not checked: {}", reason.split("; run: ").next().unwrap_or(reason));
            Problem {
                weight: "warning",
                node: node.to_string(),
                key: "down".to_owned(),
                lines: vec![format!("{node}: {what}")],
                what,
                advice: with_way_in(&format!("beamline doctor {node}")),
                pid: None,
                chain: Vec::new(),
            }
        };
        Health {
            summary: "no node could be reached".to_owned(),
            findings: targets.iter().map(problem).collect(),
            ..Health::default()
        }
    }

    /// Asks the doctor why each node is down.
    async fn add_causes(&mut self, options: Options) {
        let doctor = DoctorRunner::new(options);
        let mut examinations = JoinSet::new();
        for (index, problem) in self.findings.iter().enumerate().filter(|(_, it)| it.key == "down").take(MAX_EXAMINED) {
            let Ok(node) = problem.node.parse() else { continue };
            let doctor = doctor.clone();
            examinations.spawn(async move { (index, doctor.examine(&node).await) });
        }
        for (index, diagnosis) in examinations.join_all().await {
            let mut findings = diagnosis.rungs.iter().flat_map(|check| &check.findings);
            let Some(cause) = findings.find(|finding| finding.weight == "error") else { continue };
            let problem = &mut self.findings[index];
            let mut sentence = format!("The doctor finds: {} ({}).", cause.what.trim_end_matches('.'), cause.code);
            if let Some(fix) = cause.fix.first() {
                sentence += &format!(" Fix: {fix}");
            }
            problem.what += &format!(". {sentence}");
            problem.lines.push(sentence);
        }
    }

    fn print(&self) {
        let has_colour = stdout().is_terminal() && allows_colour();
        for problem in &self.findings {
            let mut weight = format!("{:9}", problem.weight);
            if has_colour {
                weight = format!("\x1b[{}m{weight}\x1b[0m", if problem.weight == "error" { "1;31" } else { "33" });
            }
            for line in problem.lines.iter().chain([&format!("Next step: {}", problem.advice)]) {
                print(&format!("{:9}{}", std::mem::take(&mut weight), escape_controls(line)));
            }
        }
        let mut lines = Vec::from_iter((!self.findings.is_empty()).then(String::new));
        for node in self.nodes.iter().filter(|node| node.is_up) {
            lines.push(format!("{}: {}", node.node, facts(node).join(", ")));
            lines.extend(node.largest.as_ref().map(|largest| format!("  most memory: {largest}")));
        }
        lines.extend(self.notes.iter().map(|note| format!("note: {note}")));
        lines.push(self.summary.clone());
        for line in lines {
            print(&escape_controls(&line));
        }
    }
}

fn facts(node: &NodeSummary) -> Vec<String> {
    let count = |count| unit::count(count).replace('\u{202f}', " ");
    let of = |limit: Option<String>| limit.map(|limit| format!(" of {limit}")).unwrap_or_default();
    let facts = [
        node.release.as_ref().zip(node.version.as_ref()).map(|(name, version)| format!("{name} {version}")),
        node.runtime.clone(),
        node.processes.map(|processes| format!("{} processes", count(processes))),
        node.load.map(|load| format!("{} load", unit::percent(load.into()))),
        node.resident.map(|bytes| format!("{} resident", unit::bytes(bytes))),
        node.memory_limit.map(|bytes| format!("container of {}", unit::bytes(bytes))),
        node.files.map(|files| format!("{}{} files", count(files), of(node.file_limit.map(count)))),
    ];
    facts.into_iter().flatten().collect()
}
