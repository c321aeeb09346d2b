//! `beamline stored work`, `retry` and `discard`: counts a kind's work, and decides about one task or all of a method.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use beamline_stored::admin::{Decision, Operator, Selection, Tally, Verdict, WorkGroup, WorkState};
use beamline_util::duration;
use clap::Args;

use super::kind::{KindArguments, Needs, explain};
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{print, print_json, print_table};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

const BULK_HELP: &str = "\
With --method, the command lists the matching work, shows how much it is, asks,
and then changes exactly that work, 250 at a time. It is safe to interrupt and
repeat. --timeout applies to each step, and the entities get another minute. The
exit code is 1 if some of that work is left unchanged or not confirmed.

A discarded message lets those behind it run, unless you purge them too. A
failed message or a running job stays if the selected work behind it is not
confirmed as gone.

A discard drops a failing result that is already Cancelled, as after an earlier
discard.";

#[derive(Debug, Args)]
#[command(after_long_help = BULK_HELP)]
pub(crate) struct TaskArguments {
    #[command(flatten)]
    kind: KindArguments,
    /// The id of the entity that has the alarm or the job, or receives the message
    #[arg(required_unless_present = "method")]
    id: Option<String>,
    /// Its delivery id, as `show` and `parked` print it, or a job's name
    #[arg(required_unless_present = "method")]
    delivery_id: Option<String>,
    /// Take this method's work in all entities, as `work` lists it
    #[arg(long, conflicts_with = "id")]
    method: Option<String>,
    /// With --method, take the work in these states. Jobs can also be discarded while waiting or running, and a retry
    /// of `waiting` wakes snoozed jobs
    #[arg(long, conflicts_with = "id", value_delimiter = ',', value_parser = parse_state, default_value = "failing,parked")]
    state: Vec<WorkState>,
    /// With discard and --method, end repeating alarms and drop results. With `waiting` in --state, also remove waiting
    /// alarms and messages
    #[arg(long, conflicts_with = "id")]
    purge: bool,
    /// With --method, do not ask for confirmation
    #[arg(long, conflicts_with = "id")]
    yes: bool,
}

fn parse_state(text: &str) -> Result<WorkState, &'static str> {
    WorkState::ALL
        .into_iter()
        .find(|state| state.as_str() == text)
        .ok_or("expected waiting, running, failing or parked")
}

pub(super) async fn list(kind: &KindArguments) -> Result<(), CliError> {
    match kind.operate(Needs::Store, async |operator| count(&operator).await).await? {
        groups if kind.output.is_json() => print_json(&groups),
        groups if groups.is_empty() => eprintln!("there are no alarms, messages or jobs"),
        groups => print_table(&["METHOD", "WORK", "STATE", "COUNT", "OLDEST"], 3, groups.iter().map(row).collect()),
    }
    Ok(())
}

async fn count(operator: &Operator) -> Result<Vec<WorkGroup>, CliError> {
    Ok(operator.count(Duration::MAX).await.map_err(|error| explain(&operator.peer, error))?.groups)
}

fn row(WorkGroup { method, sort, state, count, age_seconds, lacks_method }: &WorkGroup) -> Vec<String> {
    let sort = if *lacks_method { format!("{sort} (method is missing)") } else { sort.clone() };
    let age = age_seconds.map(Duration::from_secs).map(duration::seconds);
    vec![method.clone(), sort, state.as_str().to_owned(), count.to_string(), age.unwrap_or_else(|| "-".to_owned())]
}

