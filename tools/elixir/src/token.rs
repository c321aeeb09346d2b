//! Source spans, tokens and operator precedence, modelled on `elixir_tokenizer`.

use beamline_term::BigInt;

/// A byte range in the source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Hash)]
pub struct Span {
    /// The start offset, inclusive.
    pub start: usize,
    /// The end offset, exclusive.
    pub end: usize,
}

impl Span {
    /// Creates the span `start..end`.
    pub fn new(start: usize, end: usize) -> Span {
        Span { start, end }
    }

    /// Returns the smallest span that covers both spans.
    pub fn to(self, other: Span) -> Span {
        Span { start: self.start.min(other.start), end: self.end.max(other.end) }
    }

    /// Returns the length in bytes.
    pub fn len(self) -> usize {
        self.end.saturating_sub(self.start)
    }

    /// Returns whether the length is zero.
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }
}

/// A piece of a quoted literal: unescaped bytes, or the tokens between `#{` and `}`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Piece {
    Text(Vec<u8>),
    Code(Vec<Token>, Span),
}

/// The input directly after an identifier, which determines how the identifier is parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FollowedBy {
    /// Anything not listed below.
    Plain,
    /// A `(` with no space before it.
    Paren,
    /// A `[` with no space before it.
    Bracket,
    /// A space and then a unary sign, as in `a -1`.
    Sign,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct SigilToken {
    pub(crate) name: String,
    pub(crate) open: char,
    pub(crate) heredoc: bool,
    pub(crate) pieces: Vec<Piece>,
    pub(crate) modifiers: String,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Tok {
    Integer(BigInt),
    Float(f64),
    /// `?c`
    Character(char),
    Atom(String),
    QuotedAtom(Vec<Piece>),
    /// A string, and whether it is a heredoc.
    Text(Vec<Piece>, bool),
    Charlist(Vec<Piece>, bool),
    Sigil(Box<SigilToken>),
    Alias(String),
    Identifier(String, FollowedBy),
    /// A quoted name after a dot.
    QuotedIdentifier(Vec<Piece>, FollowedBy),
    /// `name:`
    Key(String),
    /// `"name":`
    QuotedKey(Vec<Piece>),
    /// A pid, port or reference in its printed form.
    Printed(String),
    /// A unary or binary operator.
    Operator(&'static str),
    /// The `&` of `&1`.
    Placeholder,
    /// `true`, `false`, `nil`
    Word(&'static str),
    OpenParen,
    CloseParen,
    OpenBracket,
    CloseBracket,
    OpenBrace,
    CloseBrace,
    OpenBits,
    CloseBits,
    Percent,
    Comma,
    Semicolon,
    /// A newline that can end an expression.
    Newline,
    Dot,
    /// The dot of `fun.(x)`.
    DotCall,
    Arrow,
    Do,
    End,
    Fn,
    /// `else`, `rescue`, `catch`, `after`
    Section(&'static str),
    /// The end of the input.
    Eof,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Token {
    pub(crate) tok: Tok,
    pub(crate) span: Span,
}

/// The operators, longest first.
pub(crate) const OPERATORS: [&str; 43] = [
    "===", "!==", "&&&", "|||", "<<<", ">>>", "~~~", "^^^", "+++", "---", "<<~", "~>>", "<~>", "<|>", "==", "!=", "=~",
    "<=", ">=", "&&", "||", "|>", "<~", "~>", "<>", "++", "--", "**", "..", "::", "<-", "=>", "\\\\", "//", "+", "-",
    "*", "/", "<", ">", "!", "^", "|",
];

/// The single-character operators that need special handling.
pub(crate) const SPECIAL_OPERATORS: [&str; 3] = ["&", "=", "@"];

/// Symbols that are valid as unquoted atoms and keys, although they are not identifiers.
pub(crate) const ATOM_OPERATORS: [&str; 11] = ["..//", "...", "%{}", "<<>>", "{}", "->", "%", ".", "&", "=", "@"];

/// Returns whether an operator can only be used as a prefix.
pub(crate) fn is_prefix_only(operator: &str) -> bool {
    matches!(operator, "!" | "^" | "not" | "~~~" | "&" | "@")
}

/// Returns a binary operator's precedence and whether it is right-associative, or `None` for other operators.
pub(crate) fn infix_precedence(operator: &str) -> Option<(u16, bool)> {
    Some(match operator {
        "<-" | "\\\\" => (40, false),
        "when" => (50, true),
        "::" => (60, true),
        "|" => (70, true),
        "=>" => (80, true),
        "=" => (100, true),
        "||" | "|||" | "or" => (120, false),
        "&&" | "&&&" | "and" => (130, false),
        "==" | "!=" | "=~" | "===" | "!==" => (140, false),
        "<" | ">" | "<=" | ">=" => (150, false),
        "|>" | "<<<" | ">>>" | "<<~" | "~>>" | "<~" | "~>" | "<~>" | "<|>" => (160, false),
        "in" | "not in" => (170, false),
        "^^^" => (180, false),
        "//" => (190, true),
        "++" | "--" | "+++" | "---" | "<>" | ".." => (200, true),
        "+" | "-" => (210, false),
        "*" | "/" => (220, false),
        "**" => (230, false),
        _ => return None,
    })
}

/// Returns the precedence of a prefix operator.
pub(crate) fn prefix_precedence(operator: &str) -> u16 {
    match operator {
        "&" => 90,
        "@" => 320,
        _ => 300,
    }
}

impl Tok {
    /// Describes the token, to follow "unexpected" in an error message.
    pub(crate) fn describe(&self) -> String {
        match self {
            Tok::Integer(number) => format!("number {number}"),
            Tok::Float(number) => format!("number {number:?}"),
            Tok::Character(_) => "character".into(),
            Tok::Atom(_) | Tok::QuotedAtom(_) => "atom".into(),
            Tok::Text(..) => "string".into(),
            Tok::Charlist(..) => "charlist".into(),
            Tok::Sigil(_) => "sigil".into(),
            Tok::Alias(name) | Tok::Identifier(name, _) => format!("`{name}`"),
            Tok::QuotedIdentifier(..) => "name in quotes".into(),
            Tok::Key(name) => format!("`{name}:`"),
            Tok::QuotedKey(_) => "key".into(),
            Tok::Printed(text) => format!("`{text}`"),
            Tok::Operator(text) | Tok::Word(text) | Tok::Section(text) => format!("`{text}`"),
            Tok::Placeholder => "`&`".into(),
            Tok::OpenParen => "`(`".into(),
            Tok::CloseParen => "`)`".into(),
            Tok::OpenBracket => "`[`".into(),
            Tok::CloseBracket => "`]`".into(),
            Tok::OpenBrace => "`{`".into(),
            Tok::CloseBrace => "`}`".into(),
            Tok::OpenBits => "`<<`".into(),
            Tok::CloseBits => "`>>`".into(),
            Tok::Percent => "`%`".into(),
            Tok::Comma => "`,`".into(),
            Tok::Semicolon => "`;`".into(),
            Tok::Newline => "end of the line".into(),
            Tok::Dot | Tok::DotCall => "`.`".into(),
            Tok::Arrow => "`->`".into(),
            Tok::Do => "`do`".into(),
            Tok::End => "`end`".into(),
            Tok::Fn => "`fn`".into(),
            Tok::Eof => "end of the input".into(),
        }
    }
}
