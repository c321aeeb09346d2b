//! `beamline doctor`: builds the doctor's options from flags, files and the environment, and prints its report.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use beamline_app::flags::{TopologyFlags, short_host};
use beamline_cluster::Topologies;
use beamline_doctor::internal::{is_frozen, set_hosts_without_nodes};
use beamline_doctor::render::{self, TextStyle};
use beamline_doctor::{Code, Examination, Options, Selection, Summary};
use beamline_node::epmd::DEFAULT_PORT;
use beamline_node::internal::with_way_in;
use beamline_node::{ErrorChain, NodeName};
use beamline_util::terminal::allows_colour;
use clap::Args;
use serde_json::json;

use crate::connection::{CookieArguments, PortArguments, parse_duration};
use crate::doctor_options::connection_options;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{print, print_json, write};
use crate::reach;
use crate::targets::{TargetError, resolve_targets, with_host};

/// The delay between attempts with `--wait`.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The number of nodes that are examined at once through tunnels.
const CONCURRENT_EXAMINATIONS: usize = 6;

const DOCTOR_HELP: &str = "\
Checks, in order: config, name, dns, epmd, tcp, handshake, cookie, mtu, mesh, strategy,
impact, entities. When a check fails, the checks that depend on it are skipped.

Examples:
  beamline doctor                      Check every node on this machine
  beamline doctor app@db1 app@db2      Check two nodes and their connection
  beamline doctor app@db1 --wait 60s   Retry until the node passes
  beamline doctor --only impact        Check whether a Rust node would harm the cluster
  beamline doctor --explain BL501      Explain a diagnostic code

Exit codes:
  0  No errors (there may be warnings)
  1  Errors found
  2  Invalid arguments
  3  The checks could not finish";

const DOCTOR_DETAILS: &str = "\
Connection problems are findings, so they exit with 1.

A check passes if:
  config     The cookie and topologies on this machine are valid.
  name       The local and remote node names are compatible.
  dns        The host resolves to an address.
  epmd       epmd has a port for the node.
  tcp        That port accepts connections.
  handshake  The node has the expected name and distribution flags.
  cookie     The node accepts the cookie.
  mtu        Large packets reach the node from this machine, and come back.
  mesh       Every reachable node lists the others as peers. C and Java nodes
             cannot be asked for theirs. The nodes have the same net_ticktime.
             With --k8s and no NODE, every pod of the workload has a node.
  strategy   Each local topology finds the node when run once, and the node
             reports no discovery errors.
  impact     No hash ring would give keys to a Rust node or a tool, and no Horde
             quorum would count a Rust node.
  entities   The node can run its entities and commit their changes.

Names and epmd:
  BL202 also covers listed nodes that mix short and long names, and a BEAM node
  that was started with --name app@web1, whose host has no dot. For the doctor's
  own --name, such a host is only a warning if the target's name is short too.

  If epmd does not know a local node, the doctor looks for a process with that
  name on its command line, and reports the epmd port that it uses. This needs
  Linux, and either the node's user or root.

Discovery:
  The doctor listens for heartbeats, but sends none. For gossip, it waits up to
  5.5 s if the node has no peers. For postgres, it waits for one heartbeat
  interval.

Impact:
  - libring is reported with monitor_nodes: true, if the name passes
    node_whitelist or node_blacklist. Before 1.8, node_type: :visible is no fix,
    because a ring starts with every connected node, even a hidden one.
  - Cachex 4's Ring router is reported with monitor: true, if the name passes
    monitor_includes or monitor_excludes. Setting both monitor_type: :visible
    and :nodes also keeps a hidden node out.
  - Horde 0.10 is reported with members: :auto and UniformQuorumDistribution.
    The doctor does not know the Rust node's visibility, so it reports this even
    though the default, rust-only, is safe.

  Without --rust-node, the doctor tests the name rust_app on the node's host. It
  reads the libraries' start options, lists no processes, and changes nothing.
  Only the names of rings and supervisors, and a pattern that admits a tested
  name, leave the node.

