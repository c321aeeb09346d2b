//! Processes and code, in the application's own names.

use beamline_term::{Atom, Pid, Term};
use serde::{Deserialize, Serialize};

use super::Source;
use crate::terms::{Props, function, local, module, present, text};

/// A process on some node, as a monitor refers to it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Address {
    pub(crate) node: String,
    /// The pid in local form, or a registered name with its `Elixir.` prefix.
    pub(crate) process: String,
}

impl Address {
    /// Converts a pid, `{Name, Node}`, or a name on `node`.
    pub(super) fn parse(term: &Term, node: &str) -> Option<Address> {
        let named = |name: &Atom, node: &str| Address { node: node.to_owned(), process: name.as_str().to_owned() };
        match (term, term.as_tuple()) {
            (Term::Pid(pid), _) => Some(Address::of(pid)),
            (Term::Atom(name), _) => Some(named(name, node)),
            (_, Some([Term::Atom(name), Term::Atom(node)])) => Some(named(name, node.as_str())),
            _ => None,
        }
    }

    pub(super) fn of(pid: &Pid) -> Address {
        Address { node: pid.node().as_str().to_owned(), process: local(pid) }
    }

    /// Returns the name or the pid for a sentence.
    pub(crate) fn title(&self) -> String {
        Atom::new(&self.process).map(|name| module(&name)).unwrap_or_default()
    }

    /// Returns whether this refers to a process of `node`.
    pub(crate) fn is(&self, node: &str, process: &Process) -> bool {
        let name = self.process.strip_prefix("Elixir.").unwrap_or(&self.process);
        self.node == node && (self.process == process.pid || process.name.as_deref() == Some(name))
    }
}

/// Converts the local pids and names of a node into a list for a script.
pub(super) fn to_terms<'a>(source: &Source, processes: impl IntoIterator<Item = &'a String>) -> Vec<Term> {
    let origin = source.identity.origin(&source.name);
    let convert = |text: &String| match Pid::parse_local(text, &origin) {
        Ok(pid) => Some(Term::from(pid)),
        Err(_) => Atom::new(text).ok().map(Term::from),
    };
    processes.into_iter().filter_map(convert).collect()
}

/// A process of a known node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Process {
    /// The pid in local form.
    pub(crate) pid: String,
    /// The registered name or the label.
    pub(crate) name: Option<String>,
    /// The initial call or, where that says nothing, the outermost function on its stack.
    pub(crate) kind: String,
}

/// A process as `Identify` in `processes.erl` returns it: its kind, pid, memory, current function and name.
#[derive(Deserialize)]
pub(super) struct Identified(pub(super) Term, pub(super) Pid, u64, Term, Term);

impl Process {
    pub(super) fn new(kind: &Term, pid: &Pid, name: &Term) -> Process {
        Process { pid: local(pid), name: present(name).map(text), kind: function(kind).unwrap_or_default() }
    }

    pub(super) fn of(Identified(kind, pid, _memory, _current, name): &Identified) -> Process {
        Process::new(kind, pid, name)
    }

    /// Returns the name, or else the kind.
    pub(crate) fn title(&self) -> String {
        self.name.clone().unwrap_or_else(|| kind_title(&self.kind))
    }

    /// Returns the pid and the title.
    pub(crate) fn label(&self) -> String {
        format!("{} {}", self.pid, self.title())
    }
}

/// Shortens an initial call to what the application calls that kind of process, such as its module.
pub(crate) fn kind_title(kind: &str) -> String {
    if let Some(module) = kind.strip_prefix("supervisor:").and_then(|rest| rest.strip_suffix("/1")) {
        return module.strip_prefix("Elixir.").unwrap_or(module).to_owned();
    }
    let callbacks = [".init/1", ":init/1", ".mount/3", ".join/3"];
    callbacks.iter().find_map(|it| kind.strip_suffix(it)).map_or_else(|| enclosing_function(kind), str::to_owned)
}

/// Turns the name of an anonymous function, such as `Shop.-run/0-fun-1-/2`, into that of the function around it.
fn enclosing_function(function: &str) -> String {
    let Some(start) = function.find(".-").or_else(|| function.find(":-")) else { return function.to_owned() };
    let Some((name, rest)) = function[start + 2..].split_once('/') else { return function.to_owned() };
    let arity = rest.split('-').next().unwrap_or_default();
    format!("{}{name}/{arity}", &function[..=start])
}

/// A frame of a stack.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Frame {
    pub(crate) function: String,
    /// The file and the line.
    pub(crate) place: Option<String>,
    /// The library that it belongs to, unless it is the application's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) library: Option<String>,
    /// The function as the VM knows it, which for an anonymous one is not the function around it.
    #[serde(skip)]
    pub(crate) call: Option<Function>,
}

impl Frame {
    /// Converts `{Module, Function, Arity, Location}`. Only the node's [`Code`](super::code::Code) knows the rest.
    pub(super) fn parse(frame: &Term) -> Option<Frame> {
        let location = Props::parse(frame.as_tuple()?.get(3)?).unwrap_or_default();
        let place = location.text("file").zip(location.number("line")).map(|(file, line)| format!("{file}:{line}"));
        Some(Frame { function: enclosing_function(&function(frame)?), place, library: None, call: None })
    }
}

/// A module, a function and an arity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Function(pub(crate) String, pub(crate) String, pub(crate) u64);

impl Function {
    pub(super) fn parse(term: &Term) -> Option<Function> {
        let [Term::Atom(module), Term::Atom(name), arity, ..] = term.as_tuple()? else { return None };
        // In a trace pattern, that name would stand for all.
        let is_wildcard = module.as_str() == "_" || name.as_str() == "_";
        (!is_wildcard).then_some(Function(module.as_str().to_owned(), name.as_str().to_owned(), arity.as_u64()?))
    }

    pub(super) fn to_term(&self) -> Option<Term> {
        Some((Atom::new(&self.0).ok()?, Atom::new(&self.1).ok()?, self.2).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shortens_kinds_to_the_applications_names() {
        for (kind, title) in [
            ("Shop.Cart.init/1", "Shop.Cart"),
            ("rabbit_channel:init/1", "rabbit_channel"),
            ("ShopWeb.CartLive.mount/3", "ShopWeb.CartLive"),
            ("supervisor:Elixir.Shop.Supervisor/1", "Shop.Supervisor"),
            ("Shop.Report.-send/2-fun-0-/0", "Shop.Report.send/2"),
            ("shop:-run/0-lc$^0/1-0-/1", "shop:run/0"),
            ("Shop.Report.render/0", "Shop.Report.render/0"),
        ] {
            assert_eq!(kind_title(kind), title);
        }
    }
}
