//! Parses `fn`, `do` blocks and parentheses, which contain either expressions or clauses.

use super::collection::keyword;
use super::{Parser, Result};
use crate::ast::{Clause, Expr, Kind};
use crate::error::SyntaxError;
use crate::token::Tok;

impl Parser<'_> {
    /// Parses `fn .. end`.
    pub(super) fn function(&mut self) -> Result<Kind> {
        let span = self.span();
        self.advance();
        self.enclosed(|parser| {
            if *parser.peek() == Tok::End {
                return Err(parser.unexpected("arguments and `->`"));
            }
            let body = parser.body(|tok| *tok == Tok::End)?;
            parser.expect(&Tok::End, "`end`")?;
            match body.kind {
                Kind::Clauses(clauses) => Ok(Kind::Fn(clauses)),
                _ => Err(SyntaxError::wrong(
                    span,
                    "the function is missing its `->`",
                    "expected fn arguments -> body end",
                )),
            }
        })
    }

    /// Parses `( .. )`. A single expression is returned unwrapped.
    pub(super) fn parentheses(&mut self) -> Result<Kind> {
        self.advance();
        self.enclosed(|parser| {
            let body = parser.body(|tok| *tok == Tok::CloseParen)?;
            parser.expect(&Tok::CloseParen, "`)`")?;
            // Keep the block, so that `(not a) in b` is not mistaken for `not a in b`.
            Ok(match body.kind {
                Kind::Unary("not" | "!", _) => Kind::Block(vec![body]),
                kind => kind,
            })
        })
    }

    /// Parses `do .. else .. end` into a keyword list.
    pub(super) fn do_block(&mut self) -> Result<Expr> {
        let start = self.span().start;
        self.advance();
        let ends = |tok: &Tok| matches!(tok, Tok::End | Tok::Section(_));
        let mut sections = vec![keyword("do", self.body(ends)?)];
        while let Tok::Section(name) = *self.peek() {
            self.advance();
            sections.push(keyword(name, self.body(ends)?));
        }
        self.expect(&Tok::End, "`end`")?;
        self.make(Kind::List(sections), start)
    }

    /// Parses a sequence of expressions, or of clauses if the first item is followed by `->`.
    fn body(&mut self, ends: impl Fn(&Tok) -> bool) -> Result<Expr> {
        let start = self.span().start;
        self.separator();
        let mut clauses: Vec<Clause> = Vec::new();
        let mut expressions = Vec::new();
        while !ends(self.peek()) {
            match self.item(!clauses.is_empty() || expressions.is_empty())? {
                Item::Expression(expression) => expressions.push(expression),
                Item::Head(arguments, guard) => {
                    self.finish_clause(&mut clauses, &mut expressions)?;
                    let body = Expr::new(Kind::Block(Vec::new()), self.span());
                    clauses.push(Clause { arguments, guard, body });
                    // The body can start on the same line as the arrow or on the next one.
                    self.separator();
                    continue;
                }
            }
            if !self.separator() {
                break;
            }
        }
        if clauses.is_empty() {
            return self.block(expressions, start);
        }
        self.finish_clause(&mut clauses, &mut expressions)?;
        self.make(Kind::Clauses(clauses), start)
    }

    /// Makes the expressions parsed since the last `->` the body of the last clause.
    fn finish_clause(&self, clauses: &mut [Clause], expressions: &mut Vec<Expr>) -> Result<()> {
        if let Some(clause) = clauses.last_mut() {
            let start = expressions.first().map_or(clause.body.span.start, |first| first.span.start);
            clause.body = self.block(std::mem::take(expressions), start)?;
        }
        Ok(())
    }

    fn item(&mut self, clause_allowed: bool) -> Result<Item> {
        if *self.peek() == Tok::Arrow {
            self.arrow(clause_allowed)?;
            return Ok(Item::Head(Vec::new(), None));
        }
        if *self.peek() == Tok::OpenParen && self.arrow_after_parentheses() {
            return self.parenthesised_head(clause_allowed);
        }
        let mut arguments = Vec::new();
        let mut keywords_only = false;
        loop {
            if self.at_key() {
                keywords_only = arguments.is_empty();
                let keywords = self.keywords(Tok::Eof, true)?;
                arguments.push(keywords);
                break;
            }
            arguments.push(self.expression(0)?);
            if *self.peek() != Tok::Comma {
                break;
            }
            if arguments.len() == 1 && !self.arrow_ahead() {
                return Err(self.unexpected("an operator, the end of the line or `;`"));
            }
            self.advance();
            self.skip_newline();
        }
        if *self.peek() != Tok::Arrow {
            // An argument list or bare keywords are only valid before `->`.
            return match arguments.pop() {
                Some(only) if arguments.is_empty() && !keywords_only => Ok(Item::Expression(only)),
                _ => Err(self.unexpected("`->`")),
            };
        }
        self.arrow(clause_allowed)?;
        // In `a, b when guard`, the guard was parsed as part of the last argument.
        let guard = match arguments.pop() {
            Some(Expr { kind: Kind::Binary("when", last, guard), .. }) => {
                arguments.push(*last);
                Some(*guard)
            }
            Some(last) => {
                arguments.push(last);
                None
            }
            None => None,
        };
        Ok(Item::Head(arguments, guard))
    }

    fn arrow(&mut self, allowed: bool) -> Result<()> {
        if !allowed {
            let expected = "a block that contains clauses must start with a clause";
            return Err(SyntaxError::wrong(self.span(), "unexpected `->`", expected));
        }
        self.advance();
        Ok(())
    }

    /// Parses `(a, b) ->` or `(a, b) when guard ->`.
    fn parenthesised_head(&mut self, clause_allowed: bool) -> Result<Item> {
        let arguments = self.enclosed(|parser| {
            parser.advance();
            let mut arguments = Vec::new();
            while *parser.peek() != Tok::CloseParen {
                if parser.at_key() {
                    let keywords = parser.keywords(Tok::Eof, true)?;
                    arguments.push(keywords);
                    break;
                }
                arguments.push(parser.expression(0)?);
                if !parser.accept(&Tok::Comma) {
                    break;
                }
                parser.skip_newline();
            }
            parser.skip_newline();
            parser.expect(&Tok::CloseParen, "`,` or `)`")?;
            Ok(arguments)
        })?;
        let guard = if self.accept(&Tok::Operator("when")) {
            self.skip_newline();
            Some(self.expression(0)?)
        } else {
            None
        };
        if *self.peek() != Tok::Arrow {
            return Err(self.unexpected("`->`"));
        }
        self.arrow(clause_allowed)?;
        Ok(Item::Head(arguments, guard))
    }

    /// Returns whether the upcoming parentheses hold the arguments of a clause rather than an expression.
    fn arrow_after_parentheses(&self) -> bool {
        let mut depth = 0_usize;
        let mut is_argument_list = matches!(self.peek_at(1), Tok::CloseParen | Tok::Key(_) | Tok::QuotedKey(_));
        let mut tokens = self.tokens[self.at..].iter();
        for token in tokens.by_ref() {
            match token.tok {
                Tok::OpenParen | Tok::OpenBracket | Tok::OpenBrace | Tok::OpenBits | Tok::Do | Tok::Fn => depth += 1,
                Tok::CloseParen | Tok::CloseBracket | Tok::CloseBrace | Tok::CloseBits | Tok::End => {
                    depth = depth.saturating_sub(1);
                    if depth == 0 {
                        break;
                    }
                }
                Tok::Arrow | Tok::Semicolon if depth == 1 => return false,
                Tok::Comma if depth == 1 => is_argument_list = true,
                _ => {}
            }
        }
        if !is_argument_list {
            return false;
        }
        match tokens.next().map(|token| &token.tok) {
            Some(Tok::Arrow) => true,
            Some(Tok::Operator("when")) => self.arrow_ahead(),
            _ => false,
        }
    }

    /// Returns whether a `->` appears before the next `;` or closing delimiter at this level.
    fn arrow_ahead(&self) -> bool {
        let mut depth = 0_usize;
        for token in &self.tokens[self.at..] {
            match token.tok {
                Tok::OpenParen | Tok::OpenBracket | Tok::OpenBrace | Tok::OpenBits | Tok::Do | Tok::Fn => depth += 1,
                Tok::CloseParen | Tok::CloseBracket | Tok::CloseBrace | Tok::CloseBits | Tok::End => {
                    if depth == 0 {
                        return false;
                    }
                    depth -= 1;
                }
                Tok::Arrow if depth == 0 => return true,
                Tok::Semicolon if depth == 0 => return false,
                _ => {}
            }
        }
        false
    }
}

enum Item {
    Expression(Expr),
    Head(Vec<Expr>, Option<Expr>),
}
