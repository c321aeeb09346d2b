//! Reads Elixir's dates, decimals, UUIDs and addresses into the types of other crates, by offering each type the
//! value in the form that it serializes to.

use std::net::{IpAddr, Ipv6Addr};

use num_bigint::BigInt;
use serde::Deserialize;
use serde::de::value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{Error as _, Visitor};

use super::Deserializer;
use super::mismatch::Expecting;
use super::short_text::ShortText;
use super::text::is_printable;
use super::variant::peek_struct;
use crate::Term;
use crate::codec::template::{DECIMAL, NAIVE_DATE_TIME, Template, UTC_DATE_TIME};
use crate::elixir::{Date, DateTime, Microsecond, NaiveDateTime, Time};
use crate::serde::error::Error;
use crate::serde::everyday::{DECIMAL_BITS, DECIMAL_PLACES, Everyday, too_precise};

pub(super) const UUID_TEXT_BYTES: usize = 36;

/// The longest encoding of an address: a list of 45 characters.
const MAX_ADDRESS_BYTES: usize = 100;

#[derive(Deserialize)]
#[serde(rename = "%Decimal")]
pub(super) struct Decimal {
    pub(super) sign: i8,
    pub(super) coef: Term,
    pub(super) exp: i16,
}

/// A value as its type parses it. The usual ones need no allocation.
enum Text {
    Short(ShortText),
    Long(String),
}

impl Text {
    #[inline]
    fn as_str(&self) -> &str {
        match self {
            Text::Short(text) => text.as_str(),
            Text::Long(text) => text,
        }
    }
}

impl<'de> Deserializer<'_, 'de> {
    /// Visits a map for a type that is parsed from a string.
    pub(super) fn struct_as_text<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match Everyday::of::<V::Value>() {
            Some(kind) => visitor.visit_str(self.text_of(kind)?.as_str()),
            None => Err(self.type_mismatch(Expecting(&visitor))),
        }
    }

    fn text_of(mut self, kind: Everyday) -> Result<Text, Error> {
        Ok(match kind {
            Everyday::Date => Text::Short(ShortText::date(Date::deserialize(self)?)),
            Everyday::Time => Text::Short(ShortText::time(Time::deserialize(self)?)),
            Everyday::NaiveDateTime => Text::Short(ShortText::naive(self.naive_date_time()?)),
            Everyday::DateTime => match self.take_local_time(&UTC_DATE_TIME) {
                Some(local) => Text::Short(ShortText::utc(local)),
                None => Text::Long(text_with_offset(&DateTime::deserialize(self)?)),
            },
            Everyday::Zoned => Text::Long(text_with_zone(&self.date_time()?)),
            Everyday::Decimal => match self.json_number()? {
                Some(number) => Text::Long(number.to_owned()),
                None => Text::Short(decimal_text(self.decimal()?)?),
            },
            _ => return Err(self.type_mismatch("a string")),
        })
    }

    /// Consumes the next term if it matches the template and is valid. Any other is left to serde, which explains its errors.
    #[inline(always)]
    fn take_local_time(&mut self, template: &Template<8>) -> Option<NaiveDateTime> {
        let start = self.decoder.position();
        let local = local_time(self.decoder.take_template(template)?);
        if local.is_none() {
            self.decoder.seek(start);
        }
        local
    }

    fn naive_date_time(mut self) -> Result<NaiveDateTime, Error> {
        match self.take_local_time(&NAIVE_DATE_TIME) {
            Some(local) => Ok(local),
            None => NaiveDateTime::deserialize(self),
        }
    }

    fn date_time(mut self) -> Result<DateTime, Error> {
        match self.take_local_time(&UTC_DATE_TIME) {
            Some(local) => Ok(DateTime::utc(local)),
            None => DateTime::deserialize(self),
        }
    }

    fn decimal(self) -> Result<Decimal, Error> {
        let start = self.decoder.position();
        if let Some([sign, coefficient, exponent]) = self.decoder.take_template(&DECIMAL)
            && let (Ok(sign), Ok(exp)) = (sign.try_into(), exponent.try_into())
        {
            return Ok(Decimal { sign, coef: Term::Integer(coefficient), exp });
        }
        self.decoder.seek(start);
        Decimal::deserialize(self)
    }

    /// Visits a map for a type that is read from a tuple of `length` numbers, as in the crate `time`.
    #[cold]
    pub(super) fn struct_as_numbers<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        let numbers = match Everyday::of::<V::Value>() {
            Some(Everyday::Date) => date_numbers(Date::deserialize(self)?),
            Some(Everyday::Time) => time_numbers(Time::deserialize(self)?),
            Some(Everyday::NaiveDateTime) => naive_numbers(self.naive_date_time()?),
            Some(Everyday::DateTime) => instant_numbers(&self.date_time()?, length)?,
            _ => return Err(self.type_mismatch(Expecting(&visitor))),
        };
        visitor.visit_seq(SeqDeserializer::new(numbers.into_iter()))
    }

    pub(super) fn is_struct(&self, module: &str) -> bool {
        peek_struct(self.decoder).is_ok_and(|found| found.as_deref() == Some(module))
    }

    /// Visits a `DateTime` as the seconds and nanoseconds since 1970.
    #[cold]
    pub(super) fn system_time<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let Ok(microseconds) = u64::try_from(self.date_time()?.unix_microseconds()) else {
            return Err(Error::custom("serde cannot read a time before 1970 as a SystemTime"));
        };
        let parts = [microseconds / 1_000_000, microseconds % 1_000_000 * 1000];
        visitor.visit_seq(SeqDeserializer::new(parts.into_iter()))
    }

    /// Consumes the next term if it is an address: a tuple as in `:inet`, or text.
    pub(super) fn address(&mut self) -> Option<IpAddr> {
        let mut ahead = self.decoder.fork_at(self.decoder.position());
        let encoded = ahead.skip().ok().filter(|encoded| encoded.len() <= MAX_ADDRESS_BYTES)?;
        let address = parse_address(&self.decoder.fork_at(self.decoder.position()).term().ok()?)?;
        self.decoder.take(encoded.len()).ok()?;
        Some(address)
    }
}

