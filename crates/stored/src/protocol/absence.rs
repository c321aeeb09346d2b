//! Entities that do not exist. Their state is the type's `Default`, which is only stored if it is not always the same, or
//! once a `&mut self` method has succeeded on it.
//!
//! A row without a state has no use for its column `encoding`, and earlier releases ignore it there. So that column says whether
//! the entity can still be imported, and holds a default that replies may have shown.
//!
//! | `encoding` | the entity |
//! | --- | --- |
//! | `json` | was deleted or erased |
//! | `new` | was never stored, and is imported when it loads; it has only returned a refusal |
//! | `new {..}`, `deleted {..}` | the same, with its default, in the row's version |

use std::borrow::Cow;

use serde::Serialize;

use super::ValueError;
use super::rows::{JSON, StateRow, Time};
use super::snapshot::Snapshot;
use super::tree::Tree;

const NEW: &str = "new";
const DELETED: &str = "deleted";

/// How many defaults must be equal, so that a coin flip does not pass for a constant.
const SAMPLES: usize = 32;

const DAY: i64 = 86_400;

/// What a row without a state says about its entity.
#[derive(Clone, Copy)]
pub(crate) struct Absence<'a> {
    /// Whether it was never stored, as opposed to deleted.
    pub(crate) is_new: bool,
    /// Its JSON, in the row's version.
    pub(crate) default: Option<&'a str>,
}

impl Absence<'_> {
    /// Returns `None` if the entity exists.
    pub(crate) fn of(row: &StateRow) -> Option<Absence<'_>> {
        let (word, default) =
            row.encoding.split_once(' ').map_or((&*row.encoding, None), |(word, json)| (word, Some(json)));
        row.state.is_none().then_some(Absence { is_new: word == NEW, default })
    }

    pub(crate) fn encoding(self) -> Cow<'static, str> {
        match (self.is_new, self.default) {
            (true, None) => NEW.into(),
            (false, None) => JSON.into(),
            (true, Some(json)) => format!("{NEW} {json}").into(),
            (false, Some(json)) => format!("{DELETED} {json}").into(),
        }
    }
}

/// Returns the fingerprint of a type's default, or `None` if that can change while the program runs.
pub(crate) fn constant_default<T: Serialize>(default: impl Fn() -> T, now: Time) -> Result<Option<u64>, ValueError> {
    let first = Snapshot::of(&default())?;
    for _ in 1..SAMPLES {
        if Snapshot::of(&default())?.fingerprint() != first.fingerprint() {
            return Ok(None);
        }
    }
    let has_time = Tree::parse(first.json())?.leaves().iter().any(|leaf| may_be_from_clock(leaf.text, now));
    Ok(first.fingerprint().filter(|_| !has_time))
}

/// A time in whole seconds or days is the same in all samples. Mistaking a constant for one only costs a row.
fn may_be_from_clock(json: &str, Time(millis): Time) -> bool {
    let now = millis / 1000;
    let seconds = now - DAY..=now + 400 * DAY;
    let year_of = |seconds: i64| 1970 + seconds / (DAY * 146_097 / 400);
    let years = year_of(seconds.start() - DAY)..=year_of(*seconds.end());
    let digits = json.trim_start_matches('"').split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default();
    let Ok(number) = digits.parse::<i64>() else { return false };
    let is_timestamp = [1, 1000, 1_000_000, 1_000_000_000].iter().any(|unit| seconds.contains(&(number / unit)));
    is_timestamp || years.contains(&number)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Noon on 30 December 2026.
    const NOW: Time = Time(1_798_632_000_000);

    #[test]
    fn coarse_times_and_coin_flips_are_not_constant() -> Result<(), ValueError> {
        let in_a_month = 1_798_632_000 + 30 * DAY;
        for time in [json!(1_798_632_000), json!(NOW.0), json!(in_a_month), json!("2026-12-30"), json!([2027, 29])] {
            assert_eq!(constant_default(|| json!({"since": time}), NOW)?, None, "{time}");
        }
        assert_eq!(constant_default(rand::random::<bool>, NOW)?, None);
        for constant in
            [json!(0), json!(2000), json!(i32::MAX), json!(u64::MAX), json!("1970-01-01T00:00:00Z"), json!(0.5)]
        {
            assert!(constant_default(|| &constant, NOW)?.is_some(), "{constant}");
        }
        Ok(())
    }
}
