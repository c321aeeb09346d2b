//! `beamline doctor`: builds the doctor's options from flags, files and the environment, and prints its report.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use beamline::cluster::Topologies;
use beamline::flags::{cookie, short_host};
use beamline::node::epmd::DEFAULT_PORT;
use beamline::node::{ErrorChain, NodeName};
use beamline_doctor::render::{self, TextStyle};
use beamline_doctor::{Code, CookieSource, Cookies, Examination, Options, Selection, Summary};

use super::arguments::{CookieArguments, DoctorArguments, PortArguments, ReportFormat};
use super::exit::{Exit, fail};
use super::output::{allows_colour, print, write};
use super::targets::{TargetError, resolve_targets, with_host};

/// The delay between attempts with `--wait`.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Runs the checks and prints the report.
pub(crate) async fn run(arguments: Box<DoctorArguments>) -> Exit {
    if let Some(id) = &arguments.explain {
        return explain(id);
    }
    if arguments.list {
        Code::all().for_each(|code| {
            print(&format!("{}  {:<9}  {:<7}  {}", code.id, code.rung.name(), code.weight.name(), code.title));
        });
        return Exit::Ok;
    }
    let epmd_port = arguments.ports.epmd_port.unwrap_or(DEFAULT_PORT);
    let options = match options(&arguments, epmd_port) {
        Ok(options) => options,
        Err(error) => {
            eprintln!("{error}");
            return Exit::Usage;
        }
    };
    let examinations = match examine_with_retries(options, &arguments).await {
        Ok(examinations) => examinations,
        Err(error) => {
            return fail(&error, if matches!(error, TargetError::Name(_)) { Exit::Usage } else { Exit::Unfinished });
        }
    };
    let report = match arguments.output {
        ReportFormat::Text => render::text(&examinations, text_style(&arguments)),
        ReportFormat::Short => render::short(&examinations),
        ReportFormat::Json => render::json(&examinations),
    };
    write(&report);
    match Summary::of(&examinations).exit_code() {
        0 => Exit::Ok,
        1 => Exit::Failure,
        _ => Exit::Unfinished,
    }
}

/// Runs the checks once or, with `--wait`, until they pass or the time runs out.
async fn examine_with_retries(
    mut options: Options,
    arguments: &DoctorArguments,
) -> Result<Vec<Examination>, TargetError> {
    let (started, wait) = (Instant::now(), arguments.wait.unwrap_or_default());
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
        let remaining = wait.saturating_sub(started.elapsed());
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
    let nodes = resolve_targets(names, ports, "doctor").await?;
    // Local nodes may belong to different clusters.
    options.together = if names.iter().all(String::is_empty) { Vec::new() } else { nodes.clone() };
    let doctor = beamline_doctor::Doctor::new(options.clone());
    let mut examinations = Vec::new();
    for node in &nodes {
        examinations.push(doctor.examine(node).await);
    }
    Ok(examinations)
}

fn options(arguments: &DoctorArguments, epmd_port: u16) -> Result<Options, String> {
    let mut options = connection_options(&arguments.cookie, &arguments.ports);
    options.own = local_name(arguments)?;
    options.uses_long_names = arguments.name.is_some();
    options.rust_nodes = arguments.rust_node.clone();
    options.timeout = arguments.timeout;
    options.selection = Selection::new(&arguments.only, &arguments.skip).map_err(|error| error.to_string())?;
    let read = match &arguments.topologies.config {
        Some(file) => Topologies::from_file(file),
        None => Ok(Topologies::from_env()),
    };
    match read {
        Ok(topologies) => options.topologies = topologies.with_epmd_port(epmd_port),
        Err(error) => options.wrong_topologies = Some(ErrorChain(&error).to_string()),
    }
    Ok(options)
}

/// Returns the options that determine how the doctor connects.
pub(super) fn connection_options(cookie: &CookieArguments, ports: &PortArguments) -> Options {
    let mut options = Options::new(cookies(cookie));
    if cookie.cookie.is_none()
        && let Some(given) = ports.erl.as_ref().and_then(|flags| flags.cookie.clone())
    {
        options.cookies.used = Some(CookieSource::new("-setcookie in --erl", given).in_the_open());
        options.cookies.chosen = true;
    }
    options.epmd_port = ports.epmd_port.unwrap_or(DEFAULT_PORT);
    options.peer_port = ports.fixed_port();
    match ports.tls() {
        Ok(tls) => options.tls = tls,
        Err(error) => options.tls_error = Some(error.to_string()),
    }
    options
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

/// Collects the cookies on this machine, in order of precedence.
fn cookies(arguments: &CookieArguments) -> Cookies {
    let (given, file) = (arguments.cookie.as_deref(), arguments.cookie_file.as_deref());
    let mut found = cookie::find_all(given, file, |name| std::env::var(name).ok()).into_iter();
    let mut cookies = Cookies::default();
    cookies.chosen = given.is_some() || file.is_some();
    match found.next() {
        Some((place, Ok(cookie))) => {
            let source = CookieSource::new(place, cookie);
            cookies.used = Some(if given.is_some() { source.in_the_open() } else { source });
            cookies.refused = file.and_then(beamline::node::internal::cookie_file_warning);
        }
        Some((_, Err(error))) => cookies.refused = Some(ErrorChain(&error).to_string()),
        None => {}
    }
    let others = found.filter_map(|(place, cookie)| Some(CookieSource::new(place, cookie.ok()?)));
    cookies.ignored = others.collect();
    cookies
}

/// Chooses colours and symbols from the flags and the terminal's capabilities.
fn text_style(arguments: &DoctorArguments) -> TextStyle {
    let set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let dumb = std::env::var("TERM").is_ok_and(|term| term == "dumb");
    let color = set("CLICOLOR_FORCE") || (std::io::stdout().is_terminal() && allows_colour());
    TextStyle::PLAIN.color(color).ascii(arguments.ascii || dumb).verbose(arguments.verbose)
}

fn explain(id: &str) -> Exit {
    match Code::get(id) {
        Some(code) => {
            print(code.explain().trim_end());
            Exit::Ok
        }
        None => {
            eprintln!("unknown code {id:?}; run `beamline doctor --list` to see all codes");
            Exit::Usage
        }
    }
}
