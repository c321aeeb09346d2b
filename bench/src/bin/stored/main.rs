//! `cargo xtask bench stored`: stored entities on a private PostgreSQL. The callers, the hosts and the server share the machine.

mod account;
mod alarms;
mod books;
mod costs;
mod jobs;
mod sql;
mod tables;
mod transfers;

use std::process::{Command, ExitCode};

use beamline::node::Epmd;
use beamline::node::epmd::{Auto, Daemon};
use beamline::prelude::*;
use beamline_bench::database::Database;
use beamline_bench::floors::Floors;
use tokio::task::JoinSet;

type Error = Box<dyn std::error::Error + Send + Sync>;

const ROUNDS: usize = 3;
const CALLERS: usize = 256;
const DRAIN_TIME: Duration = Duration::from_secs(30);

async fn start_node(name: &str, epmd_port: u16) -> Result<Node, Error> {
    let mut epmd = Auto::default();
    epmd.port = epmd_port;
    epmd.daemon = Daemon::Never;
    epmd.addresses = Some(Vec::new());
    Ok(Node::builder(format!("{name}@127.0.0.1")).cookie("bench").epmd(Epmd::Auto(epmd)).start().await?)
}

/// Runs tasks at the same time.
async fn all<T, F>(tasks: impl Iterator<Item = F>) -> Result<Vec<T>, Error>
where
    T: Send + 'static,
    F: Future<Output = Result<T, Error>> + Send + 'static,
{
    JoinSet::from_iter(tasks).join_all().await.into_iter().collect()
}

fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Runs a part that reports the memory of its whole process, which earlier parts would have raised.
fn run_in_own_process(part: &str) -> Result<(), Error> {
    let status = Command::new(std::env::current_exe()?).arg(part).status()?;
    if status.success() { Ok(()) } else { Err(format!("the part `{part}` failed with {status}").into()) }
}

#[tokio::main]
async fn main() -> Result<ExitCode, Error> {
    let mut parts = Vec::from_iter(std::env::args().skip(1));
    if let [command, url] = &parts[..]
        && command == "fresh-host"
    {
        alarms::measure(url).await?;
        return Ok(ExitCode::SUCCESS);
    }
    if parts.is_empty() {
        parts = ["transfers", "costs", "tables", "jobs", "backlog", "alarms"].map(str::to_owned).into();
    }
    let mut floors = Floors::default();
    for part in &parts {
        match part.as_str() {
            "transfers" => transfers::run(&Database::start()?, &mut floors).await?,
            "costs" => costs::run(&Database::start()?, &mut floors).await?,
            "tables" => tables::run(&Database::start()?, &mut floors).await?,
            "jobs" => jobs::run(&Database::start()?, &mut floors).await?,
            "backlog" if parts.len() > 1 => run_in_own_process(part)?,
            "backlog" => jobs::backlog(&Database::start()?).await?,
            "alarms" => alarms::run(&Database::start()?).await?,
            _ => {
                return Err(
                    "usage: cargo xtask bench stored [transfers] [costs] [tables] [jobs] [backlog] [alarms]".into()
                );
            }
        }
    }
    Ok(floors.finish())
}
