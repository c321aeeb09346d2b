//! Maps serde type names to Elixir struct modules: `#[serde(rename = "%MyApp.User")]`.

use crate::Atom;

/// The key that holds the module of an Elixir struct.
pub(super) const STRUCT: &str = "__struct__";

/// The key that marks an Elixir exception.
pub(super) const EXCEPTION: &str = "__exception__";

/// The name suffix that marks a type as an exception.
const EXCEPTION_SUFFIX: &str = "{__exception__: true}";

/// The struct module specified by the name of a type or variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StructModule {
    /// Whether the module atom starts with `Elixir.`.
    prefixed: bool,
    name: &'static str,
    pub(super) exception: bool,
}

impl StructModule {
    /// Parses a type name. Returns `None` for a type that is not an Elixir struct.
    ///
    /// `%MyApp.User` and `Elixir.MyApp.User` specify the module `MyApp.User`, and `%:queue` specifies `:queue`.
    /// `%MyApp.Gone{__exception__: true}` is an exception.
    #[inline]
    pub(super) fn from_type_name(name: &'static str) -> Option<StructModule> {
        match name.as_bytes().first() {
            Some(b'%') => Some(StructModule::parse(&name[1..])),
            Some(b'E') => {
                let (module, exception) = exception(name.strip_prefix("Elixir.")?);
                Some(StructModule { prefixed: true, name: module, exception })
            }
            _ => None,
        }
    }

    /// Parses a variant name. Only `%MyApp.Circle` is a struct: `Elixir.MyApp.Circle` stays a plain atom, so that an
    /// enum can list module names.
    #[inline]
    pub(super) fn from_variant_name(name: &'static str) -> Option<StructModule> {
        name.strip_prefix('%').map(StructModule::parse)
    }

    #[inline]
    fn parse(name: &'static str) -> StructModule {
        let (name, exception) = exception(name);
        match name.strip_prefix(':') {
            Some(name) => StructModule { prefixed: false, name, exception },
            None => StructModule { prefixed: true, name: name.strip_prefix("Elixir.").unwrap_or(name), exception },
        }
    }

    /// Returns the prefix and the name that make up the module atom.
    #[inline]
    pub(super) fn parts(&self) -> [&'static str; 2] {
        [if self.prefixed { "Elixir." } else { "" }, self.name]
    }

    /// Returns `true` if `atom` names this module.
    #[inline]
    pub(super) fn matches(&self, atom: &str) -> bool {
        match self.prefixed {
            true => atom.strip_prefix("Elixir.") == Some(self.name),
            false => atom == self.name,
        }
    }

    pub(super) fn atom(&self) -> Atom {
        Atom::new(&self.parts().concat()).unwrap_or(const { Atom::from_static("nil") })
    }
}

#[inline]
fn exception(name: &'static str) -> (&'static str, bool) {
    match name.strip_suffix(EXCEPTION_SUFFIX) {
        Some(module) => (module, true),
        None => (name, false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_modules_from_type_names() {
        for (name, atom, exception) in [
            ("%MyApp.User", "Elixir.MyApp.User", false),
            ("%Elixir.MyApp.User", "Elixir.MyApp.User", false),
            ("Elixir.MyApp.User", "Elixir.MyApp.User", false),
            ("%:queue", "queue", false),
            ("%MyApp.Gone{__exception__: true}", "Elixir.MyApp.Gone", true),
        ] {
            let module = StructModule::from_type_name(name).unwrap();
            assert_eq!((module.atom().as_str(), module.exception), (atom, exception));
            assert_eq!(StructModule::from_variant_name(name), name.starts_with('%').then_some(module));
            assert!(module.matches(atom) && !module.matches("MyApp.User") && !module.matches("Elixir.Other"));
        }
        for name in ["User", "Error", "Elixir", "", "é"] {
            assert_eq!(StructModule::from_type_name(name), None);
        }
    }
}
