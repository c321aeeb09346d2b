//! Parses calls, with and without parentheses, and their `do` blocks.

use super::{Parser, Result};
use crate::ast::{Callee, Expr, Kind};
use crate::error::SyntaxError;
use crate::token::{FollowedBy, Span, Tok, infix_precedence};

const AMBIGUOUS_HELP: &str = "add parentheses around the arguments of the inner call";

impl Parser<'_> {
    /// Parses what follows a name, which determines whether it is a variable, a field or a call.
    pub(super) fn after_name(
        &mut self,
        module: Option<Expr>,
        name: String,
        follow: FollowedBy,
        start: usize,
    ) -> Result<Expr> {
        let callee = |module: Option<Expr>, name: String| match module {
            Some(module) => Callee::Remote(Box::new(module), name),
            None => Callee::Local(name),
        };
        if follow == FollowedBy::Paren && *self.peek() == Tok::OpenParen {
            return self.call_with_parentheses(callee(module, name), start);
        }
        if (follow != FollowedBy::Bracket || *self.peek() != Tok::OpenBracket) && self.argument_follows(follow) {
            let arguments = self.bare_arguments()?;
            return self.with_block(callee(module, name), arguments, start);
        }
        if *self.peek() == Tok::Do && !self.reserved_do {
            return self.with_block(callee(module, name), Vec::new(), start);
        }
        let kind = match module {
            Some(module) => Kind::Dot(Box::new(module), name),
            None => Kind::Variable(name),
        };
        self.make(kind, start)
    }

    /// Parses parenthesised arguments, an optional second argument list and an optional `do` block.
    pub(super) fn call_with_parentheses(&mut self, callee: Callee, start: usize) -> Result<Expr> {
        let arguments = self.enclosed(Self::parenthesised)?;
        if *self.peek() != Tok::OpenParen {
            return self.with_block(callee, arguments, start);
        }
        let call = self.make(Kind::Call(callee, arguments), start)?;
        let arguments = self.enclosed(Self::parenthesised)?;
        self.with_block(Callee::Again(Box::new(call)), arguments, start)
    }

    /// Parses `(a, b, key: c)`.
    fn parenthesised(&mut self) -> Result<Vec<Expr>> {
        self.expect(&Tok::OpenParen, "`(`")?;
        self.skip_newline();
        let mut arguments = Vec::new();
        let mut bare_call_span = None;
        while *self.peek() != Tok::CloseParen {
            if self.at_key() {
                let keywords = self.keywords(Tok::CloseParen, false)?;
                arguments.push(keywords);
            } else {
                let begin = self.span();
                arguments.push(self.expression(0)?);
                if self.ends_in_bare_call {
                    bare_call_span = Some(begin);
                }
            }
            if let Some(begin) = bare_call_span
                && arguments.len() > 1
            {
                return Err(ambiguous(begin));
            }
            if *self.peek() != Tok::Comma {
                break;
            }
            self.advance();
            self.skip_newline();
            if *self.peek() == Tok::CloseParen {
                return Err(self.unexpected("another argument"));
            }
        }
        self.skip_newline();
        self.expect(&Tok::CloseParen, "`,` or `)`")?;
        Ok(arguments)
    }

    /// Returns whether the next token starts an argument of a call without parentheses.
    fn argument_follows(&self, follow: FollowedBy) -> bool {
        match self.peek() {
            Tok::Operator("+" | "-") => follow == FollowedBy::Sign,
            Tok::Operator(operator) => infix_precedence(operator).is_none(),
            Tok::Integer(_) | Tok::Float(_) | Tok::Character(_) | Tok::Atom(_) | Tok::QuotedAtom(_) => true,
            Tok::Text(..) | Tok::Charlist(..) | Tok::Sigil(_) | Tok::Alias(_) | Tok::Identifier(..) => true,
            Tok::Key(_) | Tok::QuotedKey(_) | Tok::Printed(_) | Tok::Placeholder | Tok::Word(_) => true,
            Tok::OpenParen | Tok::OpenBracket | Tok::OpenBrace | Tok::OpenBits | Tok::Percent | Tok::Fn => true,
            _ => false,
        }
    }

    /// Parses `a, b, key: c` without parentheses, reserving any following `do` for this call.
    fn bare_arguments(&mut self) -> Result<Vec<Expr>> {
        let outer = std::mem::replace(&mut self.reserved_do, true);
        let arguments = self.nested(Self::bare);
        self.reserved_do = outer;
        arguments
    }

    fn bare(&mut self) -> Result<Vec<Expr>> {
        let mut arguments = Vec::new();
        let mut has_bare_call = false;
        loop {
            if self.at_key() {
                let keywords = self.keywords(Tok::Eof, true)?;
                arguments.push(keywords);
                break;
            }
            let begin = self.span();
            if *self.peek() == Tok::OpenParen && self.spaced_parentheses() {
                let expected = "remove the space between the function name and its parentheses";
                return Err(SyntaxError::wrong(begin, "unexpected parentheses", expected));
            }
            arguments.push(self.expression(0)?);
            has_bare_call |= self.ends_in_bare_call;
            if self.ends_in_bare_call && arguments.len() > 1 {
                return Err(ambiguous(begin));
            }
            if *self.peek() != Tok::Comma {
                break;
            }
            self.advance();
            self.skip_newline();
        }
        self.ends_in_bare_call = has_bare_call || arguments.len() > 1;
        Ok(arguments)
    }

    /// Returns whether the upcoming parentheses contain a top-level comma, as in `f (1, 2)`.
    fn spaced_parentheses(&self) -> bool {
        let mut depth = 0_usize;
        let mut comma = false;
        for token in &self.tokens[self.at..] {
            match token.tok {
                Tok::OpenParen | Tok::OpenBracket | Tok::OpenBrace | Tok::OpenBits | Tok::Do | Tok::Fn => depth += 1,
                Tok::CloseParen | Tok::CloseBracket | Tok::CloseBrace | Tok::CloseBits | Tok::End => {
                    depth = depth.saturating_sub(1);
                    if depth == 0 {
                        return comma;
                    }
                }
                // An arrow makes this a clause.
                Tok::Arrow if depth == 1 => return false,
                Tok::Comma if depth == 1 => comma = true,
                _ => {}
            }
        }
        false
    }

    /// Builds a call, consuming a following `do` block unless it belongs to an enclosing call.
    fn with_block(&mut self, callee: Callee, mut arguments: Vec<Expr>, start: usize) -> Result<Expr> {
        if *self.peek() == Tok::Do && !self.reserved_do {
            let block = self.enclosed(Self::do_block)?;
            arguments.push(block);
        }
        self.make(Kind::Call(callee, arguments), start)
    }
}

pub(super) fn ambiguous(span: Span) -> SyntaxError {
    SyntaxError::wrong(span, "ambiguous arguments in a nested call without parentheses", AMBIGUOUS_HELP)
}