Entities:
  BL701  The node's requests to its store have failed for 3 s, it has no lease,
         or its store or settings differ from those of the other hosts.
  BL702  The node is on standby, and reports no cause. It may have crashed
         recently.
  BL703  The database rejected an entity's change, or could not finish it,
         within the last minute.
  BL704  Messages wait for a kind that no connected node hosts.
  BL706  Jobs cannot run, because their method or their kind is gone.
  BL707  A host cannot read a message, an alarm or a state.
  BL708  A job's thread still runs after its attempt has ended.
  BL709  Jobs wait because they may have crashed their hosts.

  Only BL701 is an error. The `beamline stored` commands print the problems of
  their kind to stderr before they run.";

/// The arguments of `beamline doctor`.
#[derive(Debug, Args)]
#[command(after_help = DOCTOR_HELP)]
#[command(after_long_help = format!("{DOCTOR_HELP}\n\n{DOCTOR_DETAILS}"))]
pub(super) struct DoctorArguments {
    /// Nodes to check, as NAME@HOST or just NAME for a local node. If you list several, they must be connected to each
    /// other [default: all nodes registered with the local epmd]
    #[arg(value_name = "NODE", env = "BEAMLINE_NODE")]
    nodes: Vec<String>,
    #[command(flatten)]
    cookie: CookieArguments,
    /// Connect as a hidden node with this name, to test whether the name is accepted
    #[arg(long, value_name = "NAME@HOST")]
    name: Option<String>,
    /// Like --name, but with a short host name. The host defaults to this machine
    #[arg(long, value_name = "NAME", conflicts_with = "name")]
    sname: Option<String>,
    /// Check whether a hash ring would give keys to a Rust node with this name. Can be repeated
    #[arg(long, value_name = "NAME@HOST")]
    rust_node: Vec<NodeName>,
    #[command(flatten)]
    ports: PortArguments,
    #[command(flatten)]
    topologies: TopologyFlags,
    /// Time limit for each node. A single step may take a quarter of it
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = parse_duration)]
    timeout: Duration,
    /// Retry for up to this long, until there are no errors
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    wait: Option<Duration>,
    /// Output format
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value = "text")]
    output: ReportFormat,
    /// Also show details of checks that passed
    #[arg(short, long)]
    verbose: bool,
    /// Report only these checks. Takes a comma-separated list of names (dns), codes (BL501) or code prefixes (BL5)
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    only: Vec<String>,
    /// Skip these checks. Takes the same values as --only
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    skip: Vec<String>,
    /// Use ASCII instead of Unicode symbols
    #[arg(long)]
    ascii: bool,
    /// Explain a diagnostic code, such as BL501, and exit
    #[arg(long, value_name = "CODE", conflicts_with = "list")]
    explain: Option<String>,
    /// List all diagnostic codes and exit
    #[arg(long)]
    list: bool,
}

/// The output format of `doctor`. It does not affect the exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum ReportFormat {
    /// Human-readable report
    Text,
    /// One line per finding
    Short,
    /// One JSON document
    Json,
}

/// Runs the checks and prints the report.
pub(super) async fn run(arguments: DoctorArguments) -> Result<Exit, CliError> {
    if let Some(id) = &arguments.explain {
        return explain(id, arguments.output);
    }
    if arguments.list && arguments.output == ReportFormat::Json {
        print_json(&Vec::from_iter(Code::all().map(code_json)));
        return Ok(Exit::Ok);
    }
    if arguments.list {
        for code in Code::all() {
            print(&format!("{}  {:<9}  {:<7}  {}", code.id, code.check.name(), code.severity.name(), code.title));
        }
        return Ok(Exit::Ok);
    }
    let deadline = Instant::now() + arguments.wait.unwrap_or_default();
    enter(&arguments, deadline).await?;
    let epmd_port = arguments.ports.epmd_port.unwrap_or(DEFAULT_PORT);
    let options = options(&arguments, epmd_port).map_err(CliError::usage)?;
    let mut examinations = examine_with_retries(options, &arguments, deadline).await.map_err(|error| {
        let exit = if matches!(error, TargetError::Name(_)) { Exit::Usage } else { Exit::Unfinished };
        CliError::caused_by(exit, &error)
    })?;
    advise_on_missing_cookie(&mut examinations);
    let report = match arguments.output {
        ReportFormat::Text => render::text(&examinations, text_style(&arguments)),
        ReportFormat::Short => render::short(&examinations),
        ReportFormat::Json => render::json(&examinations),
    };
    write(&report);
    let finds_nothing = Summary::of(&examinations).exit_code() == 0;
    if let Some(first) = examinations.first().filter(|_| finds_nothing && arguments.output == ReportFormat::Text)
        && cfg!(feature = "full")
    {
        eprintln!(
            "The nodes can be reached. For problems inside them, run: {}",
            with_way_in(&format!("beamline health {}", first.node))
        );
    }
    match Summary::of(&examinations).exit_code() {
        0 => Ok(Exit::Ok),
        1 => Ok(Exit::Failure),
        _ => Ok(Exit::Unfinished),
    }
}

