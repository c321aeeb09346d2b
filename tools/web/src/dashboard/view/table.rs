//! Tables with sorting, search and a row limit, all controlled by the URL.

use std::cmp::Ordering;

use maud::{Markup, html};
use serde::{Deserialize, Serialize};

use super::link::PageUrl;

/// A sort direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Direction {
    Asc,
    Desc,
}

impl Direction {
    fn reversed(self) -> Direction {
        match self {
            Direction::Asc => Direction::Desc,
            Direction::Desc => Direction::Asc,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Direction::Asc => "asc",
            Direction::Desc => "desc",
        }
    }
}

/// The row limits that the user can choose from.
pub(crate) const LIMITS: [usize; 4] = [50, 100, 500, 1000];

/// Returns the requested row limit if it is one of [`LIMITS`], and the smallest limit otherwise.
pub(crate) fn limit(requested: Option<usize>) -> usize {
    requested.filter(|limit| LIMITS.contains(limit)).unwrap_or(LIMITS[0])
}

/// A column of a table with rows of type `T`.
#[derive(Debug)]
pub(crate) struct Column<T> {
    /// The value of the `sort` parameter. Empty if the column is not sortable.
    key: &'static str,
    label: &'static str,
    /// The tooltip.
    hint: &'static str,
    /// Whether the column is numeric. Numeric columns sort descending by default.
    is_number: bool,
    /// The comparison function, for tables that the page sorts itself.
    order: Option<fn(&T, &T) -> Ordering>,
}

impl<T> Column<T> {
    pub(crate) const fn text(key: &'static str, label: &'static str, hint: &'static str) -> Column<T> {
        Column { key, label, hint, is_number: false, order: None }
    }

    pub(crate) const fn number(key: &'static str, label: &'static str, hint: &'static str) -> Column<T> {
        Column { key, label, hint, is_number: true, order: None }
    }

    /// Sets the function that compares rows in ascending order.
    pub(crate) const fn by(self, order: fn(&T, &T) -> Ordering) -> Column<T> {
        Column { order: Some(order), ..self }
    }

    fn default_direction(&self) -> Direction {
        if self.is_number { Direction::Desc } else { Direction::Asc }
    }
}

/// The column and direction that a table is sorted by.
#[derive(Debug)]
pub(crate) struct Sorting<T: 'static> {
    columns: &'static [Column<T>],
    column: &'static Column<T>,
    direction: Direction,
}

impl<T> Sorting<T> {
    /// Resolves the requested sort order. Falls back to the column at `default_index` if `sort` is missing or unknown.
    pub(crate) fn new(
        columns: &'static [Column<T>],
        default_index: usize,
        sort: Option<&str>,
        direction: Option<Direction>,
    ) -> Sorting<T> {
        let requested = columns.iter().find(|column| !column.key.is_empty() && Some(column.key) == sort);
        let column = requested.unwrap_or(&columns[default_index]);
        Sorting { columns, column, direction: direction.unwrap_or(column.default_direction()) }
    }

    /// Sorts the rows. The sort is stable.
    pub(crate) fn order(&self, rows: &mut [T]) {
        self.order_by(rows, |row| row);
    }

    /// Sorts items by the row that each one contains.
    pub(crate) fn order_by<R>(&self, all: &mut [R], row: impl Fn(&R) -> &T) {
        let Some(order) = self.column.order else { return };
        all.sort_by(|a, b| match self.direction {
            Direction::Asc => order(row(a), row(b)),
            Direction::Desc => order(row(b), row(a)),
        });
    }

    /// Returns a string that identifies this sort order in a cache key.
    pub(crate) fn name(&self) -> String {
        format!("{} {}", self.column.key, self.direction.name())
    }

    pub(crate) fn direction(&self) -> Direction {
        self.direction
    }

    /// Adds this sort order to a URL.
    pub(crate) fn add_to(&self, url: PageUrl) -> PageUrl {
        url.set("sort", self.column.key).set("dir", self.direction.name())
    }

    /// Renders the table header. Clicking a column sorts by it, and clicking it again reverses the order.
    pub(crate) fn head(&self, url: &PageUrl) -> Markup {
        let Sorting { columns, column: by, direction } = self;
        let is_active = |column: &Column<T>| !column.key.is_empty() && column.key == by.key;
        let next_direction =
            |column: &Column<T>| if is_active(column) { direction.reversed() } else { column.default_direction() };
        let aria = |column: &Column<T>| {
            is_active(column).then_some(match direction {
                Direction::Asc => "ascending",
                Direction::Desc => "descending",
            })
        };
        html! {
            thead { tr {
                @for column in *columns {
                    th scope="col" class=[column.is_number.then_some("num")] aria-sort=[aria(column)] title=(column.hint) {
                        @if column.key.is_empty() {
                            (column.label)
                        } @else {
                            a id={ "sort-" (column.key) }
                                href=(url.clone().set("sort", column.key).set("dir", next_direction(column).name()).href()) {
                                (column.label)
                            }
                        }
                    }
                }
            } }
        }
    }
}

/// Compares two strings, ignoring case.
pub(crate) fn by_text(a: &str, b: &str) -> Ordering {
    let lowercase = |text: &str| text.to_lowercase();
    lowercase(a).cmp(&lowercase(b))
}

/// Renders the form for the search text and row limit. It works without JavaScript.
pub(crate) fn filters(url: &PageUrl, q: &str, hint: &str, rows: Option<usize>) -> Markup {
    html! {
        form.filters method="get" action=(url.path()) role="search" {
            (url.fields(&["q", "limit"]))
            input #q type="search" name="q" value=(q) placeholder=(hint) aria-label=(hint) maxlength="200";
            @if let Some(rows) = rows {
                label {
                    "Rows"
                    select name="limit" id="limit" {
                        @for limit in LIMITS { option value=(limit) selected[limit == rows] { (limit) } }
                    }
                }
            }
            button type="submit" { "Apply" }
            @if !q.is_empty() { a.button href=(url.clone().set("q", "").href()) { "Clear" } }
        }
    }
}

/// Returns whether `text` contains `search`, ignoring case.
pub(crate) fn matches_search(text: &str, search: &str) -> bool {
    search.is_empty() || text.to_lowercase().contains(&search.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    const COLUMNS: &[Column<(&str, u32)>] = &[
        Column::text("name", "Name", "").by(|a, b| by_text(a.0, b.0)),
        Column::text("", "Remark", ""),
        Column::number("size", "Size", "").by(|a, b| a.1.cmp(&b.1)),
    ];

    fn sorted(sort: Option<&str>, direction: Option<Direction>) -> Vec<&'static str> {
        let mut rows = [("b", 1), ("A", 3), ("c", 2)];
        Sorting::new(COLUMNS, 2, sort, direction).order(&mut rows);
        rows.map(|row| row.0).into()
    }

    #[test]
    fn sorts_by_requested_column_and_direction() {
        assert_eq!(sorted(Some("name"), None), ["A", "b", "c"]);
        assert_eq!(sorted(Some("name"), Some(Direction::Desc)), ["c", "b", "A"]);
        assert_eq!(sorted(Some("size"), Some(Direction::Asc)), ["b", "c", "A"]);
    }

    #[test]
    fn falls_back_to_default_column_descending() {
        for sort in [None, Some(""), Some("color")] {
            assert_eq!(sorted(sort, None), ["A", "c", "b"]);
        }
    }
}
