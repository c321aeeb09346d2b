//! The syntax tree, modelled on the output of Elixir's `quote`.
//!
//! As in Elixir, a `do` block is a keyword list passed as the last argument of its call. `a..b//c` is represented as
//! two nested operators.

use beamline_term::{Atom, BigInt};

use crate::token::Span;

/// An expression and its location in the source. Equality ignores the location.
#[derive(Debug, Clone)]
pub struct Expr {
    /// The kind of expression, with its children.
    pub kind: Kind,
    /// The location in the source.
    pub span: Span,
    /// The height of this subtree. The parser limits it, which makes recursive traversal safe.
    pub(crate) height: usize,
}

impl PartialEq for Expr {
    fn eq(&self, other: &Expr) -> bool {
        self.kind == other.kind
    }
}

/// A part of a quoted literal.
#[derive(Debug, Clone, PartialEq)]
pub enum Part {
    /// Literal bytes, with escape sequences resolved.
    Text(Vec<u8>),
    /// An interpolated expression: `#{..}`.
    Code(Expr),
}

/// A clause: `arguments when guard -> body`.
#[derive(Debug, Clone, PartialEq)]
pub struct Clause {
    /// The patterns or, in `cond`, the condition.
    pub arguments: Vec<Expr>,
    /// The guard after `when`, if any.
    pub guard: Option<Expr>,
    /// The expression to evaluate if the clause matches.
    pub body: Expr,
}

/// A sigil literal.
#[derive(Debug, Clone, PartialEq)]
pub struct Sigil {
    /// The sigil's name: `w` in `~w(a b)`.
    pub name: String,
    /// The contents between the delimiters.
    pub parts: Vec<Part>,
    /// The letters after the closing delimiter.
    pub modifiers: String,
}

/// The target of a call.
#[derive(Debug, Clone, PartialEq)]
pub enum Callee {
    /// `name(..)`
    Local(String),
    /// `module.name(..)`
    Remote(Box<Expr>, String),
    /// `fun.(..)`
    Value(Box<Expr>),
    /// `call(..)(..)`, which is only meaningful in macros.
    Again(Box<Expr>),
}

/// The kind of an [`Expr`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Kind {
    /// An integer, or a character literal such as `?c`.
    Integer(BigInt),
    /// A float.
    Float(f64),
    /// An atom, including `true`, `false` and `nil`.
    Atom(Atom),
    /// A module name, such as `App.B`.
    Alias(String),
    /// `expression.Name`, an alias that is only meaningful in macros.
    AliasIn(Box<Expr>, String),
    /// A pid, port or reference in its printed form.
    Printed(String),
    /// A string.
    Text(Vec<Part>),
    /// A charlist.
    Charlist(Vec<Part>),
    /// A quoted atom with interpolation.
    AtomText(Vec<Part>),
    /// A sigil.
    Sigil(Box<Sigil>),
    /// A bitstring, `<<..>>`. Each element can have a `::` specifier.
    Bits(Vec<Expr>),
    /// A list. A tail is a `|` operator in the last element, and keyword pairs are tuples with an atom key.
    List(Vec<Expr>),
    /// A tuple.
    Tuple(Vec<Expr>),
    /// A map: the map being updated, if any, and the key-value pairs as tuples.
    Map(Option<Box<Expr>>, Vec<Expr>),
    /// A struct, `%Name{..}`: its name and a map of its fields.
    Struct(Box<Expr>, Box<Expr>),
    /// A variable or, if the name is not bound, a call without arguments.
    Variable(String),
    /// `left.name` without parentheses: a map field access or a call.
    Dot(Box<Expr>, String),
    /// `left[key]`
    Access(Box<Expr>, Box<Expr>),
    /// A call; a `do` block is its last argument.
    Call(Callee, Vec<Expr>),
    /// A prefix operator and its operand.
    Unary(&'static str, Box<Expr>),
    /// An infix operator and its operands.
    Binary(&'static str, Box<Expr>, Box<Expr>),
    /// `..`
    FullRange,
    /// `&1`
    Placeholder(u32),
    /// `fn .. end`
    Fn(Vec<Clause>),
    /// Clauses in a `do` block or in parentheses.
    Clauses(Vec<Clause>),
    /// A sequence of expressions. An empty block evaluates to `nil`.
    Block(Vec<Expr>),
}

impl Expr {
    /// Creates an expression with the given source location.
    pub fn new(kind: Kind, span: Span) -> Expr {
        let mut height = 0;
        kind.each_child(|child| height = height.max(child.height));
        Expr { kind, span, height: height + 1 }
    }

    /// Returns the height of the expression tree. A leaf has height 1.
    pub fn height(&self) -> usize {
        self.height
    }

    /// Returns the pairs if this is a non-empty keyword list with literal keys.
    pub(crate) fn keywords(&self) -> Option<Vec<(&Atom, &Expr)>> {
        match &self.kind {
            Kind::List(elements) if !elements.is_empty() => elements.iter().map(Expr::keyword).collect(),
            _ => None,
        }
    }

    /// Returns the key and value if this is a pair with a literal atom key.
    pub(crate) fn keyword(&self) -> Option<(&Atom, &Expr)> {
        match &self.kind {
            Kind::Tuple(pair) => match pair.as_slice() {
                [Expr { kind: Kind::Atom(key), .. }, value] => Some((key, value)),
                _ => None,
            },
            _ => None,
        }
    }
}

impl Kind {
    /// Calls `visit` with each direct child, in source order.
    pub(crate) fn each_child<'a>(&'a self, mut visit: impl FnMut(&'a Expr)) {
        let parts = |parts: &'a [Part], visit: &mut dyn FnMut(&'a Expr)| {
            for part in parts {
                if let Part::Code(code) = part {
                    visit(code);
                }
            }
        };
        match self {
            Kind::Integer(_) | Kind::Float(_) | Kind::Atom(_) | Kind::Alias(_) | Kind::Printed(_) => {}
            Kind::Variable(_) | Kind::FullRange | Kind::Placeholder(_) => {}
            Kind::Text(contents) | Kind::Charlist(contents) | Kind::AtomText(contents) => parts(contents, &mut visit),
            Kind::Sigil(sigil) => parts(&sigil.parts, &mut visit),
            Kind::Bits(elements) | Kind::List(elements) | Kind::Tuple(elements) | Kind::Block(elements) => {
                elements.iter().for_each(visit)
            }
            Kind::Map(base, pairs) => base.as_deref().into_iter().chain(pairs).for_each(visit),
            Kind::AliasIn(child, _) | Kind::Dot(child, _) | Kind::Unary(_, child) => visit(child),
            Kind::Struct(left, right) | Kind::Access(left, right) | Kind::Binary(_, left, right) => {
                visit(left);
                visit(right);
            }
            Kind::Call(callee, arguments) => {
                match callee {
                    Callee::Local(_) => {}
                    Callee::Remote(child, _) | Callee::Value(child) | Callee::Again(child) => visit(child),
                }
                arguments.iter().for_each(visit);
            }
            Kind::Fn(clauses) | Kind::Clauses(clauses) => {
                for clause in clauses {
                    clause.arguments.iter().chain(&clause.guard).for_each(&mut visit);
                    visit(&clause.body);
                }
            }
        }
    }
}
