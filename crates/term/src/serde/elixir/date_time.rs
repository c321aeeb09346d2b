//! Combined dates and times, with and without a time zone.

use std::fmt;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize, Serializer};

use super::{Date, ISO, InvalidValue, Microsecond, Time, check_calendar};
use crate::Atom;
use crate::serde::ser::CompactTime;

/// An Elixir `NaiveDateTime`: a date and time without a time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(try_from = "NaiveFields")]
pub struct NaiveDateTime {
    /// The date.
    pub date: Date,
    /// The time of day.
    pub time: Time,
}

/// An Elixir `DateTime`: a date and time in a time zone.
///
/// Equality compares the fields. To compare instants, use [`unix_microseconds`](DateTime::unix_microseconds).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "Fields<String>", into = "Fields<String>")]
pub struct DateTime {
    /// The wall-clock date and time in the time zone.
    pub local: NaiveDateTime,
    /// The time zone name, such as `Etc/UTC`.
    pub time_zone: String,
    /// The time zone abbreviation, such as `UTC`.
    pub zone_abbr: String,
    /// The offset of standard time from UTC, in seconds.
    pub utc_offset: i32,
    /// The daylight saving offset from standard time, in seconds.
    pub std_offset: i32,
}

#[derive(Serialize, Deserialize)]
#[serde(rename = "%NaiveDateTime")]
struct NaiveFields {
    calendar: Atom,
    year: i32,
    month: u8,
    day: u8,
    hour: u8,
    minute: u8,
    second: u8,
    microsecond: Microsecond,
}

#[derive(Serialize, Deserialize)]
#[serde(rename = "%DateTime")]
struct Fields<Text> {
    calendar: Atom,
    year: i32,
    month: u8,
    day: u8,
    hour: u8,
    minute: u8,
    second: u8,
    microsecond: Microsecond,
    time_zone: Text,
    zone_abbr: Text,
    utc_offset: i32,
    std_offset: i32,
}

impl<Text> Fields<Text> {
    fn new(
        local: NaiveDateTime,
        [time_zone, zone_abbr]: [Text; 2],
        [utc_offset, std_offset]: [i32; 2],
    ) -> Fields<Text> {
        let NaiveFields { calendar, year, month, day, hour, minute, second, microsecond } = local.into();
        Fields {
            calendar,
            year,
            month,
            day,
            hour,
            minute,
            second,
            microsecond,
            time_zone,
            zone_abbr,
            utc_offset,
            std_offset,
        }
    }
}

/// The name and the abbreviation of UTC.
const UTC: [&str; 2] = ["Etc/UTC", "UTC"];

/// A [`DateTime`] in UTC that is only serialized, and so needs no strings of its own.
pub struct Utc(pub(crate) NaiveDateTime);

impl Serialize for Utc {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if CompactTime::is_known_to::<S>() {
            return CompactTime { at: self.0, is_utc: true }.write(serializer);
        }
        Fields::new(self.0, UTC, [0, 0]).serialize(serializer)
    }
}

impl Serialize for NaiveDateTime {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if CompactTime::is_known_to::<S>() {
            return CompactTime { at: *self, is_utc: false }.write(serializer);
        }
        NaiveFields::from(*self).serialize(serializer)
    }
}

impl NaiveDateTime {
    /// Returns the microseconds since 1970-01-01 00:00:00 in the same time zone.
    fn microseconds_since_1970(self) -> i64 {
        let day = self.time.since_midnight().as_micros() as i64;
        i64::from(self.date.days_since_1970()) * MICROSECONDS_PER_DAY + day
    }

    fn from_microseconds_since_1970(microseconds: i64) -> Result<NaiveDateTime, InvalidValue> {
        let date = Date::from_days_since_1970(microseconds.div_euclid(MICROSECONDS_PER_DAY))?;
        let day = microseconds.rem_euclid(MICROSECONDS_PER_DAY).unsigned_abs();
        Ok(NaiveDateTime { date, time: Time::from_microseconds_since_midnight(day) })
    }
}

const MICROSECONDS_PER_DAY: i64 = 86_400_000_000;

impl DateTime {
    /// Interprets a naive date and time as UTC.
    pub fn utc(at: NaiveDateTime) -> DateTime {
        let [time_zone, zone_abbr] = UTC.map(str::to_owned);
        DateTime { local: at, time_zone, zone_abbr, utc_offset: 0, std_offset: 0 }
    }

    /// Creates a UTC value from a Unix timestamp in microseconds, like `DateTime.from_unix(n, :microsecond)`.
    ///
    /// # Errors
    /// Fails if the year is outside -9999 to 9999.
    pub fn from_unix_microseconds(microseconds: i64) -> Result<DateTime, InvalidValue> {
        NaiveDateTime::from_microseconds_since_1970(microseconds).map(DateTime::utc)
    }

    /// Returns the Unix timestamp in microseconds, like `DateTime.to_unix(datetime, :microsecond)`.
    pub fn unix_microseconds(&self) -> i64 {
        let offset = i64::from(self.utc_offset) + i64::from(self.std_offset);
        self.local.microseconds_since_1970() - offset * 1_000_000
    }
}

