//! Finds supervisors that keep restarting a child, without reading logs or tracing.
//!
//! Only supervisors that did some work since the previous scan are asked. A BEAM supervisor's state has the times of its
//! latest restarts. A Rust supervisor only lists its children, so a new pid counts as one restart.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use beamline_scripts::{Script, erlang};
use beamline_term::{Atom, Pid, Term, atom};
use futures_util::future::join_all;
use tokio::time::Instant;

use super::check::{Check, Coverage, MIN_MEASURING, Outcome, ROUND, Subject};
use crate::client::{DEFAULT_TIMEOUT, NodeClient};
use crate::error::QueryError;
use crate::evidence::scan;
use crate::process::describe::describe;
use crate::query_cache::ttl;
use crate::rules::finding::{Finding, count, most_common};
use crate::terms::{local, text};

/// A loop has restarts in this many different seconds of the last minute. Many children that crash once are no loop.
const MIN_SECONDS: usize = 5;
const WINDOW_SECONDS: i64 = 60;
/// A loop has ended after this many seconds without a restart.
const QUIET_SECONDS: i64 = 15;

/// How long the first verdict waits for a supervisor that has restarted a child, but not yet often enough.
const MAX_MEASURING: Duration = Duration::from_secs(25);

/// Reading a supervisor copies its state.
const MAX_PROCESS_BYTES: u64 = 4 << 20;

/// The limit per round.
const MAX_SUPERVISORS: usize = 200;

/// The number of restarted children whose names are kept for each supervisor.
const MAX_LABELS: usize = 20;

#[derive(Default)]
pub(super) struct Restarts {
    script: Option<Script>,
    /// The time of the scan that was handled last, and what that round could not check.
    handled: Option<(Duration, Option<String>)>,
    histories: HashMap<Pid, History>,
}

/// What one supervisor has reported.
#[derive(Default)]
struct History {
    /// The number of restarts in each second of the supervisor's clock.
    restarts: BTreeMap<i64, u64>,
    /// The supervisor's clock at the latest reading, and the local time of that.
    clock: Option<(i64, Instant)>,
    children: Vec<(Term, Term)>,
    /// The names of the children that were restarted last.
    restarted: Vec<String>,
}

impl History {
    fn now(&self) -> i64 {
        self.clock.map_or(0, |(second, at)| second.saturating_add(at.elapsed().as_secs() as i64))
    }

    /// Takes the times of restarts, which readings can repeat, and the children as pairs of pid and name.
    fn add(&mut self, now: i64, times: &[i64], children: Vec<(Term, Term)>) {
        self.clock = Some((now, Instant::now()));
        for same in times.chunk_by(i64::eq) {
            let known = self.restarts.entry(same[0]).or_default();
            *known = (same.len() as u64).max(*known);
        }
        self.restarts.retain(|second, _| now.saturating_sub(*second) < WINDOW_SECONDS);
        let new: Vec<String> = self.replaced(&children).map(text).collect();
        self.restarted.splice(..0, new);
        self.restarted.truncate(MAX_LABELS);
        self.children = children;
    }

    /// Returns the names of the children whose pids are new since the previous reading.
    fn replaced<'a>(&'a self, children: &'a [(Term, Term)]) -> impl Iterator<Item = &'a Term> {
        let is_new = |pid: &Term| !self.children.is_empty() && self.children.iter().all(|(old, _)| old != pid);
        children.iter().filter(move |(pid, _)| is_new(pid)).map(|(_, name)| name)
    }

    fn is_active(&self) -> bool {
        self.restarts.last_key_value().is_some_and(|(last, _)| self.now().saturating_sub(*last) < QUIET_SECONDS)
    }
}

impl Check for Restarts {
    const TOPIC: &'static str = "restart loops";

    async fn run(&mut self, subject: &Subject<'_>) -> Result<Outcome, QueryError> {
        let started = Instant::now();
        let Some(scan) = scan::latest(subject.source).filter(|scan| scan.number > 1) else {
            let reason = "its processes have not been scanned twice yet".to_owned();
            let outcome = Outcome::new(Vec::new()).with_coverage(Coverage::Partial(reason));
            return Ok(outcome.measuring_until(subject.started + MIN_MEASURING));
        };
        if self.handled.as_ref().is_none_or(|(at, _)| *at != scan.at) {
            self.handled = Some((scan.at, self.read_active(subject, &scan.active).await?));
        }

        let mut findings = Vec::new();
        let mut verdict_at = subject.started + MIN_MEASURING;
        for (supervisor, history) in self.histories.iter().filter(|(_, history)| history.is_active()) {
            if history.restarts.len() >= MIN_SECONDS {
                findings.push(finding(subject, supervisor, history).await);
            } else {
                verdict_at = subject.started + MAX_MEASURING;
            }
        }
        let omission = self.handled.as_ref().and_then(|(_, omission)| omission.clone());
        let outcome = Outcome::new(findings).with_coverage(omission.map_or(Coverage::Complete, Coverage::Partial));
        Ok(outcome.measuring_until(verdict_at).with_pause((ttl(started.elapsed()) / 2).max(ROUND / 2)))
    }
}

