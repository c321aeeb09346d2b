//! Parses operators by precedence climbing.

use super::{Parser, Result};
use crate::ast::{Expr, Kind};
use crate::error::SyntaxError;
use crate::token::{Tok, infix_precedence, is_prefix_only, prefix_precedence};

impl Parser<'_> {
    /// Parses an expression whose operators have at least the given precedence.
    pub(super) fn expression(&mut self, min_precedence: u16) -> Result<Expr> {
        self.nested(|parser| {
            let left = parser.prefix()?;
            parser.operators(left, min_precedence)
        })
    }

    /// Extends `left` with any following operators that have at least the given precedence.
    pub(super) fn operators(&mut self, mut left: Expr, min_precedence: u16) -> Result<Expr> {
        while let Tok::Operator(operator) = *self.peek() {
            // A call without parentheses has already consumed its operators.
            let Some((precedence, right_associative)) =
                infix_precedence(operator).filter(|(precedence, _)| *precedence >= min_precedence)
            else {
                break;
            };
            if operator == "=>" {
                break;
            }
            let span = self.span();
            self.advance();
            self.skip_newline();
            let operand = self.expression(if right_associative { precedence } else { precedence + 1 })?;
            if operator == "//" && !matches!(left.kind, Kind::Binary("..", ..)) {
                let expected = "`//` must follow a range, as in 1..9//2; use `/` for division";
                return Err(SyntaxError::wrong(span, "unexpected `//`", expected));
            }
            let start = left.span.start;
            left = match (operator, left.kind) {
                ("not in", kind) => {
                    let left = Expr { kind, ..left };
                    let inner = self.make(Kind::Binary("in", Box::new(left), Box::new(operand)), start)?;
                    self.make(Kind::Unary("not", Box::new(inner)), start)?
                }
                // `not a in b` means `not(a in b)`.
                ("in", Kind::Unary(negation @ ("not" | "!"), inner)) => {
                    let inner = self.make(Kind::Binary("in", inner, Box::new(operand)), start)?;
                    self.make(Kind::Unary(negation, Box::new(inner)), start)?
                }
                (_, kind) => {
                    let left = Expr { kind, ..left };
                    self.make(Kind::Binary(operator, Box::new(left), Box::new(operand)), start)?
                }
            };
        }
        Ok(left)
    }

    /// Parses a prefix operator with its operand, or a primary expression.
    fn prefix(&mut self) -> Result<Expr> {
        let start = self.span().start;
        match *self.peek() {
            Tok::Operator(operator) if is_prefix_only(operator) || matches!(operator, "+" | "-") => {
                self.advance();
                self.skip_newline();
                let operand = self.expression(prefix_precedence(operator))?;
                let operand = self.make(Kind::Unary(operator, Box::new(operand)), start)?;
                // `@a.b` is `(@a).b`.
                if operator == "@" { self.postfix(operand, true) } else { Ok(operand) }
            }
            Tok::Operator("..") => {
                self.advance();
                self.ends_in_bare_call = false;
                self.make(Kind::FullRange, start)
            }
            _ => self.primary(),
        }
    }
}
