//! Prints big integers. Converting to decimal takes more than linear time, so a peer could stall a thread with one huge
//! integer. Those are printed in hexadecimal, which takes linear time and is still a valid literal.

use std::fmt;

use num_bigint::{BigInt, Sign};

/// The size of the largest integer that is printed in decimal: 64 KiB, or about 157 000 digits.
const MAX_DECIMAL_BITS: u64 = 8 * (64 << 10);

/// An integer that displays as a literal.
pub(crate) struct IntegerLiteral<'a> {
    number: &'a BigInt,
    hex_prefix: &'static str,
}

impl IntegerLiteral<'_> {
    pub(crate) fn erlang(number: &BigInt) -> IntegerLiteral<'_> {
        IntegerLiteral { number, hex_prefix: "16#" }
    }

    pub(crate) fn elixir(number: &BigInt) -> IntegerLiteral<'_> {
        IntegerLiteral { number, hex_prefix: "0x" }
    }
}

impl fmt::Display for IntegerLiteral<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.number.bits() <= MAX_DECIMAL_BITS {
            return write!(f, "{}", self.number);
        }
        let sign = if self.number.sign() == Sign::Minus { "-" } else { "" };
        write!(f, "{sign}{}{:X}", self.hex_prefix, self.number.magnitude())
    }
}
