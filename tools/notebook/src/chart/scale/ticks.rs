//! The round values that an axis or a legend labels.

use beamline_util::shorten;
use jiff::civil::Date;

use super::{Curve, Domain, Interval, Scale};
use crate::chart::data::Datum;
use crate::chart::data::time::{self, DAY};
use crate::chart::error::Result;
use crate::chart::format::Format;

const MAX_TICKS: usize = 200;
const MAX_LABEL: usize = 40;
const MONTH: f64 = 30.0 * DAY;

/// The rounding error that is ignored in a quotient or a logarithm.
const TOLERANCE: f64 = 1e-9;

#[derive(PartialEq)]
pub(crate) struct Tick {
    pub(crate) value: Datum,
    pub(crate) label: String,
}

/// Returns all categories, or about `count` round values.
pub(crate) fn ticks(scale: &Scale, count: f64) -> Result<Vec<Tick>> {
    let given = scale.guide["values"].as_array();
    let given = given.map(|values| values.iter().map(|value| scale.series.literal(value)).collect::<Result<Vec<_>>>());
    let given = given.transpose()?;
    let interval = match &scale.domain {
        Domain::Continuous(interval) => interval,
        Domain::Discrete(categories) => {
            let label = scale.series.labeler()?;
            let values = given.unwrap_or_else(|| categories.values.clone()).into_iter();
            return Ok(values.map(|value| Tick { label: shorten(&label(&value), MAX_LABEL), value }).collect());
        }
    };
    let count = scale.guide["tickCount"].as_f64().unwrap_or(count).clamp(1.0, 50.0);
    let mut numbers = match given {
        Some(values) => values.iter().filter_map(Datum::number).collect(),
        None if scale.is_empty => Vec::new(),
        None => round_values(scale, interval, count),
    };
    let slack = |bound: f64| bound.abs() * 1e-14;
    numbers.retain(|n| (interval.min - slack(interval.min)..=interval.max + slack(interval.max)).contains(n));
    let tick = |number: f64| Ok(Tick { value: number.into(), label: format(scale, number)?.apply(&number.into()) });
    numbers.into_iter().take(MAX_TICKS).map(tick).collect()
}

fn round_values(scale: &Scale, interval: &Interval, count: f64) -> Vec<f64> {
    let Interval { min, max, curve, .. } = *interval;
    let unit = scale.series.unit.as_ref().and_then(|unit| unit.next(0.0));
    let smallest = scale.guide["tickMinStep"].as_f64().or(unit);
    let is_whole = scale.series.given_format().is_some_and(|pattern| pattern.ends_with('d'));
    let step = ((max - min) / count).max(smallest.unwrap_or(f64::from(is_whole)));
    let values = match (curve, scale.series.bins) {
        (_, Some(bins)) if (max - bins.start) / bins.step < 50.0 => (0..=50).map(|n| bins.boundary(n.into())).collect(),
        (Curve::Time, _) => times(min, max, step),
        (Curve::Log { base }, _) if max / min >= base => powers(min.log(base), max.log(base), base, count),
        _ => multiples(min, max, round_step(step)),
    };
    if values.is_empty() || min == max { vec![min] } else { values }
}

/// Returns the closest number that is 1, 2 or 5 times a power of ten.
pub(super) fn round_step(step: f64) -> f64 {
    let power = 10f64.powf(step.log10().floor());
    closest([1.0, 2.0, 5.0, 10.0].map(|factor| factor * power), step)
}

/// Returns the closest integers that enclose a range.
pub(super) fn enclose(low: f64, high: f64) -> (f64, f64) {
    ((low + TOLERANCE).floor(), (high - TOLERANCE).ceil())
}

fn closest(steps: impl IntoIterator<Item = f64>, target: f64) -> f64 {
    let error = |step: &f64| (step / target).ln().abs();
    steps.into_iter().min_by(|a, b| error(a).total_cmp(&error(b))).unwrap_or(target)
}

fn multiples(min: f64, max: f64, step: f64) -> Vec<f64> {
    let (first, last) = ((min / step - TOLERANCE).ceil(), (max / step + TOLERANCE).floor());
    (0..MAX_TICKS).map(|index| first + index as f64).take_while(|n| *n <= last).map(|n| n * step).collect()
}

fn powers(low: f64, high: f64, base: f64, count: f64) -> Vec<f64> {
    let factors: &[f64] = if base == 10.0 && (high - low) * 2.0 < count { &[1.0, 2.0, 5.0] } else { &[1.0] };
    let exponents = multiples(low.floor(), high, round_step((high - low) / count).max(1.0));
    exponents.into_iter().flat_map(|power| factors.iter().map(move |factor| factor * base.powf(power))).collect()
}

fn times(min: f64, max: f64, target: f64) -> Vec<f64> {
    const FIRST_SUNDAY: f64 = 3.0 * DAY;
    let clock = [1e3, 60e3].into_iter().flat_map(|unit| [1.0, 5.0, 15.0, 30.0].map(|count| count * unit));
    let days = [1.0, 3.0, 6.0, 12.0, 24.0, 48.0, 168.0].map(|hours| hours * DAY / 24.0);
    let months = [1.0, 3.0, 12.0 * round_step(target / 365.0 / DAY).max(1.0)].map(|count| count * MONTH);
    let step = closest(clock.chain(days).chain(months).chain([round_step(target).clamp(1.0, 1e3)]), target);
    if step < MONTH {
        let origin = if step > DAY { FIRST_SUNDAY } else { 0.0 };
        return multiples(min - origin, max - origin, step).into_iter().map(|time| time + origin).collect();
    }
    let month = |millis| time::to_civil(millis).map_or(0.0, |t| f64::from(t.year()) * 12.0 + f64::from(t.month() - 1));
    let start = |month: f64| Date::new(month.div_euclid(12.0) as i16, month.rem_euclid(12.0) as i8 + 1, 1).ok();
    let months = multiples(month(min), month(max), (step / MONTH).round());
    months.into_iter().filter_map(|month| time::to_millis(start(month)?.into())).collect()
}

fn format(scale: &Scale, number: f64) -> Result<Format> {
    let series = scale.series;
    match (scale.guide["format"].as_str().or(series.given_format()), &series.unit) {
        (Some(pattern), _) if series.is_time() => Format::time(pattern),
        (Some(pattern), _) => Format::number(pattern),
        (None, Some(unit)) => Format::time(&unit.pattern()),
        _ if series.is_time() => Format::time(time_pattern(number)),
        _ if series.definition["stack"] == "normalize" => Format::number("%"),
        _ => Format::number(","),
    }
}

/// Picks a label that names the largest unit that starts at this time.
fn time_pattern(millis: f64) -> &'static str {
    match time::to_civil(millis).map(|time| (time.month(), time.day())) {
        _ if millis % 1e3 != 0.0 => ":%S.%L",
        _ if millis % 60e3 != 0.0 => "%H:%M:%S",
        _ if millis % DAY != 0.0 => "%H:%M",
        Some((1, 1)) => "%Y",
        Some((_, 1)) => "%b",
        _ => "%b %d",
    }
}
