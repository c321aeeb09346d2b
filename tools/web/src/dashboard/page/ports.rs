//! The ports page: a node's ports and sockets.

use maud::{Markup, html};
use serde::{Deserialize, Serialize};

use super::super::view::link::{self, PageUrl};
use super::super::view::table::{Column, Direction, Sorting, by_text, filters, limit, matches_search};
use super::super::view::unit;
use super::lookup::{NodeParam, find_node, note};
use crate::site::{Page, Problem, Site};
use beamline_observe::port::{Port, Ports as PortList, Socket, ports};
use beamline_observe::selection::Selector;

/// `/n/{node}/ports`
pub(super) struct Ports;

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Params {
    node: NodeParam,
    sort: Option<String>,
    dir: Option<Direction>,
    #[serde(default)]
    q: String,
    limit: Option<usize>,
    refresh: Option<String>,
}

const COLUMNS: &[Column<Port>] = &[
    Column::text("port", "Port", "As the node itself prints it.")
        .by(|a, b| (a.id.len(), &a.id).cmp(&(b.id.len(), &b.id))),
    Column::text("name", "Name", "Its driver, or the command of the program behind it.")
        .by(|a, b| by_text(&a.name, &b.name)),
    Column::text("", "Owner", "The process that it belongs to."),
    Column::number("received", "Received", "Bytes that came in.").by(|a, b| a.received.cmp(&b.received)),
    Column::number("sent", "Sent", "Bytes that went out.").by(|a, b| a.sent.cmp(&b.sent)),
    Column::number("queue", "Queue", "Bytes that wait to be sent.").by(|a, b| a.queue.cmp(&b.queue)),
    Column::text("", "Local", "This end of a network connection."),
    Column::text("", "Remote", "The other end."),
    Column::number("", "OS pid", "Of the program behind it."),
];

impl Params {
    fn sorting(&self) -> Sorting<Port> {
        Sorting::new(COLUMNS, 3, self.sort.as_deref(), self.dir)
    }
}

/// The page's data, also served as JSON. The search, sort order and row limit are already applied.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    node: String,
    total: usize,
    matched: usize,
    ports: Vec<Port>,
    /// The number of sockets opened with the `socket` module.
    sockets_total: usize,
    sockets: Vec<Socket>,
    note: Option<&'static str>,
}

impl Page for Ports {
    type Params = Params;
    type View = View;
    const PATH: &'static str = "/n/{node}/ports";

    async fn load(site: &Site, params: &Params) -> Result<View, Problem> {
        let observed = find_node(site, &params.node).await?;
        let (client, q, sorting) = (observed.client(), params.q.clone(), params.sorting());
        let selector = Selector {
            fits: move |port: &Port| {
                let fields = [port.local.as_deref(), port.remote.as_deref(), port.owner.as_deref()];
                matches_search(&port.name, &q)
                    || matches_search(&port.id, &q)
                    || fields.into_iter().flatten().any(|field| matches_search(field, &q))
            },
            order: move |rows: &mut Vec<Port>| sorting.order(rows),
            most: limit(params.limit),
        };
        let key = format!("ports {} {} {:?}", params.sorting().name(), selector.most, params.q);
        let (PortList { ports, sockets }, note) = observed.scan_or_default(&key, || ports(&client, selector)).await?;
        Ok(View {
            node: observed.name().to_string(),
            total: ports.total,
            matched: ports.matched,
            ports: ports.rows,
            sockets_total: sockets.total,
            sockets: sockets.rows,
            note,
        })
    }

    fn title(_params: &Params, view: &View) -> String {
        format!("Ports on {}", view.node)
    }

    fn body(site: &Site, params: &Params, view: &View) -> Markup {
        let sorting = params.sorting();
        let url = sorting.add_to(PageUrl::for_node(site, &view.node, "/ports")).set("q", &params.q);
        let url = url.set_optional("limit", params.limit.as_ref()).set_optional("refresh", params.refresh.as_ref());
        let owner = |pid: &Option<String>| match pid {
            Some(pid) => link::process(site, &view.node, pid, pid),
            None => unit::or_dash(None),
        };
        html! {
            h1 { "Ports on " (view.node) }
            (note(view.note))
            (filters(&url, &params.q, "Name, address or owner", Some(limit(params.limit))))
            div.scroll {
                table #ports {
                    caption { (view.ports.len()) " of " (view.matched) " matching, " (view.total) " in total" }
                    (sorting.head(&url))
                    tbody {
                        @for port in &view.ports {
                            tr id=(port.id) {
                                th.mono scope="row" { (port.id) }
                                td { (port.name) }
                                td { (owner(&port.owner)) }
                                td.num { (unit::bytes(port.received)) }
                                td.num { (unit::bytes(port.sent)) }
                                td.num { (unit::bytes(port.queue)) }
                                td.mono { (port.local.as_deref().unwrap_or_default()) }
                                td.mono { (port.remote.as_deref().unwrap_or_default()) }
                                td.num { (unit::or_dash(port.os_pid.map(|pid| pid.to_string()))) }
                            }
                        }
                    }
                }
            }
            @if !view.sockets.is_empty() {
                h2 { "Sockets" }
                div.scroll {
                    table #sockets {
                        caption { (view.sockets.len()) " of " (view.sockets_total) }
                        thead { tr {
                            @for label in ["Socket", "Kind", "State", "Owner"] { th scope="col" { (label) } }
                            @for label in ["Received", "Sent"] { th.num scope="col" { (label) } }
                            @for label in ["Local", "Remote"] { th scope="col" { (label) } }
                        } }
                        tbody {
                            @for socket in &view.sockets {
                                tr id=(socket.id) {
                                    th.mono scope="row" { (socket.id) }
                                    td { (socket.kind) }
                                    td { (socket.state) }
                                    td { (owner(&socket.owner)) }
                                    td.num { (unit::bytes(socket.received)) }
                                    td.num { (unit::bytes(socket.sent)) }
                                    td.mono { (socket.local.as_deref().unwrap_or_default()) }
                                    td.mono { (socket.remote.as_deref().unwrap_or_default()) }
                                }
                            }
                        }
                    }
                }
            }
        }
    }

    fn node(params: &Params) -> Option<String> {
        Some(params.node.as_str().to_owned())
    }
}
