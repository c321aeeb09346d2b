//! Extracts libcluster topologies and the release name from the syntax trees of Elixir files.

use std::collections::BTreeMap;

use beamline_elixir::{Callee, Expr, Kind, Part, parse};

use super::libcluster;
use crate::k8s::discovery::{Strategy, Topology};
use crate::k8s::source::Source;
use crate::k8s::variables::UNKNOWN;
use crate::k8s::yaml::Location;

/// If a topology's options are computed, the checks must not assume the defaults of these.
const OPTIONS_WITH_DEFAULTS: [&str; 4] =
    ["mode", "kubernetes_ip_lookup_mode", "kubernetes_cluster_name", "kubernetes_service_account_path"];

/// The strategies of libcluster that a project usually has for development, next to the one for its pods.
const FOR_DEVELOPMENT: [&str; 5] = ["Epmd", "LocalEpmd", "ErlangHosts", "Gossip", "AuthenticatedGossip"];

/// Returns the topologies that are written as `[strategy: .., config: [..]]`. One for development only counts if libcluster
/// would reject it.
pub(super) fn topologies(source: &Source) -> Result<Vec<Topology>, String> {
    let code =
        parse(&source.text).map_err(|error| format!("{}: invalid Elixir", source.location(error.span().start)))?;
    Ok(descendants(&code).filter_map(|list| topology(list, source)).collect())
}

fn topology(list: &Expr, source: &Source) -> Option<Topology> {
    let module = keyword(list, "strategy")?;
    let config = keyword(list, "config")?;
    let location = source.location(module.span.start);
    let name = match &module.kind {
        Kind::Alias(name) => name.as_str(),
        Kind::Atom(_) => return None,
        _ => "",
    };
    let topology = configured(name, config, location, source);
    let is_for_development = name.rsplit('.').next().is_some_and(|last| FOR_DEVELOPMENT.contains(&last));
    (!is_for_development || !topology.rejected.is_empty()).then_some(topology)
}

fn configured(name: &str, config: &Expr, location: Location, source: &Source) -> Topology {
    let Some(strategy) = Strategy::named(name) else {
        return Topology { location, strategy: Strategy::Computed, options: BTreeMap::new(), rejected: Vec::new() };
    };
    let Some(settings) = keywords(config) else {
        let options = OPTIONS_WITH_DEFAULTS.map(|key| (key.to_owned(), location.with(UNKNOWN.to_owned()))).into();
        return Topology { location, strategy, options, rejected: Vec::new() };
    };
    let mut topology = Topology { location, strategy, options: BTreeMap::new(), rejected: Vec::new() };
    let context = libcluster::Context {
        strategy,
        is_authenticated: name.ends_with("AuthenticatedGossip"),
        has_host_names: keyword(config, "mode").is_some_and(|mode| template(mode) == "hostname"),
    };
    for (key, value) in settings {
        let rejection = libcluster::reject(&context, key, value, source);
        let text = if rejection.is_some() { UNKNOWN.to_owned() } else { template(value) };
        topology.options.insert(key.to_owned(), source.location(value.span.start).with(text));
        topology.rejected.extend(rejection);
    }
    topology.rejected.extend(libcluster::missing_keys(&topology));
    topology
}

/// Returns the name of the release that a `mix.exs` builds, if there is only one.
pub(super) fn release_name(source: &Source) -> Option<String> {
    let code = parse(&source.text).ok()?;
    let find = |key| descendants(&code).find_map(|list| keyword(list, key));
    let Some(releases) = find("releases") else {
        return find("app").map(template);
    };
    let mut releases = keywords(releases)?;
    let (name, _) = releases.next()?;
    releases.next().is_none().then(|| name.to_owned())
}

/// Returns the expressions that can contain a keyword list, in source order.
fn descendants(root: &Expr) -> impl Iterator<Item = &Expr> {
    let mut stack = vec![root];
    std::iter::from_fn(move || {
        let expression = stack.pop()?;
        match &expression.kind {
            Kind::List(items) | Kind::Tuple(items) | Kind::Block(items) | Kind::Map(_, items) => {
                stack.extend(items.iter().rev());
            }
            Kind::Call(callee, arguments) => {
                stack.extend(arguments.iter().rev());
                if let Callee::Value(function) = callee {
                    stack.push(function);
                }
            }
            Kind::Clauses(clauses) | Kind::Fn(clauses) => stack.extend(clauses.iter().rev().map(|clause| &clause.body)),
            Kind::Binary(_, left, right) => stack.extend([&**right, left]),
            Kind::Unary(_, inner) | Kind::Dot(inner, _) | Kind::Access(inner, _) | Kind::Struct(_, inner) => {
                stack.push(inner);
            }
            _ => {}
        }
        Some(expression)
    })
}

fn keywords(list: &Expr) -> Option<impl Iterator<Item = (&str, &Expr)>> {
    let Kind::List(items) = &list.kind else {
        return None;
    };
    Some(items.iter().filter_map(|item| {
        let Kind::Tuple(pair) = &item.kind else {
            return None;
        };
        let [Expr { kind: Kind::Atom(key), .. }, value] = pair.as_slice() else {
            return None;
        };
        Some((key.as_str(), value))
    }))
}

fn keyword<'e>(list: &'e Expr, key: &str) -> Option<&'e Expr> {
    keywords(list)?.find(|(name, _)| *name == key).map(|(_, value)| value)
}

/// Converts a value to text, with environment variables in shell syntax.
fn template(value: &Expr) -> String {
    let with_default = |name, default| format!("${{{}:-{}}}", template(name), template(default));
    match (&value.kind, environment_arguments(value)) {
        (_, [name]) => format!("${{{}}}", template(name)),
        (_, [name, default]) => with_default(name, default),
        (Kind::Atom(atom), _) if atom.as_str() != "nil" => atom.as_str().to_owned(),
        (Kind::Text(parts), _) => parts
            .iter()
            .map(|part| match part {
                Part::Text(bytes) => String::from_utf8_lossy(bytes).into_owned(),
                Part::Code(code) => template(code),
            })
            .collect(),
        (Kind::Binary("||", left, default), _) => match environment_arguments(left) {
            [name] => with_default(name, default),
            _ => UNKNOWN.to_owned(),
        },
        _ => UNKNOWN.to_owned(),
    }
}

/// Returns the arguments of a call to `System.get_env` or `System.fetch_env!`, or nothing for any other expression.
pub(super) fn environment_arguments(call: &Expr) -> &[Expr] {
    let Kind::Call(Callee::Remote(module, function), arguments) = &call.kind else {
        return &[];
    };
    let is_system = matches!(&module.kind, Kind::Alias(name) if name == "System");
    if is_system && matches!(function.as_str(), "get_env" | "fetch_env!") { arguments } else { &[] }
}
