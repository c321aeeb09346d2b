//! The `mesh` suite: the time to form a full mesh, with one OS process per node.
//!
//! All nodes receive the list of names at once. Two times are recorded: when the last node is connected to all others,
//! and when `global` is in sync on the last node.

use std::time::{Duration, Instant};

use crate::peer::{Lab, Network, Peer, Program};
use crate::results::Page;
use crate::rounds::median;
use crate::table::{Aims, Bound, Table, maybe};
use crate::{Error, Options, machine};

struct MeshSample {
    full: f64,
    synced: f64,
    foreign: f64,
}

/// Starts `size` nodes, which then wait for the list of names.
fn start(lab: &Lab, program: Program, size: usize) -> Result<Vec<Peer>, Error> {
    let mut nodes: Vec<Peer> = Vec::new();
    // Start in batches, because OTP nodes take minutes to boot all at once on two cores.
    for numbers in (0..size).collect::<Vec<_>>().chunks(8) {
        let mut starting = Vec::new();
        for number in numbers {
            let name = format!("mesh_{number}_{}", std::process::id());
            let arguments = ["mesh", &name];
            let arguments = if program == Program::Otp { &arguments[..1] } else { &arguments };
            starting.push(lab.launch(program, arguments, None, Network::Usual)?);
        }
        for mut peer in starting {
            let line = peer.line()?;
            peer.address = line.strip_prefix("ready ").ok_or("a mesh node did not report `ready`")?.to_owned();
            nodes.push(peer);
        }
    }
    Ok(nodes)
}

/// Sends the names to all nodes. Returns the seconds until the mesh is complete, and until `global` is in sync.
fn join(nodes: &mut [Peer]) -> Result<(f64, f64), Error> {
    let names: Vec<String> = nodes.iter().map(|node| node.address.clone()).collect();
    let begun = Instant::now();
    let names = names.join(" ");
    for node in nodes.iter_mut() {
        node.tell(&names)?;
    }
    for node in nodes.iter_mut() {
        node.line()?;
    }
    let full = begun.elapsed().as_secs_f64();
    for node in nodes {
        node.line()?;
    }
    Ok((full, begun.elapsed().as_secs_f64()))
}

/// Starts a full mesh and waits until `global` is in sync.
pub fn start_synced(lab: &Lab, program: Program, size: usize) -> Result<Vec<Peer>, Error> {
    let mut nodes = start(lab, program, size)?;
    join(&mut nodes)?;
    Ok(nodes)
}

fn measure_mesh(lab: &Lab, program: Program, size: usize) -> Result<MeshSample, Error> {
    let mut nodes = start(lab, program, size)?;
    machine::wait_for_quiet(0.4, Duration::from_secs(5));
    let watch = lab.watch(nodes.iter().map(Peer::id));
    let joined = join(&mut nodes);
    let foreign = watch.stop().foreign;
    // Kill all nodes at once. Otherwise every survivor would report each stopped node to all the others.
    nodes.iter_mut().for_each(Peer::kill);
    let (full, synced) = joined?;
    Ok(MeshSample { full, synced, foreign })
}

pub fn mesh(lab: &Lab, options: &Options, page: &mut Page) -> Result<(), Error> {
    let sizes: &[usize] = if options.quick { &[10] } else { &[10, 20, 40, 80, 200] };
    let columns = [
        "nodes",
        "Beamline: fully connected, s",
        "`global` in sync, s",
        "OTP: fully connected, s",
        "`global` in sync, s",
        "quiet rounds",
    ];
    let mut table = Table::new(&columns);
    let mut aims = Vec::new();
    for size in sizes {
        // OTP needs half a minute for 80 nodes, and more would exhaust the machine's memory.
        let has_otp = *size <= 80 && lab.has(Program::Otp, Network::Usual);
        let rounds = if *size >= 40 { options.rounds.min(2) } else { options.rounds.min(3) };
        let (mut quiet, mut all) = (Vec::new(), Vec::new());
        for round in 0..rounds {
            let ours = measure_mesh(lab, Program::Beamline, *size)?;
            let otp = has_otp.then(|| measure_mesh(lab, Program::Otp, *size)).transpose();
            let otp = otp.unwrap_or_else(|error| {
                eprintln!("cannot measure an OTP mesh of {size} nodes: {error}");
                None
            });
            let foreign = otp.as_ref().map_or(ours.foreign, |otp| otp.foreign.max(ours.foreign));
            eprintln!("mesh of {size}, round {}: other processes used {foreign:.2} of a core", round + 1);
            let values =
                [Some(ours.full), Some(ours.synced), otp.as_ref().map(|otp| otp.full), otp.map(|otp| otp.synced)];
            if foreign <= 0.4 {
                quiet.push(values);
            }
            all.push(values);
        }
        let noisy = quiet.is_empty();
        let used = if noisy { &all } else { &quiet };
        let median_of = |column: usize| median(used.iter().filter_map(|values| values[column]).collect());
        let cells = [0, 1, 2, 3].map(|column| maybe(median_of(column)));
        let rounds = if noisy { format!("none of {}", all.len()) } else { quiet.len().to_string() };
        table.row(&[vec![size.to_string()], cells.to_vec(), vec![rounds]].concat());
        aims.push((*size, noisy, median_of(0), median_of(1).zip(median_of(3)).map(|(ours, otp)| ours / otp)));
    }
    page.say(&table.finish());
    for (size, noisy, full, sync) in aims {
        let mut aim = Aims::new(noisy);
        match size {
            40 => aim.check("40 nodes: fully connected, s", full, Bound::AtMost(0.6), Bound::AtMost(0.6)),
            80 => aim.check("80 nodes: fully connected, s", full, Bound::AtMost(2.5), Bound::AtMost(2.5)),
            200 => aim.check("200 nodes: fully connected, s", full, Bound::AtMost(10.0), Bound::AtMost(10.0)),
            _ => {}
        }
        if sync.is_some() {
            aim.check(&format!("{size} nodes: `global` in sync, vs OTP"), sync, Bound::AtMost(1.0), Bound::AtMost(1.0));
        }
        page.say(&aim.finish());
    }
    Ok(())
}
