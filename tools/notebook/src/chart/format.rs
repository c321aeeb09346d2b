//! Numbers and times as text, with the common parts of d3's format strings.

use crate::chart::data::{Datum, time};
use crate::chart::error::Result;
use crate::chart::json::unsupported;

/// How to print the values of one field.
#[derive(Clone)]
pub(crate) enum Format {
    Number(NumberFormat),
    /// A `strftime` pattern, in which `%q` is the quarter.
    Time(String),
    /// A date, and the time of day unless it is midnight.
    Instant,
}

impl Format {
    pub(crate) fn number(pattern: &str) -> Result<Self> {
        NumberFormat::parse(pattern).map(Self::Number).ok_or_else(|| unsupported("the number format", pattern))
    }

    pub(crate) fn time(pattern: &str) -> Result<Self> {
        let is_known = |rest: &str| {
            rest.strip_prefix(['-', '_']).unwrap_or(rest).starts_with(|letter| "aAbBdeHIjmMpqSuUVwWyY".contains(letter))
                || rest.starts_with('L')
        };
        if !pattern.split('%').skip(1).all(is_known) {
            return Err(unsupported("the time format", pattern));
        }
        Ok(Self::Time(pattern.replace("%L", "%3f")))
    }

    pub(crate) fn apply(&self, datum: &Datum) -> String {
        match (self, datum) {
            (Self::Number(format), Datum::Number(number)) => format.apply(*number),
            (Self::Time(pattern), Datum::Number(millis)) => time::print(*millis, pattern),
            (Self::Instant, Datum::Number(millis)) => {
                time::print(*millis, if millis % time::DAY == 0.0 { "%b %d, %Y" } else { "%b %d, %Y %H:%M:%S%.f" })
            }
            _ => datum.to_string(),
        }
    }
}

#[derive(Clone, Copy)]
enum Notation {
    General,
    Integer,
    Fixed,
    Percent,
    Exponent,
    Metric,
}

/// A pattern of the form `[+][$][,][.precision][~][d|f|%|e|s]`.
#[derive(Clone)]
pub(crate) struct NumberFormat {
    plus: bool,
    currency: bool,
    grouped: bool,
    precision: Option<usize>,
    trim: bool,
    notation: Notation,
}

impl NumberFormat {
    fn parse(pattern: &str) -> Option<Self> {
        let mut rest = pattern;
        let mut take = |flag| rest.strip_prefix(flag).map(|after| rest = after).is_some();
        // A zero asks for padding, which does nothing without a width.
        let [plus, currency, _, grouped, has_precision] = ['+', '$', '0', ',', '.'].map(&mut take);
        let mut precision = None;
        if has_precision {
            let (digits, after) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
            (precision, rest) = (Some(digits.parse::<usize>().ok()?.min(20)), after);
        }
        let notation = match rest.trim_start_matches('~') {
            "" => Notation::General,
            "d" => Notation::Integer,
            "f" => Notation::Fixed,
            "%" => Notation::Percent,
            "e" => Notation::Exponent,
            "s" => Notation::Metric,
            _ => return None,
        };
        Some(Self { plus, currency, grouped, precision, trim: rest.starts_with('~') || !has_precision, notation })
    }

    fn apply(&self, number: f64) -> String {
        let (digits, suffix) = self.digits(number.abs());
        let (whole, fraction) = digits.split_at(digits.find('.').unwrap_or(digits.len()));
        let fraction = if self.trim { fraction.trim_end_matches('0').trim_end_matches('.') } else { fraction };
        let mut text = String::new();
        if number < 0.0 && digits.contains(|digit| ('1'..='9').contains(&digit)) {
            text.push('−');
        } else if self.plus {
            text.push('+');
        }
        text.extend(self.currency.then_some('$'));
        for (index, digit) in whole.char_indices() {
            text.extend((self.grouped && index > 0 && (whole.len() - index).is_multiple_of(3)).then_some(','));
            text.push(digit);
        }
        text + fraction + &suffix
    }

    fn digits(&self, size: f64) -> (String, String) {
        let precision = self.precision.unwrap_or(6);
        match self.notation {
            Notation::General if size != 0.0 && !(1e-6..1e21).contains(&size) => scientific(size, precision),
            Notation::General if self.precision.is_none() && size.fract() == 0.0 => (size.to_string(), String::new()),
            Notation::General => (significant(size, self.precision.unwrap_or(12)).to_string(), String::new()),
            Notation::Integer => (fixed(size, 0), String::new()),
            Notation::Fixed => (fixed(size, precision), String::new()),
            Notation::Percent => (fixed(size * 100.0, precision), "%".to_owned()),
            Notation::Exponent => scientific(size, precision),
            Notation::Metric => metric(significant(size, precision), precision),
        }
    }
}

fn fixed(size: f64, decimals: usize) -> String {
    // Rust rounds ties to even, and JavaScript rounds them up.
    let is_tie = (size * 2f64.powi(decimals as i32)).fract() == 0.5;
    format!("{:.decimals$}", if is_tie { size.next_up() } else { size })
}

/// Rounds to a number of significant digits.
pub(crate) fn significant(number: f64, digits: usize) -> f64 {
    format!("{:.*e}", digits.saturating_sub(1), number * (1.0 + f64::EPSILON)).parse().unwrap_or(number)
}

fn scientific(size: f64, decimals: usize) -> (String, String) {
    let text = format!("{size:.decimals$e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    (digits.to_owned(), format!("e{}{exponent}", if exponent.starts_with('-') { "" } else { "+" }))
}

fn metric(size: f64, digits: usize) -> (String, String) {
    const PREFIXES: [&str; 11] = ["p", "n", "µ", "m", "", "k", "M", "G", "T", "P", "E"];
    let exponent = if size == 0.0 { 0.0 } else { size.log10().floor() };
    let thousands = (exponent / 3.0).floor().clamp(-4.0, 6.0);
    let decimals = (digits as f64 - 1.0 - exponent + thousands * 3.0) as usize;
    (fixed(size / 1000f64.powf(thousands), decimals), PREFIXES[(thousands + 4.0) as usize].to_owned())
}