impl Restarts {
    /// Reads the active supervisors. Returns what it had to leave out.
    async fn read_active(
        &mut self,
        subject: &Subject<'_>,
        active: &[(String, u64)],
    ) -> Result<Option<String>, QueryError> {
        let client = subject.client();
        let mut omission = None;
        let (small, large): (Vec<_>, Vec<_>) = active.iter().partition(|(_, bytes)| *bytes <= MAX_PROCESS_BYTES);
        if !large.is_empty() {
            omission = Some("a supervisor has over 4 MiB");
        }
        let origin = subject.source.identity.origin(subject.name());
        let pids: Vec<Pid> = small.iter().filter_map(|(pid, _)| Pid::parse_local(pid, &origin).ok()).collect();
        let mut supervisors: Vec<&Pid> = pids.iter().collect();
        if supervisors.len() > MAX_SUPERVISORS {
            omission = Some("it has more than 200 active supervisors");
        }
        supervisors.truncate(MAX_SUPERVISORS);
        self.histories.retain(|_, it| it.clock.is_some_and(|(_, at)| at.elapsed().as_secs() < WINDOW_SECONDS as u64));
        let unread = match subject.is_rust() {
            true => self.list_children(subject, &supervisors).await,
            false => self.read_states(&client, &supervisors).await?,
        };
        if unread > 0 {
            omission = Some("a supervisor is busy, or of an unknown kind");
        }
        Ok(omission.map(str::to_owned))
    }

    /// The script replies with `{Now, [{Times, [{Pid, Name}]} | busy | unrecognised]}`. Returns the number of failures.
    async fn read_states(&mut self, client: &NodeClient<'_>, supervisors: &[&Pid]) -> Result<usize, QueryError> {
        if supervisors.is_empty() {
            return Ok(0);
        }
        let script = client.parse_once(&mut self.script, erlang::restarts).await?;
        let pids = Term::list(supervisors.iter().map(|pid| Term::from((*pid).clone())));
        let reply = client.evaluate(script, vec![("Pids", pids)]).await?;
        let unexpected = || client.unexpected_reply("the query of its supervisors");
        let [now, readings] = reply.as_tuple().ok_or_else(unexpected)? else { return Err(unexpected()) };
        let now = now.as_i64().ok_or_else(unexpected)?;
        let mut unread = 0;
        for (supervisor, reading) in supervisors.iter().zip(readings.as_list().ok_or_else(unexpected)?.iter()) {
            match parse_reading(&reading) {
                Some((times, children)) => {
                    self.histories.entry((*supervisor).clone()).or_default().add(now, &times, children)
                }
                None => unread += 1,
            }
        }
        Ok(unread)
    }

    /// Returns the number of supervisors that did not reply.
    async fn list_children(&mut self, subject: &Subject<'_>, supervisors: &[&Pid]) -> usize {
        let node = subject.sampler.node();
        let ask = |pid: &&Pid| {
            node.call_server::<Vec<(Term, Term, Atom, Term)>>((*pid).clone(), atom("which_children"))
                .timeout(DEFAULT_TIMEOUT)
        };
        let calls: Vec<_> = supervisors.iter().map(ask).collect();
        let mut unread = 0;
        for (supervisor, reply) in supervisors.iter().zip(join_all(calls).await) {
            let Ok(children) = reply else {
                unread += 1;
                continue;
            };
            let children: Vec<(Term, Term)> = children.into_iter().map(|(id, pid, ..)| (pid, id)).collect();
            let history = self.histories.entry((*supervisor).clone()).or_default();
            let now = subject.started.elapsed().as_secs() as i64;
            // A child with a new id was started, not restarted.
            let is_known = |id: &&Term| history.children.iter().any(|(_, known)| known == *id);
            let restarts = history.replaced(&children).filter(is_known).count();
            history.add(now, &vec![now; restarts], children);
        }
        unread
    }
}

type Reading = (Vec<i64>, Vec<(Term, Term)>);

fn parse_reading(reading: &Term) -> Option<Reading> {
    let [times, children] = reading.as_tuple()? else { return None };
    let pair = |child: &Term| match child.as_tuple()? {
        [pid, name] => Some((pid.clone(), name.clone())),
        _ => None,
    };
    let times = times.as_list()?.iter().filter_map(|time| time.as_i64()).collect();
    Some((times, children.as_list()?.iter().filter_map(|child| pair(&child)).collect()))
}

async fn finding(subject: &Subject<'_>, supervisor: &Pid, history: &History) -> Finding {
    let pid = local(supervisor);
    let child = most_common(&history.restarted).map_or("a child", |(name, _)| name);
    let first = history.restarts.first_key_value().map_or(0, |(second, _)| *second);
    let name = describe(&subject.client(), vec![pid.clone()]).await.remove(&pid);
    let what = format!(
        "{child} is in a restart loop: its supervisor {pid}{} made at least {} restarts in {} s",
        name.map(|name| format!(" {name}")).unwrap_or_default(),
        count(history.restarts.values().sum()),
        history.now().saturating_sub(first).saturating_add(1),
    );
    let advice = format!("beamline logs {} --level error", subject.name());
    Finding::warning(subject.name(), format!("restarts {pid}"), what, advice).in_process(&pid).error_if(true)
}
