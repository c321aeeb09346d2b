//! Times of day with microsecond precision.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{ISO, InvalidValue, check_calendar};
use crate::Atom;

/// A fraction of a second and its precision. For example, `.120` is `{120000, 3}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(try_from = "(u32, u8)", into = "(u32, u8)")]
pub struct Microsecond {
    value: u32,
    precision: u8,
}

impl Microsecond {
    /// Creates a fraction of `value` microseconds with `precision` decimal digits.
    ///
    /// # Errors
    /// Fails if `value` is more than 999999 or `precision` is more than 6.
    #[inline]
    pub fn new(value: u32, precision: u8) -> Result<Microsecond, InvalidValue> {
        match (value, precision) {
            (0..1_000_000, 0..=6) => Ok(Microsecond { value, precision }),
            _ => Err(InvalidValue::Microsecond { value, precision }),
        }
    }

    /// Returns the number of microseconds, from 0 to 999999.
    pub fn value(self) -> u32 {
        self.value
    }

    /// Returns the number of decimal digits, from 0 to 6.
    pub fn precision(self) -> u8 {
        self.precision
    }
}

impl From<Microsecond> for (u32, u8) {
    fn from(microsecond: Microsecond) -> (u32, u8) {
        (microsecond.value, microsecond.precision)
    }
}

impl TryFrom<(u32, u8)> for Microsecond {
    type Error = InvalidValue;

    fn try_from((value, precision): (u32, u8)) -> Result<Microsecond, InvalidValue> {
        Microsecond::new(value, precision)
    }
}

/// An Elixir `Time`: a time of day without a time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(try_from = "Fields", into = "Fields")]
pub struct Time {
    hour: u8,
    minute: u8,
    second: u8,
    microsecond: Microsecond,
}

#[derive(Serialize, Deserialize)]
#[serde(rename = "%Time")]
struct Fields {
    calendar: Atom,
    hour: u8,
    minute: u8,
    second: u8,
    microsecond: Microsecond,
}

impl Time {
    /// Creates a time with no fractional seconds.
    ///
    /// # Errors
    /// Fails if `hour` is more than 23, or `minute` or `second` is more than 59.
    #[inline]
    pub fn new(hour: u8, minute: u8, second: u8) -> Result<Time, InvalidValue> {
        match (hour, minute, second) {
            (0..24, 0..60, 0..60) => Ok(Time { hour, minute, second, microsecond: Microsecond::default() }),
            _ => Err(InvalidValue::Time { hour, minute, second }),
        }
    }

    /// Sets the fractional seconds.
    pub fn with_microsecond(self, microsecond: Microsecond) -> Time {
        Time { microsecond, ..self }
    }

    /// Returns the hour, from 0 to 23.
    pub fn hour(self) -> u8 {
        self.hour
    }

    /// Returns the minute, from 0 to 59.
    pub fn minute(self) -> u8 {
        self.minute
    }

    /// Returns the second, from 0 to 59.
    pub fn second(self) -> u8 {
        self.second
    }

    /// Returns the fractional seconds.
    pub fn microsecond(self) -> Microsecond {
        self.microsecond
    }

    /// Returns the duration since midnight.
    pub fn since_midnight(self) -> Duration {
        let seconds = (u64::from(self.hour) * 60 + u64::from(self.minute)) * 60 + u64::from(self.second);
        Duration::new(seconds, self.microsecond.value * 1000)
    }

    /// Creates a time with 6 digits of precision from the microseconds since midnight. Wraps around after 24 hours.
    pub fn from_microseconds_since_midnight(microseconds: u64) -> Time {
        let seconds = microseconds / 1_000_000 % 86_400;
        let value = (microseconds % 1_000_000) as u32;
        let [hour, minute, second] = [seconds / 3600, seconds / 60 % 60, seconds % 60].map(|part| part as u8);
        Time { hour, minute, second, microsecond: Microsecond { value, precision: 6 } }
    }
}

impl fmt::Display for Time {
    /// Formats the time like `Time.to_iso8601/1`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:02}:{:02}:{:02}", self.hour, self.minute, self.second)?;
        match self.microsecond.precision {
            0 => Ok(()),
            precision => {
                let digits = format!("{:06}", self.microsecond.value);
                write!(f, ".{}", digits.get(..usize::from(precision)).unwrap_or(&digits))
            }
        }
    }
}

impl From<Time> for Fields {
    fn from(time: Time) -> Fields {
        let Time { hour, minute, second, microsecond } = time;
        Fields { calendar: ISO, hour, minute, second, microsecond }
    }
}

impl TryFrom<Fields> for Time {
    type Error = InvalidValue;

    fn try_from(fields: Fields) -> Result<Time, InvalidValue> {
        check_calendar(fields.calendar)?;
        Ok(Time::new(fields.hour, fields.minute, fields.second)?.with_microsecond(fields.microsecond))
    }
}
