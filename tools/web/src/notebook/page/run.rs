//! Running cells, cancelling them and sending them input.

use beamline_livemd::Id;
use beamline_proto::NodeName;
use serde::Deserialize;
use serde_json::json;

use super::Which;
use super::written::Written;
use crate::notebook::run::{Ask, cell_id, section_id};
use crate::site::{Action, Done, Eval, Permit, Problem, Site};

/// The action that runs or cancels cells, or replies to an input prompt.
pub(super) struct Run;

#[derive(Debug, Deserialize)]
pub(super) struct Form {
    #[serde(rename = "do")]
    command: String,
    #[serde(default, deserialize_with = "super::edit::number")]
    cell: Option<Id>,
    #[serde(default, deserialize_with = "super::edit::number")]
    section: Option<Id>,
    /// The number of the input request that `text` replies to.
    #[serde(default, deserialize_with = "super::edit::number")]
    question: Option<u64>,
    #[serde(default)]
    text: String,
    #[serde(flatten)]
    written: Written,
}

impl Action for Run {
    type Power = Eval;
    type Ask = Which;
    type Form = Form;

    const PATH: &'static str = "/notebooks/run/{*path}";

    async fn act(site: &Site, permit: Permit<Eval>, which: Which, form: Form) -> Result<Done, Problem> {
        let session = which.session(site).await?;
        let not_found = || Problem::not_found("The cell no longer exists. Someone else deleted it.");
        form.written.put(&session, form.cell)?;
        let engine = session.engine();
        let scope = match form.command.as_str() {
            "run" => Some(Ask::Cell(cell_id(form.cell.ok_or_else(not_found)?))),
            "section" => Some(Ask::Section(section_id(form.section.ok_or_else(not_found)?))),
            "stale" => Some(Ask::Stale),
            "all" => Some(Ask::All),
            "cancel" => {
                engine.cancel(cell_id(form.cell.ok_or_else(not_found)?));
                None
            }
            "answer" | "end" => {
                let is_eof = form.command == "end";
                if form.text.contains(['\n', '\r']) {
                    return Err(Problem::bad_address("input must be a single line"));
                }
                let cell = cell_id(form.cell.ok_or_else(not_found)?);
                let expired = || Problem::not_found("The cell is no longer waiting for this input.");
                if !engine.answer(
                    cell,
                    form.question.ok_or_else(expired)?,
                    Some(form.text.as_str()).filter(|_| !is_eof),
                ) {
                    return Err(expired());
                }
                let runtime = engine.since(u64::MAX).runtime;
                permit.audit("answer", runtime.node().map_or("", NodeName::as_str), session.path());
                None
            }
            "cancel-all" => {
                engine.cancel_all();
                None
            }
            other => return Err(Problem::bad_address(format!("unknown cell command {other:?}"))),
        };
        if let Some(scope) = scope
            && !engine.run(scope, &permit)
        {
            return Err(Problem::Refused {
                what: "Cannot run cells: the notebook is not attached to a node.".to_owned(),
                advice: "attach to a node in the sidebar".to_owned(),
            });
        }
        let path = form.cell.map_or_else(|| which.page(), |cell| format!("{}#cell-{cell}", which.page()));
        Ok(Done::Told { path, json: json!({ "number": session.number() }) })
    }
}
