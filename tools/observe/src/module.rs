//! The modules on a node and their exported functions.

use beamline_term::{Atom, Term, atom};
use serde::Serialize;

use super::ask::Ask;
use super::read::{cut, module};
use super::trouble::Trouble;

/// The maximum number of modules to show, and of functions per module.
pub const MOST: usize = 5000;

/// A loaded module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Module {
    /// The name as written in source code, such as `Enum`.
    pub name: String,
    /// The module's atom, such as `Elixir.Enum`.
    pub atom: String,
}

/// An exported function, such as `hello/0`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Function {
    /// The name, without the arity.
    pub name: String,
    /// The number of arguments.
    pub arity: u64,
}

/// Returns the loaded modules, sorted by name.
pub async fn modules(ask: &Ask<'_>) -> Result<Vec<Module>, Trouble> {
    let reply = ask.call("code", "all_loaded", ()).await?;
    let list = reply.as_list().ok_or_else(|| ask.strange("code:all_loaded"))?;
    let names = list.iter().take(4 * MOST).filter_map(|it| Some(it.as_tuple()?.first()?.as_atom()?.clone()));
    let mut all: Vec<Module> =
        names.map(|name| Module { name: module(&name), atom: name.as_str().to_owned() }).collect();
    all.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(all)
}

/// Returns the functions that a module exports, sorted by name and arity.
pub async fn functions(ask: &Ask<'_>, module: &str) -> Result<Vec<Function>, Trouble> {
    let absent = || Trouble::Absent { what: format!("{} has no module {}.", ask.peer(), cut(module.to_owned(), 100)) };
    let name = Atom::new(module).map_err(|_| absent())?;
    let reply = match ask.call("erlang", "get_module_info", (name, atom("exports"))).await {
        Err(Trouble::Failed { .. }) => return Err(absent()),
        reply => reply?,
    };
    let list = reply.as_list().ok_or_else(|| ask.strange("erlang:get_module_info"))?;
    let mut all: Vec<Function> = list.iter().take(MOST).filter_map(|it| Function::of(&it)).collect();
    all.sort();
    Ok(all)
}

impl Function {
    fn of(term: &Term) -> Option<Function> {
        let [name, arity] = term.as_tuple()? else { return None };
        Some(Function { name: cut(name.as_atom()?.as_str().to_owned(), 100), arity: arity.as_u64()? })
    }
}
