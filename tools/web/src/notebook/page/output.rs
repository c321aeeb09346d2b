//! Renders a cell's output: printed text, the result as text or a table, errors and input prompts.

use std::time::Duration;

use beamline_elixir::{Highlight, highlight};
use beamline_livemd::{Id, Language};
use maud::{Markup, html};
use serde::{Deserialize, Serialize};

use super::cell::RenderContext;
use super::{NotebookParams, ansi, notebook_url};
use crate::notebook::run::{CellState, EvaluationId, Failure, InputRequest, Outcome, Output, Table, cell_id};
use crate::site::{Asset, Page, Problem, Site, plural};

/// The maximum number of printed lines in the page. The rest is loaded on demand, because the whole page is resent on
/// every change.
const INLINE_LINES: usize = 200;
/// The maximum number of table rows in the page.
const INLINE_ROWS: usize = 100;
/// The maximum size of a cell's printed text or table in the page.
const INLINE_BYTES: usize = 64 << 10;

/// Renders a cell's output and pending input prompts.
pub(super) fn output(context: &RenderContext<'_>, id: Id, state: Option<&CellState>) -> Markup {
    let output = state.and_then(|state| state.output.as_deref());
    html! {
        div.outputs #{ "outputs-" (id) } aria-live="polite" {
            @if let Some(output) = output {
                @if output.printed.lines > 0 || output.printed.bytes > 0 { (printed(context, id, output)) }
                @match &output.result {
                    Some(Outcome::Value { table: Some(table), .. }) => (self::table(context, id, output.evaluation, table)),
                    Some(Outcome::Value { text, table: None }) => pre.value { (value(text)) },
                    Some(Outcome::Failed(failure)) => (failed(failure)),
                    Some(Outcome::Aborted(why)) => p.aborted { "Aborted: " (why) },
                    _ => {}
                }
            }
            @for request in state.map(|state| state.input_requests.as_slice()).unwrap_or_default() { (input_prompt(context, id, request)) }
        }
    }
}

/// Renders an input prompt, with a form if the visitor is allowed to run cells.
fn input_prompt(context: &RenderContext<'_>, id: Id, request: &InputRequest) -> Markup {
    let field = format!("answer-{id}-{}", request.number);
    let prompt = html! {
        @if request.prompt.trim().is_empty() { "Input" } @else { (ansi::html(&request.prompt)) }
    };
    html! {
        @if context.can_edit {
            // `data-keep` preserves partly typed input across page updates.
            form.asks #{ "asks-" (field) } data-keep method="post" action=(context.action("run")) {
                (context.site.form_token())
                input type="hidden" name="cell" value=(id);
                input type="hidden" name="question" value=(request.number);
                label for=(field) { (prompt) }
                input #(field) name="text" autocomplete="off" autocapitalize="off" spellcheck="false";
                button.primary name="do" value="answer" type="submit" { "Send" }
                button name="do" value="end" type="submit" title="Send :eof to the cell" { "End of input" }
            }
        } @else {
            p.asks #{ "asks-" (field) } { (prompt) }
        }
    }
}

fn printed(context: &RenderContext<'_>, id: Id, output: &Output) -> Markup {
    let printed = &output.printed;
    let all = printed.retained();
    let is_done = output.result.is_some();
    // Follow the end of the output while the cell runs, and show the beginning afterwards.
    let part = if is_done { head(all) } else { tail(all) };
    let lines = |text: &str| text.lines().count();
    let hidden = lines(all).saturating_sub(lines(part));
    html! {
        @if !is_done && hidden > 0 { p.more { "… " (plural(hidden, "earlier line", "earlier lines")) } }
        @if is_done && part.len() < all.len() {
            // The script loads the full output into this element, and `data-keep` preserves it until the next run.
            div #{ "printed-" (id) "-" (output.evaluation.0) } data-keep {
                pre.printed #{ "lines-" (id) } { (ansi::html(part)) }
                (show_all_link(context, id, "line", "lines", hidden))
            }
        } @else {
            pre.printed #{ "printed-" (id) } { (ansi::html(part)) }
        }
        @if printed.discarded_lines() > 0 { p.more { (plural(printed.discarded_lines(), "more line was", "more lines were")) " discarded." } }
    }
}