/// Visits an address as the variant `V4` or `V6`.
pub(super) fn visit_address<'de, V: Visitor<'de>>(address: IpAddr, visitor: V) -> Result<V::Value, Error> {
    let variant = (if address.is_ipv4() { "V4" } else { "V6" }, address.to_string());
    visitor.visit_enum(MapAccessDeserializer::new(MapDeserializer::new([variant].into_iter())))
}

fn parse_address(term: &Term) -> Option<IpAddr> {
    let parts = match term {
        Term::Binary(_) => return term.as_str()?.parse().ok(),
        Term::Tuple(parts) => parts.to_vec(),
        Term::List(list) => match list.to_text().filter(|text| text.chars().all(is_printable)) {
            Some(text) => return text.parse().ok(),
            None => list.to_vec(),
        },
        _ => return None,
    };
    let parts: Vec<u16> = parts.iter().map(|part| part.as_i64()?.try_into().ok()).collect::<Option<_>>()?;
    match <[u16; 8]>::try_from(parts) {
        Ok(segments) => Some(Ipv6Addr::from(segments).into()),
        Err(parts) => {
            let octets: Vec<u8> = parts.into_iter().map(|part| part.try_into().ok()).collect::<Option<_>>()?;
            <[u8; 4]>::try_from(octets).ok().map(IpAddr::from)
        }
    }
}

/// Parses a UUID in the form `0e0dc5d2-6f4c-4b7e-9d3a-5c1f0a2b3c4d`.
pub(super) fn parse_uuid(text: &[u8]) -> Option<[u8; 16]> {
    const DASHES: [usize; 4] = [8, 13, 18, 23];
    const PAIRS: [usize; 16] = [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34];
    let text: &[u8; UUID_TEXT_BYTES] = text.try_into().ok()?;
    if DASHES.iter().any(|place| text[*place] != b'-') {
        return None;
    }
    // Random digits would defeat the prediction of a branch for each.
    let mut uuid = [0; 16];
    let mut all_bits = 0;
    for (byte, place) in uuid.iter_mut().zip(PAIRS) {
        let high = HEX_DIGITS[usize::from(text[place])];
        let low = HEX_DIGITS[usize::from(text[place + 1])];
        all_bits |= high | low;
        *byte = high << 4 | low;
    }
    (all_bits != u8::MAX).then_some(uuid)
}

/// The value of each byte as a hexadecimal digit, or `u8::MAX`.
static HEX_DIGITS: [u8; 256] = {
    let mut values = [u8::MAX; 256];
    let mut byte = 0;
    while byte < u8::MAX {
        if let Some(value) = (byte as char).to_digit(16) {
            values[byte as usize] = value as u8;
        }
        byte += 1;
    }
    values
};

#[inline]
fn local_time([year, month, day, hour, minute, second, microsecond, precision]: [i64; 8]) -> Option<NaiveDateTime> {
    let byte = |number| u8::try_from(number).ok();
    let date = Date::new(year.try_into().ok()?, byte(month)?, byte(day)?).ok()?;
    let fraction = Microsecond::new(microsecond.try_into().ok()?, byte(precision)?).ok()?;
    let time = Time::new(byte(hour)?, byte(minute)?, byte(second)?).ok()?;
    Some(NaiveDateTime { date, time: time.with_microsecond(fraction) })
}

