//! The ports and sockets of a node.

use beamline_node::NodeName;
use beamline_observe::ObservedNode;
use beamline_observe::error::QueryError;
use beamline_observe::port::{Port, Ports, Socket, ports};
use beamline_observe::selection::Selector;

use super::super::page::View;
use super::super::sheet::{Cell, Column, Order, Row, Sheet, Target};
use super::{LoadOptions, MAX_ROWS, count};

pub(super) const COLUMNS: &[Column] = &[
    Column::text("id", "Id"),
    Column::text("kind", "Kind"),
    Column::text("owner", "Owner"),
    Column::number("received", "Received"),
    Column::number("sent", "Sent"),
    Column::number("queue", "Waiting"),
    Column::text("local", "Here"),
    Column::text("remote", "There"),
];

pub(super) async fn network(observed: &ObservedNode<'_>, options: &LoadOptions) -> Result<Sheet, QueryError> {
    let (client, order, search) = (observed.client(), options.order(View::Network), options.search.as_str());
    let fits = |port: &Port| {
        let texts = [&port.id, &port.name].into_iter().chain(&port.owner).chain(&port.local).chain(&port.remote);
        search.is_empty() || texts.into_iter().any(|text| text.to_lowercase().contains(search))
    };
    let selector =
        Selector { fits, order: |rows: &mut Vec<Port>| rows.sort_by(|a, b| compare(order, a, b)), most: MAX_ROWS };
    let key = format!("ports {order:?} {search}");
    let (found, note): (Ports, _) = observed.scan_or_default(&key, || async { ports(&client, selector).await }).await?;
    let node = observed.name();
    let sockets = found.sockets.rows.iter().map(|socket| socket_row(socket, node));
    let rows: Vec<Row> = found.ports.rows.iter().map(|port| port_row(port, node)).chain(sockets).collect();
    let summary = count(rows.len(), found.ports.total + found.sockets.total, "port or socket", "ports and sockets");
    Ok(Sheet {
        columns: COLUMNS,
        rows,
        summary,
        notes: note.map(str::to_owned).into_iter().collect(),
        ..Sheet::default()
    })
}

/// Compares two ports the way their rows would compare, for selecting the top rows.
fn compare(order: Order, one: &Port, other: &Port) -> std::cmp::Ordering {
    let row = |port: &Port| Row::new("", cells(port));
    order.compare(&row(one), &row(other))
}

fn cells(port: &Port) -> [Cell; 8] {
    let text = |text: &Option<String>| Cell::text(text.clone().unwrap_or_default());
    [
        Cell::text(&port.id),
        Cell::text(&port.name),
        text(&port.owner),
        Cell::bytes(port.received),
        Cell::bytes(port.sent),
        Cell::bytes(port.queue),
        text(&port.local),
        text(&port.remote),
    ]
}

fn port_row(port: &Port, node: &NodeName) -> Row {
    Row::new(&port.id, cells(port)).with_target(owner(port.owner.as_ref(), node))
}

fn socket_row(socket: &Socket, node: &NodeName) -> Row {
    let text = |text: &Option<String>| Cell::text(text.clone().unwrap_or_default());
    let cells = [
        Cell::text(&socket.id),
        Cell::text(format!("{} {}", socket.kind, socket.state)),
        text(&socket.owner),
        Cell::bytes(socket.received),
        Cell::bytes(socket.sent),
        Cell::bytes(None),
        text(&socket.local),
        text(&socket.remote),
    ];
    Row::new(&socket.id, cells).with_target(owner(socket.owner.as_ref(), node))
}

fn owner(pid: Option<&String>, node: &NodeName) -> Option<Target> {
    Some(Target::Process { node: node.clone(), pid: pid?.clone() })
}
