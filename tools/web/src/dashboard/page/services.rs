//! The services page: the replicas on all members, with their load and errors.

use beamline_node::NodeName;
use beamline_observe::ObservedNode;
use beamline_observe::error::QueryError;
use beamline_observe::service::{ReplicaRow, replicas};
use futures_util::future::join_all;
use maud::{Markup, html};
use serde::Serialize;

use super::super::view::{link, unit};
use super::lookup::note;
use crate::site::{NoParams, Page, Problem, Site, plural};

/// `/services`
pub(super) struct Services;

/// The page's data, also served as JSON.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    /// Sorted by service and node.
    replicas: Vec<ReplicaRow>,
    /// Why members are missing.
    problems: Vec<String>,
}

async fn query(site: &Site, node: &NodeName) -> Result<Vec<ReplicaRow>, QueryError> {
    let observed = ObservedNode::of(site.sampler(), node).await?;
    let client = observed.client();
    Ok(observed.query("services", || replicas(&client)).await?.value.to_vec())
}

impl Page for Services {
    type Params = NoParams;
    type View = View;
    const PATH: &'static str = "/services";

    async fn load(site: &Site, _params: &NoParams) -> Result<View, Problem> {
        let members = site.sampler().cluster().await.members;
        let mut view = View { replicas: Vec::new(), problems: Vec::new() };
        for result in join_all(members.iter().map(|member| query(site, &member.name))).await {
            match result {
                Ok(rows) => view.replicas.extend(rows),
                Err(error) => view.problems.push(error.to_string()),
            }
        }
        view.replicas.sort_by(|one, other| (&one.service, &one.node).cmp(&(&other.service, &other.node)));
        Ok(view)
    }

    fn title(_params: &NoParams, _view: &View) -> String {
        "Services".to_owned()
    }

    fn body(site: &Site, _params: &NoParams, view: &View) -> Markup {
        html! {
            h1 { "Services" }
            p.hint {
                "Each replica counts the calls of service clients since it started. "
                "Errors raised, timed out or were cancelled. Refused calls did not run."
            }
            @for problem in &view.problems { (note(Some(&format!("Replicas may be missing: {problem}")))) }
            @if view.replicas.is_empty() { p { "No responding node serves a module." } }
            @for replicas in view.replicas.chunk_by(|one, other| one.service == other.service) {
                (service(site, replicas))
            }
        }
    }
}

fn service(site: &Site, replicas: &[ReplicaRow]) -> Markup {
    html! {
        section {
            h2 { (replicas[0].service) }
            div.scroll {
                table {
                    caption { (plural(replicas.len(), "replica", "replicas")) }
                    thead {
                        tr {
                            th scope="col" { "Replica and function" }
                            @for heading in ["Clients", "Running or queued", "Calls", "Errors", "Refused"] {
                                th.num scope="col" { (heading) }
                            }
                        }
                    }
                    @for replica in replicas {
                        tbody {
                            tr {
                                th scope="row" { (link::node(site, &replica.node)) }
                                td.num { (unit::count(replica.clients)) }
                                (counts([replica.running, replica.calls, replica.errors, replica.refused]))
                            }
                            @for function in replica.functions.iter().filter(|function| function.calls > 0 || function.running > 0) {
                                tr.quiet {
                                    td.mono { (function.name) "/" (function.arity) }
                                    td {}
                                    (counts([function.running, function.calls, function.errors, function.refused]))
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}

fn counts(counts: [u64; 4]) -> Markup {
    html! { @for count in counts { td.num { (unit::count(count)) } } }
}
