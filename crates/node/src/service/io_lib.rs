//! An implementation of `io_lib:format/2`. `io:format` leaves formatting to the group leader, which is on this node for
//! functions that we call remotely.

use std::fmt::{self, Display, Write};
use std::iter::{Peekable, repeat_n};
use std::str::Chars;

use beamline_term::print::Erlang;
use beamline_term::{Encoding, Term};

/// The cap for field widths, which a peer controls.
const MAX_WIDTH: usize = 1000;

/// The maximum output of one format, in bytes. A short directive can expand to a thousand characters.
const MAX_OUTPUT: usize = 1 << 20;

/// A writer that discards everything beyond a byte limit.
struct TruncatingWriter<'a, 'b> {
    out: &'a mut fmt::Formatter<'b>,
    remaining: usize,
    is_truncated: bool,
}

impl Write for TruncatingWriter<'_, '_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let end = text.floor_char_boundary(self.remaining.min(text.len()));
        self.is_truncated |= end < text.len();
        self.remaining = if self.is_truncated { 0 } else { self.remaining - end };
        self.out.write_str(&text[..end])
    }
}

/// A wrapper that displays text as it is, an atom by its name, and any other term like `~p`.
pub(super) struct Plain<'a>(pub(super) &'a Term);

impl Display for Plain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.0.chardata(Encoding::Unicode), self.0) {
            (Some(text), _) => f.write_str(&text),
            (None, Term::Atom(name)) => f.write_str(name.as_str()),
            _ => write!(f, "{}", Erlang::new(self.0)),
        }
    }
}

/// A wrapper that displays like `io_lib:format/2`. An argument that does not match its directive is printed like `~p`,
/// because errors cannot be reported.
pub(super) struct Formatted<'a> {
    pub(super) format: &'a str,
    pub(super) arguments: &'a Term,
}

impl Display for Formatted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let arguments = self.arguments.as_list().map(|list| list.to_vec()).unwrap_or_default();
        let mut arguments = arguments.iter();
        let mut format = self.format.chars().peekable();
        let mut out = TruncatingWriter { out: f, remaining: MAX_OUTPUT, is_truncated: false };
        while let Some(next) = format.next() {
            match next {
                _ if out.remaining == 0 => return f.write_str("..."),
                '~' => Directive::read(&mut format, &mut arguments).write(&mut arguments, &mut out)?,
                text => out.write_char(text)?,
            }
        }
        if out.is_truncated { f.write_str("...") } else { Ok(()) }
    }
}

type Arguments<'a> = std::slice::Iter<'a, Term>;

/// A format directive: `~F.P.PadModC`.
struct Directive {
    width: Option<usize>,
    is_left: bool,
    precision: Option<usize>,
    pad: char,
    control: char,
}

impl Directive {
    fn read(format: &mut Peekable<Chars<'_>>, arguments: &mut Arguments<'_>) -> Directive {
        let is_left = format.next_if_eq(&'-').is_some();
        let width = number(format, arguments);
        let precision = format.next_if_eq(&'.').and_then(|_| number(format, arguments));
        let pad = format.next_if_eq(&'.').and_then(|_| format.next()).unwrap_or(' ');
        while format.next_if(|next| "tlkK".contains(*next)).is_some() {}
        Directive { width, is_left, precision, pad, control: format.next().unwrap_or('~') }
    }

