//! The ETS tables of a node.

use beamline_observe::Subject;
use beamline_observe::pick::Wanted;
use beamline_observe::table::{Table, Tables, tables as read};
use beamline_observe::trouble::Trouble;
use beamline_observe::unit;

use super::super::place::View;
use super::super::sheet::{Cell, Column, Goes, Row, Sheet};
use super::{MOST, Wish, count};

pub(super) const COLUMNS: &[Column] = &[
    Column::text("name", "Table"),
    Column::number("memory", "Memory"),
    Column::number("size", "Objects"),
    Column::text("kind", "Kind"),
    Column::text("protection", "Protection"),
    Column::text("owner", "Owner"),
];

pub(super) async fn tables(subject: &Subject<'_>, wish: &Wish) -> Result<Sheet, Trouble> {
    let (ask, order, search) = (subject.ask(), wish.order(View::Tables), wish.search.as_str());
    let fits = |table: &Table| {
        let own = [&table.name, &table.kind, &table.protection];
        let texts = own.into_iter().chain(&table.owner).chain(&table.owner_name);
        search.is_empty() || texts.into_iter().any(|text| text.to_lowercase().contains(search))
    };
    let sort = |rows: &mut Vec<Table>| rows.sort_by(|a, b| order.compare(&row(a), &row(b)));
    let wanted = Wanted { fits, order: sort, most: MOST };
    let key = format!("tables {order:?} {search}");
    let (found, note): (Tables, _) = subject.once_if_told(&key, || async { read(&ask, true, wanted).await }).await?;
    let rows = found.tables.rows.iter().map(|table| {
        let owner = table.owner.clone().map(|pid| Goes::Process { node: subject.name().clone(), pid });
        row(table).goes(owner)
    });
    let rows: Vec<Row> = rows.collect();
    let summary =
        format!("{}, {}", count(rows.len(), found.tables.total, "table", "tables"), unit::bytes(found.memory));
    Ok(Sheet {
        columns: COLUMNS,
        rows,
        summary,
        notes: note.map(str::to_owned).into_iter().collect(),
        ..Sheet::default()
    })
}

fn row(table: &Table) -> Row {
    let owner = table.owner_name.as_ref().or(table.owner.as_ref());
    let cells = [
        Cell::text(&table.name),
        Cell::bytes(table.memory),
        Cell::count(table.size),
        Cell::text(&table.kind),
        Cell::text(&table.protection),
        Cell::text(owner.cloned().unwrap_or_default()),
    ];
    Row::new(format!("{} {:?} {:?}", table.name, table.id, table.owner), cells)
}
