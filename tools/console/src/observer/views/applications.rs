//! The applications on a node, and the supervision tree of one application.

use beamline_observe::Subject;
use beamline_observe::application::{Branch, applications as read, tree as read_tree};
use beamline_observe::trouble::Trouble;

use super::super::sheet::{Cell, Column, Goes, Row, Sheet, Tone};

const COLUMNS: &[Column] =
    &[Column::text("name", "Application"), Column::text("version", "Version"), Column::text("about", "What it is")];

const TREE: &[Column] = &[Column::text("process", "Process"), Column::text("pid", "Pid")];

pub(super) async fn applications(subject: &Subject<'_>) -> Result<Sheet, Trouble> {
    let ask = subject.ask();
    let looked = subject.once("applications", || read(&ask)).await?;
    let rows = looked.value.iter().map(|application| {
        let texts = [&application.name, &application.version, &application.description];
        Row::new(&application.name, texts.map(Cell::text)).goes(Goes::Application(application.name.clone()))
    });
    let rows: Vec<Row> = rows.collect();
    let summary = super::all(rows.len(), "application", "applications");
    Ok(Sheet { columns: COLUMNS, rows, summary, took: Some(looked.took), ..Sheet::default() })
}

pub(super) async fn tree(subject: &Subject<'_>, name: &str) -> Result<Sheet, Trouble> {
    let ask = subject.ask();
    let looked = match subject.once_in_turn(&format!("tree {name}"), || read_tree(&ask, name)).await {
        Err(trouble) if trouble.is_missing() => {
            let note = subject.identity().without_observer().map(str::to_owned).unwrap_or_else(|| trouble.to_string());
            return Ok(Sheet { columns: TREE, notes: vec![note], ..Sheet::default() });
        }
        looked => looked?,
    };
    let mut rows = Vec::new();
    let mut notes = Vec::new();
    match looked.value.as_ref() {
        Some(root) => {
            add_rows(root, 0, subject, &mut rows);
            let omitted = root.left_out();
            notes.extend((omitted > 0).then(|| format!("{omitted} more processes are not shown.")));
        }
        None => notes.push("This application has no processes.".to_owned()),
    }
    let summary = super::all(rows.len(), "process", "processes");
    Ok(Sheet { columns: TREE, rows, summary, notes, took: Some(looked.took), ..Sheet::default() })
}

fn add_rows(branch: &Branch, depth: usize, subject: &Subject<'_>, rows: &mut Vec<Row>) {
    let pid = branch.pid.clone();
    let cells = [
        Cell::text(format!("{}{}", "  ".repeat(depth), branch.name)),
        Cell::text(pid.clone().unwrap_or_default()).tone(Tone::Quiet),
    ];
    let goes = pid.map(|pid| Goes::Process { node: subject.name().clone(), pid });
    rows.push(Row::new(format!("{depth} {}", branch.name), cells).goes(goes));
    branch.below.iter().for_each(|branch| add_rows(branch, depth + 1, subject, rows));
}
