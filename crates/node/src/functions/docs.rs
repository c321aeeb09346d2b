//! Module and function documentation for the shell's `h` and for `code:get_doc/1`, in the format of [EEP
//! 48](https://www.erlang.org/eeps/eep-0048).

use beamline_term::{Atom, Term, atom};

use super::{FunctionTable, HashMap, Module};

/// The documentation of a module and its functions.
#[derive(Clone, Default)]
pub(super) struct Docs {
    about: Option<&'static str>,
    functions: HashMap<(&'static str, usize), &'static str>,
}

impl Docs {
    /// Merges in the documentation of a module that was exported later under the same name.
    pub(super) fn extend(&mut self, newer: Docs) {
        self.about = newer.about.or(self.about);
        self.functions.extend(newer.functions);
    }
}

impl Module {
    /// Documents the most recently added function, or the module if it has no functions yet. The text is Markdown, and
    /// its first line is the summary.
    ///
    /// The shell's `h` shows it, and `:code.get_doc(AppA)` returns it.
    ///
    /// ```
    /// use beamline::node::Module;
    ///
    /// let module = Module::new("Elixir.Sum")
    ///     .doc("Adds numbers.")
    ///     .function("add", |a: i64, b: i64| async move { Ok(a + b) })
    ///     .doc("Returns the sum of two integers.");
    /// ```
    pub fn doc(mut self, text: &'static str) -> Module {
        match self.last {
            Some(function) => {
                self.docs.functions.insert(function, text);
            }
            None => self.docs.about = Some(text),
        }
        self
    }
}

impl FunctionTable {
    /// Returns a module's `{docs_v1, ..}` record, if the module exists.
    pub(crate) fn docs(&self, module: &Atom) -> Option<Term> {
        let modules = self.0.load();
        let module = modules.get(module.as_str())?;
        let mut names: Vec<&(&str, usize)> = module.functions.keys().collect();
        names.sort();
        let entries = names.into_iter().map(|name| {
            let (function, arity) = name;
            let key = (atom("function"), Atom::from_static(function), *arity as u64);
            let signature = Term::list([Term::from(format!("{function}/{arity}"))]);
            Term::from((key, 0, signature, text(module.docs.functions.get(name).copied()), Term::map([])))
        });
        let about = text(module.docs.about);
        let format = "text/markdown";
        Some((atom("docs_v1"), 0, atom("elixir"), format, about, Term::map([]), Term::list(entries)).into())
    }
}

fn text(text: Option<&str>) -> Term {
    match text {
        Some(text) => Term::map([(Term::from("en"), Term::from(text))]),
        None => Term::atom("none"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doc_applies_to_last_added_item() {
        let nothing = || async { Ok(1) };
        let one = Module::new("m").doc("All.").function("a", nothing).doc("The a.").function("b", nothing);
        let two = Module::new("m").function("c", nothing).doc("The c.");
        let docs = FunctionTable::new([one, two]).docs(&atom("m")).expect("the module exists").to_string();
        for part in ["\"en\" => \"All.\"", "{:function, :a, 0}, 0, [\"a/0\"], %{\"en\" => \"The a.\"}"] {
            assert!(docs.contains(part), "{docs}");
        }
        assert!(docs.contains("{:function, :b, 0}, 0, [\"b/0\"], :none") && docs.contains("The c."), "{docs}");
        assert_eq!(FunctionTable::new([]).docs(&atom("m")), None);
    }
}
