//! Chardata, the text representation of Erlang's I/O: binaries and characters in arbitrarily nested lists.

use crate::Term;

/// The character encoding of the binaries in chardata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// UTF-8. Invalid sequences are replaced as in [`String::from_utf8_lossy`].
    Unicode,
    /// Latin-1: one character per byte.
    Latin1,
}

impl Term {
    /// Flattens chardata into a string, or returns `None` if the term is not chardata.
    ///
    /// Chardata is a binary, or a list of characters, binaries and other such lists, nested to any depth.
    ///
    /// ```
    /// use beamline::term::{Encoding, term};
    ///
    /// assert_eq!(term!([["a", 98], "c"]).chardata(Encoding::Unicode).as_deref(), Some("abc"));
    /// assert_eq!(term!([:a]).chardata(Encoding::Unicode), None);
    /// ```
    pub fn chardata(&self, encoding: Encoding) -> Option<String> {
        if !matches!(self, Term::Binary(_) | Term::List(_) | Term::ImproperList(_)) {
            return None;
        }
        let mut text = String::new();
        let mut stack = vec![self];
        while let Some(part) = stack.pop() {
            match part {
                Term::Binary(bytes) if encoding == Encoding::Latin1 => {
                    text.extend(bytes.iter().copied().map(char::from))
                }
                Term::Binary(bytes) => text.push_str(&String::from_utf8_lossy(bytes)),
                Term::Integer(code) => text.push(char::from_u32(u32::try_from(*code).ok()?)?),
                Term::List(list) => match list.terms() {
                    Some(terms) => stack.extend(terms.iter().rev()),
                    None => text.push_str(&list.to_text()?),
                },
                Term::ImproperList(list) => stack.extend(list.cells.iter().rev()),
                _ => return None,
            }
        }
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::term;

    #[test]
    fn flattens_nested_chardata() {
        let flatten = |term: &Term| term.chardata(Encoding::Unicode);
        assert_eq!(flatten(&term!(["a", [98, "ž"], [[], "\n"]])).as_deref(), Some("abž\n"));
        let improper = Term::improper([Term::Integer(97), term!(["b"])], "c".into());
        assert_eq!(flatten(&improper).as_deref(), Some("abc"));
        assert_eq!(Term::binary(vec![0xe9]).chardata(Encoding::Latin1).as_deref(), Some("é"));
        for other in [term!({1, 2}), term!([:a]), term!(97), term!([-1]), term!([0xd800])] {
            assert_eq!(flatten(&other), None, "{other}");
        }
    }

    #[test]
    fn flattens_deeply_nested_chardata() {
        let all = (0..100_000).fold(Term::nil(), |before, _| Term::list([before, "x".into()]));
        assert_eq!(all.chardata(Encoding::Unicode).map(|text| text.len()), Some(100_000));
    }
}
