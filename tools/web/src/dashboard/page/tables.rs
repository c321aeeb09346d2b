//! The ETS page: a node's tables, without their contents.

use maud::{Markup, html};
use serde::{Deserialize, Serialize};

use super::super::view::link::{self, Address};
use super::super::view::table::{Column, Direction, Sorting, by_text, filters, has, limit};
use super::super::view::unit;
use super::subject::{Named, note, subject};
use crate::site::{Page, Problem, Site};
use beamline_observe::pick::Wanted;
use beamline_observe::table::{Table, Tables as TableList, tables};

/// `/n/{node}/ets`
pub(super) struct Tables;

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Asked {
    node: Named,
    sort: Option<String>,
    dir: Option<Direction>,
    #[serde(default)]
    q: String,
    limit: Option<usize>,
    /// Whether to include system and private tables.
    #[serde(default)]
    all: bool,
    refresh: Option<String>,
}

const COLUMNS: &[Column<Table>] = &[
    Column::text("name", "Table", "Its name; of one without, its reference.").by(|a, b| by_text(&a.name, &b.name)),
    Column::text(
        "",
        "Protection",
        "Who may read and write: public all, protected its owner writes, private its owner alone.",
    ),
    Column::text("", "Type", "How many objects may have the same key."),
    Column::number("size", "Objects", "How many are in it.").by(|a, b| a.size.cmp(&b.size)),
    Column::number("memory", "Memory", "Bytes.").by(|a, b| a.memory.cmp(&b.memory)),
    Column::text("", "Owner", "The table ends with it."),
];

impl Asked {
    fn sorting(&self) -> Sorting<Table> {
        Sorting::of(COLUMNS, 4, self.sort.as_deref(), self.dir)
    }
}

/// The page's data, also served as JSON. The search, sort order and row limit are already applied.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    node: String,
    total: usize,
    matched: usize,
    memory_bytes: u64,
    tables: Vec<Table>,
    note: Option<&'static str>,
}

impl Page for Tables {
    type Ask = Asked;
    type View = View;
    const PATH: &'static str = "/n/{node}/ets";

    async fn load(site: &Site, ask: &Asked) -> Result<View, Problem> {
        let subject = subject(site, &ask.node).await?;
        let (question, q, sorting) = (subject.ask(), ask.q.clone(), ask.sorting());
        let selection = Wanted {
            fits: move |table: &Table| {
                has(&table.name, &q) || table.owner_name.as_ref().is_some_and(|name| has(name, &q))
            },
            order: move |rows: &mut Vec<Table>| sorting.order(rows),
            most: limit(ask.limit),
        };
        let key = format!("tables {} {} {} {:?}", ask.all, ask.sorting().name(), selection.most, ask.q);
        let (TableList { tables, memory }, note) =
            subject.once_if_told(&key, || tables(&question, ask.all, selection)).await?;
        Ok(View {
            node: subject.name().to_string(),
            total: tables.total,
            matched: tables.matched,
            memory_bytes: memory,
            tables: tables.rows,
            note,
        })
    }

    fn title(_ask: &Asked, view: &View) -> String {
        format!("ETS tables on {}", view.node)
    }

    fn body(site: &Site, ask: &Asked, view: &View) -> Markup {
        let sorting = ask.sorting();
        let here = sorting.kept(Address::of_node(site, &view.node, "/ets")).set("q", &ask.q);
        let here = here.set("all", if ask.all { "true" } else { "" });
        let here = here.keep("limit", ask.limit.as_ref()).keep("refresh", ask.refresh.as_ref());
        html! {
            h1 { "ETS tables on " (view.node) }
            (note(view.note))
            (filters(&here, &ask.q, "Table or owner name", Some(limit(ask.limit))))
            p.hint {
                @if ask.all {
                    a href=(here.clone().set("all", "").href()) { "Hide system and private tables" }
                } @else {
                    a href=(here.clone().set("all", "true").href()) { "Include system and private tables" }
                }
            }
            div.scroll {
                table #tables {
                    caption { (view.tables.len()) " of " (view.matched) ", " (unit::bytes(view.memory_bytes)) " in total" }
                    (sorting.head(&here))
                    tbody {
                        @for table in &view.tables {
                            tr id={ "t-" (table.id.as_ref().unwrap_or(&table.name)) } {
                                th scope="row" { (table.name) @if let Some(id) = &table.id { " " span.quiet.mono { (id) } } }
                                td { (table.protection) }
                                td { (table.kind) @if table.is_compressed { ", compressed" } }
                                td.num { (unit::count(table.size)) }
                                td.num { (unit::bytes(table.memory)) }
                                td {
                                    @if let Some(owner) = &table.owner {
                                        (link::process(site, &view.node, owner, table.owner_name.as_ref().unwrap_or(owner)))
                                    }
                                }
                            }
                        }
                    }
                }
            }
        }
    }

    fn node(ask: &Asked) -> Option<String> {
        Some(ask.node.as_str().to_owned())
    }
}
