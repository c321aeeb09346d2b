//! The `code` module: lists the exported modules and returns their documentation. It refuses to load code.

use std::sync::Weak;

use beamline_term::{Atom, Term, atom};

use super::with_weak;
use crate::call::Calls;
use crate::functions::Module;

pub(super) fn module(calls: &Weak<Calls>) -> Module {
    Module::new("code")
        // IEx's `nl` calls this on every node. It handles an error result, but crashes on `undef`.
        .function("load_binary", |_module: Term, _file: Term, _code: Term| async {
            Ok((atom("error"), atom("notsup")))
        })
        .function(
            "ensure_loaded",
            with_weak!(calls, |calls, module: Atom| Ok(if calls.functions().has_module(&module) {
                (atom("module"), module)
            } else {
                (atom("error"), atom("nofile"))
            })),
        )
        .function(
            "is_loaded",
            with_weak!(calls, |calls, module: Atom| Ok(if calls.functions().has_module(&module) {
                Term::from((atom("file"), atom("preloaded")))
            } else {
                false.into()
            })),
        )
        .function(
            "all_loaded",
            with_weak!(calls, |calls| {
                let modules = calls.functions().modules().into_iter();
                Ok(Term::list(modules.map(|module| (module, atom("preloaded")).into())))
            }),
        )
        .function(
            "get_doc",
            with_weak!(calls, |calls, module: Atom| Ok(match calls.functions().docs(&module) {
                Some(docs) => Term::from((atom("ok"), docs)),
                None => (atom("error"), atom("missing")).into(),
            })),
        )
        // Describing a module's types takes much longer for some modules than for others.
        .own_task()
}
