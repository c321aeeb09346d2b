//! Parses the date and time sigils `~D`, `~T`, `~N` and `~U` like Elixir's `Calendar.ISO`.
//!
//! Date arithmetic, such as `Date.add/2`, is not built in.

use crate::exception::Exception;
use crate::value::{Heap, Value};

type Fields = Vec<(&'static str, Value)>;

/// Elixir's name for a parse failure, such as `invalid_date`.
type Reason = &'static str;

/// Parses the contents of a sigil into the corresponding struct.
///
/// # Errors
/// Fails with Elixir's message if the format is wrong or the date or time does not exist.
pub(crate) fn parse(heap: &Heap, sigil: &str, text: &str) -> Result<Value, Exception> {
    let mut scanner = Scanner(text);
    let (module, shown, fields) = match sigil {
        "D" => ("Elixir.Date", "Date", scanner.date()),
        "T" => ("Elixir.Time", "Time", scanner.time(heap)),
        "N" => ("Elixir.NaiveDateTime", "NaiveDateTime", scanner.date_time(heap)),
        _ => ("Elixir.DateTime", "UTC DateTime", scanner.date_time(heap)),
    };
    let mut fields = fields.and_then(|fields| scanner.check_offset(sigil).map(|()| fields)).map_err(|reason| {
        let text = beamline_term::Term::from(text);
        Exception::argument(format!("cannot parse {text} as {shown} for Calendar.ISO, reason: :{reason}"))
    })?;
    fields
        .extend([("__struct__", Value::static_atom(module)), ("calendar", Value::static_atom("Elixir.Calendar.ISO"))]);
    if sigil == "U" {
        let zone = [("time_zone", heap.binary("Etc/UTC".to_owned())), ("zone_abbr", heap.binary("UTC".to_owned()))];
        fields.extend(zone);
        fields.extend([("utc_offset", Value::integer(0)), ("std_offset", Value::integer(0))]);
    }
    Ok(heap.map(fields.into_iter().map(|(name, value)| (Value::static_atom(name), value)).collect()))
}

/// A cursor over the unparsed input.
struct Scanner<'a>(&'a str);

impl Scanner<'_> {
    fn digits(&mut self, count: usize) -> Option<i64> {
        let (digits, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        digits.bytes().all(|digit| digit.is_ascii_digit()).then(|| digits.parse().ok())?
    }

    /// Consumes the next character if it is one of `allowed`.
    fn accept(&mut self, allowed: &[char]) -> Option<char> {
        let next = self.0.chars().next().filter(|next| allowed.contains(next))?;
        self.0 = &self.0[next.len_utf8()..];
        Some(next)
    }

    /// Parses three numbers with the given digit counts, separated by `separator`.
    fn numbers(&mut self, digits: [usize; 3], separator: char) -> Result<[i64; 3], Reason> {
        let mut numbers = [0; 3];
        for (index, count) in digits.into_iter().enumerate() {
            let follows = index == 0 || self.accept(&[separator]).is_some();
            numbers[index] = self.digits(count).filter(|_| follows).ok_or("invalid_format")?;
        }
        Ok(numbers)
    }

    fn date(&mut self) -> Result<Fields, Reason> {
        let is_negative = self.accept(&['+', '-']) == Some('-');
        let [year, month, day] = self.numbers([4, 2, 2], '-')?;
        let is_leap = year % 4 == 0 && year % 100 != 0 || year % 400 == 0;
        let days = match month {
            2 => 28 + i64::from(is_leap),
            4 | 6 | 9 | 11 => 30,
            1..=12 => 31,
            _ => 0,
        };
        if !(1..=days).contains(&day) {
            return Err("invalid_date");
        }
        let year = if is_negative { -year } else { year };
        Ok([("year", year), ("month", month), ("day", day)].map(|(name, number)| (name, Value::integer(number))).into())
    }

    fn time(&mut self, heap: &Heap) -> Result<Fields, Reason> {
        let [hour, minute, second] = self.numbers([2, 2, 2], ':')?;
        let mut fraction = String::new();
        if self.accept(&['.', ',']).is_some() {
            let end = self.0.find(|next: char| !next.is_ascii_digit()).unwrap_or(self.0.len());
            // Truncate to microseconds.
            fraction.push_str(self.0.get(..end.min(6)).filter(|digits| !digits.is_empty()).ok_or("invalid_format")?);
            self.0 = &self.0[end..];
        }
        if hour > 23 || minute > 59 || second > 59 {
            return Err("invalid_time");
        }
        let micros = Value::integer(format!("{fraction:0<6}").parse().unwrap_or_default());
        let fields = [("hour", hour), ("minute", minute), ("second", second)];
        let mut fields: Fields = fields.map(|(name, number)| (name, Value::integer(number))).into();
        fields.push(("microsecond", heap.pair(micros, Value::count(fraction.len()))));
        Ok(fields)
    }

    fn date_time(&mut self, heap: &Heap) -> Result<Fields, Reason> {
        let mut fields = self.date()?;
        self.accept(&[' ', 'T']).ok_or("invalid_format")?;
        fields.extend(self.time(heap)?);
        Ok(fields)
    }

    /// Validates the trailing UTC offset. Only `~U` uses its value.
    fn check_offset(&self, sigil: &str) -> Result<(), Reason> {
        let is_offset =
            matches!(self.0.as_bytes(), [b'+' | b'-', b'0'..=b'9', b'0'..=b'9', b':', b'0'..=b'9', b'0'..=b'9']);
        match (sigil, self.0) {
            ("U", "") => Err("missing_offset"),
            (_, "") => Ok(()),
            ("T" | "N" | "U", "Z" | "+00:00") => Ok(()),
            ("U", offset) if is_offset && offset != "-00:00" => Err("non_utc_offset"),
            ("T" | "N", offset) if is_offset && offset != "-00:00" => Ok(()),
            _ => Err("invalid_format"),
        }
    }
}
