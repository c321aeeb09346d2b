//! The columns of the ETS table list.

use super::{Column, Header, Value, compare_ignoring_case, text};
use crate::table::Table;

/// The table's name.
pub const NAME: Column<Table> = Header::text("name", "Table")
    .sortable()
    .help("The table's name. Unnamed tables also have a reference.")
    .value(|table: &Table| text(&table.name))
    .sorted_by(|a, b| compare_ignoring_case(&a.name, &b.name));

/// The access rights.
pub const PROTECTION: Column<Table> = Header::text("protection", "Protection")
    .help("The access rights. Public: any process. Protected: only the owner writes. Private: only the owner.")
    .value(|table| text(&table.protection));

/// The table type, which determines whether objects can share a key.
pub const TYPE: Column<Table> = Header::text("kind", "Type")
    .help("The table type, which determines whether objects can share a key.")
    .value(|table| text(&table.kind));

/// The number of objects in the table.
pub const SIZE: Column<Table> = Header::number("size", "Objects")
    .sortable()
    .help("The number of objects in the table.")
    .value(|table| Some(Value::Count(table.size)));

/// The memory that the table uses.
pub const MEMORY: Column<Table> = Header::number("memory", "Memory")
    .sortable()
    .help("The memory that the table uses.")
    .value(|table| Some(Value::Bytes(table.memory)));

/// The owning process.
pub const OWNER: Column<Table> = Header::text("owner", "Owner")
    .help("The owning process. The table is deleted when it exits.")
    .value(|table| text(table.owner_name.as_ref().or(table.owner.as_ref())?));
