//! The name table, which maps each name to its process and its conflict resolution method.
//!
//! This module only stores data. Sessions and locks decide when it can change.

use std::collections::{BTreeSet, HashMap};

use beamline_term::{Atom, ExportFun, Pid, Term, atom};

use super::effect::Method;
use super::message::{Entry, External, entry_term};
use crate::NodeName;

#[derive(Debug, Clone)]
pub(super) struct Registration {
    pub(super) pid: Pid,
    pub(super) method: Term,
    /// The node that registered the name, if the process is on a different node.
    pub(super) external: Option<NodeName>,
}

#[derive(Debug, Default)]
pub(super) struct Names {
    table: HashMap<Term, Registration>,
    by_pid: HashMap<Pid, BTreeSet<Term>>,
}

impl Names {
    pub(super) fn get(&self, name: &Term) -> Option<&Registration> {
        self.table.get(name)
    }

    pub(super) fn len(&self) -> usize {
        self.table.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Term, &Pid)> {
        self.table.iter().map(|(name, registration)| (name, &registration.pid))
    }

    /// Registers a name and returns its previous owner.
    pub(super) fn insert(&mut self, entry: Entry, external: Option<NodeName>) -> Option<Pid> {
        let Entry { name, pid, method } = entry;
        let previous = self.remove(&name);
        self.by_pid.entry(pid.clone()).or_default().insert(name.clone());
        self.table.insert(name, Registration { pid, method, external });
        previous
    }

    pub(super) fn remove(&mut self, name: &Term) -> Option<Pid> {
        let registration = self.table.remove(name)?;
        if let Some(names) = self.by_pid.get_mut(&registration.pid) {
            names.remove(name);
            if names.is_empty() {
                self.by_pid.remove(&registration.pid);
            }
        }
        Some(registration.pid)
    }

    pub(super) fn held_by(&self, pid: &Pid) -> impl Iterator<Item = &Term> {
        self.by_pid.get(pid).into_iter().flatten()
    }

    /// Returns the processes on `node` that have a name.
    pub(super) fn pids_on<'a>(&'a self, node: &'a Atom) -> impl Iterator<Item = &'a Pid> {
        self.by_pid.keys().filter(move |pid| pid.node() == node)
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = Entry> {
        let entry = |(name, registration): (&Term, &Registration)| Entry {
            name: name.clone(),
            pid: registration.pid.clone(),
            method: registration.method.clone(),
        };
        self.table.iter().map(entry)
    }

    /// Returns all entries in the format of the `exchange` message.
    pub(super) fn terms(&self) -> Vec<Term> {
        self.entries().map(|entry| entry_term(&entry)).collect()
    }

    pub(super) fn externals(&self) -> Vec<External> {
        let external = |(name, registration): (&Term, &Registration)| {
            Some((name.clone(), registration.pid.clone(), registration.external.clone()?))
        };
        self.table.iter().filter_map(external).collect()
    }
}

impl Method {
    /// Returns the method as a fun that peers can call.
    pub fn to_term(&self) -> Term {
        let function = match self {
            Method::RandomExit => "random_exit_name",
            Method::RandomNotify => "random_notify_name",
            Method::NotifyAll => "notify_all_name",
            Method::Custom(fun) => return fun.clone(),
        };
        Term::Export(Box::new(ExportFun { module: atom("global"), function: atom(function), arity: 3 }))
    }

    /// Converts a fun from a peer to a method. A BEAM closure cannot run here, so it is treated as OTP's default, which
    /// it nearly always is.
    pub fn from_term(method: &Term) -> Method {
        let Term::Export(fun) = method else { return Method::RandomExit };
        match (fun.module.as_str(), fun.function.as_str(), fun.arity) {
            ("global", "random_notify_name", 3) => Method::RandomNotify,
            ("global", "notify_all_name", 3) => Method::NotifyAll,
            ("global", _, _) => Method::RandomExit,
            _ => Method::Custom(method.clone()),
        }
    }
}
