//! `beamline services`: lists the replicas on a node and on its peers, with their load and errors.

use std::time::Duration;

use beamline_node::{CallError, Node, NodeName};
use beamline_service::internal::{ReplicaRow, replicas_on};
use beamline_term::{Atom, atom, escape_controls};
use clap::Args;
use tokio::task::JoinSet;

use crate::error::{CliError, call_exit_code, format_call_error};
use crate::exit::Exit;
use crate::guest::{TargetArguments, with_guest};
use crate::output::{print, print_json};

const HELP: &str = "\
Each replica counts the calls of service clients since it started. RUNNING includes
queued calls. ERRORS raised, timed out or were cancelled, and REFUSED did not run.

If a node does not reply, the command lists the others and then fails.";

const HEADINGS: [&str; 7] = ["SERVICE", "NODE", "CLIENTS", "RUNNING", "CALLS", "ERRORS", "REFUSED"];

#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(super) struct ServicesArguments {
    #[command(flatten)]
    target: TargetArguments,
    /// Also list each replica's functions
    #[arg(long)]
    functions: bool,
    /// Print JSON, with the functions
    #[arg(long)]
    json: bool,
}

pub(super) async fn run(arguments: &ServicesArguments) -> Result<Exit, CliError> {
    let TargetArguments { node, connection } = &arguments.target;
    with_guest(node, connection, async |node, peer| {
        // A frozen node must not use up the time of the whole command.
        let (rows, failures) = survey(node, peer, connection.timeout / 2).await?;
        if arguments.json {
            print_json(&rows);
        } else if !rows.is_empty() {
            print_table(&rows, arguments.functions);
        } else if failures.is_empty() {
            eprintln!("no services run on {peer} or its peers");
        }
        let Some(first) = failures.first() else { return Ok(Exit::Ok) };
        let messages: Vec<String> = failures.iter().map(format_call_error).collect();
        Err(CliError::new(call_exit_code(first), messages.join("\n")))
    })
    .await
}

/// Returns the replicas by service and node, and the errors of the nodes that did not reply.
async fn survey(
    node: &Node,
    via: &NodeName,
    timeout: Duration,
) -> Result<(Vec<ReplicaRow>, Vec<CallError>), CallError> {
    let peers = async |kind| -> Result<Vec<NodeName>, CallError> {
        let names: Vec<Atom> = node.call(via, ("erlang", "nodes"), (atom(kind),)).timeout(timeout).await?;
        Ok(names.iter().filter_map(|name| NodeName::from_atom(name).ok()).collect())
    };
    let visible = peers("visible").await?;
    let mut hidden = peers("hidden").await?;
    // Tools and remote shells serve nothing.
    hidden.retain(|peer| peer != node.name() && !peer.alive().starts_with("rem-"));
    let mut queries = JoinSet::new();
    for member in visible.iter().chain(&hidden).chain([via]).cloned() {
        let node = node.clone();
        queries.spawn(async move { (replicas_on(&node, &member, timeout).await, member) });
    }
    let mut rows = Vec::new();
    let mut failures = Vec::new();
    for (result, member) in queries.join_all().await {
        match result {
            Ok(replicas) => rows.extend(replicas.into_iter().map(|status| ReplicaRow::new(&member, status))),
            // Many hidden nodes do not listen, and a draining node has already left its services.
            Err(CallError::Connect(_)) if hidden.contains(&member) => {
                eprintln!("skipping {member}: cannot connect to it")
            }
            Err(CallError::Refused { reason, .. }) if reason == "draining" => {
                eprintln!("skipping {member}: it is draining")
            }
            Err(error) => failures.push(error),
        }
    }
    rows.sort_by(|one, other| (&one.service, &one.node).cmp(&(&other.service, &other.node)));
    Ok((rows, failures))
}

fn print_table(rows: &[ReplicaRow], with_functions: bool) {
    let mut lines = vec![HEADINGS.map(str::to_owned).to_vec()];
    for row in rows {
        let counts = [row.running, row.calls, row.errors, row.refused];
        lines.push(cells([&row.service, &row.node, &row.clients.to_string()], counts));
        for function in row.functions.iter().filter(|_| with_functions) {
            let counts = [function.running, function.calls, function.errors, function.refused];
            lines.push(cells([&format!("  {}/{}", function.name, function.arity), "", ""], counts));
        }
    }
    let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..HEADINGS.len()).map(width).collect();
    for line in &lines {
        let mut padded = Vec::new();
        for (column, (cell, &width)) in line.iter().zip(&widths).enumerate() {
            padded.push(if column < 2 { format!("{cell:width$}") } else { format!("{cell:>width$}") });
        }
        print(&padded.join("  "));
    }
}

fn cells(texts: [&str; 3], counts: [u64; 4]) -> Vec<String> {
    let texts = texts.map(|text| escape_controls(text).to_string());
    texts.into_iter().chain(counts.map(|count| count.to_string())).collect()
}
