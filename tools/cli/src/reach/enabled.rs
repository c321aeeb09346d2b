//! Starts the session of a backend, chooses the cookie, and reports both on stderr.

use std::sync::Arc;
use std::time::Duration;

use beamline_flags::{CookieError, FlagError, NodeFlags};
use beamline_node::Cookie;
use beamline_node::epmd::DEFAULT_PORT;
use beamline_node::internal::tunnel::Tunnels;
use beamline_reach::{
    Backend, CookieSearch, Docker, ErrorKind, Kubernetes, ReachError, Session, Settings, Ssh, Started,
};
use tokio::sync::watch;

use super::{Entered, say};
use crate::connection::{CookieArguments, NameArguments, PortArguments, ReachArguments, tool_flags};
use crate::error::CliError;
use crate::exit::Exit;

/// The time before the first line of progress, and between two lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

impl From<ReachError> for CliError {
    fn from(error: ReachError) -> CliError {
        let exit = match error.kind() {
            ErrorKind::Usage => Exit::Usage,
            ErrorKind::Config | ErrorKind::Denied => Exit::Config,
            ErrorKind::TimedOut => Exit::Timeout,
            ErrorKind::NotFound | ErrorKind::Refused | ErrorKind::Unreachable => Exit::Unreachable,
        };
        CliError::new(exit, error.to_string())
    }
}

pub(super) async fn open(arguments: &CookieArguments, ports: &PortArguments) -> Result<Entered, CliError> {
    let flags = tool_flags(&NameArguments { name: None, sname: None }, arguments, ports);
    let given = is_cookie_given(&flags).then(|| flags.find_cookie()).transpose()?;
    let Started { session, cookies, skipped } = start(ports, given.is_none()).await?;
    for error in skipped {
        say(&format!("warning: {error}"));
    }
    let members = session.members();
    let found = members.first().and_then(|first| cookies.cookie_of(first));
    let (cookie, place) = match (given, found) {
        (Some(cookie), _) => (cookie, "your flags or BEAMLINE_COOKIE"),
        (None, Some(found)) => (found.cookie.clone(), found.place.as_str()),
        (None, None) => (local_cookie(&flags, &cookies)?, "this machine, because none was found there"),
    };
    say(&format!("using the cookie from {place}"));
    let mut other_cookies = Vec::new();
    for member in &members {
        if let Some(other) = cookies.cookie_of(member).filter(|other| other.cookie != cookie) {
            other_cookies.push((member.clone(), other.cookie.clone()));
        }
    }
    let tunnels = Tunnels::new(session.clone());
    let cookie_place = found.map(|found| found.place.clone());
    let cookie_text = found.map(|found| found.text.clone()).or_else(|| local_text(arguments, &cookie));
    Ok(Entered {
        session,
        tunnels,
        cookie,
        cookie_text,
        cookie_place,
        other_cookies,
        flags: ports.reach.command_line(),
    })
}

async fn start(ports: &PortArguments, needs_cookie: bool) -> Result<Started, CliError> {
    let epmd_port = ports.epmd_port.unwrap_or(DEFAULT_PORT);
    let settings = Settings { epmd_port, peer_port: ports.fixed_port(), tls: ports.tls()? };
    let (progress, mut steps) = watch::channel(String::new());
    let starting = async {
        let backend = connect(&ports.reach, &progress).await?;
        say(&format!("using {}", backend.describe()));
        Session::start(backend, settings, needs_cookie, &progress).await
    };
    let mut starting = std::pin::pin!(starting);
    loop {
        match tokio::time::timeout(PROGRESS_INTERVAL, &mut starting).await {
            Ok(started) => return Ok(started?),
            Err(_) if steps.has_changed().unwrap_or(false) => say(&format!("{} ...", *steps.borrow_and_update())),
            Err(_) => {}
        }
    }
}

async fn connect(way: &ReachArguments, progress: &watch::Sender<String>) -> Result<Arc<dyn Backend>, ReachError> {
    // A line of progress would run into ssh's prompts.
    if let Some(destination) = &way.ssh {
        return Ok(Arc::new(Ssh::connect(destination).await?));
    }
    if let Some(name) = &way.docker {
        progress.send_replace("waiting for Docker".to_owned());
        return Ok(Arc::new(Docker::connect(name).await?));
    }
    progress.send_replace("logging in to Kubernetes, and listing the pods".to_owned());
    let workload = way.k8s.as_deref().unwrap_or_default();
    Ok(Arc::new(Kubernetes::connect(workload, way.namespace.as_deref(), way.context.as_deref()).await?))
}

/// Returns whether the user has chosen a cookie. This machine's other cookies rank below the workload's.
fn is_cookie_given(flags: &NodeFlags) -> bool {
    flags.cookie.is_some()
        || flags.cookie_file.is_some()
        || flags.erl.as_ref().is_some_and(|erl| erl.cookie.is_some())
        || std::env::var_os("BEAMLINE_COOKIE").is_some_and(|value| !value.is_empty())
}

/// Finds the text of a cookie from this machine, because a [`Cookie`] cannot be read back.
fn local_text(arguments: &CookieArguments, cookie: &Cookie) -> Option<String> {
    // A pipe can be read only once.
    let path = arguments.cookie_file.as_ref().filter(|path| path.is_file());
    let file = path.and_then(|path| std::fs::read_to_string(path).ok()?.lines().next().map(str::to_owned));
    let variables = ["BEAMLINE_COOKIE", "RELEASE_COOKIE"].map(|name| std::env::var(name).ok());
    [arguments.cookie.clone(), file].into_iter().chain(variables).flatten().find(|text| Cookie::from(text) == *cookie)
}

fn local_cookie(flags: &NodeFlags, search: &CookieSearch) -> Result<Cookie, CliError> {
    for obstacle in &search.obstacles {
        say(&format!("warning: {obstacle}"));
    }
    flags.find_cookie().map_err(|error| match error {
        FlagError::Cookie(CookieError::Nowhere(_)) => CliError::new(
            Exit::Config,
            "found no cookie there or on this machine; pass --cookie-file FILE, or set BEAMLINE_COOKIE",
        ),
        error => error.into(),
    })
}
