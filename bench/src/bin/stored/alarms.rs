//! A new host on a store in which every entity has an alarm: its start, its memory, and the delay of 1000 alarms a second.

use std::ops::Range;
use std::process::Command;
use std::time::{Instant, SystemTime};

use beamline::prelude::*;
use beamline_bench::protocol::Error;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::database::{Database, free_port};
use crate::{DELAYS, host, start_node};

/// The number of alarms that come due, one each millisecond.
const DUE: u64 = 10_000;

pub async fn run(database: &Database) -> Result<(), Error> {
    println!("\n| entities | first reply | memory | alarm delay, median | longest |\n| --- | --- | --- | --- | --- |");
    for ids in [0..100_000, 100_000..1_000_000] {
        let total = ids.end;
        schedule(&database.url, ids, 1, Duration::from_hours(24)).await?;
        schedule(&database.url, 0..DUE, total / DUE, Duration::from_secs(8)).await?;
        let output = Command::new(std::env::current_exe()?).args(["fresh-host", &database.url]).output()?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into());
        }
        print!("| {total} {}", String::from_utf8_lossy(&output.stdout));
    }
    Ok(())
}

/// Sets alarms that are a millisecond apart, on ids that are `step` apart. Its host then stops, so all entities sleep.
async fn schedule(url: &str, numbers: Range<u64>, step: u64, delay: Duration) -> Result<(), Error> {
    let node = start_node("host", free_port()?).await?;
    let accounts = host(&node, url).await?;
    let first = SystemTime::now() + delay;
    let mut requests = JoinSet::new();
    for number in numbers {
        if requests.len() == 1000 {
            requests.join_next().await.transpose()?.transpose()?;
        }
        requests.spawn(
            accounts
                .get(number * step)
                .schedule(first + Duration::from_millis(number))
                .timeout(Duration::from_secs(60)),
        );
    }
    requests.join_all().await.into_iter().collect::<Result<(), _>>()?;
    node.drain(Duration::from_secs(30)).await;
    Ok(())
}

/// Runs in a new process, and prints the rest of a row.
pub async fn measure(url: &str) -> Result<(), Error> {
    let started = Instant::now();
    let node = start_node("host", free_port()?).await?;
    host(&node, url).await?.get(1).deposit(1).await?;
    let first_reply = started.elapsed();
    while DELAYS.lock().expect("not poisoned").len() < DUE as usize {
        if started.elapsed() > Duration::from_secs(60) {
            return Err("alarms are missing".into());
        }
        sleep(Duration::from_millis(100)).await;
    }
    let status = std::fs::read_to_string("/proc/self/status")?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).ok_or("cannot read the memory")?.trim();
    node.drain(Duration::from_secs(30)).await;
    let mut delays = DELAYS.lock().expect("not poisoned");
    delays.sort();
    println!("| {first_reply:.0?} | {peak} | {:.0?} | {:.0?} |", delays[delays.len() / 2], delays[delays.len() - 1]);
    Ok(())
}