/// Renders a link to the full output. With JavaScript, the link loads it into `lines-ID` or `rows-ID` instead.
fn show_all_link(context: &RenderContext<'_>, id: Id, unit: &str, units: &str, hidden: usize) -> Markup {
    let all =
        context.site.path(&format!("{}?cell={id}#{units}", notebook_url("/notebooks/output", &context.params.path)));
    html! {
        p.more {
            a href=(all) data-rest={ (units) "-" (id) } { "Show all" }
            @if hidden > 0 { " (" (plural(hidden, unit, units)) " hidden)" }
        }
    }
}

fn head(text: &str) -> &str {
    let text = &text[..text.floor_char_boundary(INLINE_BYTES)];
    text.match_indices('\n').nth(INLINE_LINES - 1).map_or(text, |(at, _)| &text[..=at])
}

fn tail(text: &str) -> &str {
    let text = &text[text.ceil_char_boundary(text.len().saturating_sub(INLINE_BYTES))..];
    let body = text.strip_suffix('\n').unwrap_or(text);
    body.rmatch_indices('\n').nth(INLINE_LINES - 1).map_or(text, |(at, _)| &text[at + 1..])
}

/// Renders a value with its own ANSI colours if it has any, and with Elixir highlighting otherwise.
fn value(text: &str) -> Markup {
    if text.contains('\u{1b}') { ansi::html(text) } else { highlighted(text, Language::Elixir, None) }
}

fn failed(failure: &Failure) -> Markup {
    html! {
        div.failure role="alert" {
            @if let Some(line) = failure.line { p { "Line " (line) } }
            pre { (ansi::html(&failure.message)) }
        }
    }
}

fn table(context: &RenderContext<'_>, id: Id, evaluation: EvaluationId, table: &Table) -> Markup {
    let shown = inline_rows(&table.rows);
    html! {
        // The script sorts and extends this table, so `data-keep` preserves it until the next run.
        div #{ "table-" (id) "-" (evaluation.0) } data-keep {
            (grid(table, shown, &format!("rows-{id}")))
            @if shown.len() < table.rows.len() { (show_all_link(context, id, "row", "rows", table.rows.len() - shown.len())) }
        }
        (count(table))
    }
}

/// Returns the leading rows that fit in the page.
fn inline_rows(rows: &[Vec<String>]) -> &[Vec<String>] {
    let mut bytes = 0;
    let fits = |row: &&Vec<String>| {
        bytes += row.iter().map(String::len).sum::<usize>();
        bytes <= INLINE_BYTES
    };
    let count = rows.iter().take(INLINE_ROWS).take_while(fits).count();
    &rows[..count.max(1).min(rows.len())]
}

fn grid(table: &Table, rows: &[Vec<String>], name: &str) -> Markup {
    html! {
        div.scroll.data tabindex="0" role="region" aria-label="Table" {
            table data-sortable {
                thead { tr { @for column in &table.columns { th scope="col" { (column) } } } }
                tbody #(name) { @for row in rows { tr { @for cell in row { td { (cell) } } } } }
            }
        }
    }
}

fn count(table: &Table) -> Markup {
    let kept = table.rows.len() as u64;
    html! {
        p.more {
            (table.total_rows) @if table.total_rows == 1 { " row" } @else { " rows" }
            @if kept < table.total_rows { " (truncated to " (kept) ")" }
        }
    }
}

/// Renders source code with syntax highlighting, and marks the line that caused an error.
pub(super) fn highlighted(source: &str, language: Language, error_at: Option<usize>) -> Markup {
    let parts = if language == Language::Elixir { highlight(source) } else { Vec::new() };
    let error_at = error_at.and_then(|line| {
        let starts = std::iter::once(0).chain(source.match_indices('\n').map(|(at, _)| at + 1));
        starts.take(line).nth(line.checked_sub(1)?)
    });
    let mut pieces: Vec<(usize, usize, &str)> = Vec::new();
    let mut done = 0;
    let mut push = |start: usize, end: usize, class: &'static str| match error_at {
        Some(at) if start < at && at < end => pieces.extend([(start, at, class), (at, end, class)]),
        _ if start < end => pieces.push((start, end, class)),
        _ => {}
    };
    for (span, kind) in parts {
        push(done, span.start, "");
        push(span.start.max(done), span.end, class(kind));
        done = span.end.max(done);
    }
    push(done, source.len(), "");
    let is_marked = |start: usize| error_at == Some(start);
    html! {
        @for (start, end, class) in &pieces {
            @if is_marked(*start) { span.wrong {} }
            @if class.is_empty() { (source.get(*start..*end).unwrap_or_default()) }
            @else { span class=(class) { (source.get(*start..*end).unwrap_or_default()) } }
        }
    }
}

