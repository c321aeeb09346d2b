//! Deprecated names, kept so that existing programs still compile.

use beamline_term::Term;

use crate::{Evaluation, Session, SyntaxDiagnostic, Value};

/// A deprecated alias of [`SyntaxDiagnostic`].
#[deprecated(since = "0.1.1", note = "use `SyntaxDiagnostic`")]
pub type Explained = SyntaxDiagnostic;

impl Evaluation<'_> {
    /// Calls [`Evaluation::source_offset`].
    #[deprecated(since = "0.1.1", note = "use `source_offset`")]
    pub fn place(&self) -> usize {
        self.source_offset()
    }
}

impl Session {
    /// Calls [`Session::register_helper`].
    #[deprecated(since = "0.1.1", note = "use `register_helper`")]
    pub fn offer(&mut self, name: &str, arity: usize) {
        self.register_helper(name, arity);
    }

    /// Calls [`Session::helpers`].
    #[deprecated(since = "0.1.1", note = "use `helpers`")]
    pub fn offered(&self) -> impl Iterator<Item = (&str, usize)> {
        self.helpers()
    }

    /// Calls [`Session::mark_unsupported`].
    #[deprecated(since = "0.1.1", note = "use `mark_unsupported`")]
    pub fn refuse(&mut self, name: &str, reason: &str) {
        self.mark_unsupported(name, reason);
    }
}

impl Value {
    /// Calls [`Value::to_printable_term`].
    #[deprecated(since = "0.1.1", note = "use `to_printable_term`")]
    pub fn to_shown(&self) -> Term {
        self.to_printable_term()
    }
}
