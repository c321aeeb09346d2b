//! Integer ranges with a step.

use std::fmt;
use std::ops::{self, RangeInclusive};

use serde::{Deserialize, Serialize};

use super::InvalidValue;

/// An Elixir range, `first..last//step`. Both bounds are inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "Fields", into = "Fields")]
pub struct Range {
    first: i64,
    last: i64,
    step: i64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename = "%Range")]
struct Fields {
    first: i64,
    last: i64,
    /// Absent before Elixir 1.12.
    step: Option<i64>,
}

impl Range {
    /// Creates the range `first..last//step`.
    ///
    /// # Errors
    /// Fails if `step` is 0.
    pub fn new(first: i64, last: i64, step: i64) -> Result<Range, InvalidValue> {
        if step == 0 { Err(InvalidValue::Step) } else { Ok(Range { first, last, step }) }
    }

    /// Returns the start of the range.
    pub fn first(self) -> i64 {
        self.first
    }

    /// Returns the inclusive end of the range, which the step can jump over.
    pub fn last(self) -> i64 {
        self.last
    }

    /// Returns the step.
    pub fn step(self) -> i64 {
        self.step
    }

    /// Returns an iterator over the integers in the range.
    pub fn iter(self) -> impl Iterator<Item = i64> {
        let inside = move |number: &i64| if self.step > 0 { *number <= self.last } else { *number >= self.last };
        std::iter::successors(Some(self.first), move |number| number.checked_add(self.step)).take_while(inside)
    }
}

impl fmt::Display for Range {
    /// Formats the range in Elixir syntax.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..{}", self.first, self.last)?;
        if self.step == 1 { Ok(()) } else { write!(f, "//{}", self.step) }
    }
}

impl From<RangeInclusive<i64>> for Range {
    fn from(range: RangeInclusive<i64>) -> Range {
        Range { first: *range.start(), last: *range.end(), step: 1 }
    }
}

impl From<ops::Range<i64>> for Range {
    /// Converts a half-open range to the inclusive range that ends at `end - 1`.
    fn from(range: ops::Range<i64>) -> Range {
        match range.end.checked_sub(1) {
            Some(last) => Range { first: range.start, last, step: 1 },
            // A range that ends at `i64::MIN` is empty.
            None => Range { first: 1, last: 0, step: 1 },
        }
    }
}

impl TryFrom<Range> for RangeInclusive<i64> {
    type Error = InvalidValue;

    /// Converts an Elixir range to a Rust range with the same elements.
    ///
    /// # Errors
    /// Fails if the step is not 1.
    fn try_from(range: Range) -> Result<RangeInclusive<i64>, InvalidValue> {
        if range.step == 1 { Ok(range.first..=range.last) } else { Err(InvalidValue::NotByOne(range.step)) }
    }
}

impl From<Range> for Fields {
    fn from(Range { first, last, step }: Range) -> Fields {
        Fields { first, last, step: Some(step) }
    }
}

impl TryFrom<Fields> for Range {
    type Error = InvalidValue;

    fn try_from(Fields { first, last, step }: Fields) -> Result<Range, InvalidValue> {
        // Before Elixir 1.12, the bounds determined the direction.
        let step = step.unwrap_or(if first <= last { 1 } else { -1 });
        Range::new(first, last, step)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elixir_and_rust_ranges_have_the_same_elements() {
        for (first, last, step, numbers) in [
            (1, 5, 2, vec![1, 3, 5]),
            (5, 1, -2, vec![5, 3, 1]),
            (1, 0, 1, vec![]),
            (i64::MAX - 1, i64::MAX, 1, vec![i64::MAX - 1, i64::MAX]),
        ] {
            assert_eq!(Range::new(first, last, step).unwrap().iter().collect::<Vec<_>>(), numbers);
        }
        assert_eq!(Range::new(1, 2, 0), Err(InvalidValue::Step));
        for (start, end) in [(0, 5), (3, 3), (3, 0), (0, i64::MIN)] {
            let range = start..end;
            assert!(Range::from(range.clone()).iter().eq(range));
        }
        assert_eq!(RangeInclusive::try_from(Range::from(1..=3)), Ok(1..=3));
        assert_eq!(RangeInclusive::try_from(Range::new(3, 1, -1).unwrap()), Err(InvalidValue::NotByOne(-1)));
        assert_eq!(Range::new(3, 1, -1).unwrap().to_string(), "3..1//-1");
    }
}