fn class(kind: Highlight) -> &'static str {
    match kind {
        Highlight::Keyword => "k",
        Highlight::Constant | Highlight::Identifier => "c",
        Highlight::Atom => "a",
        Highlight::Module => "m",
        Highlight::Function => "f",
        Highlight::Number => "n",
        Highlight::String => "s",
        Highlight::Operator => "o",
        Highlight::Comment => "h",
        Highlight::Error => "e",
        _ => "",
    }
}

/// Formats a cell's run time.
pub(super) fn duration(took: Duration) -> String {
    match took.as_secs_f64() {
        seconds if seconds < 0.001 => "< 1 ms".to_owned(),
        seconds if seconds < 1.0 => format!("{:.0} ms", seconds * 1000.0),
        seconds if seconds < 60.0 => format!("{seconds:.1} s"),
        seconds => format!("{} min {:.0} s", (seconds / 60.0).floor(), seconds % 60.0),
    }
}

/// The page that shows all the retained output of one cell.
pub(super) struct FullOutput;

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Params {
    path: String,
    cell: String,
}

#[derive(Debug, Serialize)]
pub(super) struct View {
    cell: String,
    printed: String,
    left_out: u64,
    table: Option<Table>,
}

impl Page for FullOutput {
    type Params = Params;
    type View = View;

    const PATH: &'static str = "/notebooks/output/{*path}";
    const ASSETS: &'static [&'static Asset] = super::editor::ASSETS;

    async fn load(site: &Site, params: &Params) -> Result<View, Problem> {
        let session = NotebookParams { path: params.path.clone(), epoch: None }.session(site).await?;
        let id: Id = params.cell.parse().map_err(|_| Problem::bad_request("invalid cell ID"))?;
        let cells = session.engine().changes_since(0).cells;
        let output = cells.into_iter().find(|cell| cell.id == cell_id(id)).and_then(|cell| cell.output);
        let output = output.ok_or_else(|| Problem::not_found("The cell has no output."))?;
        let printed = output.printed.retained().to_owned();
        let table = match &output.result {
            Some(Outcome::Value { table, .. }) => table.clone(),
            _ => None,
        };
        Ok(View { cell: params.cell.clone(), printed, left_out: output.printed.discarded_lines(), table })
    }

    fn title(params: &Params, _: &View) -> String {
        format!("Output · {}", params.path)
    }

    fn body(site: &Site, params: &Params, view: &View) -> Markup {
        html! {
            div.outputs {
                p { a href={ (site.path(&notebook_url("/notebook", &params.path))) "#cell-" (view.cell) } { "Back to the notebook" } }
                @if !view.printed.is_empty() { pre.printed #lines { (ansi::html(&view.printed)) } }
                @if view.left_out > 0 { p.more { (plural(view.left_out, "more line was", "more lines were")) " discarded." } }
                @if let Some(table) = &view.table { (grid(table, &table.rows, "rows")) (count(table)) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_inline_rows_and_bytes() {
        let rows = |count: usize, bytes: usize| vec![vec!["x".repeat(bytes)]; count];
        let shown = |count: usize, bytes: usize| inline_rows(&rows(count, bytes)).len();
        assert_eq!(
            (shown(1000, 1), shown(1000, 1000), shown(9, 2 * INLINE_BYTES), shown(0, 0)),
            (INLINE_ROWS, INLINE_BYTES / 1000, 1, 0)
        );
        let line = format!("a{}", "ž".repeat(INLINE_BYTES));
        assert!(head(&line).len() <= INLINE_BYTES && tail(&line).len() <= INLINE_BYTES);
    }
}
