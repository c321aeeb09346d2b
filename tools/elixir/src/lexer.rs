//! The lexer, which follows the rules of `elixir_tokenizer`.
//!
//! As in Elixir, input with an unclosed bracket, `do`, `fn` or quote is reported as incomplete, even if it has other
//! errors. The one difference is that `#PID<0.110.0>`, `#Port<..>` and `#Reference<..>` are literals, not comments.

mod number;
mod quoted;
mod word;

use crate::error::SyntaxError;
use crate::limits::Limits;
use crate::token::{ATOM_OPERATORS, FollowedBy, OPERATORS, SPECIAL_OPERATORS, Span, Tok, Token, is_prefix_only};

type Result<T> = std::result::Result<T, SyntaxError>;

/// An opening delimiter that has not been closed yet.
struct OpenDelimiter {
    name: &'static str,
    close: &'static str,
    span: Span,
}

pub(crate) struct Lexer<'a> {
    source: &'a str,
    at: usize,
    /// The offset added to every span. It is non-zero for heredoc bodies, which are lexed separately.
    base: usize,
    tokens: Vec<Token>,
    open: Vec<OpenDelimiter>,
    depth: usize,
    limits: &'a Limits,
    comments: Vec<Span>,
    /// The offset of the most recent opening quote.
    quote: usize,
    in_string: bool,
}

/// The output of the lexer, up to the first error.
pub(crate) struct Lexed {
    pub(crate) tokens: Vec<Token>,
    pub(crate) comments: Vec<Span>,
    pub(crate) error: Option<SyntaxError>,
    /// Whether the input ends inside a quoted literal.
    pub(crate) in_string: bool,
}

/// Returns all tokens in `source`, ending with `Eof`.
pub(crate) fn tokens(source: &str, limits: &Limits) -> Result<Vec<Token>> {
    let lexed = lex(source, limits);
    lexed.error.map_or(Ok(lexed.tokens), Err)
}

/// Returns the operator that `source` starts with, after any comments. The rest of the source can be invalid.
///
/// ```
/// use beamline_elixir::first_operator;
///
/// assert_eq!(first_operator("|> Enum.map(fn"), Some("|>"));
/// assert_eq!(first_operator("<<1>>"), None);
/// ```
pub fn first_operator(source: &str) -> Option<&'static str> {
    let limits = Limits::default();
    let start = &source[..source.floor_char_boundary(limits.source_bytes)];
    match lex(start, &limits).tokens.first()?.tok {
        Tok::Operator(operator) => Some(operator),
        _ => None,
    }
}

/// Lexes `source` up to the first error.
pub(crate) fn lex(source: &str, limits: &Limits) -> Lexed {
    let mut lexer = Lexer::new(source, 0, 0, limits);
    let error = if source.len() > limits.source_bytes {
        let span = Span::new(limits.source_bytes, source.len());
        Some(SyntaxError::Limit { what: "the length of the input", limit: limits.source_bytes, span })
    } else {
        lexer.run(false).err()
    };
    Lexed { tokens: lexer.tokens, comments: lexer.comments, error, in_string: lexer.in_string }
}

