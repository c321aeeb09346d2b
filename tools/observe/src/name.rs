//! Cluster-wide names as one node sees them: `global` names and NodeRegistry services.

use beamline_term::{ExportFun, Term, atom};
use serde::Serialize;

use super::ask::{Ask, optional};
use super::read::{local, text};
use super::trouble::Trouble;

/// The maximum number of names, and of services, that are read.
pub const MOST: usize = 5000;

/// A globally registered name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Name {
    /// The name registered with `global`.
    pub name: String,
    /// The pid of the owner, in local form.
    pub pid: Option<String>,
    /// The owner's node. This and `pid` are `None` if the name is no longer registered.
    pub node: Option<String>,
}

/// A NodeRegistry service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Service {
    /// The name of the service.
    pub name: String,
    /// The node that provides it, as `app@host`.
    pub node: String,
}

/// The names known to one node.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Names {
    /// Up to [`MOST`] names from `global:registered_names/0`, sorted.
    pub global: Vec<Name>,
    /// The services, or `None` if the node has no NodeRegistry.
    pub registry: Option<Vec<Service>>,
    /// Whether either list was truncated.
    pub is_cut: bool,
}

/// Returns the names known to a node.
pub async fn names(ask: &Ask<'_>) -> Result<Names, Trouble> {
    let (names, registry) =
        tokio::join!(ask.call("global", "registered_names", ()), ask.call("Elixir.NodeRegistry", "all", ()),);
    let names = names?;
    let names = names.as_list().ok_or_else(|| ask.strange("global:registered_names"))?;
    let mut is_cut = names.len() > MOST;
    let names: Vec<Term> = names.iter().take(MOST).map(|name| name.into_owned()).collect();
    let mut global: Vec<Name> = Vec::new();
    for (name, owner) in names.iter().zip(owners(ask, &names).await?) {
        let pid = owner.as_pid();
        global.push(Name {
            name: text(name),
            pid: pid.map(local),
            node: pid.map(|pid| text(&pid.node().clone().into())),
        });
    }
    global.sort_by(|a, b| a.name.cmp(&b.name));
    let registry = optional(registry)?;
    let registry = registry.as_ref().and_then(Term::as_map).map(|map| {
        is_cut |= map.len() > MOST;
        let service = |(name, node): (&Term, &Term)| Service { name: text(name), node: text(node) };
        let mut services: Vec<Service> = map.iter().take(MOST).map(service).collect();
        services.sort_by(|a, b| a.name.cmp(&b.name));
        services
    });
    Ok(Names { global, registry, is_cut })
}

/// Looks up the owner of each name: in one call if the node has `lists:map/2`, otherwise one by one.
async fn owners(ask: &Ask<'_>, names: &[Term]) -> Result<Vec<Term>, Trouble> {
    let whereis = ExportFun { module: atom("global"), function: atom("whereis_name"), arity: 1 };
    let list = Term::list(names.iter().cloned());
    if let Some(reply) = optional(ask.call("lists", "map", (Term::from(whereis), list)).await)? {
        let owners = reply.as_list().map(|owners| owners.to_vec()).unwrap_or_default();
        return if owners.len() == names.len() { Ok(owners) } else { Err(ask.strange("lists:map")) };
    }
    let mut owners = Vec::with_capacity(names.len());
    for name in names {
        owners.push(ask.call("global", "whereis_name", (name,)).await?);
    }
    Ok(owners)
}