impl From<&DateTime> for SystemTime {
    fn from(datetime: &DateTime) -> SystemTime {
        let microseconds = datetime.unix_microseconds();
        let duration = Duration::from_micros(microseconds.unsigned_abs());
        let time = if microseconds < 0 {
            SystemTime::UNIX_EPOCH.checked_sub(duration)
        } else {
            SystemTime::UNIX_EPOCH.checked_add(duration)
        };
        // `SystemTime` is expected to cover this range of years on every platform.
        time.unwrap_or(SystemTime::UNIX_EPOCH)
    }
}

impl TryFrom<SystemTime> for DateTime {
    type Error = InvalidValue;

    /// Converts a system time to UTC, with microsecond precision.
    ///
    /// # Errors
    /// Fails if the year is outside -9999 to 9999.
    fn try_from(time: SystemTime) -> Result<DateTime, InvalidValue> {
        let bounded = |duration: Duration| i64::try_from(duration.as_micros()).unwrap_or(i64::MAX);
        DateTime::from_unix_microseconds(match time.duration_since(SystemTime::UNIX_EPOCH) {
            Ok(after) => bounded(after),
            Err(before) => -bounded(before.duration()),
        })
    }
}

impl fmt::Display for NaiveDateTime {
    /// Formats the value like `NaiveDateTime.to_string/1`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.date, self.time)
    }
}

impl From<NaiveDateTime> for NaiveFields {
    fn from(NaiveDateTime { date, time }: NaiveDateTime) -> NaiveFields {
        NaiveFields {
            calendar: ISO,
            year: date.year(),
            month: date.month(),
            day: date.day(),
            hour: time.hour(),
            minute: time.minute(),
            second: time.second(),
            microsecond: time.microsecond(),
        }
    }
}

impl TryFrom<NaiveFields> for NaiveDateTime {
    type Error = InvalidValue;

    fn try_from(fields: NaiveFields) -> Result<NaiveDateTime, InvalidValue> {
        check_calendar(fields.calendar)?;
        let time = Time::new(fields.hour, fields.minute, fields.second)?;
        let date = Date::new(fields.year, fields.month, fields.day)?;
        Ok(NaiveDateTime { date, time: time.with_microsecond(fields.microsecond) })
    }
}

impl From<DateTime> for Fields<String> {
    fn from(DateTime { local, time_zone, zone_abbr, utc_offset, std_offset }: DateTime) -> Fields<String> {
        Fields::new(local, [time_zone, zone_abbr], [utc_offset, std_offset])
    }
}

impl TryFrom<Fields<String>> for DateTime {
    type Error = InvalidValue;

    fn try_from(fields: Fields<String>) -> Result<DateTime, InvalidValue> {
        let Fields { calendar, year, month, day, hour, minute, second, microsecond, .. } = fields;
        let local = NaiveFields { calendar, year, month, day, hour, minute, second, microsecond }.try_into()?;
        let Fields { time_zone, zone_abbr, utc_offset, std_offset, .. } = fields;
        Ok(DateTime { local, time_zone, zone_abbr, utc_offset, std_offset })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(value: &impl Serialize) -> Vec<u8> {
        let mut bytes = Vec::new();
        crate::serde::write(value, &mut bytes).unwrap();
        bytes
    }

    proptest::proptest! {
        #[test]
        fn compact_times_are_written_like_their_fields(
            microseconds in -377_705_116_800_000_000..253_402_300_800_000_000_i64,
            precision in 0..=6_u8,
        ) {
            let mut at = NaiveDateTime::from_microseconds_since_1970(microseconds).unwrap();
            at.time = at.time.with_microsecond(Microsecond::new(at.time.microsecond().value(), precision).unwrap());
            assert_eq!(encoded(&at), encoded(&NaiveFields::from(at)));
            assert_eq!(encoded(&Utc(at)), encoded(&DateTime::utc(at)));
        }
    }

    #[test]
    fn unix_timestamps_match_elixir() {
        let datetime = DateTime::from_unix_microseconds(1_709_209_800_123_456).unwrap();
        assert_eq!(datetime.local.to_string(), "2024-02-29 12:30:00.123456");
        assert_eq!(datetime.unix_microseconds(), 1_709_209_800_123_456);
        assert_eq!(DateTime::from_unix_microseconds(-1).unwrap().local.to_string(), "1969-12-31 23:59:59.999999");
        let summer = DateTime { utc_offset: 3600, std_offset: 3600, ..datetime.clone() };
        assert_eq!(summer.unix_microseconds(), 1_709_209_800_123_456 - 7_200_000_000);
        for datetime in [datetime, summer, DateTime::from_unix_microseconds(-1).unwrap()] {
            let back = DateTime::try_from(SystemTime::from(&datetime)).unwrap();
            assert_eq!(back.unix_microseconds(), datetime.unix_microseconds());
        }
        assert!(DateTime::from_unix_microseconds(i64::MIN).is_err());
        assert!(DateTime::from_unix_microseconds(i64::MAX).is_err());
    }
}
