//! `beamline stored`: shows and erases stored entities, and decides about their failed alarms, messages and jobs, through any host of their kind.

use std::time::{Duration, SystemTime};

use beamline_entities::internal::hosts_on;
use beamline_node::{Node, NodeName};
use beamline_stored::internal::{
    Concern, EntityReport, Erasure, LIST, MODULE, POSTGRES_STEPS, SQLITE_STEPS, TaskReport, Time, Verdict, statuses_on,
};
use beamline_term::escape_controls;
use clap::{Args, Subcommand, ValueEnum};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::connection::ConnectArguments;
use crate::error::CliError;
use crate::exit::Exit;
use crate::guest::with_guest;
use crate::output::{describe_concern, print, print_json, print_table};

/// The end of the year 9999, which is the last time that can be printed.
const LAST_TIME: i64 = 253_402_300_799_000;

#[derive(Debug, Subcommand)]
pub(super) enum StoredCommand {
    /// List the ids of up to 1000 entities
    List {
        #[command(flatten)]
        kind: KindArguments,
        /// Start after this id
        #[arg(long, value_name = "ID")]
        after: Option<String>,
    },
    /// Show an entity's alarms and jobs, and the undelivered messages to and from it
    Show {
        #[command(flatten)]
        kind: KindArguments,
        /// The entity's id
        id: String,
        /// Also show its state, which may hold personal data. The node logs this
        #[arg(long)]
        state: bool,
    },
    /// List the alarms and messages that are parked, and then those and the jobs that are being retried
    Parked(KindArguments),
    /// Run an alarm, a message or a job that has failed again now
    Retry(TaskArguments),
    /// Remove an alarm or a message that has failed. Its sender is not notified. A job is cancelled instead
    Discard(TaskArguments),
    /// Erase an entity's state, events, idempotency keys and alarms. Its id and the messages that it has sent stay
    Erase {
        #[command(flatten)]
        kind: KindArguments,
        /// The entity's id
        id: String,
        /// Erase it even if it has jobs, or messages are waiting for it. They stay, and are delivered to the emptied entity
        #[arg(long)]
        force: bool,
    },
    /// Print the SQL that creates or upgrades the schema, for your own migrations. It is safe to run twice
    Schema {
        /// The kind of database
        database: Database,
        /// Leave out the steps up to this number. A database from before the steps had numbers is at 1
        #[arg(long, value_name = "NUMBER", default_value_t = 0)]
        after: usize,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Database {
    Postgres,
    Sqlite,
}

#[derive(Debug, Args)]
pub(super) struct KindArguments {
    /// Any host of the kind, as NAME@HOST or just NAME for a local node
    node: String,
    /// The kind of entity
    kind: String,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: ConnectArguments,
}

#[derive(Debug, Args)]
pub(super) struct TaskArguments {
    #[command(flatten)]
    kind: KindArguments,
    /// The id of the entity that has the alarm or the job, or receives the message
    id: String,
    /// Its delivery id, as `show` and `parked` print it
    delivery_id: String,
}

pub(super) async fn run(command: &StoredCommand) -> Result<Exit, CliError> {
    match command {
        StoredCommand::List { kind, after } => print_ids(kind, &kind.call::<Vec<_>>("ids", (&kind.kind, after)).await?),
        StoredCommand::Show { kind, id, state } => {
            print_entity(kind, &kind.call("show", (&kind.kind, id, state)).await?)
        }
        StoredCommand::Parked(kind) => match kind.call::<Vec<TaskReport>>("parked", (&kind.kind,)).await? {
            tasks if kind.json => print_json(&tasks),
            tasks if tasks.is_empty() => eprintln!("nothing is parked or being retried"),
            tasks => print_tasks(&tasks),
        },
        StoredCommand::Retry(task) => settle(task, Verdict::Retry).await?,
        StoredCommand::Discard(task) => settle(task, Verdict::Discard).await?,
        StoredCommand::Erase { kind, id, force } => erase(kind, id, *force).await?,
        StoredCommand::Schema { database: Database::Postgres, after } => print_steps(&POSTGRES_STEPS, *after)?,
        StoredCommand::Schema { database: Database::Sqlite, after } => print_steps(&SQLITE_STEPS, *after)?,
    }
    Ok(Exit::Ok)
}

impl KindArguments {
    async fn call<T: DeserializeOwned + Send + 'static>(
        &self,
        function: &'static str,
        arguments: impl Serialize,
    ) -> Result<T, CliError> {
        let KindArguments { node, kind, connection, .. } = self;
        let mut reply = None;
        with_guest(node, connection, async |node: &Node, peer: &NodeName| {
            let timeout = connection.timeout;
            let (mut hosts, mut statuses) =
                tokio::try_join!(hosts_on(node, peer, timeout), statuses_on(node, peer, timeout))?;
            hosts.retain(|host| host.kind == *kind);
            statuses.retain(|status| status.kind == *kind);
            if statuses.is_empty() {
                return Ok(Exit::Ok);
            }
            // These come first, because the call may only time out.
            for concern in Concern::all(&hosts, &statuses) {
                eprintln!("{}", describe_concern(peer, &concern));
            }
            match node.call(peer, (MODULE, function), arguments).timeout(timeout).await {
                Ok(value) => reply = Some(value),
                Err(error) if error.is_not_understood() => {
                    let message =
                        format!("{peer} runs an older release of Beamline, which lacks this command; upgrade it");
                    return Err(CliError::new(Exit::Failure, message));
                }
                Err(error) => return Err(error.into()),
            }
            Ok(Exit::Ok)
        })
        .await?;
        let node = if node.is_empty() { "that node" } else { node };
        reply.ok_or_else(|| {
            CliError::new(
                Exit::Failure,
                format!("{node} hosts no stored kind {kind:?}; `beamline services` lists the hosts"),
            )
        })
    }
}

async fn settle(TaskArguments { kind, id, delivery_id }: &TaskArguments, verdict: Verdict) -> Result<(), CliError> {
    if kind.call("settle", (&kind.kind, id, delivery_id, verdict)).await? {
        return Ok(());
    }
    Err(CliError::new(Exit::Failure, format!("{id:?} has no failed alarm, message or job with that delivery id")))
}

async fn erase(kind: &KindArguments, id: &str, is_forced: bool) -> Result<(), CliError> {
    // The host gives up before this command does, so that its error can say why.
    let timeout_ms = u32::try_from(kind.connection.timeout.as_millis() * 4 / 5).unwrap_or(u32::MAX);
    match kind.call("erase", (&kind.kind, id, is_forced, timeout_ms)).await? {
        Erasure::Erased if kind.json => print_json(&Erasure::Erased),
        Erasure::Erased => print(&format!("erased {} {id:?}", kind.kind)),
        Erasure::MessagesWaiting => {
            let advice = "`beamline stored show` lists them; try again once they are delivered, or pass --force";
            let message = format!("cannot erase {id:?}: messages are waiting for it; {advice}");
            return Err(CliError::new(Exit::Failure, message));
        }
    }
    Ok(())
}

fn print_steps(steps: &[&str], after: usize) -> Result<(), CliError> {
    let Some(missing) = steps.get(after..) else {
        return Err(CliError::new(
            Exit::Failure,
            format!("there is no step {after}; this release's last one is {}", steps.len()),
        ));
    };
    print(missing.join("\n").trim_end());
    Ok(())
}

fn print_ids(kind: &KindArguments, ids: &[String]) {
    if kind.json {
        return print_json(&ids);
    }
    for id in ids {
        print(&escape_controls(id));
    }
    if ids.len() == LIST {
        eprintln!("there may be more; pass the last id to --after");
    }
}

fn print_entity(kind: &KindArguments, report: &EntityReport) {
    let EntityReport { version, size, state, last_event, tasks } = report;
    match version {
        _ if kind.json => return print_json(report),
        Some(version) => print(&format!("version {version}, {size} bytes, last event {last_event}")),
        None => print("the entity does not exist"),
    }
    if let Some(state) = state {
        print(&escape_controls(state));
    }
    print_tasks(tasks);
}

fn print_tasks(tasks: &[TaskReport]) {
    let mut rows = Vec::new();
    for task @ TaskReport { kind, id, delivery_id, method, due, attempts, error, .. } in tasks {
        let due = match due {
            Some(Time(millis)) => {
                let since_1970 = Duration::from_millis((*millis).clamp(0, LAST_TIME).unsigned_abs());
                humantime::format_rfc3339_seconds(SystemTime::UNIX_EPOCH + since_1970).to_string()
            }
            None if *attempts > 0 => "parked".to_owned(),
            None => "blocked".to_owned(),
        };
        rows.push(vec![
            format!("{kind} {id:?}"),
            task.origin(),
            method.clone(),
            due,
            attempts.to_string(),
            delivery_id.clone(),
            error.clone().unwrap_or_default(),
        ]);
    }
    print_table(&["TO", "FROM", "METHOD", "DUE", "FAILURES", "DELIVERY ID", "ERROR"], 7, rows);
    if tasks.len() == LIST {
        eprintln!("only the first {LIST} are shown");
    }
}
