//! Passes a date and time through serde in one piece. Most rows have two, and each would otherwise be up to 13 fields.

use std::any::type_name;

use serde::ser::{Serialize, Serializer};

use crate::codec::template::{NAIVE_DATE_TIME, UTC_DATE_TIME};
use crate::elixir::NaiveDateTime;
use crate::serde::error::Error;
use crate::serde::marker;

/// A `NaiveDateTime`, or a `DateTime` in UTC.
pub(in crate::serde) struct CompactTime {
    pub(in crate::serde) at: NaiveDateTime,
    pub(in crate::serde) is_utc: bool,
}

impl CompactTime {
    /// Returns whether `S` is our own serializer. Any other needs the fields, even one that passes them on to ours.
    #[inline]
    pub(in crate::serde) fn is_known_to<S>() -> bool {
        type_name::<S>() == type_name::<super::Serializer<'_>>()
    }

    #[inline]
    pub(in crate::serde) fn write<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_newtype_struct(marker::TIME, self)
    }

    /// Writes the Elixir struct for the bytes of `serialize`.
    pub(super) fn expand(bytes: &[u8], out: &mut Vec<u8>) -> Result<(), Error> {
        let &[is_utc, year_high, year_low, month, day, hour, minute, second, high, middle, low, precision] = bytes
        else {
            return Err(Error::message("cannot serialize the value as a time"));
        };
        let year = i16::from_be_bytes([year_high, year_low]).into();
        let microsecond = u32::from_be_bytes([0, high, middle, low]).into();
        let numbers =
            [year, month.into(), day.into(), hour.into(), minute.into(), second.into(), microsecond, precision.into()];
        match is_utc {
            0 => NAIVE_DATE_TIME.write(out, numbers),
            _ => UTC_DATE_TIME.write(out, numbers),
        }
        Ok(())
    }
}

impl Serialize for CompactTime {
    #[inline]
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let NaiveDateTime { date, time } = self.at;
        let [_, _, year_high, year_low] = date.year().to_be_bytes();
        let [_, high, middle, low] = time.microsecond().value().to_be_bytes();
        serializer.serialize_bytes(&[
            self.is_utc.into(),
            year_high,
            year_low,
            date.month(),
            date.day(),
            time.hour(),
            time.minute(),
            time.second(),
            high,
            middle,
            low,
            time.microsecond().precision(),
        ])
    }
}
