//! The functions that every node exports, one file per Erlang module.
//!
//! They are read-only: they never kill, write, connect or send. One exception is `net_kernel:set_net_ticktime`, which
//! any member can call. The other is `global:resolve_it/4`, which resolves a name conflict between two processes. The
//! opt-in functions are in [`observer`].

mod code;
mod elixir;
mod erlang;
mod global;
mod memory;
mod net_kernel;
pub(crate) mod observer;
mod ports;
mod process_info;
mod statistics;
mod system_info;

use std::sync::{Arc, Weak};

use beamline_term::{Atom, Term, atom};

use crate::functions::{Module, Raise};
use crate::inner::Inner;
use crate::node::NodeSet;

/// Returns the modules that every node exports.
pub(crate) fn modules(node: &Weak<Inner>) -> Vec<Module> {
    let elixir = [elixir::node(node), elixir::process(node), elixir::system()];
    let erlang = [erlang::module(node), net_kernel::module(node), code::module(node), global::module(node)];
    elixir.into_iter().chain(erlang).collect()
}

fn upgrade(node: &Weak<Inner>) -> Result<Arc<Inner>, Raise> {
    node.upgrade().ok_or_else(|| Raise::exit(atom("shutdown")))
}

fn badarg() -> Raise {
    Raise::error(atom("badarg"))
}

/// Builds a closure that holds the node weakly: `with_node!(node, |inner, argument: Type| expression)`.
macro_rules! with_node {
    ($node:expr, |$inner:ident $(, $name:ident: $type:ty)*| $body:expr) => {{
        let node = Weak::clone($node);
        move |$($name: $type),*| {
            let node = Weak::clone(&node);
            async move {
                let $inner = upgrade(&node)?;
                $body
            }
        }
    }};
}
use with_node;

fn names(node: &Inner, set: NodeSet) -> Term {
    Term::list(node.nodes(set).iter().map(Term::from))
}

/// Returns the nodes selected by `visible`, `hidden`, `connected`, `this`, `known`, or a list of these.
fn node_sets(node: &Inner, kinds: &Term) -> Result<Term, Raise> {
    let mut found = std::collections::BTreeSet::new();
    let mut add = |kind: &Term| {
        let set = match kind.as_atom().map(Atom::as_str) {
            Some("visible") => NodeSet::Visible,
            Some("hidden") => NodeSet::Hidden,
            Some("connected") => NodeSet::Connected,
            Some("this") => NodeSet::This,
            Some("known") => NodeSet::Known,
            _ => return Err(badarg()),
        };
        found.extend(node.nodes(set));
        Ok(())
    };
    match kinds.as_list() {
        // Limit the work: each entry can expand to many nodes, and there are only five kinds.
        Some(kinds) if kinds.len() > 64 => return Err(badarg()),
        Some(kinds) => kinds.iter().try_for_each(|kind| add(&kind))?,
        None => add(kinds)?,
    }
    Ok(Term::list(found.iter().map(Term::from)))
}