/// Adds the fix that depends on the command line, which the checks do not know.
fn advise_on_missing_cookie(examinations: &mut [Examination]) {
    for check in examinations.iter_mut().flat_map(|examination| &mut examination.checks) {
        for finding in check.findings.iter_mut().filter(|finding| finding.code.id == "BL103") {
            finding.fix.insert(0, crate::own_cookie::advice());
        }
    }
}

/// Enters the cluster of `--k8s` or another way in. With `--wait`, its nodes may still be starting.
async fn enter(arguments: &DoctorArguments, deadline: Instant) -> Result<(), CliError> {
    while let Err(error) = reach::enter(&arguments.cookie, &arguments.ports).await {
        match error.exit() {
            Exit::Usage => return Err(error),
            Exit::Unreachable | Exit::Timeout if Instant::now() < deadline => tokio::time::sleep(RETRY_INTERVAL).await,
            _ => return Err(error.with_exit(Exit::Unfinished)),
        }
    }
    Ok(())
}

/// Runs the checks once or, with `--wait`, until they pass or the time runs out.
async fn examine_with_retries(
    mut options: Options,
    arguments: &DoctorArguments,
    deadline: Instant,
) -> Result<Vec<Examination>, TargetError> {
    let show_progress = std::io::stderr().is_terminal();
    let mut attempt = 1;
    loop {
        let found = examine(&mut options, &arguments.nodes, &arguments.ports).await;
        let status = match &found {
            Ok(examinations) => match Summary::of(examinations) {
                summary if summary.exit_code() == 0 => None,
                _ => Some("some checks have not passed yet".to_owned()),
            },
            Err(TargetError::Name(_)) => None,
            Err(_) => Some("no local nodes found yet".to_owned()),
        };
        let remaining = deadline.saturating_duration_since(Instant::now());
        let Some(status) = status.filter(|_| !remaining.is_zero()) else {
            if show_progress && attempt > 1 {
                // Clear the progress line.
                eprint!("\r\x1b[K");
            }
            return found;
        };
        if show_progress {
            let spinner = ['|', '/', '-', '\\'][attempt % 4];
            eprint!("\r\x1b[K{spinner} {status}; retrying for another {} s", remaining.as_secs());
        }
        tokio::time::sleep(RETRY_INTERVAL.min(remaining)).await;
        attempt += 1;
    }
}

/// Checks the named nodes, or all local nodes. The list is resolved on every attempt, because it can change.
async fn examine(
    options: &mut Options,
    names: &[String],
    ports: &PortArguments,
) -> Result<Vec<Examination>, TargetError> {
    let mut full_names = names.to_vec();
    for name in full_names.iter_mut().filter(|name| !name.contains('@') && !ports.reach.is_given()) {
        // A frozen node cannot say what its host is. Assuming this machine's name would lead to findings about that name.
        let tls = ports.tls().unwrap_or_default();
        if is_frozen(name, ports.epmd_port.unwrap_or(DEFAULT_PORT), ports.fixed_port(), tls.as_ref()).await {
            let is_short = options.own.as_ref().is_some_and(|own| !own.is_long());
            name.push_str(if is_short { "@localhost" } else { "@127.0.0.1" });
        }
    }
    let checks_all_nodes = names.iter().all(String::is_empty);
    if checks_all_nodes {
        // Do this before listing the nodes, or a node that is found in between would be neither reported nor checked.
        set_hosts_without_nodes(options, reach::hosts_without_nodes());
    }
    let nodes = resolve_targets(&full_names, ports, "doctor").await?;
    // The nodes of one machine may belong to different clusters, unlike the pods of one workload.
    let may_differ = checks_all_nodes && ports.reach.k8s.is_none();
    options.together = if may_differ { Vec::new() } else { nodes.clone() };
    if reach::entered().is_some() {
        return Ok(examine_through_tunnels(options, &nodes).await);
    }
    let doctor = beamline_doctor::Doctor::new(options.clone());
    let mut examinations = Vec::new();
    for node in &nodes {
        examinations.push(doctor.examine(node).await);
    }
    Ok(examinations)
}

