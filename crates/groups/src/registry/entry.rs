//! Registration: maps names to `global` keys, and provides the guard that holds a name.

use beamline_node::{Node, RegisterError};
use beamline_proto::NodeName;
use beamline_term::{Atom, Pid, Term, atom};

use crate::registry::NodeRegistry;
use crate::registry::module::MODULE;

/// A rule for turning a name into its `global` key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum Rule {
    /// Use the string or atom unchanged, like NodeRegistry 0.1.
    #[default]
    AsGiven,
    /// Append `_` and the node name to form an atom such as `:"service_a_node@host"`, like NodeRegistry 0.2. This lets
    /// several nodes register the same name.
    WithNode,
}

impl Rule {
    fn name(self, name: Term, node: &NodeName) -> Result<Term, RegistryError> {
        match self {
            Rule::AsGiven => Ok(name),
            Rule::WithNode => {
                let Some(text) = text(&name) else { return Err(RegistryError::NoText { name }) };
                let too_long = || RegistryError::TooLong { name: name.clone() };
                Ok(Atom::new(&format!("{text}_{node}")).map_err(|_| too_long())?.into())
            }
        }
    }
}

/// Returns the text of a name that is a string or an atom.
pub(crate) fn text(name: &Term) -> Option<&str> {
    name.as_str().or_else(|| name.as_atom().map(Atom::as_str))
}

/// Returns the `global` key for a registry name.
pub(crate) fn key(name: Term) -> Term {
    Term::tuple([atom("node_registry").into(), name])
}

/// Returns the registry name in a `global` key, or `None` for an unrelated key.
pub(crate) fn name_of(key: &Term) -> Option<&Term> {
    match key.as_tuple()? {
        [tag, name] if tag.is_atom("node_registry") => Some(name),
        _ => None,
    }
}

impl NodeRegistry {
    /// Registers this node under a cluster-wide name until the entry is dropped or the node stops.
    ///
    /// Elixir's `NodeRegistry.info/1` calls each registered node, so this also [exports](NodeRegistry::export) the
    /// registry's functions, unless the node already has that module.
    ///
    /// If two partitions that both have the name merge later, only one node keeps it. The other can detect this with
    /// [`Entry::lost`].
    ///
    /// # Errors
    /// Fails if the name is taken or the cluster-wide lock cannot be acquired.
    pub async fn register(&self, name: impl Into<Term>) -> Result<Entry, RegistryError> {
        let name = self.rule.name(name.into(), self.node.name())?;
        if self.node.exports(MODULE).is_empty() {
            self.export();
        }
        let (held, lost) = tokio::sync::watch::channel(());
        let holder = self.node.spawn(|mut me| async move {
            while me.receive().await.is_some() {}
            drop(held);
        });
        let entry = Entry { node: self.node.clone(), name: name.clone(), holder, lost };
        match self.node.global().register(key(name.clone()), &entry.holder).await {
            Ok(()) => Ok(entry),
            Err(RegisterError::Taken { pid, .. }) => Err(RegistryError::Taken { name, node: pid.node().clone() }),
            Err(source) => Err(RegistryError::Global { name, source }),
        }
    }
}

/// A guard that keeps a node registered under a name. Dropping it unregisters the name.
#[derive(Debug)]
#[must_use = "the name is unregistered when the entry is dropped"]
pub struct Entry {
    node: Node,
    name: Term,
    holder: Pid,
    lost: tokio::sync::watch::Receiver<()>,
}

impl Entry {
    /// Returns the name as it is stored in the registry.
    pub fn name(&self) -> &Term {
        &self.name
    }

    /// Returns the process that holds the name.
    pub fn pid(&self) -> &Pid {
        &self.holder
    }

    /// Waits until the name is lost, either to another node when two partitions merge, or because this node has
    /// stopped.
    ///
    /// An Elixir application exits at that point. In Rust, you decide how to react.
    pub async fn lost(&mut self) {
        while self.lost.changed().await.is_ok() {}
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.node.send_exit(&self.holder, atom("kill"));
    }
}

/// An error from registering a name.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RegistryError {
    /// A node has already registered the name.
    #[error("the name {name} is taken by the node {node}; choose another name or stop that node")]
    Taken {
        /// The requested name.
        name: Term,
        /// The node that holds it.
        node: Atom,
    },
    /// [`Rule::WithNode`] requires a name that is a string or an atom.
    #[error("cannot register {name}: the node name can only be appended to a string or an atom")]
    NoText {
        /// The requested name.
        name: Term,
    },
    /// With [`Rule::WithNode`], the full name would exceed the 255-character limit for atoms.
    #[error(
        "cannot register {name}: with the node name appended, it exceeds the 255-character limit for atoms; use a \
         shorter name"
    )]
    TooLong {
        /// The requested name.
        name: Term,
    },
    /// Registration with `global` failed.
    #[error("cannot add {name} to the node registry")]
    Global {
        /// The requested name.
        name: Term,
        /// The error from `global`.
        source: RegisterError,
    },
}

beamline_node::__raise_from! { RegistryError }

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn keys_match_the_elixir_library() {
        let key = key("app_a_1".into());
        assert_eq!(key.to_string(), "{:node_registry, \"app_a_1\"}");
        assert_eq!(name_of(&key), Some(&"app_a_1".into()));
        assert_eq!(name_of(&atom("node_registry").into()), None);
        assert_eq!(name_of(&Term::tuple([atom("other").into(), "app_a_1".into()])), None);
    }

    #[test]
    fn with_node_rule_appends_node_name() {
        let node: NodeName = "a@h".parse().expect("a name");
        let named = |name: Term| Rule::WithNode.name(name, &node).map(|name| name.to_string());
        assert_eq!(named(atom("service_a").into()).expect("an atom"), ":service_a_a@h");
        assert_eq!(named("service_a".into()).expect("an atom"), ":service_a_a@h");
        assert_matches!(named(7.into()), Err(RegistryError::NoText { .. }));
        assert_matches!(named("x".repeat(254).into()), Err(RegistryError::TooLong { .. }));
        assert_eq!(Rule::AsGiven.name(7.into(), &node).expect("any term is accepted"), 7.into());
    }
}