    fn write(&self, arguments: &mut Arguments<'_>, f: &mut TruncatingWriter<'_, '_>) -> fmt::Result {
        let count = self.width.unwrap_or(1);
        match self.control {
            '~' => return repeat_n('~', count).try_for_each(|tilde| f.write_char(tilde)),
            'n' => return repeat_n('\n', count).try_for_each(|end| f.write_char(end)),
            _ => {}
        }
        let missing = Term::atom("undefined");
        let argument = arguments.next().unwrap_or(&missing);
        let text = match (self.control, argument) {
            ('i', _) => return Ok(()),
            ('s', _) => {
                let text = Plain(argument).to_string();
                text.chars().take(self.precision.or(self.width).unwrap_or(usize::MAX)).collect()
            }
            ('w', _) => Erlang::raw(argument).to_string(),
            ('W', _) => {
                // Skip the depth argument.
                arguments.next();
                Erlang::raw(argument).to_string()
            }
            // For `~p`, the width is the line length and not a padding.
            ('p', _) => return write!(f, "{}", Erlang::new(argument)),
            ('P', _) => {
                arguments.next();
                return write!(f, "{}", Erlang::new(argument));
            }
            ('c', Term::Integer(code)) => {
                let character =
                    u32::try_from(*code).ok().and_then(char::from_u32).unwrap_or(char::REPLACEMENT_CHARACTER);
                repeat_n(character, self.precision.unwrap_or(count)).collect()
            }
            ('f', Term::Float(number)) => format!("{:.*}", self.precision.unwrap_or(6), number),
            ('b' | 'B' | '#' | '+' | 'x' | 'X', Term::Integer(number)) => {
                let prefix = match self.control {
                    'x' | 'X' => arguments.next().map(|prefix| Plain(prefix).to_string()).unwrap_or_default(),
                    '#' | '+' => format!("{}#", self.precision.unwrap_or(10)),
                    _ => String::new(),
                };
                let digits = digits(number.unsigned_abs(), self.precision.unwrap_or(10));
                let digits = if "bx+".contains(self.control) { digits.to_lowercase() } else { digits };
                format!("{}{prefix}{digits}", if *number < 0 { "-" } else { "" })
            }
            _ => Erlang::new(argument).to_string(),
        };
        let padding = repeat_n(self.pad, self.width.unwrap_or(0).saturating_sub(text.chars().count()));
        if !self.is_left {
            for pad in padding.clone() {
                f.write_char(pad)?;
            }
        }
        f.write_str(&text)?;
        if self.is_left {
            for pad in padding.clone() {
                f.write_char(pad)?;
            }
        }
        Ok(())
    }
}

/// Parses a width or precision. `*` takes it from the arguments.
fn number(format: &mut Peekable<Chars<'_>>, arguments: &mut Arguments<'_>) -> Option<usize> {
    if format.next_if_eq(&'*').is_some() {
        let given = arguments.next().and_then(Term::as_i64).and_then(|number| usize::try_from(number).ok());
        return given.map(|number| number.min(MAX_WIDTH));
    }
    let mut number = None;
    while let Some(digit) = format.peek().and_then(|next| next.to_digit(10)) {
        number = Some((number.unwrap_or(0) * 10 + digit as usize).min(MAX_WIDTH));
        format.next();
    }
    number
}

fn digits(mut number: u64, base: usize) -> String {
    let base = if (2..=36).contains(&base) { base as u64 } else { 10 };
    let mut digits = Vec::new();
    loop {
        digits.push(char::from_digit((number % base) as u32, base as u32).unwrap_or('?').to_ascii_uppercase());
        number /= base;
        if number == 0 {
            return digits.iter().rev().collect();
        }
    }
}

#[cfg(test)]
mod tests {
    use beamline_term::term;

    use super::*;

    #[test]
    fn expands_directives() {
        let render = |format, arguments: &Term| Formatted { format, arguments }.to_string();
        let all = term!(["ab", "c", [1], 9, :d, [["e"], "f"]]);
        assert_eq!(render("100~~ of ~-10.3ts|~w, ~P, ~s ~s~n~", &all), "100~ of ab        |<<99>>, [1], d ef\n~");
        assert_eq!(render("~p", &Term::nil()), "undefined");
        assert_eq!(render("~c~3c~i~s", &term!([120, 45, :left_out, "y"])), "x---y");
        assert_eq!(
            render("~.16B ~.16b ~.16# ~.2+ ~.16x ~b", &term!([255, 255, 255, -5, 31, "0x", 7])),
            "FF ff 16#FF -2#101 0x1f 7"
        );
        assert_eq!(render("~.2f|~8.1f|~f", &term!([1.256, 2.0, 0.5])), "1.26|     2.0|0.500000");
        assert_eq!(render("~5w|~-5w|~3..0w|~*s|~2s", &term!([1, 2, 3, 4, "a", "long"])), "    1|2    |003|   a|lo");
        assert_eq!(render("~999999999999999999999s", &term!(["x"])).len(), MAX_WIDTH);
        assert_eq!(render(&"~999n".repeat(10_000), &Term::nil()).len(), MAX_OUTPUT + 3);
    }
}
