//! Selects the first rows of a large list in a given order, without keeping the whole list in memory.

/// The selected rows, with counts of the input.
#[derive(Debug, Clone)]
pub struct Selection<T> {
    /// The first rows in the requested order, up to the limit.
    pub rows: Vec<T>,
    /// The total number of input rows.
    pub total: usize,
    /// The number of rows that matched the filter.
    pub matched: usize,
}

impl<T> Default for Selection<T> {
    fn default() -> Selection<T> {
        Selection { rows: Vec::new(), total: 0, matched: 0 }
    }
}

/// A filter, a stable sort order and a row limit.
#[derive(Debug, Clone, Copy)]
pub struct Selector<F, O> {
    /// Returns whether a row matches.
    pub fits: F,
    /// Sorts the rows kept so far. It is called periodically and once at the end.
    pub order: O,
    /// The maximum number of rows to select.
    pub most: usize,
}

impl<F, O> Selector<F, O> {
    /// Selects rows from `input`, and calls `on_match` for every row that matches the filter.
    pub fn select<T>(&self, input: impl Iterator<Item = T>, mut on_match: impl FnMut(&T)) -> Selection<T>
    where
        F: Fn(&T) -> bool,
        O: Fn(&mut Vec<T>),
    {
        let mut selection = Selection::default();
        let trim = |rows: &mut Vec<T>| {
            (self.order)(rows);
            rows.truncate(self.most);
        };
        for row in input {
            selection.total += 1;
            if (self.fits)(&row) {
                selection.matched += 1;
                on_match(&row);
                selection.rows.push(row);
            }
            // Trimming in batches keeps both the sorting cost and the memory use low.
            if selection.rows.len() > 4 * self.most.max(50) {
                trim(&mut selection.rows);
            }
        }
        trim(&mut selection.rows);
        selection
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_sorting_the_whole_list() {
        let selector = Selector {
            fits: |row: &(u32, u32)| row.0.is_multiple_of(2),
            order: |rows: &mut Vec<(u32, u32)>| rows.sort_by_key(|row| std::cmp::Reverse(row.1)),
            most: 3,
        };
        // The largest row arrives last, and equal rows keep their order.
        let selection = selector.select((0..100_001).map(|number| (number, number / 10)), |_| {});
        assert_eq!(selection.rows, [(100_000, 10_000), (99_990, 9999), (99_992, 9999)]);
        assert_eq!((selection.total, selection.matched), (100_001, 50_001));
    }
}