/// Examines several nodes at once, because each takes many round trips.
async fn examine_through_tunnels(options: &Options, nodes: &[NodeName]) -> Vec<Examination> {
    let mut examinations = Vec::new();
    for batch in nodes.chunks(CONCURRENT_EXAMINATIONS) {
        let mut running = tokio::task::JoinSet::new();
        for node in batch {
            let node = node.clone();
            let options = options.clone();
            running.spawn(async move { beamline_doctor::Doctor::new(options).examine(&node).await });
        }
        examinations.extend(running.join_all().await);
    }
    examinations.sort_by_key(|examination| nodes.iter().position(|node| *node == examination.node));
    examinations
}

fn options(arguments: &DoctorArguments, epmd_port: u16) -> Result<Options, String> {
    let mut options = connection_options(&arguments.cookie, &arguments.ports);
    options.own = local_name(arguments)?;
    options.uses_long_names = arguments.name.is_some();
    options.rust_nodes = arguments.rust_node.clone();
    options.timeout = arguments.timeout;
    options.selection = Selection::new(&arguments.only, &arguments.skip).map_err(|error| error.to_string())?;
    let read = match &arguments.topologies.config {
        Some(file) => beamline_cluster::internal::topologies_from_flag(file),
        None => Ok(Topologies::from_env()),
    };
    match read {
        Ok(topologies) => options.topologies = topologies.with_epmd_port(epmd_port),
        Err(error) => options.wrong_topologies = Some(ErrorChain(&error).to_string()),
    }
    Ok(options)
}

/// Returns the node name from `--name` or `--sname`.
fn local_name(arguments: &DoctorArguments) -> Result<Option<NodeName>, String> {
    match (&arguments.name, &arguments.sname) {
        (Some(name), _) if !name.contains('@') => Err(format!("--name {name} has no host; use {name}@HOST")),
        (Some(name), _) => with_host(name, "").map(Some),
        (None, Some(name)) => {
            let name = with_host(name, &short_host())?;
            if name.is_long() {
                Err(format!("invalid --sname {name}: a short host name cannot contain dots; use --name"))
            } else {
                Ok(Some(name))
            }
        }
        (None, None) => Ok(None),
    }
}

/// Chooses colours and symbols from the flags and the terminal's capabilities.
fn text_style(arguments: &DoctorArguments) -> TextStyle {
    let set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let dumb = std::env::var("TERM").is_ok_and(|term| term == "dumb");
    let color = set("CLICOLOR_FORCE") || (std::io::stdout().is_terminal() && allows_colour());
    TextStyle::PLAIN.color(color).ascii(arguments.ascii || dumb).verbose(arguments.verbose)
}

fn code_json(code: &Code) -> serde_json::Value {
    let Code { id, check, severity, title, meaning, cure, .. } = code;
    json!({ "code": id, "check": check.name(), "weight": severity.name(), "title": title, "meaning": meaning, "fix": cure })
}

fn explain(id: &str, output: ReportFormat) -> Result<Exit, CliError> {
    let Some(code) = Code::get(id) else {
        return Err(CliError::usage(format!("unknown code {id:?}; run `beamline doctor --list` to see all codes")));
    };
    match output {
        ReportFormat::Json => print_json(&code_json(code)),
        _ => print(code.explain().trim_end()),
    }
    Ok(Exit::Ok)
}
