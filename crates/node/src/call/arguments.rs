//! Encoding the arguments of a call.

use ::serde::Serialize;
use beamline_term::codec::tag;
use beamline_term::serde::{self, Error};

/// Encodes a tuple, a sequence or `()` as an argument list. Any other value becomes the only argument.
pub fn argument_list(arguments: &impl Serialize) -> Result<Vec<u8>, Error> {
    // A list header is three bytes longer than a small tuple header. Leave space to overwrite it in place.
    const PADDING: usize = 3;
    let mut out = Vec::with_capacity(64);
    out.extend_from_slice(&[0; PADDING]);
    serde::write(arguments, &mut out)?;
    match out.get(PADDING..) {
        Some([tag::SMALL_TUPLE, 0, ..] | [tag::LARGE_TUPLE, 0, 0, 0, 0, ..]) => return Ok(vec![tag::NIL]),
        Some(&[tag::SMALL_TUPLE, arity, ..]) => {
            out[..PADDING + 2].copy_from_slice(&[tag::LIST, 0, 0, 0, arity]);
            out.push(tag::NIL);
            return Ok(out);
        }
        Some([tag::LARGE_TUPLE, ..]) => {
            out[PADDING] = tag::LIST;
            out.push(tag::NIL);
        }
        _ => {}
    }
    out.drain(..PADDING);
    match out.as_slice() {
        [tag::NIL | tag::LIST | tag::STRING, ..] => Ok(out),
        [tag::SMALL_ATOM_UTF8, 3, b'n', b'i', b'l'] => Ok(vec![tag::NIL]),
        only => Ok([&[tag::LIST, 0, 0, 0, 1], only, &[tag::NIL]].concat()),
    }
}

/// Returns the length of an encoded list, or 0 if it is not a list.
pub fn arity(list: &[u8]) -> usize {
    match *list {
        [tag::LIST, a, b, c, d, ..] => u32::from_be_bytes([a, b, c, d]) as usize,
        [tag::STRING, high, low, ..] => u16::from_be_bytes([high, low]).into(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beamline_term::codec::Decoder;
    use beamline_term::{Term, atom};
    use bytes::Bytes;

    fn list(arguments: &impl Serialize) -> String {
        Decoder::new(&argument_list(arguments).unwrap().into()).term().unwrap().to_string()
    }

    #[test]
    fn encodes_tuples_sequences_and_unit_as_lists() {
        assert_eq!(list(&()), "[]");
        assert_eq!(list(&(1, "two", atom("three"))), "[1, \"two\", :three]");
        assert_eq!(list(&[1000, 2000, 3000]), "[1000, 2000, 3000]");
        assert_eq!(list(&Term::nil()), "[]");
        let many = |number| (0..number).map(|_| Term::from(1000)).collect::<Vec<_>>();
        for number in [0, 1, 255, 256, 1000] {
            let tuple = Bytes::from(argument_list(&Term::tuple(many(number))).unwrap());
            assert_eq!(Decoder::new(&tuple).term(), Ok(Term::list(many(number))), "{number}");
        }
    }

    #[test]
    fn other_value_is_the_only_argument() {
        assert_eq!(list(&5), "[5]");
        assert_eq!(list(&"text"), "[\"text\"]");
    }
}
