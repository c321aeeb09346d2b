//! The columns of the cluster's top processes.

use super::{Column, Header, Value, nodes, processes, text};
use crate::top::TopProcess;

/// All columns, in display order.
pub const ALL: &[Column<TopProcess>] = &[
    nodes::NODE.header.value(|process| text(&process.node)),
    Header { title: "Name", ..processes::NAME.header }.value(|process| text(&process.name)),
    processes::MEMORY.header.value(|process| Some(Value::Bytes(process.memory))),
    Header::number("growth", "Growth/min")
        .sortable()
        .help("Memory growth per minute, measured over the last minute at most.")
        .value(|process| process.growth.map(Value::Bytes)),
    processes::QUEUE.header.value(|process| Some(Value::Count(process.queue))),
    processes::REDUCTIONS.header.value(|process| process.reductions.map(Value::Count)),
    processes::PID.header.value(|process| text(&process.pid)),
    processes::CURRENT.header.value(|process| text(&process.current)),
];

/// The index of the default sort column, which is growth.
pub const DEFAULT_SORT: usize = 3;
