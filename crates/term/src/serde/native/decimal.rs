//! The Elixir form of `rust_decimal`'s type.

use rust_decimal::Decimal;

use super::form;
use crate::{BigInt, Term};

form!(Decimal => Term, |decimal| Ok(Term::map([
    (Term::atom("__struct__"), Term::atom("Elixir.Decimal")),
    (Term::atom("sign"), if decimal.is_sign_negative() { -1 } else { 1 }.into()),
    (Term::atom("coef"), BigInt::from(decimal.mantissa().unsigned_abs()).into()),
    (Term::atom("exp"), (-i64::from(decimal.scale())).into()),
])));