impl<'a> Lexer<'a> {
    /// Creates a lexer whose spans start at offset `base`.
    fn new(source: &'a str, base: usize, depth: usize, limits: &'a Limits) -> Lexer<'a> {
        Lexer {
            source,
            at: 0,
            base,
            tokens: Vec::new(),
            open: Vec::new(),
            depth,
            limits,
            comments: Vec::new(),
            quote: 0,
            in_string: false,
        }
    }

    fn rest(&self) -> &'a str {
        self.source.get(self.at..).unwrap_or_default()
    }

    fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    fn span(&self, start: usize) -> Span {
        Span::new(self.base + start, self.base + self.at)
    }

    /// Returns the span of the next character.
    fn next_char_span(&self) -> Span {
        Span::new(self.base + self.at, self.base + self.at + self.peek().map_or(0, char::len_utf8))
    }

    fn push(&mut self, tok: Tok, start: usize) {
        let span = self.span(start);
        self.tokens.push(Token { tok, span });
    }

    fn last(&self) -> Option<&Tok> {
        self.tokens.last().map(|token| &token.tok)
    }

    /// Removes a preceding newline token, because the next token continues the expression.
    fn join_lines(&mut self) {
        if self.last() == Some(&Tok::Newline) {
            self.tokens.pop();
        }
    }

    /// Lexes to the end of the input or, inside an interpolation, to the closing `}`.
    fn run(&mut self, in_interpolation: bool) -> Result<()> {
        let outer = std::mem::take(&mut self.open);
        while let Some(next) = self.peek() {
            if in_interpolation && next == '}' && self.open.is_empty() {
                break;
            }
            self.token(next)?;
        }
        if let Some(open) = self.open.last() {
            let message = format!("the {} is missing its `{}`", open.name, open.close);
            return Err(SyntaxError::incomplete(open.span, message));
        }
        self.open = outer;
        let at = self.at;
        self.push(Tok::Eof, at);
        Ok(())
    }

    fn token(&mut self, next: char) -> Result<()> {
        let start = self.at;
        match next {
            ' ' | '\t' => self.space(),
            '\r' if self.rest().starts_with("\r\n") => {
                self.at += 1;
            }
            '\\' if self.rest().starts_with("\\\n") => self.at += 2,
            '\\' if self.rest().starts_with("\\\r\n") => self.at += 3,
            '\n' => {
                self.at += 1;
                if !matches!(self.last(), None | Some(Tok::Newline | Tok::Semicolon)) {
                    self.push(Tok::Newline, start);
                }
            }
            ';' => {
                if self.last() == Some(&Tok::Semicolon) {
                    return Err(self.unexpected(next));
                }
                self.at += 1;
                self.join_lines();
                self.push(Tok::Semicolon, start);
            }
            '#' => self.comment(),
            '0'..='9' => self.number()?,
            '"' | '\'' => self.quotes(next)?,
            '?' => self.character()?,
            ':' => self.colon()?,
            '~' if self.sigil()? => {}
            '.' if !self.rest().starts_with("..") => self.dot()?,
            ',' => self.single(Tok::Comma),
            '(' => self.open_delimiter(Tok::OpenParen, "`(`", ")", 1),
            '[' => self.open_delimiter(Tok::OpenBracket, "`[`", "]", 1),
            '{' => self.open_delimiter(Tok::OpenBrace, "`{`", "}", 1),
            ')' => self.close_delimiter(Tok::CloseParen, ")")?,
            ']' => self.close_delimiter(Tok::CloseBracket, "]")?,
            '}' => self.close_delimiter(Tok::CloseBrace, "}")?,
            '%' if self.is_key_after("%{}".len()) && self.rest().starts_with("%{}") => {
                self.at += 4;
                self.push(Tok::Key("%{}".into()), start);
            }
            '%' => self.single(Tok::Percent),
            _ if next.is_alphabetic() || next == '_' => self.word()?,
            _ => self.operator(next)?,
        }
        Ok(())
    }

    fn single(&mut self, tok: Tok) {
        let start = self.at;
        self.at += 1;
        self.push(tok, start);
    }

    fn open_delimiter(&mut self, tok: Tok, name: &'static str, close: &'static str, length: usize) {
        let start = self.at;
        self.at += length;
        let span = self.span(start);
        self.open.push(OpenDelimiter { name, close, span });
        self.tokens.push(Token { tok, span });
    }

    fn close_delimiter(&mut self, tok: Tok, text: &'static str) -> Result<()> {
        let start = self.at;
        let span = Span::new(self.base + start, self.base + start + text.len());
        match self.open.pop() {
            Some(open) if open.close == text => {}
            Some(open) => {
                let expected = format!("the {} before it is still missing its `{}`", open.name, open.close);
                return Err(SyntaxError::wrong(span, format!("unexpected `{text}`"), expected));
            }
            None => {
                return Err(SyntaxError::wrong(
                    span,
                    format!("unexpected `{text}`"),
                    "there is no matching opening delimiter",
                ));
            }
        }
        self.at += text.len();
        self.push(tok, start);
        Ok(())
    }

    fn unexpected(&self, character: char) -> SyntaxError {
        SyntaxError::wrong(self.next_char_span(), format!("unexpected {character:?}"), "expected an expression")
    }

    /// Skips spaces, and marks a preceding identifier if a unary sign follows, as in `a -1`.
    fn space(&mut self) {
        while matches!(self.peek(), Some(' ' | '\t')) {
            self.at += 1;
        }
        let rest = self.rest();
        let mut characters = rest.chars();
        let sign = characters.next().filter(|sign| matches!(sign, '+' | '-'));
        let adjacent = characters.next().is_some_and(|next| {
            !next.is_whitespace() && !matches!(next, '(' | '[' | '<' | '{' | '%' | '+' | '-' | '/' | '>' | ':')
        });
        if sign.is_some() && adjacent {
            let identifier = self.tokens.last_mut().map(|token| &mut token.tok);
            if let Some(Tok::Identifier(_, follow) | Tok::QuotedIdentifier(_, follow)) = identifier
                && *follow == FollowedBy::Plain
            {
                *follow = FollowedBy::Sign;
            }
        }
    }

    /// Lexes a comment, or a pid, port or reference in its printed form.
    fn comment(&mut self) {
        let start = self.at;
        let rest = self.rest();
        let line = rest.split('\n').next().unwrap_or_default();
        for prefix in ["#PID<", "#Port<", "#Reference<"] {
            let inner = line.strip_prefix(prefix).and_then(|inner| inner.split_once('>')).map(|(inner, _)| inner);
            if let Some(inner) = inner
                && !inner.is_empty()
                && inner.chars().all(|next| !next.is_whitespace() && !"<#\"'".contains(next))
            {
                let text = rest[..prefix.len() + inner.len() + 1].to_owned();
                self.at += text.len();
                return self.push(Tok::Printed(text), start);
            }
        }
        self.at += line.len();
        let span = self.span(start);
        self.comments.push(span);
    }

    /// Returns whether the next `length` bytes are followed by the colon of a keyword key.
    fn is_key_after(&self, length: usize) -> bool {
        let rest = self.rest().get(length..).and_then(|rest| rest.strip_prefix(':'));
        rest.is_some_and(|rest| rest.starts_with(char::is_whitespace))
    }

    /// Classifies the character after an identifier.
    fn follow(&self) -> FollowedBy {
        match self.peek() {
            Some('(') => FollowedBy::Paren,
            Some('[') => FollowedBy::Bracket,
            _ => FollowedBy::Plain,
        }
    }

    fn dot(&mut self) -> Result<()> {
        let start = self.at;
        self.at += 1;
        self.join_lines();
        // Spaces after the dot are ignored, but the name must be on the same line.
        while matches!(self.peek(), Some(' ' | '\t')) {
            self.at += 1;
        }
        let Some(next) = self.peek() else {
            self.push(Tok::Dot, start);
            return Ok(());
        };
        match next {
            '(' => self.push(Tok::DotCall, start),
            '"' | '\'' => {
                self.push(Tok::Dot, start);
                let start = self.at;
                self.at += 1;
                let pieces = self.quoted(next, true, start)?;
                let follow = self.follow();
                self.push(Tok::QuotedIdentifier(pieces, follow), start);
            }
            _ => {
                self.push(Tok::Dot, start);
                let rest = self.rest();
                if let Some(operator) = leading_operator(rest) {
                    let start = self.at;
                    self.at += operator.len();
                    let follow = self.follow();
                    self.push(Tok::Identifier(operator.to_owned(), follow), start);
                }
            }
        }
        Ok(())
    }

    fn operator(&mut self, next: char) -> Result<()> {
        let start = self.at;
        let rest = self.rest();
        if rest.starts_with("...") {
            self.at += 3;
            let follow = self.follow();
            self.push(Tok::Identifier("...".into(), follow), start);
            return Ok(());
        }
        if rest.starts_with("<<") && !rest.starts_with("<<<") && !rest.starts_with("<<~") {
            if rest.starts_with("<<>>") && self.is_key_after(4) {
                self.at += 5;
                self.push(Tok::Key("<<>>".into()), start);
                return Ok(());
            }
            self.open_delimiter(Tok::OpenBits, "`<<`", ">>", 2);
            return Ok(());
        }
        if rest.starts_with(">>") && !rest.starts_with(">>>") {
            return self.close_delimiter(Tok::CloseBits, ">>");
        }
        if rest.starts_with("->") {
            self.at += 2;
            self.join_lines();
            self.push(Tok::Arrow, start);
            return Ok(());
        }
        let Some(operator) = leading_operator(rest) else {
            return Err(self.unexpected(next));
        };
        if self.is_key_after(operator.len()) {
            self.at += operator.len() + 1;
            self.push(Tok::Key(operator.to_owned()), start);
            return Ok(());
        }
        self.at += operator.len();
        let captured = self.last() == Some(&Tok::Operator("&"));
        if captured && self.rest().trim_start_matches([' ', '\t']).starts_with('/') {
            self.push(Tok::Identifier(operator.to_owned(), FollowedBy::Plain), start);
        } else if operator == "&" && self.peek().is_some_and(|next| next.is_ascii_digit()) {
            self.push(Tok::Placeholder, start);
        } else {
            if !is_prefix_only(operator) && !matches!(operator, "+" | "-") {
                self.join_lines();
            }
            self.push(Tok::Operator(operator), start);
        }
        Ok(())
    }
}

/// Returns the operator at the start of `text`.
fn leading_operator(text: &str) -> Option<&'static str> {
    OPERATORS.iter().chain(&SPECIAL_OPERATORS).find(|operator| text.starts_with(**operator)).copied()
}

/// Returns the operator at the start of `text` that is valid as an atom.
fn leading_atom_operator(text: &str) -> Option<&'static str> {
    let longer = ATOM_OPERATORS.iter().filter(|operator| operator.len() > 1 && text.starts_with(**operator));
    longer
        .copied()
        .next()
        .or_else(|| leading_operator(text))
        .or_else(|| ATOM_OPERATORS.iter().find(|operator| text.starts_with(**operator)).copied())
}
