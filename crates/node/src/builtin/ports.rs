//! `erlang:ports/0` and `port_info/1,2`. Connections are presented as `tcp_inet` ports, like on the BEAM.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use beamline_term::{Atom, Term, atom};

use super::badarg;
use crate::connection::Connection;
use crate::functions::Raise;
use crate::process::Processes;

/// Returns the connections, oldest first.
fn connections(processes: &Processes) -> Vec<Arc<Connection>> {
    let mut connections = processes.connections().all();
    connections.sort_by_key(|connection| connection.addresses.port.id());
    connections
}

/// Implements `ports()`.
pub(super) fn all(processes: &Processes) -> Term {
    Term::list(connections(processes).iter().map(|connection| connection.addresses.port.clone().into()))
}

/// Implements `port_info(Port)`: returns a list of items, or `undefined`.
pub(super) fn info(processes: &Processes, port: &Term) -> Result<Term, Raise> {
    Ok(find(processes, port)?.map_or_else(
        || Term::atom("undefined"),
        |connection| {
            Term::list(items(processes, &connection).into_iter().map(|(item, value)| (atom(item), value).into()))
        },
    ))
}

/// Implements `port_info(Port, Item)`: returns `{Item, Value}` or `undefined`.
pub(super) fn item(processes: &Processes, port: &Term, item: &Atom) -> Result<Term, Raise> {
    let Some(connection) = find(processes, port)? else { return Ok(Term::atom("undefined")) };
    let all = items(processes, &connection).into_iter().chain(extra(&connection));
    all.into_iter().find(|(name, _)| *item == **name).map(|found| (atom(found.0), found.1).into()).ok_or_else(badarg)
}

fn find(processes: &Processes, port: &Term) -> Result<Option<Arc<Connection>>, Raise> {
    let Term::Port(port) = port else { return Err(badarg()) };
    Ok(processes.connections().all().into_iter().find(|connection| connection.addresses.port == *port))
}

fn items(processes: &Processes, connection: &Connection) -> Vec<(&'static str, Term)> {
    let read = connection.metrics.read.total();
    let written = connection.metrics.written.total();
    vec![
        // A connection is named after its peer.
        ("registered_name", connection.peer.name.to_atom().into()),
        ("name", Term::charlist("tcp_inet")),
        ("links", Term::nil()),
        ("id", connection.addresses.port.id().into()),
        ("connected", processes.caller().clone().into()),
        ("input", read.bytes.into()),
        ("output", written.bytes.into()),
        ("os_pid", Term::atom("undefined")),
    ]
}

fn extra(connection: &Connection) -> Vec<(&'static str, Term)> {
    vec![
        ("monitors", Term::nil()),
        ("monitored_by", Term::nil()),
        ("parallelism", false.into()),
        ("locking", Term::atom("port_level")),
        ("queue_size", connection.queued().into()),
        ("memory", size_of::<Connection>().into()),
    ]
}

/// Implements `observer_backend:get_port_list/0`: returns every port with all its items and its `inet` details.
/// `ticks_in` and `ticks_out` count keep-alive frames.
pub(super) fn list(processes: &Processes) -> Term {
    Term::list(connections(processes).iter().map(|connection| {
        let port = ("port_id", connection.addresses.port.clone().into());
        let inet = ("inet", inet(connection));
        let metrics = &connection.metrics;
        let ticks = [("ticks_in", metrics.read.total().ticks), ("ticks_out", metrics.written.total().ticks)];
        let ticks = ticks.map(|(item, count)| (item, count.into()));
        let all = [port].into_iter().chain(items(processes, connection)).chain(extra(connection));
        let all = all.chain([inet]).chain(ticks);
        Term::list(all.map(|(item, value)| (atom(item), value).into()))
    }))
}

fn inet(connection: &Connection) -> Term {
    let read = connection.metrics.read.total();
    let written = connection.metrics.written.total();
    let statistics = [
        ("recv_oct", read.bytes),
        ("recv_cnt", read.frames + read.ticks),
        ("send_oct", written.bytes),
        ("send_cnt", written.frames + written.ticks),
        ("send_pend", connection.queued() as u64),
    ];
    let statistics = Term::list(statistics.map(|(item, count)| (atom(item), count).into()));
    let local = connection.addresses.local;
    let remote = connection.addresses.remote;
    Term::list([
        (atom("statistics"), statistics).into(),
        (atom("remote_address"), address(remote)).into(),
        (atom("remote_port"), remote.port()).into(),
        (atom("local_address"), address(local)).into(),
        (atom("local_port"), local.port()).into(),
        (atom("options"), Term::nil()).into(),
    ])
}

/// Converts an address to the `inet` format, a tuple of four or eight integers.
fn address(address: SocketAddr) -> Term {
    match address.ip() {
        IpAddr::V4(ip) => Term::tuple(ip.octets().map(Term::from)),
        IpAddr::V6(ip) => Term::tuple(ip.segments().map(Term::from)),
    }
}
