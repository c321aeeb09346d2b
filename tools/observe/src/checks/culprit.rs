//! Names the table or process behind a leak on a BEAM node, mostly by comparing two listings. No contents are read.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use beamline_term::{Term, atom};
use tokio::time::sleep;

use super::check::Subject;
use super::finding::{count, list, most_common};
use crate::client::NodeClient;
use crate::process::describe::{describe, zip_with};
use crate::terms::{Props, local};
use crate::unit;

/// The time between two listings. If they do not differ, a later one is tried.
const INTERVAL: Duration = Duration::from_secs(2);
const ATTEMPTS: usize = 3;

/// A node with more tables, or with more ports or processes, is not listed.
const MAX_TABLES: u64 = 20_000;
const MAX_LISTED: u64 = 250_000;

const MAX_NAMED_TABLES: usize = 3;

/// The number of new ports or processes that are looked at.
const SAMPLE_SIZE: usize = 100;

#[derive(Clone)]
pub(super) struct Culprit {
    /// The key of the finding.
    pub(super) key: String,
    /// A clause that names it.
    pub(super) text: String,
    pub(super) pid: Option<String>,
}

#[derive(Clone, Copy)]
pub(super) enum TableMeasure {
    Memory,
    Rows,
}

/// Returns the process that accounts for at least half of a rise of `rate` bytes per minute.
pub(super) fn holder(subject: &Subject<'_>, rate: u64) -> Option<Culprit> {
    let scan = subject.sampler.last_scans().get(subject.name())?;
    let process =
        scan.processes.iter().max_by_key(|process| process.growth).filter(|it| it.growth >= Some(rate / 2))?;
    let text = format!("{} {} grows fastest, and uses {}", process.pid, process.name, unit::bytes(process.memory));
    Some(Culprit { key: process.pid.clone(), text, pid: Some(process.pid.clone()) })
}

/// Returns the ETS tables that grow at least a quarter as fast as the fastest. A new table counts with its whole size.
pub(super) async fn tables(subject: &Subject<'_>, measure: TableMeasure) -> Option<Culprit> {
    let client = subject.client();
    let before = table_sizes(&client, measure).await?;
    let mut rises = Vec::new();
    for _ in 0..ATTEMPTS {
        sleep(INTERVAL).await;
        for (table, size) in table_sizes(&client, measure).await? {
            let rise = size.saturating_sub(before.get(&table).copied().unwrap_or_default());
            rises.extend((rise > 0).then_some((rise, table)));
        }
        if !rises.is_empty() {
            break;
        }
    }
    rises.sort_by_key(|(rise, _)| Reverse(*rise));
    let fastest = rises.first()?.0;
    let mut names = BTreeSet::new();
    let mut descriptions = Vec::new();
    let mut pid = None;
    for (_, table) in rises.iter().take(MAX_NAMED_TABLES).filter(|(rise, _)| *rise >= fastest / 4) {
        let info = Props::parse(&client.call("ets", "info", (table,)).await.ok()?)?;
        let name = info.text("name")?;
        let owner = info.pid("owner")?;
        let rows = count(info.number("size")?);
        descriptions.push(format!("the table {name} ({rows} rows, owned by {})", name_of(&client, &owner).await));
        names.insert(name);
        pid.get_or_insert(owner);
    }
    Some(Culprit {
        key: format!("table {}", list(names)),
        text: format!("the new rows are in {}", list(descriptions)),
        pid,
    })
}

async fn table_sizes(client: &NodeClient<'_>, measure: TableMeasure) -> Option<HashMap<Term, u64>> {
    let tables = listing(client, ("ets", "all"), "ets_count", MAX_TABLES).await?;
    let item = match measure {
        TableMeasure::Memory => atom("memory"),
        TableMeasure::Rows => atom("size"),
    };
    let sizes = zip_with(client, ("ets", "info"), &tables, item.into()).await;
    Some(tables.into_iter().zip(sizes).filter_map(|(table, size)| Some((table, size.as_u64()?))).collect())
}

/// Returns the process, or the kind of process, that owns most of the new ports.
pub(super) async fn port_owner(subject: &Subject<'_>) -> Option<Culprit> {
    let client = subject.client();
    let ports = newcomers(&client, "ports", "port_count").await?;
    let infos = zip_with(&client, ("erlang", "port_info"), &ports, atom("connected").into()).await;
    let owners: Vec<String> = infos.iter().filter_map(|info| info.as_tuple()?.get(1)?.as_pid().map(local)).collect();
    let (owner, owned) = most_common(&owners)?;
    if 2 * owned > owners.len() {
        let text = format!("most new ones belong to {}", name_of(&client, owner).await);
        return Some(Culprit { key: format!("ports {owner}"), text, pid: Some(owner.clone()) });
    }
    let (name, _) = most_common(describe(&client, owners).await.into_values())?;
    Some(Culprit { key: format!("processes {name}"), text: format!("their owners are mostly {name}"), pid: None })
}

/// Returns the most common kind of new process.
pub(super) async fn new_processes(subject: &Subject<'_>) -> Option<Culprit> {
    let client = subject.client();
    let pids = newcomers(&client, "processes", "process_count").await?;
    let pids = pids.iter().filter_map(Term::as_pid).map(local).collect();
    let (name, _) = most_common(describe(&client, pids).await.into_values())?;
    Some(Culprit { key: format!("processes {name}"), text: format!("most new ones are {name}"), pid: None })
}

/// Returns some of the new ports or processes, and then waits, so that those which are not leaked can end.
async fn newcomers(client: &NodeClient<'_>, function: &'static str, counter: &'static str) -> Option<Vec<Term>> {
    let all = || listing(client, ("erlang", function), counter, MAX_LISTED);
    let before: HashSet<Term> = all().await?.into_iter().collect();
    for _ in 0..ATTEMPTS {
        sleep(INTERVAL).await;
        let new: Vec<Term> = all().await?.into_iter().filter(|it| !before.contains(it)).take(SAMPLE_SIZE).collect();
        if !new.is_empty() {
            sleep(INTERVAL / 4).await;
            return Some(new);
        }
    }
    None
}

async fn listing(
    client: &NodeClient<'_>,
    (module, function): (&'static str, &'static str),
    counter: &'static str,
    limit: u64,
) -> Option<Vec<Term>> {
    client.check_count(counter, function, limit).await.ok()?;
    Some(client.call(module, function, ()).await.ok()?.as_list()?.to_vec())
}

/// Returns a pid in local form together with its name.
pub(super) async fn name_of(client: &NodeClient<'_>, pid: &str) -> String {
    match describe(client, vec![pid.to_owned()]).await.remove(pid) {
        Some(name) => format!("{pid} {name}"),
        None => pid.to_owned(),
    }
}