fn offset_seconds(at: &DateTime) -> i64 {
    i64::from(at.utc_offset) + i64::from(at.std_offset)
}

fn text_with_offset(at: &DateTime) -> String {
    format!("{}{}", ShortText::naive(at.local).as_str(), offset_text(at))
}

pub(super) fn offset_text(at: &DateTime) -> String {
    let offset = offset_seconds(at);
    let sign = if offset < 0 { '-' } else { '+' };
    let size = offset.unsigned_abs();
    let mut text = format!("{sign}{:02}:{:02}", size / 3600, size / 60 % 60);
    if let seconds @ 1.. = size % 60 {
        text += &format!(":{seconds:02}");
    }
    text
}

fn text_with_zone(at: &DateTime) -> String {
    // jiff knows `UTC` without a time zone database.
    let zone = if at.time_zone == "Etc/UTC" { "UTC" } else { &at.time_zone };
    format!("{}[{zone}]", text_with_offset(at))
}

fn decimal_text(decimal: Decimal) -> Result<ShortText, Error> {
    let places = -i32::from(decimal.exp);
    let (coefficient, places) = match decimal.coef {
        Term::Integer(number @ 0..) if (0..=DECIMAL_PLACES).contains(&places) => (number.unsigned_abs().into(), places),
        coefficient => fit_decimal(coefficient, places)?,
    };
    Ok(ShortText::decimal(decimal.sign < 0, coefficient, places.unsigned_abs()))
}

/// Returns the same value with a coefficient and a number of places that `rust_decimal` can hold.
fn fit_decimal(coefficient: Term, mut places: i32) -> Result<(u128, i32), Error> {
    let mut coefficient = match coefficient {
        Term::Integer(number @ 0..) => BigInt::from(number),
        Term::BigInteger(number) if *number > BigInt::ZERO && number.bits() <= 2 * DECIMAL_BITS => *number,
        Term::BigInteger(_) => return Err(too_precise()),
        _ => return Err(Error::custom("the decimal is not a finite number")),
    };
    if places < -DECIMAL_PLACES {
        return Err(too_precise());
    }
    while places < 0 {
        coefficient *= 10;
        places += 1;
    }
    while places > DECIMAL_PLACES || coefficient.bits() > DECIMAL_BITS {
        if places == 0 || &coefficient % 10 != BigInt::ZERO {
            return Err(too_precise());
        }
        coefficient /= 10;
        places -= 1;
    }
    Ok((coefficient.try_into().map_err(|_| too_precise())?, places))
}

/// Returns the year, and the day of the year.
fn date_numbers(date: Date) -> Vec<i64> {
    let new_year = Date::new(date.year(), 1, 1).unwrap_or(date);
    vec![date.year().into(), (date.days_since_1970() - new_year.days_since_1970() + 1).into()]
}

fn time_numbers(time: Time) -> Vec<i64> {
    vec![time.hour().into(), time.minute().into(), time.second().into(), i64::from(time.microsecond().value()) * 1000]
}

fn naive_numbers(at: NaiveDateTime) -> Vec<i64> {
    [date_numbers(at.date), time_numbers(at.time)].concat()
}

/// Returns the local time and its offset, or the time in UTC if `length` has no room for an offset.
fn instant_numbers(at: &DateTime, length: usize) -> Result<Vec<i64>, Error> {
    let mut numbers = naive_numbers(at.local);
    if numbers.len() == length {
        let utc = DateTime::from_unix_microseconds(at.unix_microseconds()).map_err(Error::custom)?;
        return Ok(naive_numbers(utc.local));
    }
    let offset = offset_seconds(at);
    numbers.extend([offset / 3600, offset / 60 % 60, offset % 60]);
    Ok(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uuid_takes_only_hexadecimal_digits() {
        let valid = *b"0e0dc5d2-6f4c-4b7e-9D3A-5c1f0a2b3c48";
        assert_eq!(parse_uuid(&valid), Some(0x0e0dc5d2_6f4c_4b7e_9d3a_5c1f0a2b3c48_u128.to_be_bytes()));
        for place in 0..valid.len() {
            for byte in 0..=u8::MAX {
                let mut text = valid;
                text[place] = byte;
                let fits = if valid[place] == b'-' { byte == b'-' } else { byte.is_ascii_hexdigit() };
                assert_eq!(parse_uuid(&text).is_some(), fits, "{byte} at {place}");
            }
        }
    }
}
