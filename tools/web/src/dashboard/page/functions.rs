//! The functions page: a node's loaded modules and their exports.

use futures_util::future::join_all;
use maud::{Markup, html};
use serde::{Deserialize, Serialize};

use super::super::view::link::Address;
use super::super::view::table::{filters, has, limit};
use super::subject::{Named, subject};
use crate::site::{Page, Problem, Site, plural};
use beamline_observe::identity::Kind;
use beamline_observe::module::{Function, Module, functions, modules};
use beamline_observe::trouble::Trouble;

/// `/n/{node}/functions`
pub(super) struct Functions;

/// The maximum number of modules whose functions are listed up front. Applies to Rust nodes, which have few modules.
const MAX_EXPANDED: usize = 200;

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Asked {
    node: Named,
    /// The module to expand, by its atom name, such as `Elixir.Enum`.
    module: Option<String>,
    #[serde(default)]
    q: String,
    limit: Option<usize>,
    refresh: Option<String>,
}

/// The page's data, also served as JSON.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    node: String,
    total: usize,
    modules: Vec<ModuleRow>,
}

/// A module, with its exports if they were loaded.
#[derive(Debug, Clone, Serialize)]
struct ModuleRow {
    #[serde(flatten)]
    module: Module,
    functions: Option<Vec<Function>>,
}

impl Page for Functions {
    type Ask = Asked;
    type View = View;
    const PATH: &'static str = "/n/{node}/functions";

    async fn load(site: &Site, ask: &Asked) -> Result<View, Problem> {
        let subject = subject(site, &ask.node).await?;
        let question = subject.ask();
        let expand_all = subject.identity().kind == Kind::Rust;
        let key = format!("modules {expand_all}");
        let looked = subject.once(&key, || async {
            let all = modules(&question).await?;
            let exports =
                all.iter().take(if expand_all { MAX_EXPANDED } else { 0 }).map(|row| functions(&question, &row.atom));
            let exports: Vec<Vec<Function>> = join_all(exports).await.into_iter().collect::<Result<_, Trouble>>()?;
            let mut exports = exports.into_iter();
            Ok(all.into_iter().map(|module| ModuleRow { module, functions: exports.next() }).collect::<Vec<_>>())
        });
        let looked = looked.await?;
        let is_match = |row: &&ModuleRow| {
            let has_function = row.functions.iter().flatten().any(|function| has(&function.name, &ask.q));
            has(&row.module.name, &ask.q) || has_function || ask.module.as_ref() == Some(&row.module.atom)
        };
        let mut shown: Vec<ModuleRow> = looked.value.iter().filter(is_match).cloned().collect();
        if let Some(selected) = &ask.module {
            // Reject unknown names here, because the node would create an atom for each one.
            let found = shown.iter().position(|row| row.module.atom == *selected);
            let index = found
                .ok_or_else(|| Problem::not_found(format!("Module {selected} is not loaded on {}.", subject.name())))?;
            let mut expanded = shown.remove(index);
            expanded.functions = Some(functions(&question, selected).await?);
            shown.insert(0, expanded);
        }
        shown.truncate(limit(ask.limit));
        Ok(View { node: subject.name().to_string(), total: looked.value.len(), modules: shown })
    }

    fn title(_ask: &Asked, view: &View) -> String {
        format!("Functions on {}", view.node)
    }

    fn body(site: &Site, ask: &Asked, view: &View) -> Markup {
        let here = Address::of_node(site, &view.node, "/functions").set("q", &ask.q);
        let here = here.keep("limit", ask.limit.as_ref());
        let here = here.keep("refresh", ask.refresh.as_ref());
        html! {
            h1 { "Functions on " (view.node) }
            p.hint { "Exported functions. Other nodes can call them if access rules allow it." }
            (filters(&here, &ask.q, "Module name", Some(limit(ask.limit))))
            div.scroll {
                table #modules {
                    caption { (view.modules.len()) " of " (plural(view.total, "module", "modules")) }
                    thead { tr { th scope="col" { "Module" } th scope="col" { "Exports" } } }
                    tbody {
                        @for row in &view.modules {
                            tr id={ "m-" (row.module.atom) } {
                                th scope="row" { a.mono href=(here.clone().set("module", &row.module.atom).href()) { (row.module.name) } }
                                td.mono {
                                    @match &row.functions {
                                        Some(all) => @for function in all { (function.name) "/" (function.arity) " " },
                                        None => a.quiet href=(here.clone().set("module", &row.module.atom).href()) { "Show functions" },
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