pub(super) async fn decide(arguments: &TaskArguments, verdict: Verdict) -> Result<Exit, CliError> {
    let TaskArguments { kind, id, delivery_id, method, state, .. } = arguments;
    if let (Some(id), Some(delivery_id)) = (id, delivery_id) {
        return decide_one(kind, id, delivery_id, verdict).await;
    }
    if matches!(verdict, Verdict::Retry) && (arguments.purge || state.contains(&WorkState::Running)) {
        return Err(CliError::usage(
            "only failing and parked work can be retried, and snoozed jobs with `--state waiting`",
        ));
    }
    let method = method.clone().unwrap_or_default();
    let selection = Selection { method, states: state.clone(), purges: arguments.purge };
    let command = async |operator| decide_all(&operator, &selection, verdict, arguments.yes).await;
    let tally = kind.operate(Needs::Host, command).await?;
    if kind.output.is_json() {
        print_json(&tally);
    } else {
        for (decision, count) in &tally.decisions {
            print(&format!("{count} {decision}"));
        }
    }
    if tally.has_more {
        eprintln!("more such work has appeared since the count; run the command again to include it");
    }
    Ok(if tally.is_success() { Exit::Ok } else { Exit::Failure })
}

async fn decide_one(kind: &KindArguments, id: &str, delivery_id: &str, verdict: Verdict) -> Result<Exit, CliError> {
    let command = async |operator: Operator| Ok(operator.decide(id, delivery_id, verdict).await?);
    match kind.operate(Needs::Host, command).await? {
        Decision::Gone => {
            let message = format!("{id:?} has no failed alarm or message, and no job, with that delivery id");
            return Err(CliError::new(Exit::Failure, message));
        }
        decision if !decision.took_effect() => return Err(CliError::new(Exit::Failure, decision.to_string())),
        decision if kind.output.is_json() => print_json(&decision),
        decision => print(&decision.to_string()),
    }
    Ok(Exit::Ok)
}

async fn decide_all(
    operator: &Operator,
    selection: &Selection,
    verdict: Verdict,
    is_confirmed: bool,
) -> Result<Tally, CliError> {
    let verb = verdict.as_str();
    // The list comes first, so that it has no work that is later than the count.
    let selected = operator.select(selection, verdict).await?;
    let mut total = 0;
    for group in count(operator).await?.iter().filter(|group| group.method == selection.method) {
        let WorkGroup { count, state, sort, .. } = group;
        let work = format!("{count} {} {}{}", state.as_str(), sort.escape_debug(), if *count == 1 { "" } else { "s" });
        if selection.covers(group) {
            eprintln!("to {verb}: {work}");
            total += count;
        } else {
            let needs_purge = matches!(verdict, Verdict::Discard) && selection.states.contains(state);
            eprintln!("not selected: {work}{}", if needs_purge { "; pass --purge to remove these" } else { "" });
            if matches!(verdict, Verdict::Discard) && *state == WorkState::Waiting && sort == "message" {
                eprintln!(
                    "those behind a discarded message will then run, unless you pass --purge, and `waiting` in --state"
                );
            }
        }
    }
    if selected.count() != total {
        total = selected.count();
        eprintln!("to {verb} in all: {total}; the other work changed its state during the count, or needs no {verb}");
    }
    if total == 0 {
        eprintln!("nothing to {verb} for the method {:?}; see --state and `beamline stored work`", selection.method);
        return Ok(Tally::default());
    }
    if !is_confirmed && !confirm(&format!("{verb} {total}?")).await {
        return Err(CliError::new(Exit::Failure, format!("nothing was changed; pass --yes to {verb} {total}")));
    }
    let mut so_far = Tally::default();
    let mut shown_at = Instant::now();
    let show_progress = |tally: &Tally| {
        so_far.clone_from(tally);
        if shown_at.elapsed() >= PROGRESS_INTERVAL {
            shown_at = Instant::now();
            eprintln!("{} of {total}", tally.total());
        }
    };
    let result = operator.decide_selected(&selected, show_progress).await;
    if result.is_err() {
        for (decision, count) in &so_far.decisions {
            eprintln!("{count} {decision}");
        }
        eprintln!("stopped after {} of {total}; it is safe to run the command again", so_far.total());
    }
    Ok(result?)
}

/// Returns `false` without a terminal.
async fn confirm(question: &str) -> bool {
    if !std::io::stdin().is_terminal() {
        return false;
    }
    eprint!("{question} [y/N] ");
    let answer = tokio::task::spawn_blocking(|| std::io::stdin().lines().next()).await;
    matches!(answer, Ok(Some(Ok(line))) if ["y", "yes"].contains(&line.trim().to_lowercase().as_str()))
}
