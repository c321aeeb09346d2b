//! The `application` module, which presents the program as the node's only application.

use beamline_term::{Atom, Term};

use crate::functions::Module;

pub(super) fn module() -> Module {
    Module::new("application")
        .function("which_applications", || async { Ok(Term::list([program()])) })
        .function("which_applications", |_timeout: Term| async { Ok(Term::list([program()])) })
}

/// Returns the program's file name.
pub(super) fn name() -> Atom {
    let program = std::env::current_exe().ok();
    let stem = program.as_deref().and_then(|path| path.file_stem()).and_then(|stem| stem.to_str());
    stem.and_then(|stem| Atom::new(stem).ok()).unwrap_or(Atom::from_static("program"))
}

/// Returns `{Name, Description, Version}`. The program's version is unknown, so Beamline's is used.
pub(super) fn program() -> Term {
    let description = concat!("a Rust program using Beamline ", env!("CARGO_PKG_VERSION"));
    (name(), Term::charlist(description), Term::charlist(env!("CARGO_PKG_VERSION"))).into()
}
