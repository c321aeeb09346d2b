//! The ports page: a node's ports and sockets.

use maud::{Markup, html};
use serde::{Deserialize, Serialize};

use super::super::view::link::{self, Address};
use super::super::view::table::{Column, Direction, Sorting, by_text, filters, has, limit};
use super::super::view::unit;
use super::subject::{Named, note, subject};
use crate::site::{Page, Problem, Site};
use beamline_observe::pick::Wanted;
use beamline_observe::port::{Port, Ports as PortList, Socket, ports};

/// `/n/{node}/ports`
pub(super) struct Ports;

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Asked {
    node: Named,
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

impl Asked {
    fn sorting(&self) -> Sorting<Port> {
        Sorting::of(COLUMNS, 3, self.sort.as_deref(), self.dir)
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
    type Ask = Asked;
    type View = View;
    const PATH: &'static str = "/n/{node}/ports";

    async fn load(site: &Site, ask: &Asked) -> Result<View, Problem> {
        let subject = subject(site, &ask.node).await?;
        let (question, q, sorting) = (subject.ask(), ask.q.clone(), ask.sorting());
        let selection = Wanted {
            fits: move |port: &Port| {
                let fields = [port.local.as_deref(), port.remote.as_deref(), port.owner.as_deref()];
                has(&port.name, &q) || has(&port.id, &q) || fields.into_iter().flatten().any(|field| has(field, &q))
            },
            order: move |rows: &mut Vec<Port>| sorting.order(rows),
            most: limit(ask.limit),
        };
        let key = format!("ports {} {} {:?}", ask.sorting().name(), selection.most, ask.q);
        let (PortList { ports, sockets }, note) = subject.once_if_told(&key, || ports(&question, selection)).await?;
        Ok(View {
            node: subject.name().to_string(),
            total: ports.total,
            matched: ports.matched,
            ports: ports.rows,
            sockets_total: sockets.total,
            sockets: sockets.rows,
            note,
        })
    }

    fn title(_ask: &Asked, view: &View) -> String {
        format!("Ports on {}", view.node)
    }

    fn body(site: &Site, ask: &Asked, view: &View) -> Markup {
        let sorting = ask.sorting();
        let here = sorting.kept(Address::of_node(site, &view.node, "/ports")).set("q", &ask.q);
        let here = here.keep("limit", ask.limit.as_ref()).keep("refresh", ask.refresh.as_ref());
        let owner = |pid: &Option<String>| match pid {
            Some(pid) => link::process(site, &view.node, pid, pid),
            None => unit::or_dash(None),
        };
        html! {
            h1 { "Ports on " (view.node) }
            (note(view.note))
            (filters(&here, &ask.q, "Name, address or owner", Some(limit(ask.limit))))
            div.scroll {
                table #ports {
                    caption { (view.ports.len()) " of " (view.matched) " matching, " (view.total) " in total" }
                    (sorting.head(&here))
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

    fn node(ask: &Asked) -> Option<String> {
        Some(ask.node.as_str().to_owned())
    }
}
