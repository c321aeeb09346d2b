//! The `pubsub` suite: broadcasts to 10 000 subscribers on 10 nodes, alternating between Beamline and Phoenix.PubSub.

use std::time::Duration;

use crate::mesh::start_synced;
use crate::peer::{Network, Peer, Program, Testbed};
use crate::results::ResultsSection;
use crate::rounds::median;
use crate::table::{Table, rate};
use crate::{Error, Options};

const NODES: usize = 10;
const SUBSCRIBERS: usize = 10_000;
/// A subscriber can queue 1024 messages.
const BROADCASTS: usize = 500;

fn start(testbed: &Testbed, program: Program) -> Result<Vec<Peer>, Error> {
    let mut nodes = start_synced(testbed, program, NODES)?;
    for node in &mut nodes {
        let [] = node.numbers(&format!("subscribe {}", SUBSCRIBERS / NODES))?;
    }
    // `pg` does not confirm that a join has reached the other nodes.
    std::thread::sleep(Duration::from_secs(1));
    Ok(nodes)
}

/// Returns the messages delivered per second.
fn broadcast(nodes: &mut [Peer]) -> Result<f64, Error> {
    let [count, nanoseconds] = nodes[0].numbers(&format!("broadcast {BROADCASTS} {SUBSCRIBERS}"))?;
    Ok(count * SUBSCRIBERS as f64 / nanoseconds * 1e9)
}

pub fn pubsub(testbed: &Testbed, options: &Options, results: &mut ResultsSection) -> Result<(), Error> {
    let mut beamline = start(testbed, Program::Beamline)?;
    let has_phoenix = testbed.has(Program::Phoenix, Network::Loopback);
    let mut phoenix = has_phoenix.then(|| start(testbed, Program::Phoenix)).transpose()?;
    if !has_phoenix {
        results.append("Skipped: Phoenix.PubSub: needs the optional test assets (see CONTRIBUTING.md).");
    }
    let mut rounds = Vec::new();
    for _ in 0..=options.rounds {
        rounds.push((broadcast(&mut beamline)?, phoenix.as_deref_mut().map(broadcast).transpose()?));
    }
    // The first round warms up.
    let median_of =
        |value: fn(&(f64, Option<f64>)) -> Option<f64>| median(rounds[1..].iter().filter_map(value).collect());
    let mut table = Table::new(&["", "messages delivered/s"]);
    table.row(&["Beamline".to_owned(), rate(median_of(|round| Some(round.0)))]);
    table.row(&["Phoenix.PubSub".to_owned(), rate(median_of(|round| round.1))]);
    results.append(&table.finish());
    let ratio = median_of(|(ours, theirs)| Some(ours / (*theirs)?));
    results.check("vs Phoenix.PubSub", ratio, 4.4);
    beamline.iter_mut().chain(phoenix.iter_mut().flatten()).for_each(Peer::kill);
    Ok(())
}
