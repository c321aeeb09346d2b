//! Formats terms in Erlang syntax, either on one line or wrapped. `~p` shows printable lists and binaries as strings,
//! and `~w` does not.
//!
//! Atom quoting, float formatting and line breaks match `io_lib` and `io_lib_pretty` on a node started with
//! `+pc unicode`. Maps are sorted by key.

mod layout;
mod text;
mod tree;

use std::fmt::{self, Display, Formatter};

use crate::Term;
use tree::Tree;

/// A formatter that prints a term in Erlang syntax.
///
/// `{}` prints one line. `{:#}` wraps at 80 characters, like `io:format("~tp", [Term])`. Terms nested deeper than 128
/// levels are shown as `...`.
///
/// ```
/// use beamline::term::{Term, atom, print::Erlang};
/// let term = Term::tuple([atom("Hello").into(), "x".into(), Term::charlist("abc")]);
/// assert_eq!(Erlang::new(&term).to_string(), r#"{'Hello',<<"x">>,"abc"}"#);
/// assert_eq!(Erlang::raw(&term).to_string(), "{'Hello',<<120>>,[97,98,99]}");
/// assert_eq!(Erlang::new(&term).width(22).to_string(), "{'Hello',<<\"x\">>,\n         \"abc\"}");
/// ```
#[derive(Debug, Clone)]
pub struct Erlang<'a> {
    term: &'a Term,
    raw: bool,
    width: Option<usize>,
}

impl<'a> Erlang<'a> {
    /// Creates a formatter that matches `~0tp`.
    pub fn new(term: &'a Term) -> Erlang<'a> {
        Erlang { term, raw: false, width: None }
    }

    /// Creates a formatter that matches `~tw`.
    pub fn raw(term: &'a Term) -> Erlang<'a> {
        Erlang { term, raw: true, width: None }
    }

    /// Wraps lines at `width` characters. A width of 40 matches `~40tp`.
    pub fn width(mut self, width: usize) -> Erlang<'a> {
        self.width = Some(width);
        self
    }
}

impl Display for Erlang<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let tree = Tree::new(self.term, self.raw)?;
        match self.width.or(f.alternate().then_some(80)) {
            Some(width) => layout::write(&tree, f, width),
            None => tree.write(f),
        }
    }
}
