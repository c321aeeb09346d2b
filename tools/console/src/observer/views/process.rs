//! The tabs of one process: details, links, stack and, with permission, its messages, dictionary and state.

use beamline_observe::Subject;
use beamline_observe::process::{Detail, Related, Reveals, detail, parse, reveal};
use beamline_observe::trouble::Trouble;
use beamline_observe::unit;

use super::super::place::Tab;
use super::super::sheet::{Cell, Column, Goes, Row, Sheet, Tone, plain_count};

const INFO: &[Column] = &[Column::text("what", "Property"), Column::text("value", "Value")];
const LINKS: &[Column] = &[Column::text("tie", "Relation"), Column::text("with", "Target")];
const STACK: &[Column] = &[Column::text("function", "Function (innermost first)")];
const TEXT: &[Column] = &[Column::text("text", "")];

pub(super) async fn process(subject: &Subject<'_>, pid: &str, tab: Tab, may_reveal: bool) -> Result<Sheet, Trouble> {
    let process = parse(pid, subject.name(), subject.identity())?;
    let ask = subject.ask();
    let secret = match tab {
        Tab::Info | Tab::Links | Tab::Stack => None,
        Tab::Messages => Some(Reveals::Messages),
        Tab::Dictionary => Some(Reveals::Dictionary),
        Tab::State => Some(Reveals::State),
    };
    if let Some(secret) = secret {
        if !may_reveal {
            let note = "This tab may contain secrets. Restart the observer with --reveal to show it.";
            return Ok(Sheet { columns: TEXT, notes: vec![note.to_owned()], ..Sheet::default() });
        }
        let text = reveal(&ask, &process, secret).await?;
        let lines = text.lines().enumerate();
        let rows = lines.map(|(number, line)| Row::new(number.to_string(), [Cell::text(line)])).collect();
        return Ok(Sheet { columns: TEXT, rows, ..Sheet::default() });
    }
    let looked = subject.once(&format!("process {pid}"), || detail(&ask, &process)).await?;
    let Some(detail) = looked.value.as_ref() else {
        return Err(Trouble::Absent { what: format!("{pid} is no longer running on {}.", subject.name()) });
    };
    let (columns, rows) = match tab {
        Tab::Links => (LINKS, links(detail)),
        Tab::Stack => {
            let calls = detail.stack_trace.iter().enumerate();
            (STACK, calls.map(|(index, call)| Row::new(index.to_string(), [Cell::text(call)])).collect())
        }
        _ => (INFO, info(detail)),
    };
    let more = (detail.more > 0).then(|| format!("{} more links and monitors are not shown.", detail.more));
    let notes = more.into_iter().collect();
    Ok(Sheet { columns, rows, notes, took: Some(looked.took), ..Sheet::default() })
}

fn info(detail: &Detail) -> Vec<Row> {
    let bytes = |bytes: Option<u64>| bytes.map(unit::bytes);
    let words = |words: Option<u64>| words.map(|words| format!("{} words", plain_count(words)));
    let related = |related: &Option<Related>| related.as_ref().map(|related| related.text.clone());
    let facts = [
        ("Name", detail.name.clone()),
        ("Label", detail.label.clone()),
        ("Initial call", detail.initial_call.clone()),
        ("Current function", detail.current.clone()),
        ("Status", detail.status.clone()),
        ("Queued messages", detail.queue.map(plain_count)),
        ("Memory", bytes(detail.memory)),
        ("Heap", words(detail.heap)),
        ("Total heap", words(detail.total_heap)),
        ("Stack", words(detail.stack)),
        ("Reductions", detail.reductions.map(plain_count)),
        ("Traps exits", detail.trap_exit.map(|it| if it { "yes" } else { "no" }.to_owned())),
        ("Priority", detail.priority.clone()),
        ("Group leader", related(&detail.group_leader)),
        ("Parent", related(&detail.parent)),
        ("Error handler", detail.error_handler.clone()),
    ];
    let rows = facts.into_iter().filter_map(|(label, value)| {
        let relation = match label {
            "Group leader" => detail.group_leader.as_ref(),
            "Parent" => detail.parent.as_ref(),
            _ => None,
        };
        Some(Row::new(label, [Cell::text(label).tone(Tone::Quiet), Cell::text(value?)]).goes(relation.and_then(goes)))
    });
    let gc_rows = detail.garbage_collection.iter().map(|(key, value)| {
        let label = format!("GC {key}");
        Row::new(label.clone(), [Cell::text(label).tone(Tone::Quiet), Cell::text(value)])
    });
    rows.chain(gc_rows).collect()
}

fn links(detail: &Detail) -> Vec<Row> {
    let relations =
        [("linked with", &detail.links), ("monitors", &detail.monitors), ("monitored by", &detail.monitored_by)];
    let rows =
        relations.into_iter().flat_map(|(relation, related)| related.iter().map(move |related| (relation, related)));
    let row = |(index, (relation, related)): (usize, (&str, &Related))| {
        Row::new(index.to_string(), [Cell::text(relation).tone(Tone::Quiet), Cell::text(&related.text)])
            .goes(goes(related))
    };
    rows.enumerate().map(row).collect()
}

fn goes(related: &Related) -> Option<Goes> {
    Some(Goes::Process { node: related.node.as_ref()?.parse().ok()?, pid: related.pid.clone()? })
}
